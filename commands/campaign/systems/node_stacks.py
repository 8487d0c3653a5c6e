"""Explain a stuck node: take the stacks of all its threads while it still runs, and note which
connections they wait for. The world decides when to look and at which nodes, and the report shows
the result.

Goroutines and coroutines are not threads, so the line at which one of them waits is not found.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from reprise.cluster.worlds.disks.recording.source_lines import SourceLine, missing_tools
from reprise.cluster.worlds.linux.process_tree import read_processes
from reprise.cluster.worlds.linux.waiting_threads import WaitingThread, sockets_of, waiting_threads
from reprise.cluster.worlds.look import Look, NodeView
from reprise.commands.campaign.systems.crash_stacks import (
    frames_of,
    masked_text,
    native_stack,
    why_no_lines,
)
from reprise.commands.campaign.systems.python_stacks import NoStack, python_threads, runs_python
from reprise.harness.records.stuck_nodes import SeenNode, SeenThread

STACKS_MAX: Final = 8
"""So many processes of a node get stacks, and so many threads of a compiled program."""
_STACK_DEPTH: Final = 1 << 20


class NodeStacks:
    """Collects the stacks that are `seen` each time the world looks at its nodes."""

    def __init__(self) -> None:
        self.seen: list[SeenNode] = []

    def take(self, look: Look) -> None:
        """Add the nodes of `look`. That never fails the run."""
        for view in look.nodes:
            with suppress(OSError):
                self.seen.append(_seen_node(view, look))


def _seen_node(view: NodeView, look: Look) -> SeenNode:
    dead = {inode for inode, connection in view.connections.items() if connection.is_dead}
    processes = [
        (process, [*waiting_threads(process.pid)]) for process in read_processes(view.pids)
    ]
    processes.sort(key=lambda pair: not any(thread.sockets & dead for thread in pair[1]))
    threads = []
    for index, (process, waiting) in enumerate(processes):
        waiting.sort(key=lambda thread: not thread.sockets & dead)
        stacks: dict[int, list[SourceLine]] = {}
        why = f"only {STACKS_MAX} processes of a node get one"
        if index < STACKS_MAX:
            stacks, why = _stacks(process.pid, waiting, view, look)
        for waiter in waiting:
            lines = stacks.get(waiter.tid, [])
            awaited = sorted(waiter.sockets & view.connections.keys())
            thread = SeenThread(
                awaited=tuple(view.connections[inode] for inode in awaited),
                may_accept=not waiter.stack_pointer or bool(waiter.sockets & view.listeners),
                frames=frames_of(lines, process.pid, look.secrets),
                why_missing="" if _has_lines(lines) else masked_text(why, look.secrets),
            )
            threads.append(thread)
    held = {inode for pid in view.pids for inode in sockets_of(pid)}
    connections = tuple(
        connection for inode, connection in view.connections.items() if inode in held
    )
    return SeenNode(
        node=view.node, time_ns=look.time_ns, threads=tuple(threads), connections=connections
    )


def _has_lines(lines: list[SourceLine]) -> bool:
    return any(line.number for line in lines)


def _stacks(
    pid: int, waiting: list[WaitingThread], view: NodeView, look: Look
) -> tuple[dict[int, list[SourceLine]], str]:
    """Return the stacks of threads by their ids, and why a thread may have none."""
    try:
        if runs_python(pid):
            return dict(_of_python(pid, waiting, look)), "this thread runs no Python"
        program = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
        if view.native is None:
            return {}, f"{program} is not Python; a compiled program gets one in the world sim"
        if tools := missing_tools():
            return {}, f"install {tools}, and replay the run"
        native = {thread.tid: view.native.get(thread.own_tid, ()) for thread in waiting}
        distinct = [*dict.fromkeys(native.values())][:STACKS_MAX]
        lines = {stack: native_stack(pid, stack) for stack in distinct}
        return {tid: lines.get(stack, []) for tid, stack in native.items()}, why_no_lines(pid)
    except NoStack as reason:
        return {}, str(reason)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        return {}, f"the process could not be read ({error})"


def _of_python(
    pid: int, waiting: list[WaitingThread], look: Look
) -> Iterator[tuple[int, list[SourceLine]]]:
    """Match threads by their stacks: the C library keeps a ``pthread_t`` right above each, except
    for the first. Python knows the id of a thread only since 3.11, and not after every fork.
    """
    stacks = python_threads(pid, look.supervisor)
    for thread in sorted(waiting, key=lambda thread: thread.tid == pid):
        near = [at for at in stacks if 0 < at - thread.stack_pointer < _STACK_DEPTH]
        if near or (thread.tid == pid and stacks):
            yield thread.tid, stacks.pop(min(near) if near else [*stacks][-1])
