"""Released libraries as the `Store` of `load`, each with the durability that its manual offers."""

from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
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


class Plyvel:
    """LevelDB through plyvel, with synced batches."""

    def __init__(self, library: Any, folder: str) -> None:
        self._db = library.DB(f"{folder}/db", create_if_missing=True)

    def get(self, key: str) -> str | None:
        return self._db.get(key.encode(), b"").decode()

    def put(self, pairs: dict[str, str]) -> None:
        with self._db.write_batch(transaction=True, sync=True) as batch:
            for key, value in pairs.items():
                batch.put(key.encode(), value.encode())

    def checkpoint(self) -> None:
        self._db.compact_range()


class Zodb:
    """ZODB with a FileStorage."""

    def __init__(self, library: Any, folder: str) -> None:
        self._db = library.DB(f"{folder}/db")
        self._connection = self._db.open()

    def get(self, key: str) -> str | None:
        return self._connection.root().get(key)

    def put(self, pairs: dict[str, str]) -> None:
        self._connection.root().update(pairs)
        self._connection.transaction_manager.commit()

    def checkpoint(self) -> None:
        self._db.pack()


class Unqlite:
    """UnQLite with its defaults. It has no maintenance."""

    def __init__(self, library: Any, folder: str) -> None:
        self._db = library.UnQLite(f"{folder}/db")

    def get(self, key: str) -> str | None:
        try:
            return self._db.fetch(key).decode(errors="replace")
        except KeyError:
            return None

    def put(self, pairs: dict[str, str]) -> None:
        self._db.begin()
        self._db.update(pairs)
        self._db.commit()

    def checkpoint(self) -> None:
        pass


class Mdbx:
    """libmdbx with its defaults. It has no maintenance."""

    def __init__(self, library: Any, folder: str) -> None:
        self._environment = library.Env(f"{folder}/db")

    def get(self, key: str) -> str | None:
        with self._environment.ro_transaction() as reading:
            return (reading.open_map().get(reading, key.encode()) or b"").decode()

    def put(self, pairs: dict[str, str]) -> None:
        with self._environment.rw_transaction() as writing:
            for key, value in pairs.items():
                writing.open_map().put(writing, key.encode(), value.encode())
            writing.commit()

    def checkpoint(self) -> None:
        pass


class Ladybug:
    """LadybugDB, the successor of Kuzu. By default it refuses a log with an incomplete end."""

    def __init__(self, library: Any, folder: str) -> None:
        small = {"buffer_pool_size": 1 << 26, "max_db_size": 1 << 30, "max_num_threads": 1}
        db = library.Database(f"{folder}/db", throw_on_wal_replay_failure=False, **small)
        self._run = library.Connection(db).execute
        self._run("CREATE NODE TABLE IF NOT EXISTS kv (k STRING PRIMARY KEY, v STRING)")

    def get(self, key: str) -> str | None:
        rows = self._run("MATCH (row:kv {k: $k}) RETURN row.v", {"k": key}).get_all()
        return rows[0][0] if rows else None

    def put(self, pairs: dict[str, str]) -> None:
        self._run("BEGIN TRANSACTION")
        for key, value in pairs.items():
            self._run("MERGE (row:kv {k: $k}) SET row.v = $v", {"k": key, "v": value})
        self._run("COMMIT")

    def checkpoint(self) -> None:
        self._run("CHECKPOINT")


class Tantivy:
    """An index of tantivy with a document for each key."""

    def __init__(self, library: Any, folder: str) -> None:
        fields = library.SchemaBuilder()
        fields.add_text_field("k", tokenizer_name="raw")
        fields.add_bytes_field("v", stored=True)
        self._library, self._index = library, library.Index(fields.build(), folder)
        self._index.config_reader("manual")

    @cached_property
    def _writer(self) -> Any:
        return self._index.writer(num_threads=1)

    def get(self, key: str) -> str | None:
        searcher = self._index.searcher()
        hits = searcher.search(self._library.Query.term_query(self._index.schema, "k", key)).hits
        return "".join(searcher.doc(address)["v"][0].decode() for _, address in hits)

    def put(self, pairs: dict[str, str]) -> None:
        for key, value in pairs.items():
            self._writer.delete_documents_by_term("k", key)
            self._writer.add_document(self._library.Document(k=key, v=value.encode()))
        self._writer.commit()

    def checkpoint(self) -> None:
        self._writer.garbage_collect_files()


ENGINES: dict[str, Callable[[Any, str], Store]] = {
    "sqlite3": sqlite,
    "turso": turso,
    "duckdb": duckdb,
    "lmdb": Lmdb,
    "rocksdict": Rocksdict,
    "plyvel": Plyvel,
    "ZODB": Zodb,
    "unqlite": Unqlite,
    "mdbx": Mdbx,
    "ladybug": Ladybug,
    "tantivy": Tantivy,
}
"""By the name of the library's module."""


def opener(module: str) -> Callable[[str], Store]:
    """Load a library, once for all checks, and return what opens its store in a folder."""
    library = import_module(module)
    return lambda folder: ENGINES[module](library, folder)
