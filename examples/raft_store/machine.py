"""The state machine: tables in memory, and what each command does to them.

A command is a list that begins with its kind. The leader ends those of clients with a timestamp:
the ceiling of the replicated clock, and a counter.
"""

import json
import zlib
from typing import Any

Command = list[Any]
Changes = list[list[Any]]
"""Each has a table, a key and a value; the value None removes the key."""
Outcome = tuple[Any, Changes]
"""The answer to a command, and its changes."""

DATA_TABLES = ("keys", "lists", "ttl", "stamps", "added", "sessions")
TABLES = (*DATA_TABLES, "epochs")
READS = ("read", "leases", "stamp_of", "added_once")
CEILING_AHEAD_MS = 3000


def hash_of(value: Any) -> int:
    """Return a checksum of a row or a command, which is the same on every node."""
    return zlib.crc32(repr(value).encode())


def row_hashes_of(tables: dict[str, dict[str, Any]]) -> dict[tuple[str, str], int]:
    """Return the hash of each row, by table and key."""
    return {
        (table, key): hash_of([table, key, value])
        for table, rows in tables.items()
        for key, value in rows.items()
    }


def state_hash_in(snapshot: dict[str, Any]) -> int:
    """Return the hash of the state that a node would load from `snapshot`."""
    rows_hash = sum(row_hashes_of(snapshot["state"]).values())
    return rows_hash + int(snapshot["ceiling"]) + hash_of(snapshot["members"])


class Machine:
    """Registers, lists, keys with a lifetime, rows with a time, sessions, and epochs of nodes."""

    def __init__(self) -> None:
        self.tables: dict[str, dict[str, Any]] = {table: {} for table in TABLES}
        self.ceiling = 0
        self.row_hashes: dict[tuple[str, str], int] = {}
        self.rows_hash = 0
        """The sum of the hashes of all rows, so that a change costs only the hash of its row."""

    def dump(self) -> dict[str, Any]:
        """Return the machine's part of a snapshot, which is also a backup."""
        return {"ceiling": self.ceiling, "state": self.tables}

    def load(self, snapshot: dict[str, Any]) -> None:
        self.tables = {table: dict(snapshot["state"].get(table, {})) for table in TABLES}
        self.ceiling = snapshot["ceiling"]

    def state_hash(self) -> int:
        return self.rows_hash + self.ceiling

    def fresh_state_hash(self) -> int:
        """Hash all rows anew, as after a `load`."""
        self.row_hashes = row_hashes_of(self.tables)
        self.rows_hash = sum(self.row_hashes.values())
        return self.state_hash()

    def digest(self) -> dict[str, int]:
        """Return a checksum of each table with data of clients."""
        return {
            table: zlib.crc32(json.dumps(self.tables[table], sort_keys=True).encode())
            for table in DATA_TABLES
        }

    def look_up(self, kind: str, key: Any = None) -> Any:
        keys = self.tables["keys"]
        if kind == "read":
            return keys[key][0] if key in keys else None
        if kind == "leases":
            return sorted(row[0] for name, row in keys.items() if name.startswith("lease"))
        if kind == "stamp_of":
            return self.tables["stamps"].get(str(key))
        if kind == "added_once":
            return [*self.tables["added"].values()]
        return None

    def change(self, changes: Changes) -> None:
        for table, key, value in changes:
            self.rows_hash -= self.row_hashes.pop((table, key), 0)
            if value is None:
                self.tables[table].pop(key, None)
            else:
                self.tables[table][key] = value
                self.row_hashes[table, key] = hash_of([table, key, value])
                self.rows_hash += self.row_hashes[table, key]

    def execute(self, index: int, command: Command) -> Outcome:
        """Work out the command of an entry. The tables stay as they are until `change`."""
        match command:
            case ["clock", wall_ms]:
                self.ceiling = max(self.ceiling + 1, wall_ms + CEILING_AHEAD_MS)
            case ["write", key, value, timestamp]:
                return self.put(key, [value, timestamp], timestamp)
            case ["delete", key, timestamp]:
                return self.put(key, None, timestamp)
            case ["cas", key, old, new, timestamp]:
                if self.look_up("read", key) != old:
                    return False, []
                return self.put(key, [new, timestamp], timestamp)
            case ["txn", operations, _]:
                return self.transact(operations)
            case ["add_once", session, number, element, _]:
                return self.add_once(str(session), number, element)
            case ["lease", number, seconds, timestamp]:
                key = f"lease{number}"
                return None, [["keys", key, [number, timestamp]], ["ttl", key, seconds]]
            case ["expire", keys]:
                return None, [[table, key, None] for key in keys for table in ("keys", "ttl")]
            case ["stamp", row, timestamp]:
                at = self.time_of(timestamp)
                return at, [["stamps", str(row), at]]
            case ["register", name, disk, epoch, boot, _]:
                start = {"disk": disk, "epoch": epoch, "boot": boot, "index": index}
                return self.register(name, start)
            case ["restore", backup, _]:
                return self.restore(backup)
        return None, []

    def put(self, key: str, row: list[Any] | None, timestamp: list[int]) -> Outcome:
        """Set or remove a key. Its versions are ordered by their timestamps."""
        _, newest = self.tables["keys"].get(key, [None, [0, 0]])
        if timestamp < newest:
            return True, []
        return True, [["keys", key, row]]

    def transact(self, operations: list[list[Any]]) -> Outcome:
        """Read lists and append to them."""
        changed: dict[str, list[Any]] = {}
        done = []
        for kind, key, value in operations:
            found = changed.get(str(key), self.tables["lists"].get(str(key), []))
            if kind == "append":
                changed[str(key)] = [*found, value]
            done.append([kind, key, found if kind == "r" else value])
        return done, [["lists", key, values] for key, values in changed.items()]

    def add_once(self, session: str, number: int, element: int) -> Outcome:
        """Add an element and answer with its position, unless the session has got so far already.

        Only the newest answer of a session is kept: its client no longer waits for the others.
        """
        newest, answer = self.tables["sessions"].get(session, [0, None])
        if number <= newest:
            return answer if number == newest else None, []
        position = len(self.tables["added"])
        changes = [["added", str(position), element], ["sessions", session, [number, position]]]
        return position, changes

    def restore(self, backup: dict[str, Any]) -> Outcome:
        """Give a new cluster the data of another. Its clock must not be behind that data."""
        self.ceiling = max(self.ceiling, backup["ceiling"] + 1)
        tables = {table: backup["state"][table] for table in DATA_TABLES}
        return None, [[table, *row] for table in tables for row in tables[table].items()]

    def time_of(self, timestamp: list[int]) -> int:
        """Return the time of a command, which is the same on every node."""
        ceiling, counter = timestamp
        return ceiling * 1000 + counter

    def register(self, name: str, start: dict[str, int]) -> Outcome:
        """Note a start of a node. Refuse an epoch that another start from its disk has had."""
        known = self.tables["epochs"].get(name)
        if known and known["disk"] == start["disk"]:
            is_replay = start["index"] <= known["index"]
            if is_replay or start["boot"] == known["boot"]:
                return True, []
            if start["epoch"] <= known["epoch"]:
                return False, []
        return True, [["epochs", name, start]]
