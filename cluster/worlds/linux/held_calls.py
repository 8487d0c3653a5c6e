"""Installs a seccomp filter in a program under test that holds the calls which Linux passes to no
FUSE file system, such as syncfs. The disk that simulates power losses would miss them.

Another process then answers them, see `cluster.worlds.disks.mounted.unseen_calls`.
`cluster.worlds.hosts.namespaces.first` loads this file without packages.
"""

from __future__ import annotations

import _socket  # `socket` would slow each start of a node down
import ctypes
import os
import struct

_NAMES = ("seccomp", "sync", "syncfs", "fallocate", "ioctl", "preadv2", "pwritev2")
_ARCHITECTURE, *_NUMBERS = {
    "x86_64": (0xC000003E, 317, 162, 306, 285, 16, 327, 328),
    "aarch64": (0xC00000B7, 277, 81, 267, 47, 29, 286, 287),
}.get(os.uname().machine, (0,))
NUMBERS = dict(zip(_NAMES, _NUMBERS, strict=False))
"""Empty on other processors."""

_LOAD, _IF_EQUAL, _IF_ANY_BIT, _RETURN = 0x20, 0x15, 0x45, 0x06
_ALLOW, _NOTIFY = 0x7FFF0000, 0x7FC00000
_SET_MODE_FILTER, _SPEC_ALLOW, _NEW_LISTENER, _WAIT_KILLABLE_RECV = 1, 0x4, 0x8, 0x20
_COLLAPSE_OR_INSERT, _FS_IOC_FIEMAP, _RWF_NOWAIT = 0x08 | 0x20, 0xC020660B, 0x8
_ONLY_IF = {
    "fallocate": (1, _IF_ANY_BIT, _COLLAPSE_OR_INSERT),
    "ioctl": (1, _IF_EQUAL, _FS_IOC_FIEMAP),
    "preadv2": (5, _IF_ANY_BIT, _RWF_NOWAIT),
    "pwritev2": (5, _IF_ANY_BIT, _RWF_NOWAIT),
}
"""Call -> the argument that is tested, the test, and its value."""


def hold_calls(channel: int) -> None:
    """Filter this process and its descendants, and send the listener through the socket `channel`.

    The message has none if Linux refuses, as it does below another filter that has a listener.
    """
    sender = _socket.socket(fileno=channel)
    # With this flag of Linux 5.19, no signal ends a call that is being answered.
    for flag in (_WAIT_KILLABLE_RECV, 0) if NUMBERS else ():
        if (listener := _install(_SPEC_ALLOW | _NEW_LISTENER | flag)) >= 0:
            rights = (_socket.SOL_SOCKET, _socket.SCM_RIGHTS, struct.pack("i", listener))
            sender.sendmsg([b"."], [rights])
            os.close(listener)
            break
    else:
        sender.send(b".")
    sender.close()


def _install(flags: int) -> int:
    # A jump has the numbers of rows that it skips if it is true, and if it is false.
    allow, notify = (_RETURN, 0, 0, _ALLOW), (_RETURN, 0, 0, _NOTIFY)
    rows = [(_LOAD, 0, 0, 4), (_IF_EQUAL, 1, 0, _ARCHITECTURE), allow, (_LOAD, 0, 0, 0)]
    for name in ("sync", "syncfs"):
        rows += [(_IF_EQUAL, 0, 1, NUMBERS[name]), notify]
    for name, (argument, test, value) in _ONLY_IF.items():
        rows += [(_IF_EQUAL, 0, 4, NUMBERS[name]), (_LOAD, 0, 0, 16 + 8 * argument)]
        rows += [(test, 0, 1, value), notify, allow]
    rows.append(allow)
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *row) for row in rows))
    program = struct.pack("HP", len(rows), ctypes.addressof(code))
    numbers = (NUMBERS["seccomp"], _SET_MODE_FILTER, flags)
    return int(ctypes.CDLL(None).syscall(*map(ctypes.c_long, numbers), program))
