"""A journal of the changes that each run makes to this machine, such as packet rules and mounts.
`repair` undoes those that killed runs have left.

Each run has one file with its process id, the start time of that process (ids are reused), and its
open changes. A change is recorded before it is made and removed after it is undone, so the files
list everything that is in force. Undoing a change that is not in force does nothing. For a new kind
of change add a row to `_UNDO`.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.cleanup import runtime_directory, start_ticks
from reprise.cluster.worlds.linux.programs import LocalRunner, missing_programs, works_apart
from reprise.cluster.worlds.waits import TOOL_S, lock_within

ROOT_QDISC = "7e57:"
"""The handle of every root queue that we add to a device; queues with other handles are
left alone.
"""
_OF_A_NETWORK = ("ip6tables-chain", "iptables-chain", "nft-table", "queue")


class HostChange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One change of the host.

    `kind` is a key of `_UNDO`; `name` is what was changed (a table such as ``ip reprise_1a2b``,
    a chain, device or file), `namespace` its network namespace, `before` the earlier content of a
    file.
    """

    kind: str
    name: str
    namespace: str = ""
    before: str = ""


class _Run(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    pid: int
    started: int
    changes: list[HostChange]
    network: int
    """The run's own network namespace."""


class ChangeLog:
    """The open changes of one run, newest last.

    Each world has its own; `close` undoes what is left. Threads may work on different changes.
    """

    def __init__(self, directory: Path, run: str, owner: int = 0) -> None:
        """`run` is the name of the file in `directory`; it must be unique. The changes may last as
        long as the process `owner`, by default this one.
        """
        self._owner = owner
        self._path = directory / f"{run}.json"
        self._changes: list[HostChange] = []
        self._writing = threading.Lock()

    def open(self, change: HostChange) -> None:
        """Record `change`; call this before making it. A second call does nothing."""
        if change not in self._changes:
            self._changes.append(change)
            self._write()

    def undo(self, change: HostChange) -> None:
        """Undo `change` and remove it from the journal, if it is open.

        If that raises WorldFailed, it stays recorded.
        """
        if change in self._changes:
            undo(change)
            self._changes.remove(change)
            self._write()

    def close(self) -> None:
        """Undo all open changes, newest first, and remove the file.

        Raises WorldFailed at the end if some could not be undone; those stay recorded.
        """
        failures: list[WorldFailed] = []
        for change in reversed(self._changes.copy()):
            try:
                self.undo(change)
            except WorldFailed as failure:
                failures.append(failure)
        if failures:
            raise WorldFailed("; ".join(str(failure) for failure in failures))
        self._path.unlink(missing_ok=True)

    def _write(self) -> None:
        with self._writing:
            pid = self._owner or os.getpid()
            run = _Run(pid, start_ticks(pid), self._changes, _own_network())
            write_atomically(self._path, msgspec.json.format(msgspec.json.encode(run)))


def changes_directory() -> Path:
    """Return the folder of this user's journals; make it if it is missing."""
    directory = runtime_directory() / "changes"
    directory.mkdir(mode=0o700, exist_ok=True)
    return directory


def repair(directory: Path) -> list[str]:
    """Undo the changes of runs whose harness is dead; return one line for each.

    Raises WorldFailed if a file cannot be read or a change cannot be undone: it could distort later
    runs.
    """
    with _repairing(directory):
        return [line for path in sorted(directory.glob("*.json")) for line in _repair_run(path)]


@contextmanager
def _repairing(directory: Path) -> Iterator[None]:
    """Lock the journals in `directory`: runs that start together must not undo a change twice."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        lock_within(TOOL_S, f"the journals in {directory}", descriptor)
        yield
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # a fork may have a copy of the descriptor
        os.close(descriptor)


def _repair_run(path: Path) -> list[str]:
    try:
        run = msgspec.json.decode(path.read_bytes(), type=_Run)
    except FileNotFoundError:
        return []
    except msgspec.DecodeError as error:
        raise WorldFailed(
            f"{path} is not a valid list of changes ({error}); look at it and remove it"
        ) from error
    if run.started == start_ticks(run.pid) != 0:
        return []
    changed_network = any(
        change.kind in _OF_A_NETWORK and not change.namespace for change in run.changes
    )
    if changed_network and run.network != _own_network():
        return []  # a device of the same name here is another device
    undone = []
    for change in reversed(run.changes):
        # Such a namespace goes with its container, and a live run may have the process id by now.
        if not change.namespace.startswith("/proc/"):
            undo(change)
            undone.append(f"{change.kind} {change.name}: left by process {run.pid}, undone")
    path.unlink(missing_ok=True)
    return undone


def _own_network() -> int:
    return Path("/proc/thread-self/ns/net").stat().st_ino


def undo(change: HostChange) -> None:
    """Undo one change if it is in force. Raises WorldFailed."""
    here = LocalRunner(change.namespace)
    if here.exists():
        _UNDO[change.kind](change, here)


def _remove_table(change: HostChange, here: LocalRunner) -> None:
    """Remove a table of nft. A kernel that cannot make tables of its family has none to remove."""
    command, script = ["nft", "-f", "-"], f"table {change.name}\ndelete table {change.name}\n"
    try:
        here(command, script)
    except WorldFailed:
        can_try = not missing_programs(["nft"]) and works_apart(["true"], "")
        if not can_try or works_apart(command, script):
            raise


def _remove_chain(change: HostChange, here: LocalRunner) -> None:
    """Remove the jump to a chain of iptables' mangle table, and the chain, if they are there."""
    program = change.kind.removesuffix("-chain")
    rules = here([f"{program}-save", "-t", "mangle"]).splitlines()
    for rule in rules:
        if rule.startswith("-A ") and rule.endswith(f" -j {change.name}"):
            here([program, "-w", "-t", "mangle", "-D", *rule.split()[1:]])
    if any(rule.startswith(f":{change.name} ") for rule in rules):
        here([program, "-w", "-t", "mangle", "-F", change.name])
        here([program, "-w", "-t", "mangle", "-X", change.name])


def _remove_queue(change: HostChange, here: LocalRunner) -> None:
    """Remove our root queue from a device, if it is there."""
    shown = here(["tc", "qdisc", "show"])
    if any(f" {ROOT_QDISC} dev {change.name} " in f"{line} " for line in shown.splitlines()):
        here(["tc", "qdisc", "del", "dev", change.name, "root"])


def _restore_file(change: HostChange, here: LocalRunner) -> None:  # noqa: ARG001 - as `_UNDO` needs it
    """Restore the content of a kernel file, unless the file went with its control group."""
    path = Path(change.name)
    if path.exists():
        try:
            path.write_text(change.before)
        except OSError as error:
            raise WorldFailed(f"cannot write {change.before!r} back to {path}: {error}") from error


def _remove_folder(change: HostChange, _here: LocalRunner) -> None:
    """Remove a temporary folder."""
    shutil.rmtree(change.name, ignore_errors=True)


def _remove_file(change: HostChange, here: LocalRunner) -> None:
    """Remove a file that did not exist before."""
    here(["rm", "-f", change.name])


def _remove_packages(change: HostChange, here: LocalRunner) -> None:
    """Remove packages of Debian, but not their data and settings, which may be older."""
    with suppress(WorldFailed):  # it leaves those that another package has come to need
        here(["dpkg", "--remove", *change.name.split()])


def _unmount(change: HostChange, here: LocalRunner) -> None:
    """Unmount a file system if it is mounted, even if it is in use."""
    if os.path.ismount(change.name):
        here(["umount", "--lazy", change.name])


def _remove_bind_mount(change: HostChange, here: LocalRunner) -> None:
    """Unmount a second mount of a file or folder, and remove the empty place that it was on."""
    # `ismount` does not see a mount from the same file system.
    if os.fsencode(f" {change.name} ") in Path("/proc/self/mountinfo").read_bytes():
        here(["umount", "--lazy", change.name])
    here(["rm", "-f", "--dir", change.name])


def _remove_group(change: HostChange, here: LocalRunner) -> None:
    """Remove a control group; move its processes to the parent group."""
    group = Path(change.name)
    if not group.exists():
        return
    parent = str(group.parent / "cgroup.procs")
    for pid in (group / "cgroup.procs").read_text().split():
        try:
            here(["tee", parent], pid)
        except WorldFailed:
            if Path(f"/proc/{pid}").exists():
                raise
    here(["rmdir", str(group)])


_UNDO: dict[str, Callable[[HostChange, LocalRunner], None]] = {
    "bind-mount": _remove_bind_mount,
    "control-group": _remove_group,
    "file": _remove_file,
    "folder": _remove_folder,
    "ip6tables-chain": _remove_chain,
    "iptables-chain": _remove_chain,
    "kernel-file": _restore_file,
    "mount": _unmount,
    "nft-table": _remove_table,
    "packages": _remove_packages,
    "queue": _remove_queue,
}
"""Kind of change -> function that undoes it."""
