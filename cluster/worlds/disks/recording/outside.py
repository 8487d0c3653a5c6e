"""Records the file operations of a program that other code starts, such as a node. A separate
process attaches to it with ptrace.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
from bisect import bisect_right
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from reprise.cluster.python_path import module_path
from reprise.cluster.worlds.disks.recorded_operations import FileOperation, FileRecording, TooLong
from reprise.cluster.worlds.errors import WorldFailed


class OutsideRecorder:
    """Records the changes below `folder`; see `__main__`. Methods raise WorldFailed."""

    def __init__(self, folder: Path, data: Path, tracebacks: Path) -> None:
        start = f"import {__package__}.__main__ as m"
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-c", f"{start}; m.main()", folder, data, tracebacks],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={**os.environ, "PYTHONPATH": module_path()},
            start_new_session=True,
        )

    def follow(self, pid: int) -> None:
        """Trace a process that has done nothing yet; the one before must have ended."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with suppress(BrokenPipeError):
            self._process.stdin.write(b"%d\n" % pid)
            self._process.stdin.flush()
        if (first := self._process.stdout.read(1)) != b"\n":
            self.finish(first)

    def finish(self, first: bytes = b"") -> FileRecording:
        """Return the recording, once the last process has ended."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with suppress(BrokenPipeError):
            self._process.stdin.close()
        printed = first + self._process.stdout.read()
        result = pickle.loads(printed) if printed else "the recorder has ended"  # noqa: S301 - ours
        if isinstance(result, TooLong):
            raise WorldFailed(f"the node does too much to be recorded: more than {result}")
        if not isinstance(result, FileRecording):
            raise WorldFailed(f"the node cannot be recorded with ptrace: {result}")
        return result

    def close(self) -> None:
        """End the recorder, and with it all that it traces."""
        self._process.kill()
        with suppress(BrokenPipeError), self._process:
            pass


def with_outputs(recording: FileRecording, outputs: Sequence[tuple[int, str]]) -> FileRecording:
    """Return `recording` with a line of output at each of these times of CLOCK_MONOTONIC."""
    operations = [*recording.operations]
    with open(recording.data, "ab") as data:
        for at_ns, line in outputs:
            text = f"{line}\n".encode()
            output = FileOperation("output", length=len(text), data_at=data.tell(), at_ns=at_ns)
            data.write(text)
            operations.insert(
                bisect_right(operations, at_ns, key=lambda operation: operation.at_ns), output
            )
    return msgspec.structs.replace(recording, operations=operations, may_fail=[])
