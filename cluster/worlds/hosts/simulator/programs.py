"""Starts a program inside the deterministic simulator, as a *guest*: a child process that the
simulator's supervisor traces with ptrace from its first instruction.
"""

from __future__ import annotations

import ctypes
import os
import resource
import signal
import socket
from collections.abc import Mapping, Sequence
from struct import pack
from typing import NoReturn

import msgspec

from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN, shared_memory
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, seccomp_filter
from reprise.cluster.worlds.linux import abi
from reprise.cluster.worlds.linux.abi import call, libc, mount, stand_for

_FILTERS = [seccomp_filter(everything=everything) for everything in (False, True)]
_FILES_MAX = 16384


class GuestCommand(msgspec.Struct, frozen=True):
    """What to start. `user` has the ids of a user and a group; None: root."""

    arguments: Sequence[str]
    environment: Mapping[str, str]
    user: tuple[int, int] | None
    is_hook: bool = False
    output: str = ""
    """The file for the output of a further command, which needs a container that runs."""


def limit_files(pid: int, open_files: int) -> None:
    """Limit the open files of a process; 0: to the number that all guests have."""
    hard = min(_FILES_MAX, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (min(open_files or hard, hard), hard))


def become_guest(*, everything: bool) -> None:
    """Stop until the supervisor has adopted this child; from then on its system calls are
    simulated.
    """
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    call("syscall", NUMBERS["close_range"], 3, -1, 0)
    call("ptrace", abi.TRACE_ME, 0, None, None)
    os.kill(os.getpid(), signal.SIGSTOP)
    call("prctl", 26, 2, 0, 0, 0)  # PR_SET_TSC: rdtsc faults
    call("prctl", 38, 1, 0, 0, 0)  # PR_SET_NO_NEW_PRIVS
    lines = ctypes.create_string_buffer(_FILTERS[everything])
    program = pack("HP", len(lines) // 8, ctypes.addressof(lines))
    call("syscall", NUMBERS["seccomp"], 1, 4, program)  # SET_MODE_FILTER, SPEC_ALLOW


def start(node: GuestNode, command: GuestCommand, *, everything: bool) -> int:
    """Return the id of a child that stops, and then executes `command` on the disk of `node`."""
    os.makedirs(shared_memory(node.name), exist_ok=True)
    if node.root is not None and not node.root.running:
        node.root.prepare_start()
    # Python runs a handler some time after its signal, and would also run it in the child.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGALRM, signal.SIGVTALRM))
    pid: int = libc.fork()  # without the hooks of `os.fork`, which would draw randomness
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    if not pid:
        _execute(node, command, everything=everything)
    if node.root is not None:
        node.root.running = node.root.running or pid
    return pid


def _execute(node: GuestNode, command: GuestCommand, *, everything: bool) -> NoReturn:
    folder = f"{RUN}/nodes/{node.name}"
    try:
        output = command.output or f"{folder}/node.log"
        log = os.open(output, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o666)
        os.dup2(log, 1)
        os.dup2(log, 2)
        os.setsid()
        call("setns", node.network, abi.NEW_NETWORK)
        call("unshare", abi.NEW_MOUNTS | abi.NEW_HOST_NAME | abi.NEW_IPC)
        mount(shared_memory(node.name), "/dev/shm", flags=abi.BIND)  # noqa: S108 - not a file
        socket.sethostname(node.host_name)
        os.chdir(f"{folder}/data")
        limit_files(0, node.open_files)
        for number in (signal.SIGPIPE, signal.SIGXFSZ):  # which Python ignores
            signal.signal(number, signal.SIG_DFL)
        if command.user is not None:
            stand_for(*command.user)
        program, environment = command.arguments[0], {**command.environment}
        try:
            if node.root is not None:
                os.fchmod(log, 0o666)  # any user may open /dev/stdout
                program = node.root.enter(program, environment)
        finally:  # only a guest can report its failure
            become_guest(everything=everything)
        os.execve(program, [*command.arguments], environment)  # noqa: S606
    except OSError as error:
        os.write(2, f"{command.arguments[0]}: {error}\n".encode())
    finally:
        os._exit(127)
