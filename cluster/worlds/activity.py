"""The format of ``activity.msgpack``: the network messages and disk calls of simulated nodes, which
the report shows around a finding. Pure.

The time of a finding is not known while the run goes on, so all are recorded. They are compressed
in blocks, of which a report unpacks the few that it shows.
"""

from __future__ import annotations

import zlib
from collections import deque
from collections.abc import Iterator

import msgspec

ACTIVITY = "activity.msgpack"
DATA_BYTES = 240
"""How much of the beginning of a message or a write is kept."""
STORED_BYTES_MAX = 16 << 20
"""Beyond this the oldest blocks are dropped."""
_BLOCK_RECORDS = 2000


class MessageRecord(msgspec.Struct, array_like=True, tag="m", gc=False):
    """Bytes that `node` has sent to `port` of `receiver`; either may be ``clients``. `delay_ns` is
    -1 if they never arrived.
    """

    at_ns: int
    node: str
    receiver: str
    port: int
    size: int
    data: bytes
    delay_ns: int = -1


class DiskCall(msgspec.Struct, array_like=True, tag="d", gc=False):
    """A change or a sync of a disk. The fields are those of `cluster.ledger.LedgerRecord`; the
    operation ``sync_begins`` is added.
    """

    at_ns: int
    node: str
    operation: str
    path: str
    offset: int = 0
    size: int = 0
    source: str = ""
    data: bytes = b""


ActivityRecord = MessageRecord | DiskCall
_records: msgspec.msgpack.Decoder[list[ActivityRecord]] = msgspec.msgpack.Decoder(
    list[ActivityRecord]
)


class _Block(msgspec.Struct, array_like=True):
    first_ns: int
    last_ns: int
    packed: bytes

    def records(self) -> list[ActivityRecord]:
        """Return its records; none if it is damaged, which must not cost the run its page."""
        try:
            return _records.decode(zlib.decompress(self.packed))
        except (zlib.error, msgspec.DecodeError):
            return []


class Activity(msgspec.Struct):
    """The content of the file. The load began at `began_ns`; records up to `dropped_ns` may be
    missing (0: none is).
    """

    began_ns: int
    dropped_ns: int
    blocks: list[_Block]

    def between(self, since_ns: int, until_ns: int) -> Iterator[ActivityRecord]:
        """Yield the records of this time, in no order. All times count from `began_ns`."""
        since_ns, until_ns = since_ns + self.began_ns, until_ns + self.began_ns
        for block in self.blocks:
            if block.first_ns <= until_ns and since_ns <= block.last_ns:
                for record in block.records():
                    if since_ns <= record.at_ns <= until_ns:
                        record.at_ns -= self.began_ns
                        yield record


class ActivityWriter:
    """Collects records, in at most `stored_bytes_max` of memory."""

    def __init__(self, stored_bytes_max: int = STORED_BYTES_MAX) -> None:
        self._room = stored_bytes_max
        self._open: list[ActivityRecord] = []
        self._blocks: deque[_Block] = deque()
        self._dropped_ns = 0

    def add(self, record: ActivityRecord) -> None:
        self._open.append(record)
        if len(self._open) >= _BLOCK_RECORDS:
            self._close_block()

    def encoded(self, began_ns: int) -> bytes:
        """Return the content of the file."""
        if self._open:
            self._close_block()
        return msgspec.msgpack.encode(Activity(began_ns, self._dropped_ns, [*self._blocks]))

    def _close_block(self) -> None:
        times_ns = [record.at_ns for record in self._open]
        packed = zlib.compress(msgspec.msgpack.encode(self._open), 1)
        self._blocks.append(_Block(min(times_ns), max(times_ns), packed))
        self._open = []
        self._room -= len(packed)
        while self._room < 0:
            oldest = self._blocks.popleft()
            self._room += len(oldest.packed)
            self._dropped_ns = max(self._dropped_ns, oldest.last_ns)
