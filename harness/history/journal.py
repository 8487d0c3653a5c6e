"""The history of a run on disk: `HistoryJournal` writes it while the run goes on, `load_history`
reads it.

``history.jsonl`` is one operation a line, JSON with the fields of `Operation` (defaults left out):

    {"index":4,"time_ns":1200,"process":2,"f":"write","value":["x",7]}
    {"index":5,"time_ns":3400,"process":2,"type":"ok","f":"write","value":["x",7],"node":"n1"}

The file is only appended to, in chunks of whole lines: a harness that is killed loses at most its
last chunk, and an unfinished line shows by its missing newline. Lines, not binary frames, because
``grep`` must be able to read a history.
"""

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

import msgspec

from reprise.cluster.masking.records import masked_record
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import Operation
from reprise.harness.history.paired import HistoryInvalid, place_of

__all__ = [
    "History",
    "HistoryDamaged",
    "HistoryInvalid",
    "HistoryJournal",
    "load_history",
    "without_collector",
]

CHUNK_OPERATIONS = 1_024
"""Most operations written at once."""

FLUSH_NS = 500_000_000
"""Longest time that an operation waits for its chunk to be written."""


class HistoryDamaged(UserMistake):
    """A history file cannot be read; the message names file and line."""


class HistoryJournal:
    """Collects the operations of a run, and what the harness reports about itself.

    `operations` is the history so far, `notes` are lines of the run's log as (time_ns, text),
    `facts` counts defects of the harness (``harness_errors``), and `first_error` is the first of
    them. With a `file` the history is written in chunks: when `CHUNK_OPERATIONS` are there, when
    `FLUSH_NS` of `clock` have passed, and at `close`. Simulated runs pass no clock and write only
    by the first and last rule.
    """

    def __init__(
        self, file: BinaryIO | None = None, clock: Callable[[], int] | None = None
    ) -> None:
        self.operations: list[Operation] = []
        self.notes: list[tuple[int, str]] = []
        self.facts: dict[str, int] = {"harness_errors": 0}
        self.first_error = ""
        self._file = file
        self._clock = clock
        self._written = 0
        self._flushed_ns = clock() if clock else 0

    def record(self, operation: Operation, time_ns: int) -> Operation:
        """Append `operation`, which happened at `time_ns`; return it with its index and time."""
        operations = self.operations
        recorded = Operation(
            index=len(operations),
            time_ns=time_ns,
            process=operation.process,
            type=operation.type,
            f=operation.f,
            value=operation.value,
            error=operation.error,
            node=operation.node,
            revision=operation.revision,
        )
        operations.append(recorded)
        self.flush_if_due()
        return recorded

    def note(self, time_ns: int, text: str) -> None:
        """Add a line to the run's log."""
        self.notes.append((time_ns, text))

    def harness_error(self, time_ns: int, text: str) -> None:
        """Count and note a defect of the harness or the workload."""
        self.facts["harness_errors"] += 1
        self.first_error = self.first_error or text
        self.notes.append((time_ns, text))

    def wait_ns(self) -> int | None:
        """Return how long `flush_if_due` need not be called; None if there is nothing to write."""
        if self._clock is None or self._file is None or self._written == len(self.operations):
            return None
        return max(0, self._flushed_ns + FLUSH_NS - self._clock())

    def flush_if_due(self) -> None:
        """Write the chunk if it is full or old enough."""
        if self._file is None:
            return
        full = len(self.operations) - self._written >= CHUNK_OPERATIONS
        if full or self.wait_ns() == 0:
            self._flush()

    def close(self) -> None:
        """Write the last chunk. The file stays open: it belongs to the caller."""
        if self._file is not None:
            self._flush()

    def _flush(self) -> None:
        assert self._file is not None
        chunk = self.operations[self._written :]
        self._file.write(_encode_lines(masked_record(chunk)))
        self._file.flush()
        self._written += len(chunk)
        if self._clock is not None:
            self._flushed_ns = self._clock()


class History(msgspec.Struct, frozen=True, kw_only=True):
    """A history read from a file. `torn` is an unfinished last line, which was dropped."""

    operations: list[Operation]
    torn: str = ""


def load_history(path: Path) -> History:
    """Read ``history.jsonl``. Raises OSError, and HistoryDamaged for a malformed line."""
    content = path.read_bytes()
    whole, newline, torn = content.rpartition(b"\n")
    with without_collector():
        try:
            operations = _decoder.decode_lines(whole + newline)
        except (msgspec.MsgspecError, UnicodeDecodeError):
            raise _damage(path, whole) from None
    return History(operations=operations, torn=torn.decode(errors="replace"))


_encoder = msgspec.json.Encoder()
_decoder = msgspec.json.Decoder(Operation)


def _encode_lines(operations: list[Operation]) -> bytes:
    """Encode a chunk. Raises HistoryInvalid naming the operation whose value is not plain data."""
    try:
        return _encoder.encode_lines(operations)
    except (TypeError, ValueError, OverflowError):
        for operation in operations:
            try:
                _encoder.encode(operation)
            except (TypeError, ValueError, OverflowError) as error:
                what = f"{place_of(operation)} has a value that is no plain data: {error}"
                raise HistoryInvalid(what) from None
        raise


def _damage(path: Path, whole: bytes) -> HistoryDamaged:
    """Return the error for the first line that is no operation."""
    for number, line in enumerate(whole.split(b"\n"), 1):
        try:
            _decoder.decode(line)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            return HistoryDamaged(f"{path}: line {number} is no operation: {error}")
    raise AssertionError("lines that decode one by one decode together")


@contextmanager
def without_collector() -> Iterator[None]:
    """Load in bulk without the garbage collector, which would visit every object repeatedly."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()
