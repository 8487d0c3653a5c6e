"""Hands the processes of a simulated node over to a debugger, for ``replay --debug``: asleep where
they are, and no longer traced by the simulator's supervisor.

A process has one tracer, so the supervisor must detach. Before that it turns the call of each
thread into a `pause` that never ends. SIGSTOP would be simpler, but py-spy fails on a process that
it has stopped. The processes still end with the supervisor's namespace.
"""

from __future__ import annotations

import ctypes
import os
import re

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.simulator.guests import (
    ARGUMENTS,
    CALL,
    POINTER,
    RESULT,
    SYSCALL,
    GuestNode,
    Process,
    Thread,
)
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, REAL_PAUSE
from reprise.cluster.worlds.hosts.simulator.tracer import Tracer
from reprise.cluster.worlds.linux import abi
from reprise.cluster.worlds.linux.abi import call, read_file


def hand_over(node: GuestNode, tracer: Tracer, outside: str) -> list[int]:
    """Return the ids that the processes have on the real machine, whose root is at `outside`.

    No thread of `node` may be running. Raises WorldFailed.
    """
    for process in [*node.processes.values()]:
        if (parent := process.suspends) is not None:
            # A thread cannot be interrupted in vfork, so a debugger would hang. End that call.
            tracer.kill(process)
            call("ptrace", abi.TO_RETURN, parent.tid, None, None)
            os.waitpid(parent.tid, abi.ALL_THREADS)
    for thread in node.threads():
        _detach_asleep(thread)
    return [real_id(process, outside) for process in node.processes.values()]


def _detach_asleep(thread: Thread) -> None:
    """Skip the call at which a thread is stopped, and let the same instruction call `pause`."""
    # A signal would end the pause, and its handler would run.
    call("ptrace", abi.SET_SIGNAL_MASK, thread.tid, 8, ctypes.byref(ctypes.c_long(-1)))
    call("ptrace", abi.GET_REGISTERS, thread.tid, None, thread.pointer)
    instruction = thread.registers[POINTER] - len(SYSCALL)
    if thread.peek(instruction, len(SYSCALL)) != SYSCALL:
        instruction += len(SYSCALL)  # it was set back to repeat its call
    if thread.peek(instruction, len(SYSCALL)) != SYSCALL:
        raise WorldFailed(f"{thread} cannot be left to a debugger now; try another time")
    thread.set({CALL: -1, POINTER: instruction, RESULT: NUMBERS["pause"], ARGUMENTS[5]: REAL_PAUSE})
    call("ptrace", abi.DETACH, thread.tid, None, None)


def real_id(process: Process, outside: str) -> int:
    """Return the id of a process on the real machine, whose /proc tells it for a pidfd."""
    about = read_file(f"{outside}/proc/self/fdinfo/{process.handle}")
    return int(re.findall(rb"^Pid:\s*(\d+)", about, re.MULTILINE)[0])
