"""A key-value server in the manner of Bitcask, with the mistakes of bugs.toml.

    python server.py ADDRESS PORT FOLDER BUG

Writes are appended to numbered segments, ``N.data``, and a later record overrides an earlier one.
An index in memory says where the newest record of each key is. A sealed segment gets a hint file,
``N.hint``, which spares the next start from reading it. Merges replace several segments by one.

A request and its answer are one line of JSON each. A write that finds no space is refused. Any
other error of the disk ends the server, unless it only costs a hint file.
"""

import asyncio
import fcntl
import json
import os
import signal
import struct
import sys
import traceback
import zlib
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

RECORDS_IN_A_SEGMENT = 16
SEGMENTS_BEFORE_A_MERGE = 4
FULL_MERGE_EVERY = 4
SYNC_ATTEMPTS = 3

CHECKSUM = struct.Struct("<I")
LENGTHS = struct.Struct("<HI")
HEADER_BYTES = CHECKSUM.size + LENGTHS.size

TOMBSTONE = ""
BASE = "*"
"""The key that marks the output of a full merge. All older segments are void, so it does no harm
if a crash leaves some of them, although their tombstones are gone.
"""


class RefusedError(Exception):
    """The request has had no effect."""


class Place(NamedTuple):
    """Where a record is."""

    segment: int
    offset: int
    length: int
    deleted: bool


Table = dict[str, Place]


def encoded(key: str, value: str) -> bytes:
    """Return a record: a checksum, two lengths, the key and the value."""
    name, content = key.encode(), value.encode()
    body = LENGTHS.pack(len(name), len(content)) + name + content
    return CHECKSUM.pack(zlib.crc32(body)) + body


def decoded(data: bytes, offset: int = 0, *, check: bool = True) -> tuple[str, str, int] | None:
    """Return the key, value and length of the record at `offset`, if it is intact."""
    start = offset + HEADER_BYTES
    if start > len(data):
        return None
    key_bytes, value_bytes = LENGTHS.unpack_from(data, offset + CHECKSUM.size)
    middle, end = start + key_bytes, start + key_bytes + value_bytes
    [checksum] = CHECKSUM.unpack_from(data, offset)
    if end > len(data) or (check and zlib.crc32(data[offset + CHECKSUM.size : end]) != checksum):
        return None
    return data[start:middle].decode(), data[middle:end].decode(), end - offset


def scanned(segment: int, data: bytes, *, check: bool = True) -> Table:
    """Return the places of the records before the first broken one."""
    table, offset = {}, 0
    while record := decoded(data, offset, check=check):
        key, value, length = record
        table[key] = Place(segment, offset, length, value == TOMBSTONE)
        offset += length
    return table


def write_all(descriptor: int, data: bytes) -> None:
    """Write `data`, of which one call may take only a part."""
    while data:
        data = data[os.write(descriptor, data) :]


class Store:
    """The files in the current folder."""

    def __init__(self, bug: str) -> None:
        self.bug = bug
        self.index: Table = {}
        self.tables: dict[int, Table] = {}
        """What each segment holds, from the oldest to the newest."""
        self.newest = 0
        self.active: int | None = None
        """The descriptor of the newest segment, from its first write until it is sealed."""
        self.size = self.records = self.merges = 0
        self.folder = os.open(".", os.O_RDONLY)
        self._lock()
        self._recover()

    def get(self, key: str) -> str | None:
        """Return the value of `key`."""
        place = self.index.get(key)
        return None if place is None or place.deleted else self._value(key, place)

    def keys(self, prefix: str) -> list[str]:
        """Return the keys that begin with `prefix`."""
        return [key for key, at in self.index.items() if key.startswith(prefix) and not at.deleted]

    def put(self, key: str, value: str) -> None:
        """Store `value` durably."""
        active = self._begin_segment() if self.active is None else self.active
        record = encoded(key, value)
        try:
            write_all(active, record)
        except OSError as error:
            if self.bug != "failed-append-is-left":
                os.ftruncate(active, self.size)
            raise RefusedError(error) from error
        self._sync(active)
        place = Place(self.newest, self.size, len(record), value == TOMBSTONE)
        self.index[key] = self.tables[self.newest][key] = place
        self.size += len(record)
        self.records += 1

    def tidy(self) -> None:
        """Seal the active segment and merge, if that is due."""
        if self.active is None or self.records < RECORDS_IN_A_SEGMENT:
            return
        self._seal()
        if len(self.tables) >= SEGMENTS_BEFORE_A_MERGE:
            self.merges += 1
            self.merge(full=self.merges % FULL_MERGE_EVERY == 0)

    def merge(self, *, full: bool) -> None:
        """Replace all segments by one, or all but the oldest, which is usually the largest."""
        self._seal()
        inputs = [*self.tables] if full else [*self.tables][1:]
        keeps_tombstones = not full and self.bug != "partial-merge-drops-tombstones"
        moved = {key: place for key, place in self.index.items() if place.segment in inputs}
        records = [encoded(BASE, TOMBSTONE)] if full else []
        records += [
            encoded(key, self._value(key, place))
            for key, place in moved.items()
            if keeps_tombstones or not place.deleted
        ]
        data, output = b"".join(records), self.newest + 1
        if self.bug != "old-merge-file-is-reused":
            Path("merge.tmp").unlink(missing_ok=True)
        self._publish("merge.tmp", output, data)
        if self.bug != "merge-does-not-sync-folder":
            self._sync(self.folder)
        self.newest = output
        self.tables[output] = scanned(output, data)
        for key in moved:
            del self.index[key]
        self.index.update(self.tables[output])
        self._write_hint(output)
        for segment in inputs:
            self._remove(segment)

    def close(self) -> None:
        """Stop cleanly."""
        self._seal()
        if self.bug == "lock-file-outlives-crash":
            Path("LOCK").unlink()

    def _lock(self) -> None:
        if self.bug == "lock-file-outlives-crash":
            os.open("LOCK", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
        else:
            # The kernel frees this lock however the process ends.
            lock = os.open("LOCK", os.O_WRONLY | os.O_CREAT, 0o644)
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def _recover(self) -> None:
        names = [path.stem for path in Path().glob("*.data")]
        names.sort(key=str if self.bug == "segments-are-sorted-as-text" else int)
        segments = [int(name) for name in names]
        self.newest = max(segments, default=0)
        if segments:
            # The newest segment may end in bytes that are only in the page cache. After a failed
            # fsync no later one stores them, so only a copy makes them safe to serve.
            Path("recovery.tmp").unlink(missing_ok=True)
            self._publish("recovery.tmp", self.newest, Path(f"{self.newest}.data").read_bytes())
            self._sync(self.folder)
        for segment in segments:
            table = None if segment == self.newest else self._read_hint(segment)
            hinted = table is not None
            if table is None:
                check = self.bug != "unchecked-record-is-indexed"
                table = scanned(segment, Path(f"{segment}.data").read_bytes(), check=check)
            if BASE in table:
                self.index.clear()
                for void in [*self.tables]:
                    self._remove(void)
            self.tables[segment] = table
            self.index.update(table)
            if not hinted:
                self._write_hint(segment)
        if self.bug == "empty-segment-is-not-counted":
            self.newest = max((place.segment for place in self.index.values()), default=0)

    def _begin_segment(self) -> int:
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND
        try:
            self.active = os.open(f"{self.newest + 1}.data", flags, 0o644)
        except OSError as error:
            raise RefusedError(error) from error
        self._sync(self.folder)
        self.newest += 1
        self.tables[self.newest] = {}
        self.size = self.records = 0
        return self.active

    def _seal(self) -> None:
        if self.active is not None:
            os.close(self.active)
            self.active = None
            self._write_hint(self.newest)

    def _publish(self, temporary: str, segment: int, data: bytes) -> None:
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        write_all(descriptor, data)
        self._sync(descriptor)
        os.close(descriptor)
        Path(temporary).replace(f"{segment}.data")

    def _remove(self, segment: int) -> None:
        del self.tables[segment]
        Path(f"{segment}.hint").unlink(missing_ok=True)
        Path(f"{segment}.data").unlink()

    def _sync(self, descriptor: int) -> None:
        if self.bug == "failed-sync-is-repeated":
            for _ in range(SYNC_ATTEMPTS - 1):
                with suppress(OSError):
                    os.fsync(descriptor)
                    return
        os.fsync(descriptor)

    def _value(self, key: str, place: Place) -> str:
        descriptor = os.open(f"{place.segment}.data", os.O_RDONLY)
        record = decoded(os.pread(descriptor, place.length, place.offset))
        os.close(descriptor)
        if record is None or record[0] != key:
            raise ValueError(f"the record of {key} is not at {place}")
        return record[1]

    def _write_hint(self, segment: int) -> None:
        # A hint only saves time, so it has a checksum in place of a sync, and may be missing.
        rows = [json.dumps([key, *place]) + "\n" for key, place in self.tables[segment].items()]
        body = "".join(rows).encode()
        with suppress(OSError):
            Path(f"{segment}.hint").write_bytes(body + b"end %d" % zlib.crc32(body))

    def _read_hint(self, segment: int) -> Table | None:
        try:
            body, newline, trailer = Path(f"{segment}.hint").read_bytes().rpartition(b"\n")
        except FileNotFoundError:
            return None
        intact = trailer == b"end %d" % zlib.crc32(body + newline)
        if not intact and self.bug != "hint-is-not-checked":
            return None
        return {key: Place(*place) for key, *place in map(json.loads, body.splitlines())}


def answer(store: Store, request: list[Any]) -> Any:
    """Carry out a request, and return its result. Values are texts of JSON."""
    match request:
        case ["get", key]:
            return store.get(key)
        case ["keys", prefix]:
            return store.keys(prefix)
        case ["put", key, value]:
            store.put(key, value)
        case ["delete", key]:
            store.put(key, TOMBSTONE)
        case ["cas", key, old, new]:
            matches = json.loads(store.get(key) or "null") == old
            if matches:
                store.put(key, new)
            return matches
        case ["increment", key, amount]:
            store.put(key, str(int(store.get(key) or 0) + amount))
        case ["merge"]:
            store.merge(full=True)
        case _:
            raise RefusedError("unknown request")
    return None


async def converse(
    store: Store, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Serve one connection. No request waits for anything, so they never overlap."""
    with suppress(ConnectionError, TimeoutError):
        while (line := await reader.readline()).endswith(b"\n"):
            try:
                try:
                    reply = ["ok", answer(store, json.loads(line))]
                except RefusedError as refusal:
                    reply = ["refused", str(refusal)]
                writer.write(json.dumps(reply).encode() + b"\n")
                store.tidy()
            except (OSError, ValueError) as error:
                # Memory and files may now disagree, so no other connection may get a turn.
                traceback.print_exception(error, limit=0)
                os._exit(1)
    writer.close()


async def serve(address: str, port: str, folder: str, bug: str) -> None:
    """Recover, and serve until SIGTERM."""
    os.chdir(folder)
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    try:
        store = Store(bug)
    except OSError as error:
        sys.exit(f"cannot open the store: {error}")
    await asyncio.start_server(partial(converse, store), address, int(port), limit=1 << 24)
    await stopping.wait()
    store.close()
    os._exit(0)  # Open connections must not write to the closed store.


if __name__ == "__main__":
    asyncio.run(serve(*sys.argv[1:]))
