"""Finds and kills the node processes that a killed run has left, and names the folders in which
runs record what they must undo.

Nodes ask the kernel to end them with their harness, so normally nothing is left. In addition each
run lists its processes in a file, and a world that starts first looks for lists whose harness has
ended, and kills the processes on them that still run. Process ids are reused, so a process must
also have the listed start time and an argument from the listed command line.
"""

from __future__ import annotations

import os
import signal
import stat
import tempfile
from contextlib import suppress
from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.worlds.errors import WorldFailed


class _Process(msgspec.Struct, frozen=True):
    """A process: its id, start time (clock ticks since boot) and one argument of its
    command line.
    """

    pid: int
    started: int
    word: str


class _ProcessFile(msgspec.Struct, frozen=True):
    harness: _Process
    processes: list[_Process]


def runtime_directory() -> Path:
    """Return the directory in which this user's runs record what they must undo; create it.

    It does not depend on TMPDIR, which differs between CI jobs and is removed with them. Each
    process namespace has its own: a live run of another one would look dead.
    """
    namespace = Path("/proc/self/ns/pid").stat().st_ino
    directory = _runtime_parent() / f"pids-{namespace}"
    directory.mkdir(mode=0o700, exist_ok=True)
    return directory


def _runtime_parent() -> Path:
    if given := os.environ.get("REPRISE_RUNTIME_DIR"):
        if not _make_private(Path(given)):
            raise WorldFailed(
                f"REPRISE_RUNTIME_DIR is {given}; set it to a directory that only you can write to"
            )
        return Path(given).absolute()
    # Only root can write to /run. It is shared even by services that have a /tmp of their own.
    for parent in ("/run", "/tmp"):  # noqa: S108 - owner and mode are checked
        directory = Path(parent, f"reprise-{outer_user()}-runs")
        if _make_private(directory):
            return directory
    return lists_directory()


def _make_private(directory: Path) -> bool:
    """Create `directory` if it is missing; return whether this user alone can write to it."""
    try:
        directory.mkdir(mode=0o700, exist_ok=True)
        found = directory.lstat()
    except OSError:
        return False
    is_shared = found.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return found.st_uid == os.getuid() and not is_shared and os.access(directory, os.W_OK)


def lists_directory() -> Path:
    """Return this user's directory in TMPDIR; create it if missing.

    It holds built libraries, and is the last choice for `runtime_directory`.
    """
    directory = Path(tempfile.gettempdir()) / f"reprise-{outer_user()}"
    directory.mkdir(mode=0o700, exist_ok=True)
    if directory.stat().st_uid != os.getuid():
        raise WorldFailed(
            f"{directory} belongs to another user; set TMPDIR to a directory of your own"
        )
    return directory


def outer_user() -> int:
    """The id of this user outside of its user namespace, where it may be called root."""
    user = os.getuid()
    for line in Path("/proc/self/uid_map").read_text().splitlines():
        inner, outer, count = map(int, line.split())
        if inner <= user < inner + count:
            return outer + user - inner
    return user


def start_ticks(pid: int) -> int:
    """Return when process `pid` started, in clock ticks since boot; 0 if it does not run.

    A zombie does not run.
    """
    fields = status_of(pid)
    return 0 if not fields or fields[0] in "ZX" else int(fields[19])


def status_of(pid: int) -> list[str]:
    """Return the fields of ``/proc/PID/stat`` from the state on; none if there is no such file."""
    try:
        status = Path(f"/proc/{pid}/stat").read_text(errors="replace")  # with the program's name
    except (FileNotFoundError, ProcessLookupError):
        return []
    return status.rpartition(")")[2].split()


class ProcessList:
    """The list of one world's processes, as a file."""

    def __init__(self, directory: Path, name: str) -> None:
        self._path = directory / f"{name}.json"
        self._harness = _Process(os.getpid(), start_ticks(os.getpid()), "")
        self._processes: dict[int, _Process] = {}

    def add(self, pid: int, word: str) -> None:
        """Add a process just started; `word` is an argument that only its command line has."""
        self._processes[pid] = _Process(pid, start_ticks(pid), word)
        self._write()

    def remove(self, pid: int) -> None:
        self._processes.pop(pid, None)
        self._write()

    def close(self) -> None:
        """Delete the file; a second call does nothing."""
        self._path.unlink(missing_ok=True)

    def _write(self) -> None:
        content = msgspec.json.encode(_ProcessFile(self._harness, list(self._processes.values())))
        write_atomically(self._path, content)


def end_leftovers(directory: Path) -> list[int]:
    """Kill processes that killed runs have left, and delete their lists. Return the killed ids."""
    killed = []
    for path in sorted(directory.glob("*.json")):
        try:
            found = msgspec.json.decode(path.read_bytes(), type=_ProcessFile)
        except FileNotFoundError:
            continue
        except msgspec.DecodeError as error:
            raise WorldFailed(
                f"{path} is not a valid list of processes ({error}); check and delete it"
            ) from error
        if _is_running(found.harness):
            continue
        for process in found.processes:
            if _is_running(process) and _has_argument(process):
                with suppress(ProcessLookupError):  # another run was faster
                    os.kill(process.pid, signal.SIGKILL)
                    killed.append(process.pid)
        path.unlink(missing_ok=True)
    return killed


def _is_running(process: _Process) -> bool:
    return process.started == start_ticks(process.pid) != 0


def _has_argument(process: _Process) -> bool:
    try:
        arguments = Path(f"/proc/{process.pid}/cmdline").read_bytes().split(b"\0")
    except (FileNotFoundError, ProcessLookupError):
        return False
    return process.word.encode() in arguments
