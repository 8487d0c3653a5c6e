"""What a process that carries out runs leaves for its parent, in case it crashes or is cut off.

The client of a system in Python runs inside that process, and may end it: by a fatal signal in a
compiled library, or with ``os._exit``. The note is a file with a line for each stage of the current
run, and Python's stack at a fatal signal.
"""

from __future__ import annotations

import faulthandler
import os
import re
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import msgspec

from reprise.commands.campaign.run.evidence import ERROR_FILE, has_logs, where_logs_are
from reprise.commands.campaign.run.stages import RunStage, StageTimes, listening
from reprise.harness.errors import HarnessError, RunFailed, SystemFailed
from reprise.harness.store import RunFolder

_FATAL = "Fatal Python error"
_FRAME = re.compile(r'^  File "(.*)", line (\d+) in (.*)$', re.MULTILINE)
FROM_OUTSIDE = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
"""The signals that end a process without a fault of its own."""


class ProcessNote:
    """The note as the parent reads it; the child gives `path` to `writing_note`."""

    def __init__(self, file: BinaryIO | None = None) -> None:
        self._file = file or tempfile.TemporaryFile()  # noqa: SIM115 - closed in `close`
        # A file without a name is gone with this process, also after `kill -9`.
        self.path = f"/proc/{os.getpid()}/fd/{self._file.fileno()}"

    def close(self) -> None:
        """Remove the note."""
        self._file.close()

    def folder(self) -> RunFolder | None:
        """Return the folder of the child's run, unless that has results or was removed."""
        for stage in self._stages()[:1]:
            folder = RunFolder(Path(stage.folder))
            if stage.folder and folder.path.exists() and not folder.results.exists():
                return folder
        return None

    def times(self) -> str:
        """Return what the child's run has spent its time on until now, or ``""``."""
        return StageTimes(self._stages()).describe(time.time())

    def crash(self, system: str, exit_code: int) -> HarnessError:
        """Return the error for a child that has ended by itself, with the client of `system`."""
        output = self._text()
        error, folder = client_crash(system, exit_code, output), self.folder()
        if folder is not None and has_logs(folder):
            _, fatal, stack = output.partition(_FATAL)
            with suppress(OSError):
                (folder.path / ERROR_FILE).write_text(f"{error}\n{fatal}{stack}", encoding="utf-8")
            error.args = (f"{error}{where_logs_are(folder)}",)
        return error

    def _text(self) -> str:
        self._file.seek(0)
        return self._file.read().decode(errors="replace")

    def _stages(self) -> list[RunStage]:
        lines = re.findall(r"^\{.*\}$", self._text(), re.MULTILINE)
        return [msgspec.json.decode(line, type=RunStage) for line in lines]


def inherited_note(path: str) -> str:
    """Return a path of the note that stays usable in a user namespace, unlike the parent's."""
    if path.startswith("/proc/self/") or not os.access(path, os.W_OK):
        return path
    descriptor = os.open(path, os.O_WRONLY)
    os.set_inheritable(descriptor, True)
    return f"/proc/self/fd/{descriptor}"


@contextmanager
def writing_note(path: str) -> Iterator[None]:
    """Keep the parent's note at `path` up to date until the block ends."""
    if not os.access(path, os.W_OK):  # there is no /proc
        yield
        return
    names: set[str] = set()

    def write(stage: RunStage) -> None:
        if stage.folder:
            file.truncate(0)
            names.clear()
        if stage.name not in names:
            names.add(stage.name)
            file.write(msgspec.json.encode(stage) + b"\n")

    with Path(path).open("ab", buffering=0) as file, listening(write):
        faulthandler.enable(file, all_threads=False)
        try:
            yield
        finally:
            faulthandler.disable()


def client_crash(system: str, exit_code: int, output: str) -> HarnessError:
    """Return the error for the end of the process in which the client of `system` runs; a negative
    `exit_code` is a signal. `output` may end with the stack that `faulthandler` writes.
    """
    if -exit_code in FROM_OUTSIDE:
        hint = ", perhaps for lack of memory" if -exit_code == signal.SIGKILL else ""
        name = signal.Signals(-exit_code).name
        return RunFailed(f"the process with the client of {system} was killed by {name}{hint}")
    if exit_code >= 0:
        return SystemFailed(
            f"the client of {system} crashed the process: it exited with code {exit_code}; "
            "a client must raise an exception instead"
        )
    frames = _FRAME.findall(output.partition(_FATAL)[2])
    own = [frame for frame in frames if not frame[0].startswith((sys.prefix, sys.base_prefix))]
    location = "".join(f" at {file}:{line} in {name}" for file, line, name in (own or frames)[:1])
    signal_name = signal.strsignal(-exit_code) or f"signal {-exit_code}"
    return SystemFailed(
        f"the client of {system} crashed the process: {signal_name.lower()}{location}"
    )
