"""Notices when the output of a recorded program reaches the terminal late, because a *filter* in a
pipeline, such as ``grep``, has held it back. A line of output counts as an acknowledgement, so its
order among the file operations matters.

After a write to a pipe the tracer lets the readers go first, so a filter prints each line before
the next operation on the disk. That fails if the program or the filter buffers lines, or sleeps.
"""

from __future__ import annotations

import os
from collections import defaultdict
from contextlib import suppress

import msgspec

from reprise.cluster.worlds.disks.recording.tracer import TracedCall, status_of

_LINES_MAX = 4096
"""How many lines of each pipe are remembered."""


class _Pipe(msgspec.Struct):
    """A pipe or socket, or a file in place of standard output."""

    writers: set[int] = set()
    sources: set[str] = set()
    """The standard inputs of the writers."""
    fresh: list[bytes] = []
    """Lines that were written since the program's last operation, and not printed yet."""
    overtaken: list[bytes] = []
    """Older ones: a filter has dropped them, or still has them."""


class Filters:
    """The pipes of one recording, by their names in /proc."""

    def __init__(self) -> None:
        self.late = False
        """Whether a line was printed after an operation that the program had made later."""
        self._pipes: dict[str, _Pipe] = defaultdict(_Pipe)
        self._operating: set[int] = set()
        """The threads that have made operations. What they print is no line of another."""

    def sent(self, call: TracedCall, name: str, data: bytes) -> None:
        """Note a write to a pipe."""
        if lines := data.split(b"\n")[:-1]:
            pipe = self._pipes[name]
            was_buffered = len(lines) > 1 and not pipe.writers and call.thread in self._operating
            waiting = pipe.overtaken if was_buffered else pipe.fresh
            waiting += lines[: _LINES_MAX - len(waiting)]
            pipe.writers.add(call.thread)
            pipe.sources.add(call.name_of(0))

    def operated(self, call: TracedCall) -> None:
        """Note an operation on the disk."""
        self._operating.add(call.thread)
        output = call.name_of(1) if self._pipes else ""
        for name, pipe in self._pipes.items():
            if pipe.fresh and (name == output or call.thread in pipe.writers):
                pipe.overtaken += pipe.fresh[: _LINES_MAX - len(pipe.overtaken)]
                pipe.fresh.clear()

    def printed(self, call: TracedCall, data: bytes) -> None:
        """Note an output."""
        if self.late or not self._pipes or call.thread in self._operating:
            return
        every, upstream = self._pipes.values(), self._upstream(call.thread)
        # One that sends requests is a client, which has lines of its own.
        is_filter = not any(call.thread in pipe.writers for pipe in every)
        for line in data.split(b"\n")[:-1]:
            if line and any(line in pipe.overtaken and line not in pipe.fresh for pipe in every):
                self.late = True
            for pipe in upstream:
                if pipe.fresh:
                    pipe.fresh.remove(line if line in pipe.fresh else pipe.fresh[0])
                elif pipe.overtaken and is_filter:
                    self.late = True

    def _upstream(self, thread: int) -> list[_Pipe]:
        """Return the pipes that lead to a thread, or to its parent, such as xargs."""
        names: list[str] = []
        for process in (thread, status_of(thread).get("PPid")):
            with suppress(OSError), os.scandir(f"/proc/{process}/fd") as links:
                names += map(os.readlink, links)
        found: dict[str, _Pipe] = {}
        for name in names:
            if name in self._pipes and name not in found:
                found[name] = self._pipes[name]
                names += found[name].sources
        return [*found.values()]
