"""Reads the process tree of a node's program, and selects the child processes that a fault may kill
alone, as the kernel does when memory runs out.

Those are the processes that a main process has started, directly or not. A main process has only
wrappers above it. Nothing starts a wrapper or a pipe of logs again, and they need too little memory
for the kernel to choose them, so they are spared.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path, PurePath
from typing import NamedTuple

_WRAPPERS = frozenset(
    {"sh", "ash", "bash", "dash", "ksh", "zsh", "su", "sudo", "runuser", "flock", "time", "timeout"}
    | {"tini", "tini-static", "docker-init", "dumb-init", "catatonit", "strace", "maelstrom_relay"}
    | {"npm", "npx", "pnpm", "yarn", "uv", "uvx", "go", "make"}
)
"""For children whose command is not that of the wrapper: it is in a script, or they changed it."""
_INTERPRETERS = ("node", "python")
_BYSTANDERS = frozenset({"cat", "tee", "tail", "logger", "rotatelogs", "svlogd", "sleep"})
"""They only wait, or carry logs that may come from elsewhere than a standard output."""


class ProcessFacts(NamedTuple):
    """A process with its command, and the pipes that are its standard input and outputs."""

    pid: int
    parent: int
    words: tuple[str, ...]
    reads: str = ""
    writes: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The name of its program, also if it has taken a title such as ``nginx: worker``."""
        return PurePath(self.words[0].partition(" ")[0]).name.strip("-:") or "process"


def victims_among(processes: Sequence[ProcessFacts]) -> list[ProcessFacts]:
    """Return the processes that may be killed alone. Pure.

    The first of `processes` is the node's command. Only its descendants count, so health checks and
    hooks do not.
    """
    return [*_victims(processes[0], processes, is_below_main=False)] if processes else []


def renumbered(before: Sequence[int], living: Sequence[int]) -> list[int]:
    """Return the ids of `living` processes at the positions that they had `before`. Pure.

    A new one takes the first place that is free. Otherwise each kill would shift the numbers, and
    some child would never get its turn.
    """
    new = [pid for pid in living if pid not in before]
    kept = [pid if pid in living or not new else new.pop(0) for pid in before]
    return [*kept, *new]


def _victims(
    process: ProcessFacts, everyone: Sequence[ProcessFacts], *, is_below_main: bool
) -> Iterator[ProcessFacts]:
    reads_logs = any(process.reads in other.writes for other in everyone)
    if reads_logs or process.name in _BYSTANDERS:
        return
    children = [other for other in everyone if other.parent == process.pid]
    does_work = not _is_wrapper(process, children)
    if does_work and is_below_main:
        yield process
    for child in children:
        yield from _victims(child, everyone, is_below_main=is_below_main or does_work)


def _is_wrapper(process: ProcessFacts, children: Sequence[ProcessFacts]) -> bool:
    has_script = process.name.startswith(_INTERPRETERS) and len(process.words) > 1
    name = PurePath(process.words[1]).stem if has_script else process.name
    arguments = without_folders(process.words[1:])
    return name in _WRAPPERS or any(
        arguments[-len(child.words) :] == without_folders(child.words) for child in children
    )


def without_folders(words: Sequence[str]) -> list[str]:
    """Return the words of a command, with only the last part of each path."""
    return [word.rpartition("/")[2] for word in words]


def read_processes(pids: Iterable[int]) -> list[ProcessFacts]:
    """Return those of these processes that have not ended, oldest first."""
    found = []
    for pid in pids:
        with suppress(OSError):
            status = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            parent, began = int(status[1]), int(status[19])
            if command := Path(f"/proc/{pid}/cmdline").read_bytes().rstrip(b"\0"):
                words = tuple(command.decode(errors="replace").split("\0"))
                writes = tuple(filter(None, (_pipe(pid, 1), _pipe(pid, 2))))
                found.append((began, ProcessFacts(pid, parent, words, _pipe(pid, 0), writes)))
    return [process for _, process in sorted(found)]


def _pipe(pid: int, descriptor: int) -> str:
    """Return the name of the pipe behind a descriptor; ``""`` if it is none."""
    with suppress(OSError):
        target = str(Path(f"/proc/{pid}/fd/{descriptor}").readlink())
        return target if target.startswith("pipe:") else ""
    return ""
