"""The format in which a run records the assertions of programs under test. A program that uses an
SDK of Antithesis writes them to a file.

Each write is recorded while it is made, by the mounted disk or by the simulator. Polling a plain
file would miss what another process erases at once, and Go's SDK gives up on a pipe, which it
cannot truncate. `cluster.worlds.system.assertions` decodes the writes.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import suppress
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

VARIABLE = "ANTITHESIS_SDK_LOCAL_OUTPUT"
"""Names the file for a program."""
MOUNTED_FILE = ".reprise-assertions"
"""That file on a mounted disk, where no listing shows it and no fault reaches it."""
RECORD = "assertion-writes"
"""In the source folder of that disk: one line for each write."""


class AssertionWrite(NamedTuple):
    """What a thread wrote, at a time of CLOCK_MONOTONIC."""

    at_ns: int
    thread: int
    data: bytes

    def line(self) -> bytes:
        """Return the line for `RECORD`."""
        return b"%d %d %s\n" % (self.at_ns, self.thread, b64encode(self.data))

    @classmethod
    def of(cls, line: bytes) -> AssertionWrite:
        """Return the write in a line of `RECORD`."""
        at_ns, thread, data = line.split(b" ")
        return cls(int(at_ns), int(thread), b64decode(data))


def read_record(folder: Path) -> Iterator[AssertionWrite]:
    """Yield the writes in the `RECORD` in `folder`, which may still grow."""
    with suppress(FileNotFoundError), (folder / RECORD).open("rb") as record:
        yield from (
            AssertionWrite.of(line) for line in takewhile(lambda line: line.endswith(b"\n"), record)
        )


def take_record(folder: Path) -> Iterator[AssertionWrite]:
    """Yield the writes in the `RECORD` in `folder`, and remove it."""
    path = folder / RECORD
    if path.exists():
        with path.open("rb") as record:
            path.unlink()
            yield from map(AssertionWrite.of, record)
