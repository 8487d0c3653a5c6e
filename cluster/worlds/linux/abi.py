"""Bindings and constants of Linux for ptrace, namespaces and mounts, which Python lacks."""

from __future__ import annotations

import ctypes
import signal

from reprise.cluster.worlds.linux import entering

libc = ctypes.PyDLL(None)
"""Without errno, types of arguments or a release of the GIL: each would add to every stop of a
guest.
"""
ptrace = libc.ptrace
call, mount, stand_for = entering.call, entering.mount, entering.stand_for

TRACE_ME, CONTINUE, GET_REGISTERS, SET_REGISTERS, TO_RETURN = 0, 7, 12, 13, 24
DETACH, SET_OPTIONS, GET_EVENT, SET_SIGNAL_MASK = 17, 0x4200, 0x4201, 0x420B
"""Requests of ptrace."""
ALL_THREADS = 0x40000000
"""``__WALL`` of waitpid."""
NEW_MOUNTS, NEW_HOST_NAME, NEW_IPC = 0x20000, 0x4000000, 0x8000000
NEW_PROCESSES, NEW_NETWORK = 0x20000000, 0x40000000
BIND, RECURSIVE, PRIVATE = 0x1000, 0x4000, 0x40000
"""Flags of mount."""
AT_CWD = -100
CUT_SIGNAL = signal.SIGUSR1
"""Tells the runner to cut its run off."""


def int32(register: int) -> int:
    """Return the C `int` in a register."""
    return ((register & 0xFFFFFFFF) ^ 0x80000000) - 0x80000000


def read_file(path: str) -> bytes:
    """Return the content of a file."""
    with open(path, "rb", buffering=0) as file:
        return file.read()
