"""Answers the system calls of a program that Linux does not pass on to a FUSE file system, such as
the disk that simulates power losses.

A seccomp filter in the program holds these calls (`held_calls`). `sync` and `syncfs` would store
nothing, so a thread of the harness carries them out. Linux refuses the others by itself, and the
disk only notes that as a difference from ext4.

The filter needs a seccomp listener; the world ``docker`` uses the kernel's tracepoints for system
calls instead. Without these, a `sync` may have gone unnoticed, so every failure after a power loss
is unknown.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import select
import socket
import struct
import threading
from contextlib import suppress
from typing import Final

from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.disks.mounted.sparse_file import SHIFTING_MODES
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.held_calls import NUMBERS

_RECEIVE, _SEND, _CONTINUE = 0xC0502100, 0xC0182101, 1
_CALL: Final = struct.Struct("QI4xi12xi4xi36x")
"""Of a ``seccomp_notif``: its id, the thread, the number of the call, and two arguments."""
_ANSWER: Final = struct.Struct("QqiI")
_NAMES: Final = {number: name for name, number in NUMBERS.items()}
_REFUSED: Final = {
    "ioctl": "ioctl FS_IOC_FIEMAP",
    "preadv2": "RWF_NOWAIT",
    "pwritev2": "RWF_NOWAIT",
}


def answer_calls(disk: PowerDisk) -> socket.socket:
    """Return the socket for `hold_calls` of one program; close it once that has a copy."""
    ours, theirs = socket.socketpair()
    threading.Thread(target=_serve, args=(ours, disk), daemon=True).start()
    return theirs


def _serve(channel: socket.socket, disk: PowerDisk) -> None:
    with channel:
        message, listeners, *_ = socket.recv_fds(channel, 1, 1)
    if message and not listeners:
        disk.may_miss_syncs = True
    for listener in listeners:
        os.set_inheritable(listener, False)
        waiting = select.poll()
        waiting.register(listener, select.POLLIN)
        while waiting.poll()[0][1] & select.POLLIN:  # else all processes have ended
            with suppress(OSError):  # the caller was killed
                _answer(listener, disk)
        os.close(listener)


def _answer(listener: int, disk: PowerDisk) -> None:
    call = ctypes.create_string_buffer(_CALL.size)
    fcntl.ioctl(listener, _RECEIVE, call)
    identity, thread, number, descriptor, mode = _CALL.unpack(call.raw)
    name, error, flags = _NAMES[number], 0, _CONTINUE
    refused = SHIFTING_MODES.get(mode) if name == "fallocate" else _REFUSED.get(name)
    try:
        if name == "sync" or (name == "syncfs" and _is_on(disk, thread, descriptor)):
            flags = 0  # the other disks of this machine are not ours to flush
            disk.settle()
        elif refused and _is_on(disk, thread, descriptor):
            disk.note_difference(refused)
    except (OSError, WorldFailed):  # the disk has ended, and so does the run
        error = 0 if flags else errno.EIO
    fcntl.ioctl(listener, _SEND, _ANSWER.pack(identity, 0, -error, flags))


def _is_on(disk: PowerDisk, thread: int, descriptor: int) -> bool:
    """Raises OSError if the descriptor is not open, which Linux then tells the caller."""
    return os.stat(f"/proc/{thread}/fd/{descriptor}").st_dev == disk.mount.stat().st_dev
