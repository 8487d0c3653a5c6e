"""The reference model of the writer registry: the rows that the committed log must produce.

An independent second implementation of the applier's decisions. The checker compares the cluster
with it, so it must stay simple and share no code with the cluster except the encoding of rows. It
always models the repaired behaviour.

Entries are applied in log order, so every registration is *new* and the index guard is not needed;
the checker uses the versions of a row to recognise a replay over a store that is ahead of the log.
The model stops at the first entry that must halt, because no correct replica applies anything after
it.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter

import msgspec

from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.encryption.registry_rows import (
    RegistryRow,
    RegistryValueMalformed,
    decode_row,
    encode_row,
)
from reprise.cluster.trace import Event
from reprise.harness.checkers.reference.raft.committed_log import (
    EncryptionEntry,
    committed_logs,
    encryption_entries,
)
from reprise.harness.checkers.reference.registry.key_model import KeyChange, KeyModel, writers_of
from reprise.harness.checkers.trace_views import once_per_trace

RowKey = tuple[int, int]
"""(dek_id, node16): one row."""


HALT_KINDS = {
    "LocalEpochRollback": "rollback",
    "WriterUint16Collision": "collision",
    "KekNotConfigured": "kek",
    "FsmWireMalformed": "malformed",
    "FsmWireVersionError": "malformed",
    "FsmWireSubtagError": "malformed",
    "UnknownEncryptionOpcode": "malformed",
}
"""Error class of a deterministic halt -> its name in the option ``expect_halt``."""


class RowVersion(msgspec.Struct, frozen=True, gc=False):
    """A row from log index `index` on: the stored bytes, and their last epoch (-1: no row)."""

    index: int
    row: bytes
    last_epoch: int


NO_ROW = RowVersion(0, b"", -1)

_index_of = attrgetter("index")


class Expectation(msgspec.Struct, frozen=True):
    """What the entry at `index` must do to a replica that applied everything before it.

    `decision`: insert, advance, noop or halt; for changes of data keys ``keys``, noop or
    ``rejected``. `error_class` names the halt. `before` and `after`
    are versions of the row.
    """

    index: int
    decision: str
    error_class: str = ""
    key: RowKey = (0, 0)
    registration: Registration | None = None
    before: RowVersion = NO_ROW
    after: RowVersion = NO_ROW


class ReferenceRegistry:
    """The registry after each committed encryption entry of `group`, one of `groups`."""

    def __init__(self, entries: Sequence[EncryptionEntry], group: int = 0, groups: int = 1) -> None:
        self.expectations: dict[int, Expectation] = {}
        self.versions: dict[RowKey, list[RowVersion]] = {}
        self._made_by: dict[tuple[RowKey, bytes], int] = {}
        """(row, its bytes) -> the first entry that produced these bytes."""
        self.keys = KeyModel(group, groups)
        """The data keys after each entry."""
        self.halt: Expectation | None = None
        """The entry at which every replica must halt, if there is one."""
        self.registrations = sum(entry.registration is not None for entry in entries)
        """Number of committed registrations, including those after a halt."""
        rows: dict[RowKey, RegistryRow] = {}
        for entry in entries:
            expected = self._apply(entry, rows)
            self.expectations[entry.index] = expected
            if expected.decision == "halt":
                self.halt = expected
                return

    def row_at(self, key: RowKey, index: int) -> RowVersion:
        """Return the row after all entries up to `index`; `NO_ROW` if there is none."""
        versions = self.versions.get(key)
        if not versions:
            return NO_ROW
        position = bisect_right(versions, index, key=_index_of)
        return versions[position - 1] if position else NO_ROW

    def rows_at(self, index: int) -> dict[RowKey, RowVersion]:
        """Return all rows after all entries up to `index`."""
        found = {}
        for key in self.versions:
            version = self.row_at(key, index)
            if version.row:
                found[key] = version
        return found

    def ahead(self, key: RowKey, index: int, horizon: int) -> list[RowVersion]:
        """Return the versions of a row written from `index` up to `horizon`, as in a store that is
        ahead of the log.
        """
        versions = self.versions.get(key, [])
        first = bisect_left(versions, index, key=_index_of)
        return versions[first : bisect_right(versions, horizon, lo=first, key=_index_of)]

    def rows_before(self, key: RowKey, index: int) -> list[bytes]:
        """Return the bytes of all versions of a row before `index`."""
        versions = self.versions.get(key, [])
        return [version.row for version in versions[: bisect_left(versions, index, key=_index_of)]]

    def made_by(self, key: RowKey, row: bytes) -> int | None:
        """Return the first entry that gave the row these bytes; 0 for no row, None if no
        entry did.
        """
        return self._made_by.get((key, row)) if row else 0

    def last_change(self, index: int) -> int:
        """Return the index of the newest change of any row up to `index`; 0 if there is none."""
        rows = self.rows_at(index).values()
        return max((version.index for version in rows), default=0)

    def _apply(self, entry: EncryptionEntry, rows: dict[RowKey, RegistryRow]) -> Expectation:
        if entry.change is not None:
            return self._apply_change(entry.index, entry.change, rows)
        registration = entry.registration
        if registration is None:
            return Expectation(entry.index, "halt", entry.error_class)
        key = (registration.dek_id, node16(registration.full_node_id))
        before = self.row_at(key, entry.index)
        row = rows.get(key)
        epoch = registration.local_epoch

        def expect(decision: str, error_class: str = "", after: RowVersion = before) -> Expectation:
            return Expectation(entry.index, decision, error_class, key, registration, before, after)

        if row is not None and row.full_node_id != registration.full_node_id:
            return expect("halt", "WriterUint16Collision")
        if row is not None and epoch < row.last_seen_epoch:
            return expect("halt", "LocalEpochRollback")
        if row is not None and epoch == row.last_seen_epoch:
            return expect("noop")
        after = self._write_row(entry.index, key, registration, rows)
        return expect("insert" if row is None else "advance", after=after)

    def _apply_change(
        self, index: int, change: KeyChange, rows: dict[RowKey, RegistryRow]
    ) -> Expectation:
        """Apply a change of data keys, with the rows of the writers in it."""
        decision = self.keys.decide(change)
        writers = {
            (writer.dek_id, node16(writer.full_node_id)): writer for writer in writers_of(change)
        }
        if decision == "keys":
            for key, writer in writers.items():
                row = rows.get(key)
                if row is not None and (
                    row.full_node_id != writer.full_node_id
                    or writer.local_epoch < row.last_seen_epoch
                ):
                    return Expectation(index, "rejected")
            self.keys.take(index, change)
            for key, writer in writers.items():
                row = rows.get(key)
                if row is None or writer.local_epoch > row.last_seen_epoch:
                    self._write_row(index, key, writer, rows)
        return Expectation(index, decision)

    def _write_row(
        self, index: int, key: RowKey, writer: Registration, rows: dict[RowKey, RegistryRow]
    ) -> RowVersion:
        row, epoch = rows.get(key), writer.local_epoch
        first = epoch if row is None else row.first_seen_epoch
        rows[key] = RegistryRow(writer.full_node_id, first, epoch)
        after = RowVersion(index, encode_row(rows[key]), epoch)
        self.versions.setdefault(key, []).append(after)
        self._made_by.setdefault((key, after.row), index)
        return after


@once_per_trace
def reference_registries(trace: Sequence[Event]) -> dict[int, ReferenceRegistry]:
    """Return the model of each group in the trace."""
    logs = committed_logs(trace)
    return {
        group: ReferenceRegistry(encryption_entries(log), group, len(logs))
        for group, log in logs.items()
    }


def row_phrase(row: bytes) -> str:
    """Return a row of the registry in words: ``a row with epochs 1 to 4``."""
    if not row:
        return "no row"
    try:
        decoded = decode_row(row)
    except RegistryValueMalformed:
        return f"a malformed row of {len(row)} bytes"
    first, last = decoded.first_seen_epoch, decoded.last_seen_epoch
    epochs = f"epoch {last}" if first == last else f"epochs {first} to {last}"
    return f"a row with {epochs}"
