"""The built-in description of one server of PostgreSQL as a system under test, with a client.
Options to try: ``-o synchronous_commit=off``, ``-o isolation="repeatable read"``.

Needs asyncpg: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from typing import Any

from reprise.cluster.systems.replies import BadReply, decoding, is_raised_in
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import Fail, Node
from reprise.cluster.systems.weaknesses import POSTGRESQL_LOCK_FILE

_PROMISES = {
    "serializable": "serializable",
    "repeatable read": "snapshot-isolation",
    "read committed": "read-committed",
}
"""Isolation level -> what the documentation promises for it."""

_TABLES = """
create table if not exists {prefix}registers (k text primary key, v int);
create table if not exists {prefix}elements (v int primary key);
create table if not exists {prefix}lists (k int primary key, v int[] not null);
create table if not exists {prefix}accounts (k text primary key, v int not null);
"""
_ALL_TABLES = "{prefix}registers, {prefix}elements, {prefix}lists, {prefix}accounts"
_PADDING = """
alter table {table} add column padding text default repeat('x', {size});
alter table {table} alter column padding set storage external;
"""
_TIMELINE = "select left(pg_walfile_name(pg_current_wal_lsn()), 8) where not pg_is_in_recovery()"
_READ = "select v from {prefix}lists where k = $1"
_APPEND = (
    "insert into {prefix}lists values ($1, $2) "
    "on conflict (k) do update set v = {prefix}lists.v || excluded.v"
)
_BALANCE = "select v from {prefix}accounts where k = $1"
_SET_BALANCE = (
    "insert into {prefix}accounts values ($1, $2) on conflict (k) do update set v = excluded.v"
)
_ADD_TO_BALANCE = _SET_BALANCE + " + {prefix}accounts.v"


_PREPARE = """
set -e
made=$(mktemp -d)
trap 'rm -rf "$made"' EXIT
initdb -D "$made/pg" -U postgres -A trust --locale=C -E UTF8 --no-sync --wal-segsize=1
echo 'host all all all trust' >> "$made/pg/pg_hba.conf"
printf '%s\n' "alter database template0 is_template false" "drop database template0" \
    "drop database postgres" | postgres --single -D "$made/pg" -F template1
cp -a "$made/pg" "$1/pg"
"""
"""Creates the database on an ordinary disk and copies it: initdb writes most pages several times.

Of three databases one is left, because recovery fsyncs every file.
"""
_REMOVE_EMPTY = 'if [ -e "$0" ] && ! [ -s "$0" ]; then rm "$0"; fi; exec "$@"'
_REMOVE_BLANK = 'if [ -e "$0" ] && ! grep -q "[0-9]" "$0"; then rm "$0"; fi; exec "$@"'
"""Also removes a file that has only zeros."""
_PROBES = (
    "--tcp_keepalives_idle=1",
    "--tcp_keepalives_interval=1",
    "--tcp_keepalives_count=60",
    "--wal_receiver_timeout=5s",
)
"""By default a client without power keeps its locks for two hours, and a replica asks its silent
primary only after half a minute.
"""
DATABASE = "template1"
"""The database that is left."""


_LOGIN = {
    "user": "postgres",
    "password": "",
    "ssl": "prefer",
    "direct_tls": False,
    "target_session_attrs": "any",
}
"""asyncpg takes what is not given from the user's ``PG`` variables and ``~/.pgpass``."""


class PostgreSQL(Shipped):
    """A server with default durability."""

    port = 5432
    user = "nobody"  # it refuses root, and this user is everywhere
    options = {
        "synchronous_commit": ("on", "off"),
        "isolation": tuple(_PROMISES),
        "max_wal_size": "1GB",
        "empty_lock_file": ("remove", "keep"),
    }
    draws = {"max_wal_size": ("1GB", "2MB")}
    maintenance = ("checkpoint", "vacuum", "rewrite")
    # A full disk corrupts nothing: "Disk Full Failure" in the manual (doc/src/sgml/diskusage.sgml).
    # After a failed fsync the server stops and recovers from its log: data_sync_retry in
    # https://postgresql.org/docs/current/runtime-config-error-handling.html
    faults_in_searches = ("disk",)
    unsafe = {"synchronous_commit": ("off",)}
    source = "https://www.postgresql.org/docs/current/transaction-iso.html"
    install = "apt-get install postgresql"
    unset_variables = ("PG[A-Z].*",)
    version = ("postgres", "--version")
    log_errors = (r"\bPANIC: ", r"\bwas terminated by signal (6|7|11)\b")
    known_weaknesses = (POSTGRESQL_LOCK_FILE,)
    options_as_dependency = {"empty_lock_file": "keep"}  # it is repaired, and so gets listed

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        self.promises = {"append": _PROMISES[self.options["isolation"]]}

    def prepare(self, node: Node) -> None:
        node.run(["sh", "-c", _PREPARE, "sh", str(node.data)])

    def command(self, node: Node) -> Sequence[str]:
        commit = f"synchronous_commit={self.options['synchronous_commit']}"
        location = ["-D", f"{node.data}/pg", "-h", node.address, "-p", str(node.port), "-k", ""]
        log = f"max_wal_size={self.options.get('max_wal_size', '1GB')}"
        probes = _PROBES if self.meets_silence else ()
        return ["postgres", *location, "-c", commit, "-c", log, *probes]

    def launcher(self, node: Node) -> Sequence[str]:
        """Remove the empty lock file that a crash in a start can leave, as Debian's
        service does.
        """
        if self.options.get("empty_lock_file") == "keep":
            return ()
        script = _REMOVE_BLANK if self.meets_zeros else _REMOVE_EMPTY
        return ["sh", "-c", script, f"{node.data}/pg/postmaster.pid"]

    def repair(self, node: Node) -> None:
        """Remove the lock file; no process of the server is left."""
        node.run(["rm", "-f", f"{node.data}/pg/postmaster.pid"])

    async def ready(self, node: Node) -> None:
        async with aclosing(PostgreSQLClient(node, database=DATABASE)) as client:
            await client.ready()

    async def setup(self, nodes: Sequence[Node]) -> None:
        if self.is_dependency:  # the application may have tables with the names of ours
            return
        async with aclosing(PostgreSQLClient(nodes[0], database=DATABASE)) as client:
            await client.setup(self.value_bytes)

    async def client(self, node: Node) -> PostgreSQLClient:
        client = PostgreSQLClient(node, self.options["isolation"], DATABASE, slow=self.slow)
        await client.connect()
        return client


class PostgreSQLClient:
    """One connection. Serialization failures and deadlocks are definite failures."""

    name_prefix = ""
    """How the names of its tables begin."""

    def __init__(
        self,
        node: Node,
        isolation: str = "serializable",
        database: str = "postgres",
        *,
        slow: bool = False,
        **login: Any,
    ) -> None:
        """With `slow` a transaction waits in the server before each statement. `login` are
        arguments of ``asyncpg.connect``, such as ``user`` and ``password``.
        """
        self._login = {**_LOGIN, "host": node.address, "port": node.port, **login}
        self._slow = slow
        self._database = database
        self._isolation = isolation
        self._connection: Any = None

    async def connect(self) -> None:
        """Connect, by default as the superuser."""
        import asyncpg  # noqa: PLC0415 - an extra

        self._connection = await asyncpg.connect(database=self._database, **self._login)

    async def aclose(self) -> None:
        """Drop the connection without waiting for the server."""
        if self._connection is not None:
            self._connection.terminate()

    async def ready(self) -> None:
        """Raise an exception if the server does not accept queries yet."""
        await self.connect()
        await self._connection.fetchval("select 1")

    async def timeline(self) -> str:
        """Connect, and return the timeline of a primary; ``""`` for a replica."""
        await self.connect()
        return await self._connection.fetchval(_TIMELINE) or ""

    async def promote(self) -> None:
        """Connect, and make a replica the primary."""
        await self.connect()
        await self._connection.fetchval("select pg_promote()")

    async def setup(self, value_bytes: int = 0) -> None:
        """Create the tables, whose rows are padded by `value_bytes`."""
        await self.connect()
        await self._connection.execute(self._named(_TABLES))
        for table in ("registers", "elements", "lists", "accounts") if value_bytes else ():
            await self._connection.execute(
                _PADDING.format(table=self.name_prefix + table, size=value_bytes)
            )

    async def checkpoint(self) -> None:
        """Write all changed pages, and remove old files of the log."""
        await self._ask("execute", "checkpoint")

    async def vacuum(self) -> None:
        """Remove old versions of rows."""
        await self._ask("execute", "vacuum freeze " + _ALL_TABLES)

    async def rewrite(self) -> None:
        """Write the tables anew."""
        await self._ask("execute", "vacuum full " + _ALL_TABLES)

    async def read(self, key: str) -> int | None:
        """Return the value of `key`."""
        query = "select v from {prefix}registers where k = $1"
        return await self._ask("fetchval", query, key)  # type: ignore[no-any-return]

    async def write(self, key: str, value: int) -> None:
        """Set `key`."""
        insert = (
            "insert into {prefix}registers values ($1, $2) "
            "on conflict (k) do update set v = excluded.v"
        )
        await self._ask("execute", insert, key, value)

    async def cas(self, key: str, old: int, new: int) -> None:
        """Replace `old` by `new`."""
        update = "update {prefix}registers set v = $3 where k = $1 and v = $2"
        if await self._ask("execute", update, key, old, new) != "UPDATE 1":
            raise Fail("another value was found")

    async def add(self, element: int) -> None:
        """Add an element to the set."""
        await self._ask("execute", "insert into {prefix}elements values ($1)", element)

    async def elements(self) -> list[int]:
        """Return the set."""
        return [row[0] for row in await self._ask("fetch", "select v from {prefix}elements")]

    async def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Read and append to lists in one transaction."""
        done = []
        try:
            async with self._connection.transaction(isolation=self._isolation.replace(" ", "_")):
                for f, key, value in operations:
                    if self._slow:
                        await self._connection.execute("select pg_sleep(0.002)")
                    if f == "r":
                        found = await self._connection.fetchval(self._named(_READ), key)
                        done.append([f, key, found or []])
                    else:
                        await self._connection.execute(self._named(_APPEND), key, [value])
                        done.append([f, key, value])
        except Exception as error:
            raise _classified(error) from error
        return done

    async def transfer(self, source: str, target: str, amount: int) -> None:
        """Read two balances and write the new ones. Read committed would lose such updates, so
        with it the server adds.
        """
        try:
            async with self._connection.transaction(isolation=self._isolation.replace(" ", "_")):
                for account, change in sorted([(source, -amount), (target, amount)]):
                    if self._isolation == "read committed":
                        await self._connection.execute(
                            self._named(_ADD_TO_BALANCE), account, change
                        )
                    else:
                        balance = (
                            await self._connection.fetchval(self._named(_BALANCE), account) or 0
                        )
                        with decoding(balance):
                            balance += change
                        await self._connection.execute(self._named(_SET_BALANCE), account, balance)
        except Exception as error:
            raise _classified(error) from error

    async def balances(self) -> dict[str, int]:
        """Return all balances."""
        return {
            row[0]: row[1] for row in await self._ask("fetch", "select k, v from {prefix}accounts")
        }

    def _named(self, query: str) -> str:
        return query.replace("{prefix}", self.name_prefix)

    async def _ask(self, method: str, query: str, *arguments: Any) -> Any:
        try:
            return await getattr(self._connection, method)(self._named(query), *arguments)
        except Exception as error:
            raise _classified(error) from error


def _classified(error: Exception) -> Exception:
    """Return `Fail` for errors after which the transaction is certainly rolled back, and
    `BadReply` for a row that cannot be decoded.
    """
    import asyncpg  # noqa: PLC0415 - an extra

    if is_raised_in(error, "_decode_row"):
        return BadReply(error, "asyncpg cannot decode a row")
    definite = (
        asyncpg.SerializationError,
        asyncpg.DeadlockDetectedError,
        asyncpg.IntegrityConstraintViolationError,
        asyncpg.CannotConnectNowError,
        asyncpg.ReadOnlySQLTransactionError,
    )
    return Fail(str(error)) if isinstance(error, definite) else error
