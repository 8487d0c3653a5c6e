"""Calls and constants of Linux that a build of Python may lack.

Python offers only what the headers had where it was compiled, and conda-forge compiles with old
ones. So all builds get these from the C library of this machine. The numbers are the same on x86-64
and ARM. Functions raise OSError. `cluster.worlds.hosts.namespaces.first` loads this file without
packages.
"""

from __future__ import annotations

import ctypes
import errno
import os

RWF_HIPRI, RWF_DSYNC, RWF_SYNC, RWF_NOWAIT, RWF_APPEND = 0x1, 0x2, 0x4, 0x8, 0x10
TCP_NOTSENT_LOWAT = 25
MFD_CLOEXEC = 1

_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434
_SPAWN_SETSIGDEF, _SPAWN_SETSIGMASK, _SPAWN_SETSID = 0x4, 0x8, 0x80
_Opaque = ctypes.c_uint64 * 128
"""Memory for a structure that only the C library reads; the largest has 336 bytes."""
_libc = ctypes.PyDLL(None, use_errno=True)


def pidfd_open(pid: int) -> int:
    """Return a descriptor of a process, which becomes readable when that ends."""
    return _system_call(_PIDFD_OPEN, pid, 0)


def pidfd_send_signal(descriptor: int, number: int) -> None:
    """Send a signal to the process of a descriptor."""
    _system_call(_PIDFD_SEND_SIGNAL, descriptor, number, 0, 0)


def memfd_create(name: str, flags: int = MFD_CLOEXEC) -> int:
    """Return a descriptor of a new file in memory."""
    return _checked(_libc.memfd_create(os.fsencode(name), flags))


def spawn_session(
    program: str,
    arguments: list[str],
    environment: dict[bytes, bytes],
    *,
    log: int,
    default_signals: tuple[int, ...],
) -> int:
    """Start a program in a session of its own, without the cost of a fork, and return its id.

    It has no input, writes to `log`, blocks no signal, and does not ignore `default_signals`.
    """
    argv = _strings([os.fsencode(argument) for argument in arguments])
    variables = _strings([name + b"=" + value for name, value in environment.items()])
    actions, attributes, signals = _Opaque(), _Opaque(), _Opaque()
    pid = ctypes.c_int()
    _libc.posix_spawn_file_actions_init(actions)
    _libc.posix_spawnattr_init(attributes)
    try:
        _raise_if(_libc.posix_spawn_file_actions_addopen(actions, 0, b"/dev/null", os.O_RDONLY, 0))
        for stream in (1, 2):
            _raise_if(_libc.posix_spawn_file_actions_adddup2(actions, log, stream))
        _libc.sigemptyset(signals)
        _libc.posix_spawnattr_setsigmask(attributes, signals)
        for number in default_signals:
            _checked(_libc.sigaddset(signals, number))
        _libc.posix_spawnattr_setsigdefault(attributes, signals)
        flags = _SPAWN_SETSID | _SPAWN_SETSIGMASK | _SPAWN_SETSIGDEF
        _raise_if(_libc.posix_spawnattr_setflags(attributes, flags))
        path = os.fsencode(program)
        _raise_if(_libc.posix_spawn(ctypes.byref(pid), path, actions, attributes, argv, variables))
    finally:
        _libc.posix_spawn_file_actions_destroy(actions)
        _libc.posix_spawnattr_destroy(attributes)
    return pid.value


def _strings(strings: list[bytes]) -> ctypes.Array[ctypes.c_char_p]:
    """Return an array that ends with NULL."""
    if b"\0" in b"".join(strings):  # C would cut the string there
        raise OSError(errno.EINVAL, "a command has a null byte")
    return (ctypes.c_char_p * (len(strings) + 1))(*strings)


def _system_call(*numbers: int) -> int:
    return _checked(_libc.syscall(*map(ctypes.c_long, numbers)))


def _checked(result: int) -> int:
    if result < 0:
        _raise_if(ctypes.get_errno())
    return result


def _raise_if(error: int) -> None:
    if error:
        raise OSError(error, os.strerror(error))
