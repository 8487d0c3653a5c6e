"""Keeps the *ledger* of a node's FUSE disk: the ordered list of all changes, syncs and crash-point
marks of its programs, which checkers and nemeses read. Pure.

Records are those of `cluster.ledger`; writes also hold the written data. A rename between
directories is one record. These operations are added:

``link``              a hard link; `source` is the other name
``mark``              a program passed the crash point `path`; `source` is what it was working on
                      (reference node: group and entry, ``g0/17``)
``no_data``           the new file is a lock: its name counts as durable
``fsync_failed``      EIO: what the fsync should have stored is lost, also for later fsyncs
``fsync_dir_failed``  the same for names
``written_back``      the file had too much un-synced work: an unknown part of it counts as durable
``settled``           the harness made everything durable
``power_off``         a program cut the power, after the mark of its crash point
``power_loss``        the harness cut the power; `source` is ``drawn`` if part of the un-synced work
                      survived
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from itertools import takewhile

import msgspec

from reprise.cluster.ledger import LedgerRecord, legible

_RECORDS_MAX = 200_000
_DATA_BYTES_MAX = 64 << 20
"""Limits of what is kept. Older records are dropped; the first `sequence` left shows how many."""
_OF_THE_DISK = frozenset({"written_back", "settled", "power_off", "power_loss"})
"""The records that are no call of anybody."""


class LedgerRecorder:
    """Numbers and keeps the records. A file has a number that renames do not change."""

    def __init__(
        self, records_max: int = _RECORDS_MAX, data_bytes_max: int = _DATA_BYTES_MAX
    ) -> None:
        """The limits apply to the number of all records, and to all data in them."""
        self._records: deque[LedgerRecord] = deque()
        self._records_max = records_max
        self._data_bytes_max = data_bytes_max
        self._data_bytes = 0
        self._sequence = 0
        self._files: dict[int, int] = {}
        self._files_seen = 0
        self.is_foreign: Callable[[], bool] = lambda: False
        """Whether the present call comes from Reprise or a hook, and so gets no record."""

    def record(
        self,
        operation: str,
        path: str,
        *,
        inode: int = 0,
        offset: int = 0,
        length: int = 0,
        source: str = "",
        data: bytes = b"",
        in_place: bool = False,
    ) -> None:
        """Append one record; `inode` is 0 if the operation does not concern the content of
        a file.
        """
        if operation not in _OF_THE_DISK and self.is_foreign():
            return
        self._sequence += 1
        number = self._number(inode) if inode else 0
        self._records.append(
            LedgerRecord(
                self._sequence,
                operation,
                legible(path),
                number,
                offset,
                length,
                legible(source),
                data,
                in_place,
            )
        )
        self._data_bytes += len(data)
        while len(self._records) > self._records_max or self._data_bytes > self._data_bytes_max:
            self._data_bytes -= len(self._records.popleft().data)

    def fresh(self, inode: int) -> None:
        """Give the next record of this inode a new file number, because the inode was reused."""
        self._files.pop(inode, None)

    @property
    def newest(self) -> int:
        """The number of the newest record."""
        return self._sequence

    def since(self, sequence: int, *, with_data: bool = True) -> list[LedgerRecord]:
        """Return the records after number `sequence`, oldest first."""
        newer = [*takewhile(lambda record: record.sequence > sequence, reversed(self._records))]
        newer.reverse()
        if with_data:
            return newer
        return [
            msgspec.structs.replace(operation, data=b"") if operation.data else operation
            for operation in newer
        ]

    def _number(self, inode: int) -> int:
        number = self._files.get(inode)
        if number is None:
            self._files_seen += 1
            number = self._files[inode] = self._files_seen
        return number
