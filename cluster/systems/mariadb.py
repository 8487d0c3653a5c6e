"""The built-in description of one server of MariaDB 10.6 and later as a system under test, with a
client. Options to try: ``-o innodb_flush_log_at_trx_commit=0``, ``-o isolation="repeatable read"``.

Needs PyMySQL: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import Any, ClassVar

from reprise.cluster.systems.replies import BadReply, decoding, is_raised_in
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import Fail, Node

_PREPARE = """
set -e
made=$(mktemp -d -p /dev/shm || mktemp -d)
trap 'rm -rf "$made"' EXIT
# In a shared /tmp, servers that start together delete the temporary tables of one another.
export TMPDIR="$made"
mariadb-install-db --no-defaults --datadir="$made/db" --skip-test-db --innodb-log-file-size=8M
cp -a "$made/db" "$1/db"
"""
"""Creates the database in memory and copies it: the installation waits for hundreds of fsyncs."""

_TABLES = (
    "registers (k varchar(255) primary key, v int)",
    "elements (v int primary key)",
    "lists (k int primary key, v mediumtext not null)",
    "accounts (k varchar(255) primary key, v int not null)",
)
_ADD = "insert into {prefix}accounts values (%s, %s) on duplicate key update v = v + values(v)"
_APPEND = (
    "insert into {prefix}lists values (%s, %s) "
    "on duplicate key update v = concat(v, ',', values(v))"
)


class MariaDB(Shipped):
    """A server with InnoDB tables."""

    levels: ClassVar[Mapping[str, str]] = {
        "serializable": "serializable",
        "repeatable read": "snapshot-isolation",
        "read committed": "read-committed",
    }
    """Isolation level -> what the documentation promises for it."""
    port = 3306
    user = "mysql"
    options = {
        "innodb_flush_log_at_trx_commit": (1, 0, 2),
        "isolation": tuple(levels),
        "innodb_snapshot_isolation": ("ON", "OFF"),
    }
    unsafe = {"innodb_flush_log_at_trx_commit": (0, 2), "innodb_snapshot_isolation": ("OFF",)}
    source = "https://mariadb.com/kb/en/set-transaction/"
    install = "apt-get install mariadb-server"
    unset_variables = ("(MYSQL|MARIADB)_.*",)
    version = ("mariadbd", "--version")

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        self.promises = {"append": self.levels[self.options["isolation"]]}

    def prepare(self, node: Node) -> None:
        node.run(["sh", "-c", _PREPARE, "sh", str(node.data)])

    def command(self, node: Node) -> Sequence[str]:
        own = {
            "socket": "@mariadb",
            "innodb-snapshot-isolation": self.options["innodb_snapshot_isolation"],
            "innodb-log-file-size": "8M",
            "innodb-temp-data-file-path": "ibtmp1:1M:autoextend",
        }
        flags = arguments({**self.settings(node), **own})
        return ["mariadbd", "--no-defaults", "--skip-grant-tables", "--skip-name-resolve", *flags]

    def settings(self, node: Node) -> dict[str, Any]:
        """Return the settings that MariaDB and MySQL share."""
        return {
            "datadir": f"{node.data}/db",
            "bind-address": node.address,
            "port": node.port,
            "innodb-flush-log-at-trx-commit": self.options["innodb_flush_log_at_trx_commit"],
            "transaction-isolation": self.options["isolation"].upper().replace(" ", "-"),
            "innodb-buffer-pool-size": "32M",
            "innodb-lock-wait-timeout": 1,
            # Without a binary log others can read a transaction that a crash then loses.
            "log-bin": "binlog",
            "sync-binlog": 1,
            "character-set-server": "utf8mb4",
        }

    def ready(self, node: Node) -> None:  # type: ignore[override]  # plain methods are allowed
        MySQLClient(node, database=None).close()

    def setup(self, nodes: Sequence[Node]) -> None:
        with closing(MySQLClient(nodes[0], database=None)) as client:
            client.setup()

    def client(self, node: Node) -> MySQLClient:
        return MySQLClient(node)


def arguments(settings: Mapping[str, Any]) -> list[str]:
    """Return settings as arguments of a server."""
    return [f"--{name}={value}" for name, value in settings.items()]


class MySQLClient:
    """One connection. Its methods block; none is tried again."""

    name_prefix = ""
    """How the names of its tables begin."""

    def __init__(
        self, node: Node, database: str | None = "reprise", *, timeout_s: float = 3, **login: Any
    ) -> None:
        """Connect as the user that has the name of `database`; None: as root, and to no database.

        A statement may take `timeout_s`. `login` are arguments of ``pymysql.connect``, such as
        ``user`` and ``password``. Raises pymysql.OperationalError.
        """
        import pymysql  # noqa: PLC0415 - an extra

        self._database = database
        self._errors = pymysql.err.MySQLError
        usual = {
            "host": node.address,
            "port": node.port,
            "user": database or "root",
            "ssl_disabled": True,  # else each connection loads all certificates, for 0.1 s
            "connect_timeout": 2,
        }
        self._connection = pymysql.connect(
            **(usual | login), database=database, autocommit=True, read_timeout=timeout_s
        )

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def setup(self, *, may_exist: bool = False) -> None:
        """Create the tables; without a database, in a new one with the name ``reprise``."""
        condition = "if not exists " if may_exist else ""
        if self._database is None:
            self.ask(f"create database {condition}reprise")
        schema = "" if self._database else "reprise."
        for table in _TABLES:
            self.ask(f"create table {condition}{schema}{self.name_prefix}{table}")

    def ask(self, statement: str, *arguments: Any) -> tuple[int, Sequence[Sequence[Any]]]:
        """Run a statement; return the number of rows that it changed, and those that it found."""
        try:
            with self._connection.cursor() as cursor:
                changed = cursor.execute(statement, arguments)
                return changed, cursor.fetchall()
        except self._errors as error:
            raise outcome(error) from error
        except ValueError as error:
            if is_raised_in(error, "_read_row_from_packet"):
                raise BadReply(error, "PyMySQL cannot decode a row") from error
            raise

    def _ask_ours(self, statement: str, *arguments: Any) -> tuple[int, Sequence[Sequence[Any]]]:
        return self.ask(statement.replace("{prefix}", self.name_prefix), *arguments)

    def read(self, key: str) -> int | None:
        """Return the value of `key`."""
        _, found = self._ask_ours("select v from {prefix}registers where k = %s", key)
        return found[0][0] if found else None

    def write(self, key: str, value: int) -> None:
        """Set `key`."""
        self._ask_ours("replace into {prefix}registers values (%s, %s)", key, value)

    def cas(self, key: str, old: int, new: int) -> None:
        """Replace `old` by `new`."""
        changed, _ = self._ask_ours(
            "update {prefix}registers set v = %s where k = %s and v = %s", new, key, old
        )
        if not changed:
            raise Fail("another value was found")

    def add(self, element: int) -> None:
        """Add an element to the set."""
        self._ask_ours("insert into {prefix}elements values (%s)", element)

    def elements(self) -> list[int]:
        """Return the set."""
        return [row[0] for row in self._ask_ours("select v from {prefix}elements")[1]]

    def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Read and append to lists in one transaction."""
        done = []
        self.ask("begin")
        try:
            for f, key, value in operations:
                if f == "r":
                    _, found = self._ask_ours("select v from {prefix}lists where k = %s", key)
                    with decoding(found):
                        elements = (
                            [int(element) for element in found[0][0].split(",")] if found else []
                        )
                    done.append([f, key, elements])
                else:
                    self._ask_ours(_APPEND, key, str(value))
                    done.append([f, key, value])
            self.ask("commit")
        except Fail:
            self.ask("rollback")
            raise
        return done

    def transfer(self, source: str, target: str, amount: int) -> None:
        """Move `amount` in one transaction. The server adds, which every isolation level keeps."""
        self.ask("begin")
        try:
            for account, change in sorted([(source, -amount), (target, amount)]):
                self._ask_ours(_ADD, account, change)
            self.ask("commit")
        except Fail:
            self.ask("rollback")
            raise

    def balances(self) -> dict[str, int]:
        """Return all balances."""
        return {row[0]: row[1] for row in self._ask_ours("select k, v from {prefix}accounts")[1]}


_DEFINITE = {
    1020,  # changed since the snapshot was taken
    1047,  # the node does not serve
    1062,  # duplicate key
    1205,  # a lock was not free in time
    1213,  # deadlock, or another node was first
    1290,  # the server is read-only
}
"""Errors after which the statement has certainly changed nothing."""


def outcome(error: Exception) -> Exception:
    """Return `Fail` for an error after which nothing has certainly changed, else the error."""
    return Fail(str(error)) if error.args and error.args[0] in _DEFINITE else error
