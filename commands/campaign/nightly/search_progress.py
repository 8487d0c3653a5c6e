"""Record each finished seed of a nightly run's search in a file, and read these files again, so
that the search continues after an interruption. They are read line by line, since a long search
writes hundreds of megabytes, and removed once the search has its result.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.atomic_files import append_whole, sync_tree, write_atomically
from reprise.commands.campaign.judge.run_record import RunRecord


class _FinishedSeed(msgspec.Struct, frozen=True):
    record: RunRecord = msgspec.field(name="brief")
    spent_s: float


_finished_seeds: msgspec.json.Decoder[_FinishedSeed] = msgspec.json.Decoder(_FinishedSeed)


class _EarlierSeeds:
    """The records in `files`, which are read again for each pass."""

    def __init__(self, files: Sequence[Path]) -> None:
        self._files = files

    def lines(self) -> Iterator[bytes]:
        """Yield the lines, without one that a kill has cut short."""
        for path in self._files:
            with path.open("rb") as file:
                yield from (line for line in file if line.endswith(b"\n"))

    def __iter__(self) -> Iterator[RunRecord]:
        return (_finished_seeds.decode(line).record for line in self.lines())


@contextmanager
def search_progress(step: Path) -> Iterator[tuple[Iterable[RunRecord], float, Any]]:
    """Yield the seeds that earlier processes of a search finished, the seconds they took, and a
    function that records another.

    Each process writes its own file; the files are numbered in the order of the starts.
    """
    files = sorted(step.glob("seeds-*.jsonl"))
    earlier = _EarlierSeeds(files)
    last = deque(earlier.lines(), maxlen=1)
    own = step / f"seeds-{len(files):06}.jsonl"
    write_atomically(own, b"")

    def remember(record: RunRecord, spent_s: float) -> None:
        # A seed without a stored run needs no sync: after a power loss it is run again.
        if record.run:
            sync_tree(Path(record.run))
        line = msgspec.json.encode(_FinishedSeed(record, spent_s)) + b"\n"
        append_whole(own, line, is_synced=bool(record.run))

    yield earlier, _finished_seeds.decode(last[0]).spent_s if last else 0.0, remember


def first_damage(path: Path) -> int | None:
    """Return the offset of the first line in one of these files that is whole, but no record."""
    offset = 0
    for line in _EarlierSeeds([path]).lines():
        try:
            _finished_seeds.decode(line)
        except (msgspec.MsgspecError, UnicodeDecodeError):
            return offset
        offset += len(line)
    return None


def forget_seeds(step: Path) -> None:
    """Remove the files of a search that will never continue."""
    for file in step.glob("seeds-*.jsonl"):
        file.unlink()
