"""Released libraries as the `Store` of `load`, each with the durability that its manual offers."""

from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from typing import Any

from load import Store


class Sql:
    """A table of keys and values behind a connection of the DB-API."""

    def __init__(self, cursor: Any, settings: list[str], checkpoint: str) -> None:
        self._cursor, self._checkpoint = cursor, checkpoint
        for statement in (*settings, "CREATE TABLE IF NOT EXISTS kv (k TEXT PRIMARY KEY, v TEXT)"):
            self._run(statement)

    def get(self, key: str) -> str | None:
        rows = self._run("SELECT v FROM kv WHERE k = ?", key)
        return rows[0][0] if rows else None

    def put(self, pairs: dict[str, str]) -> None:
        upsert = "INSERT INTO kv VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v = excluded.v"
        self._run("BEGIN")
        try:
            for pair in pairs.items():
                self._run(upsert, *pair)
            self._run("COMMIT")
        except Exception:
            with suppress(Exception):
                self._run("ROLLBACK")
            raise

    def checkpoint(self) -> None:
        self._run(self._checkpoint)

    def _run(self, statement: str, *values: str) -> list[Any]:
        self._cursor.execute(statement, values)
        return self._cursor.fetchall()


def sqlite(library: Any, folder: str) -> Sql:
    """SQLite with a write-ahead log and ``synchronous=FULL``."""
    cursor = library.connect(f"{folder}/db", isolation_level=None).cursor()
    settings = ["PRAGMA journal_mode=WAL", "PRAGMA synchronous=FULL"]
    return Sql(cursor, settings, "PRAGMA wal_checkpoint(TRUNCATE)")


def turso(library: Any, folder: str) -> Sql:
    """Turso with its defaults."""
    cursor = library.connect(f"{folder}/db", isolation_level=None).cursor()
    return Sql(cursor, [], "PRAGMA wal_checkpoint(TRUNCATE)")


def duckdb(library: Any, folder: str) -> Sql:
    """DuckDB with its defaults, but without downloads."""
    connection = library.connect(f"{folder}/db", config={"autoinstall_known_extensions": False})
    return Sql(connection, [], "CHECKPOINT")


class Lmdb:
    """LMDB with its defaults."""

    def __init__(self, library: Any, folder: str) -> None:
        self._environment = library.open(folder, map_size=1 << 28)

    def get(self, key: str) -> str | None:
        with self._environment.begin() as reading:
            return (reading.get(key.encode()) or b"").decode()

    def put(self, pairs: dict[str, str]) -> None:
        with self._environment.begin(write=True) as writing:
            for key, value in pairs.items():
                writing.put(key.encode(), value.encode())

    def checkpoint(self) -> None:
        self._environment.sync()


class Rocksdict:
    """RocksDB through rocksdict, with synced writes."""

    def __init__(self, library: Any, folder: str) -> None:
        self._library, self._db = library, library.Rdict(f"{folder}/db")
        self._synced = library.WriteOptions()
        self._synced.sync = True

    def get(self, key: str) -> str | None:
        return self._db.get(key)

    def put(self, pairs: dict[str, str]) -> None:
        batch = self._library.WriteBatch()
        for key, value in pairs.items():
            batch.put(key, value)
        self._db.write(batch, self._synced)

    def checkpoint(self) -> None:
        self._db.flush()
        self._db.compact_range(None, None)


ENGINES: dict[str, Callable[[Any, str], Store]] = {
    "sqlite3": sqlite,
    "turso": turso,
    "duckdb": duckdb,
    "lmdb": Lmdb,
    "rocksdict": Rocksdict,
}
"""By the name of the library's module."""


def opener(module: str) -> Callable[[str], Store]:
    """Load a library, once for all checks, and return what opens its store in a folder."""
    library = import_module(module)
    return lambda folder: ENGINES[module](library, folder)
