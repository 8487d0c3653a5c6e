"""Calls and constants of Linux that Python lacks."""

from __future__ import annotations

import ctypes
import os
import signal
from pathlib import Path
from typing import Any

libc = ctypes.PyDLL(None)
"""Without errno, types of arguments or a release of the GIL: each would add to every stop of a
guest.
"""
ptrace = libc.ptrace
_checked = ctypes.PyDLL(None, use_errno=True)

TRACE_ME, CONTINUE, GET_REGISTERS, SET_REGISTERS, TO_RETURN = 0, 7, 12, 13, 24
DETACH, SET_OPTIONS, GET_EVENT, SET_SIGNAL_MASK = 17, 0x4200, 0x4201, 0x420B
"""Requests of ptrace."""
ALL_THREADS = 0x40000000
"""``__WALL`` of waitpid."""
NEW_MOUNTS, NEW_HOST_NAME, NEW_IPC = 0x20000, 0x4000000, 0x8000000
NEW_USERS, NEW_PROCESSES, NEW_NETWORK = 0x10000000, 0x20000000, 0x40000000
BIND, RECURSIVE, PRIVATE = 0x1000, 0x4000, 0x40000
"""Flags of mount."""
AT_CWD = -100
CUT_SIGNAL = signal.SIGUSR1
"""Tells the runner to cut its run off."""


def call(function: str, *arguments: Any) -> int:
    """Call a function of the C library. Raises OSError with its name."""
    result: int = getattr(_checked, function)(*arguments)
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{function}: {os.strerror(number)}")
    return result


def int32(register: int) -> int:
    """Return the C `int` in a register."""
    return ((register & 0xFFFFFFFF) ^ 0x80000000) - 0x80000000


def read_file(path: str) -> bytes:
    """Return the content of a file."""
    with open(path, "rb", buffering=0) as file:
        return file.read()


def mount(source: str, target: str, kind: str = "", flags: int = 0, options: str = "") -> None:
    """Mount. Raises OSError."""
    words = [os.fsencode(word) for word in (source, target, kind)]
    call("mount", *words, flags, options.encode() or None)


def stand_for(user: int, group: int) -> None:
    """Enter a user namespace in which `user` and `group` stand for our own. Raises OSError."""
    maps = {"uid_map": f"{user} {os.getuid()} 1", "gid_map": f"{group} {os.getgid()} 1"}
    call("unshare", NEW_USERS)
    # Without root the kernel takes a map of groups only after `setgroups` is denied.
    for name, text in {"setgroups": "deny", **maps}.items():
        Path("/proc/self", name).write_bytes(text.encode())
