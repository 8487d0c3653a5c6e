"""The exit code of a process that is not our child (Linux 6.15 and later).

The Docker daemon knows it too, but only after it has removed the container's network, a tenth of a
second later.

Source: include/uapi/linux/pidfd.h, PIDFD_GET_INFO and PIDFD_INFO_EXIT.
"""

from __future__ import annotations

import fcntl
import os
import struct

_INFO = struct.Struct("=Q52xi")
"""Mask, unused fields, status as of waitpid(2)."""
_INFO_EXIT = 1 << 3
_READ_AND_WRITE, _MAGIC, _NUMBER = 3, 0xFF, 11
_GET_INFO = _READ_AND_WRITE << 30 | _INFO.size << 16 | _MAGIC << 8 | _NUMBER


def exit_code_of(descriptor: int) -> int | None:
    """Return the exit code (negative: the signal) of the process with this pidfd.

    None: the parent has not read the code yet, or the kernel is too old.
    """
    info = bytearray(_INFO.pack(_INFO_EXIT, 0))
    try:
        fcntl.ioctl(descriptor, _GET_INFO, info)
    except OSError:
        return None
    mask, status = _INFO.unpack(info)
    return os.waitstatus_to_exitcode(status) if mask & _INFO_EXIT else None
