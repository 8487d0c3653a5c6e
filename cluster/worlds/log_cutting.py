"""Cuts the middle out of the long node logs of a run that passed, to save space in the store."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path

import msgspec

from reprise.cluster.worlds.file_tree import files_below
from reprise.cluster.worlds.log_times import LOG, TIMES, LogTimes

FIRST_BYTES, LAST_BYTES = 1 << 18, 3 << 18
"""What stays of a log, besides a line that says how much is gone."""
_LINE_BYTES = 4096
"""How far a cut moves to fall between two lines."""
_LOGS = ("*.log", "*.log.*", "*.out", "*.err", "log", "log.txt")
"""The output of programs, and files that they write beside it."""


def cut_logs(run: Path) -> None:
    """Cut the logs in the folder of a run whose disks were removed."""
    beside = [path for path in run.glob("*") if not path.is_symlink() and path.is_file()]
    for log in [*beside, *(path for path, _ in files_below(run / "nodes"))]:
        if any(fnmatchcase(log.name, pattern) for pattern in _LOGS):
            with suppress(PermissionError):  # a file of the user as whom the program ran
                _cut(log)


def _cut(log: Path) -> None:
    size = log.stat().st_size
    if size <= FIRST_BYTES + LAST_BYTES + _LINE_BYTES:
        return
    with log.open("r+b") as file:
        first = file.read(FIRST_BYTES)
        start = first.rfind(b"\n", -_LINE_BYTES) + 1 or FIRST_BYTES
        file.seek(size - LAST_BYTES)
        last = file.read(LAST_BYTES)
        last = last[last.find(b"\n", 0, _LINE_BYTES) + 1 :]
        end = size - len(last)
        mark = f"reprise: {end - start:,} bytes left out, since the run passed\n".encode()
        mark = mark if first[:start].endswith(b"\n") else b"\n" + mark
        file.seek(start)
        file.write(mark + last)
        file.truncate()
    times = log.with_name(TIMES)
    if log.name == LOG and times.exists():
        whole = msgspec.json.decode(times.read_bytes(), type=LogTimes)
        times.write_bytes(msgspec.json.encode(times_without(whole, start, end, len(mark))))


def times_without(times: LogTimes, start: int, end: int, mark_bytes: int) -> LogTimes:
    """Return the `times` of a log in which a mark has replaced the bytes from `start` to `end`."""
    before, after = bisect_left(times.offsets, start), bisect_right(times.offsets, end)
    shift = end - start - mark_bytes
    # What follows the mark has the time of the write that held the byte `end`.
    rest = slice(max(0, after - 1), None)
    offsets = [max(offset, end) - shift for offset in times.offsets[rest]]
    return LogTimes(
        max(0, times.size - shift),
        [*times.offsets[:before], *offsets],
        [*times.times_ns[:before], *times.times_ns[rest]],
    )
