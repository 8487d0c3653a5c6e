"""``replay --debug`` leaves a node of a simulated system stopped. This module lists that node's
processes, and builds the gdb and py-spy commands with which the user can look into them.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Sequence
from pathlib import Path

import msgspec

from reprise.cluster.ledger import legible
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.moved_folders import Move, renamed
from reprise.commands.campaign.systems.python_stacks import find_py_spy, runs_python

_SHELLS = ("sh", "ash", "bash", "dash", "zsh", "busybox")
_PROCESSES_SHOWN, _TITLE_LENGTH = 20, 72


class StoppedProcess(msgspec.Struct, frozen=True, kw_only=True):
    """A process, by its id on the real machine, and the commands that look into it."""

    pid: int
    title: str
    """Its command line."""
    threads: int
    gdb: str
    py_spy: str
    """``""`` unless it runs Python."""


def stopped_processes(pids: Sequence[int], moves: Sequence[Move] = ()) -> list[StoppedProcess]:
    """Describe these processes in their order, but shells last: those only start the program."""
    project = next((move for move in moves if move.is_project and move.now != move.then), None)
    return [_describe(pid, project) for pid in sorted(pids, key=_is_shell)]


def debugger_lines(processes: Sequence[StoppedProcess]) -> list[str]:
    """Return a title and the commands for each process."""
    lines = []
    for process in processes[:_PROCESSES_SHOWN]:
        title = process.title
        if len(title) > _TITLE_LENGTH:
            title = f"{title[:_TITLE_LENGTH]}..."
        threads = "1 thread" if process.threads == 1 else f"{process.threads} threads"
        lines.append(f"  {title} ({threads})")
        lines += [f"    {command}" for command in (process.py_spy, process.gdb) if command]
    if len(processes) > _PROCESSES_SHOWN:
        lines.append(f"  showing {_PROCESSES_SHOWN} of {len(processes)} processes; --json has all")
    return lines


def _is_shell(pid: int) -> bool:
    return Path(f"/proc/{pid}/exe").readlink().name in _SHELLS


def _describe(pid: int, moved: Move | None) -> StoppedProcess:
    """The process sees a `moved` project at its old path, where other files may lie by now."""
    folder = Path(f"/proc/{pid}")
    mapped = os.fsdecode((folder / "maps").read_bytes())
    arguments = os.fsdecode((folder / "cmdline").read_bytes()).rstrip("\0 ").split("\0")
    short = [word.rpartition("/")[2] if word.startswith("/") else word for word in arguments]
    # By itself gdb reads files in the node's mount namespace, which only root may enter.
    own_code = re.search(rf"^\S+ ..x. .* {re.escape(RUN)}/", mapped, re.MULTILINE)
    root = f"{folder}/root" if own_code else "/"
    gdb = ["gdb", "-p", str(pid), "-iex", f"set sysroot {root}"]
    if moved:
        program = renamed(str((folder / "exe").readlink()), {moved.then: moved.now})
        gdb += [] if own_code else ["-iex", "set exec-file-mismatch off", "-se", program]
        gdb += ["-iex", f'set substitute-path "{moved.then}" "{moved.now}"']
    py_spy = shlex.quote(find_py_spy() or "py-spy")
    return StoppedProcess(
        pid=pid,
        title=legible(" ".join(short)),
        threads=len([*(folder / "task").iterdir()]),
        gdb=shlex.join(gdb),
        py_spy=f"{py_spy} dump --pid {pid}" if runs_python(pid) else "",
    )
