"""The trace file of a real node: one JSON line per event, written before the node continues.

Each line goes to the kernel at once and is never synced: the page cache survives a killed process,
and the last events before the kill are the interesting ones. A process killed during a write leaves
a torn last line; the next incarnation cuts it off, and readers stop before it.
"""

import os
import time

import msgspec

from reprise.cluster.trace import Event

_TAIL_BYTES = 1 << 16


class TraceFile:
    """Sets the time of events and appends them. An instance is the `sink` of a node."""

    def __init__(self, path: str, run_start_ns: int, slowdown: int = 1) -> None:
        """Open or create the file at `path`. Event times count from `run_start_ns`."""
        self._run_start_ns = run_start_ns
        self._slowdown = slowdown
        self._encoder = msgspec.json.Encoder()
        self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._cut_torn_line()

    def __call__(self, event: Event) -> None:
        """Write one event with the time since the run began."""
        at_ns = (time.monotonic_ns() - self._run_start_ns) // self._slowdown
        msgspec.structs.force_setattr(event, "at_ns", at_ns)
        line = self._encoder.encode(event) + b"\n"
        written = os.write(self._descriptor, line)
        while written < len(line):
            written += os.write(self._descriptor, line[written:])

    def close(self) -> None:
        os.close(self._descriptor)

    def _cut_torn_line(self) -> None:
        size = os.fstat(self._descriptor).st_size
        complete = size
        while complete > 0:
            start = max(0, complete - _TAIL_BYTES)
            newline = os.pread(self._descriptor, complete - start, start).rfind(b"\n")
            if newline >= 0:
                complete = start + newline + 1
                break
            complete = start
        if complete < size:
            os.ftruncate(self._descriptor, complete)
