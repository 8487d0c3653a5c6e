"""Built-in clients, ready checks and logins for a PostgreSQL, MariaDB or MySQL server that the user
has configured, and for which a TOML or compose file names that `Protocol`.
"""

from __future__ import annotations

import asyncio
from contextlib import aclosing, closing
from typing import Any, Final

from reprise.cluster.systems import mariadb, mysql, postgresql
from reprise.cluster.systems.protocols.ports import PortSettings
from reprise.cluster.systems.protocols.protocol import ConnectsLater, Protocol
from reprise.cluster.systems.protocols.server import ServerSettings
from reprise.cluster.systems.system import Node

_REMOVE_BLANK_LOCKS: Final = """
for file in "$1/postmaster.pid" "$1"/.s.PGSQL.*.lock; do
    [ -f "$file" ] || continue
    read -r owner < "$file"
    case $owner in *[0-9]*) continue ;; esac
    rm "$file" || echo 2147483647 > "$file" || exit
done
"""
"""In an image without ``rm`` the file gets the number of no process, so the server removes it."""
_FOLDERS: Final = ("/var/lib/postgresql", "/var/run/postgresql", "/run/postgresql", "/bitnami")
_SESSION: Final = (
    "set session transaction isolation level serializable",
    "set session innodb_lock_wait_timeout = 1",
)
"""The shipped servers have these as their defaults."""


class PostgreSQLProtocol(ConnectsLater):
    """Transactions are serializable."""

    shipped = postgresql.PostgreSQL
    signs = r"\b(postgres|postgresql|patroni|spilo|PGDATA|PG_MAJOR)\b(?!:/)"
    port_settings = PortSettings(
        "postgres", ("-p", "--port", "port"), ("PGPORT",), ("POSTGRESQL_PORT_NUMBER",)
    )

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:
        def variable(*ends: str) -> str:
            starts = ("POSTGRESQL", "POSTGRES")
            return server.variable(*(f"{start}_{end}" for start in starts for end in ends))

        of_cluster = server.variable("PATRONI_SUPERUSER_PASSWORD", "PGPASSWORD_SUPERUSER")
        of_bitnami = "" if server.is_official else variable("POSTGRES_PASSWORD")
        if password := of_bitnami or of_cluster:
            return {"user": server.variable("PATRONI_SUPERUSER_USERNAME"), "password": password}
        if _has_plain_user(server):
            return {
                "user": variable("USERNAME", "USER"),
                "password": variable("PASSWORD"),
                "database": variable("DATABASE", "DB"),
            }
        password = server.variable("POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD")
        return {"user": server.variable("POSTGRES_USER"), "password": password}

    def unconnected(self, node: Node) -> postgresql.PostgreSQLClient:
        client = postgresql.PostgreSQLClient(
            node, slow=self.slow and self.is_original, **self.login_at(node)
        )
        client.name_prefix = self.prefix
        return client

    def maintenance(self) -> tuple[str, ...]:
        """Only a superuser may ask for a checkpoint."""
        is_plain = _has_plain_user(self.server) and self.login.get("user", "postgres") != "postgres"
        return tuple(name for name in super().maintenance() if name != "checkpoint" or not is_plain)

    async def term(self, node: Node) -> int:
        async with aclosing(self.unconnected(node)) as client:
            return int(await client.timeline() or "0", 16)

    def repair(self, node: Node) -> None:
        """Remove blank lock files: that of the data, and that of the socket."""
        stated = self.server.option("-D") or self.server.variable("PGDATA", "POSTGRESQL_DATA_DIR")
        self._repair_folders(node, _REMOVE_BLANK_LOCKS, stated, *_FOLDERS, "/data", "/tmp")  # noqa: S108 - of the container


def _has_plain_user(server: ServerSettings) -> bool:
    """Bitnami's user owns one database, while that of the official image is a superuser."""
    names = ("POSTGRESQL_USERNAME", "POSTGRESQL_USER")
    return server.is_bitnami or (bool(server.variable(*names)) and not server.is_official)


class MariaDBProtocol(Protocol):
    """The tables are in a new database ``reprise``, unless the login names another."""

    shipped = mariadb.MariaDB
    signs = r"\b(mariadbd?|mysqld?|mysqld_safe|percona|MARIADB_VERSION|MYSQL_VERSION)\b"
    port_settings = PortSettings(
        "(mariadbd|mysqld)([-_]safe)?",
        ("--port", "-P"),
        ("MYSQL_TCP_PORT",),
        ("MARIADB_PORT_NUMBER", "MYSQL_PORT_NUMBER"),
    )

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:
        def variable(end: str) -> str:
            if "MYSQL_MAJOR" in server.environment:  # MariaDB reads both, but MySQL only its own
                return server.variable(f"MYSQL_{end}")
            return server.variable(f"MARIADB_{end}", f"MYSQL_{end}")

        name = "" if server.is_official else variable("ROOT_USER")
        root = {"user": name, "password": variable("ROOT_PASSWORD")}
        usual_host = "localhost" if "mysql/mysql-server" in server.image else "%"
        admits_root = (variable("ROOT_HOST") or usual_host) == "%"
        if root["password"] and admits_root and not variable("RANDOM_ROOT_PASSWORD"):
            return root
        plain = {key: variable(key.upper()) for key in cls.login_keys}
        return plain if all(plain.values()) else root

    def methods(self, node: Node) -> frozenset[str]:
        return frozenset(dir(mariadb.MySQLClient))

    def client(self, node: Node) -> mariadb.MySQLClient:
        client = self._connected(node, database="reprise")
        for statement in _SESSION if self.is_original else ():
            client.ask(statement)
        return client

    def ready(self, node: Node) -> None:
        self._connected(node).close()

    async def create(self, node: Node) -> None:
        def create_tables() -> None:
            with closing(self._connected(node, timeout_s=self.shipped.ready_timeout_s)) as client:
                client.setup(may_exist=True)

        await asyncio.to_thread(create_tables)

    def _connected(self, node: Node, **usual: Any) -> mariadb.MySQLClient:
        arguments = {"user": "root", "database": None, **usual, **self.login_at(node)}
        # PyMySQL would encode it as Latin-1.
        arguments["password"] = self.login_at(node).get("password", "").encode()
        try:
            client = mariadb.MySQLClient(node, **arguments)
        except RuntimeError:  # MySQL wants the password encrypted, and PyMySQL has no RSA library
            client = mariadb.MySQLClient(node, **arguments, ssl_disabled=False)
        client.name_prefix = self.prefix
        return client


class MySQLProtocol(MariaDBProtocol):
    """The node that takes writes leads."""

    shipped = mysql.MySQL

    async def term(self, node: Node) -> int:
        def takes_writes() -> int:
            with closing(self._connected(node, timeout_s=1, connect_timeout=1)) as client:
                _, rows = client.ask("select not @@read_only")
            return int(rows[0][0])

        return await asyncio.to_thread(takes_writes)
