"""Notes the files and folders that the processes of one program open, however briefly. So a stored
run knows which of the user's files it depends on.

Root marks the program's own mounts for fanotify, which the program cannot notice. Linux refuses
that to other users. For them a seccomp filter holds each call that opens for reading until its path
is noted. A signal can end such a call with EINTR, so no run that is judged may have the filter.

`cluster.worlds.hosts.namespaces.first` loads this file without packages.
"""

from __future__ import annotations

import _socket  # `socket` would slow each start of a node down
import ctypes
import errno
import os
import select
import struct

PATHS_MAX = 50_000
INCOMPLETE = b"incomplete"
"""Stands among the paths if some were missed. A zero byte follows each."""

_FANOTIFY, _SECCOMP = b"f", b"s"
_AT_FDCWD, _PATH_BYTES = -100, 4096
_OF_THE_KERNEL = (b"/proc/", b"/sys/", b"/dev/")

_FAN_CLOEXEC, _FAN_NONBLOCK, _FAN_MARK_ADD, _FAN_MARK_MOUNT = 0x1, 0x2, 0x1, 0x10
_FAN_OPEN, _FAN_ONDIR = 0x20, 0x40000000
_EVENT = struct.Struct("16xi4x")
"""The descriptor in a ``fanotify_event_metadata``."""
_EVENTS_AT_ONCE = 128

_MACHINES = {"x86_64": (0xC000003E, 317, 257, 2), "aarch64": (0xC00000B7, 277, 56, 0xFFFF)}
"""The number of the architecture, and those of seccomp, openat and open, which ARM lacks."""
_LOAD, _IF_EQUAL, _IF_ANY_BIT, _RETURN = 0x20, 0x15, 0x45, 0x06
_ALLOW, _NOTIFY = 0x7FFF0000, 0x7FC00000
_SET_MODE_FILTER, _NEW_LISTENER, _WAIT_KILLABLE_RECV = 1, 0x8, 0x20
_RECEIVE, _SEND, _CONTINUE = 0xC0502100, 0xC0182101, 1
_SET_FLAGS, _SYNC_WAKE_UP = 0x40082104, 1
_CALL = struct.Struct("QI4xi12xQQ32x")
"""Of a ``seccomp_notif``: its id, the thread, the number of the call, and two arguments."""

_libc = ctypes.CDLL(None, use_errno=True)


def is_unnoticed() -> bool:
    """Return whether an `OpenWatch` of this user does without the filter."""
    if (group := _new_group()) >= 0:
        os.close(group)
    return group >= 0


def _new_group() -> int:
    return int(_libc.fanotify_init(_FAN_CLOEXEC | _FAN_NONBLOCK, os.O_RDONLY | os.O_NONBLOCK))


class OpenWatch:
    """Watches the descendants of this process, with a child process that notes the paths."""

    def __init__(self, file: str, data: str) -> None:
        """Paths are appended to `file`, except those in the folder `data`."""
        self._notes = _Notes(file, data)
        self._channel, other_end = _socket.socketpair()
        self._child = os.fork()
        if self._child == 0:
            self._channel.close()
            os.closerange(0, 2)  # the harness waits for the end of these pipes
            self._notes.serve(other_end)
            os._exit(0)
        other_end.close()
        self._group = _new_group()
        if self._group >= 0:
            return
        # Root that has only run out of groups must not get the filter: its run is judged.
        if ctypes.get_errno() in (errno.EPERM, errno.ENOSYS) and (listener := _filter_opens()) >= 0:
            self._hand_over(_SECCOMP, listener)
        else:
            self._notes.add(INCOMPLETE)

    def add_mounts(self) -> None:
        """Call it in the process that has made the program's own mounts."""
        if self._group >= 0:
            _mark_mounts(self._group)
            # Events have their paths only while these mounts exist, so the child keeps them.
            self._hand_over(_FANOTIFY, self._group, os.open("/proc/self/ns/mnt", os.O_RDONLY))

    def close(self) -> None:
        """Wait until all is noted. Call it when the program has ended, and open no more files."""
        self._channel.close()
        if os.waitpid(self._child, 0)[1] != 0:
            self._notes.add(INCOMPLETE)

    def _hand_over(self, kind: bytes, *descriptors: int) -> None:
        packed = struct.pack(f"{len(descriptors)}i", *descriptors)
        self._channel.sendmsg([kind], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, packed)])
        for descriptor in descriptors:
            os.close(descriptor)


class _Notes:
    """Writes each path once."""

    def __init__(self, file: str, data: str) -> None:
        self._file = os.open(file, os.O_WRONLY | os.O_APPEND)
        self._ignored = (*_OF_THE_KERNEL, os.fsencode(data) + b"/")
        self._seen: set[bytes] = set()
        self._own_python = os.readlink(b"/proc/self/exe")

    def serve(self, channel: _socket.socket) -> None:
        """Get a source of paths from `channel`, and note them until its other end is closed."""
        kind, rights, _, _ = channel.recvmsg(1, _socket.CMSG_SPACE(struct.calcsize("ii")))
        if not rights:
            return
        (source,) = struct.unpack_from("i", rights[0][2])
        if kind == _SECCOMP:
            # This is quicker, since Linux 6.6.
            _libc.ioctl(source, ctypes.c_ulong(_SET_FLAGS), ctypes.c_ulong(_SYNC_WAKE_UP))
        handle = self._read_events if kind == _FANOTIFY else self._answer_call
        waiting = select.poll()
        waiting.register(source, select.POLLIN)
        waiting.register(channel, select.POLLIN)
        while True:
            ready = dict(waiting.poll())
            if ready.get(source, 0) & select.POLLIN:
                handle(source)
            elif channel.fileno() in ready or ready[source] & select.POLLHUP:
                return

    def _read_events(self, group: int) -> None:
        try:
            events = os.read(group, _EVENT.size * _EVENTS_AT_ONCE)
        except OSError:  # the file of this event cannot be opened again
            self.add(INCOMPLETE)
            return
        for (file,) in _EVENT.iter_unpack(events):
            try:
                self.add(os.readlink(b"/proc/self/fd/%d" % file))
                os.close(file)
            except OSError:  # the queue has overflowed, or the path is too long
                self.add(INCOMPLETE)

    def _answer_call(self, listener: int) -> None:
        call = ctypes.create_string_buffer(_CALL.size)
        if _libc.ioctl(listener, ctypes.c_ulong(_RECEIVE), call) < 0:
            return  # its thread got a signal
        identity, thread, number, first, second = _CALL.unpack(call.raw)
        is_openat = number == _MACHINES[os.uname().machine][2]
        folder, address = (ctypes.c_int(first).value, second) if is_openat else (_AT_FDCWD, first)
        try:
            path = _path_in(thread, folder, address)
            self.add(path)
            executable = os.readlink(b"/proc/%d/exe" % thread)
            # Our own processes open only files of the kernel. Their Python is not the program's.
            if executable != self._own_python or not (path + b"/").startswith(_OF_THE_KERNEL):
                self.add(executable)
        except PermissionError:
            self.add(INCOMPLETE)
        except (OSError, OverflowError):  # the thread was killed, or the call is going to fail
            pass
        answer = struct.pack("QqiI", identity, 0, 0, _CONTINUE)
        _libc.ioctl(listener, ctypes.c_ulong(_SEND), answer)

    def add(self, path: bytes) -> None:
        """Note a path, or `INCOMPLETE`."""
        if len(self._seen) >= PATHS_MAX:
            path = INCOMPLETE
        if path not in self._seen and not path.startswith(self._ignored):
            self._seen.add(path)
            os.write(self._file, path + b"\0")


def _mark_mounts(group: int) -> None:
    """Add the mounts of this process to a `group` of fanotify."""
    with open("/proc/self/mounts", "rb") as table:
        kinds = {fields[1]: fields[2] for fields in (line.split(b" ") for line in table)}
    events = ctypes.c_uint64(_FAN_OPEN | _FAN_ONDIR)
    for escaped, kind in kinds.items():
        # An event opens its file once more, which the disk of a node must not see.
        if kind.startswith((b"fuse", b"autofs")) or (escaped + b"/").startswith(_OF_THE_KERNEL):
            continue
        folder = escaped.replace(rb"\040", b" ")
        _libc.fanotify_mark(group, _FAN_MARK_ADD | _FAN_MARK_MOUNT, events, _AT_FDCWD, folder)


def _filter_opens() -> int:
    """Return the listener of a new filter of this process; -1 if Linux refuses, as before 5.19."""
    if os.uname().machine not in _MACHINES:
        return -1
    architecture, seccomp, openat, plain_open = _MACHINES[os.uname().machine]
    not_for_reading = os.O_WRONLY | os.O_RDWR | os.O_PATH
    # A jump has the numbers of rows that it skips if it is true, and if it is false.
    rows = [
        (_LOAD, 0, 0, 4),
        (_IF_EQUAL, 0, 8, architecture),
        (_LOAD, 0, 0, 0),
        (_IF_EQUAL, 0, 2, openat),
        (_LOAD, 0, 0, 32),  # its flags
        (_IF_ANY_BIT, 4, 3, not_for_reading),
        (_IF_EQUAL, 0, 3, plain_open),
        (_LOAD, 0, 0, 24),  # its flags
        (_IF_ANY_BIT, 1, 0, not_for_reading),
        (_RETURN, 0, 0, _NOTIFY),
        (_RETURN, 0, 0, _ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *row) for row in rows))
    program = struct.pack("HP", len(rows), ctypes.addressof(code))
    numbers = (seccomp, _SET_MODE_FILTER, _NEW_LISTENER | _WAIT_KILLABLE_RECV)
    return int(_libc.syscall(*map(ctypes.c_long, numbers), program))


def _path_in(thread: int, folder: int, address: int) -> bytes:
    """Return the path at an address of a thread. A relative one begins at its open `folder`."""
    memory = os.open(b"/proc/%d/mem" % thread, os.O_RDONLY)
    try:
        path = os.pread(memory, _PATH_BYTES, address).partition(b"\0")[0]
    finally:
        os.close(memory)
    if path.startswith(b"/"):
        return path
    link = b"cwd" if folder == _AT_FDCWD else b"fd/%d" % folder
    return os.readlink(b"/proc/%d/%s" % (thread, link)) + b"/" + path
