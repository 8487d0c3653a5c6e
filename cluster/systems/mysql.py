"""The built-in description of one server of MySQL 8.4 and later as a system under test. Options to
try: ``-o innodb_flush_log_at_trx_commit=0``, ``-o sync_binlog=0``.

Needs PyMySQL: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from reprise.cluster.systems.mariadb import MariaDB, arguments
from reprise.cluster.systems.system import Node

_USERS = """
create user root@'%', reprise@'%';
grant all on *.* to root@'%' with grant option;
grant all on reprise.* to reprise@'%';
"""
"""Clients connect from other addresses."""


class MySQL(MariaDB):
    """A server with InnoDB tables."""

    levels = {
        "serializable": "serializable",
        "repeatable read": "read-committed",
        "read committed": "read-committed",
    }
    """With repeatable read, only reads use the snapshot: a write changes the newest version."""
    options = {
        "innodb_flush_log_at_trx_commit": (1, 0, 2),
        "sync_binlog": (1, 0),
        "isolation": tuple(levels),
        "innodb_flush_method": ("default", "fsync"),
    }
    user = ""  # not every package creates one
    unsafe = {**MariaDB.unsafe, "sync_binlog": (0,)}
    source = "https://dev.mysql.com/doc/refman/en/innodb-transaction-isolation-levels.html"
    install = "micromamba install -c conda-forge mysql-server"
    version = ("mysqld", "--version")

    def prepare(self, node: Node) -> None:
        settings = {
            "datadir": f"{node.data}/db",
            "init-file": node.write("users.sql", _USERS),
            # The harness fsyncs all files afterwards.
            "innodb-flush-method": "nosync",
            "innodb-doublewrite": "OFF",
        }
        node.run([*self._program(), "--initialize-insecure", *arguments(settings)])

    def command(self, node: Node) -> Sequence[str]:
        return [*self._program(), *arguments(self.settings(node))]

    def settings(self, node: Node) -> dict[str, Any]:
        flush_method = self.options["innodb_flush_method"]
        return {
            **super().settings(node),
            **({} if flush_method == "default" else {"innodb-flush-method": flush_method}),
            "sync-binlog": self.options["sync_binlog"],
            "innodb-redo-log-capacity": "8M",
            "socket": "",
            "mysqlx": "OFF",
            "performance-schema": "OFF",
        }

    def _program(self) -> list[str]:
        return ["mysqld", "--no-defaults", "--user=root", "--skip-name-resolve"]
