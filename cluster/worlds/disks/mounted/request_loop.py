"""The loop that passes the kernel's requests to libfuse, with things that its own loop lacks.

libfuse hides a removed open file in that file's folder. Once the folder is removed too, libfuse
fails `fstat` and `fchmod` without asking us. So this loop moves each hidden file to the root.

libfuse gives each name of a file an inode of its own, so the kernel does not know that a hard link
changes the attributes of the old name. This loop tells it.

Both need the numbers of inodes, which only the requests have. Their layout is in ``linux/fuse.h``.

It can also serve requests out of their order, for `held_changes`.
"""

from __future__ import annotations

import ctypes
import errno
import os
import signal
import struct
from contextlib import ExitStack
from ctypes import byref, c_char_p, c_int, c_int64, c_size_t, c_uint64, c_void_p
from typing import Any

from cluster.worlds.disks.mounted.held_changes import BEGINNING, HeldChanges
from cluster.worlds.disks.mounted.libfuse import LIBRARY, fuse_new

_HEADER = struct.Struct("IIQQ16x")
"""Length, operation, number of the request, inode."""
_BEGINNING = struct.Struct("4xI8xQ16xQ")
"""Operation, inode, and a second inode: the new folder of a rename, or the file of a link."""
_UNLINK, _RENAME, _LINK = 10, 12, 13
_ROOT = 1
_OWN_REQUEST = 1 << 62
"""The kernel has no request with this number, so it drops the reply."""
_KEEP_PAGES = (c_int64(-1), c_int64(0))
"""To drop a page, the kernel might wait for a request that only this thread can serve."""


class _Arguments(ctypes.Structure):
    _fields_ = (("argc", c_int), ("argv", ctypes.POINTER(c_char_p)), ("allocated", c_int))


class _Buffer(ctypes.Structure):
    """``struct fuse_buf``, to which releases of libfuse add fields."""

    _fields_ = (("size", c_size_t), ("flags", c_int), ("mem", c_void_p), ("rest", c_uint64 * 8))


class RequestLoop:
    """Serves one mount, in the foreground and with one thread."""

    def __init__(self, changes: HeldChanges) -> None:
        self._changes = changes
        self.hidden = b""
        """The name that the present request has given to a removed open file; the callback sets it.
        While `is_moving`, that callback must do nothing.
        """
        self.is_moving = False
        self.is_unlink = False
        """Whether the present request is an unlink. A rename hides the file that it replaces."""
        self._session = c_void_p()

    def main(self, argc: int, argv: Any, callbacks: Any, size: int, data: None) -> int:
        """Do what ``fuse_main_real`` does, with its exit codes. `argv` ends with the mount."""
        fuse_new.restype = LIBRARY.fuse_get_session.restype = c_void_p
        options = _Arguments(argc - 1, argv, 0)
        fuse = c_void_p(fuse_new(byref(options), callbacks, c_size_t(size), data))
        if fuse.value is None:
            return 3
        with ExitStack() as cleanup:
            cleanup.callback(LIBRARY.fuse_destroy, fuse)
            if LIBRARY.fuse_mount(fuse, os.path.realpath(argv[argc - 1])):
                return 4
            cleanup.callback(LIBRARY.fuse_unmount, fuse)
            os.chdir("/")
            self._session = c_void_p(LIBRARY.fuse_get_session(fuse))
            if LIBRARY.fuse_set_signal_handlers(self._session):
                return 6
            cleanup.callback(LIBRARY.fuse_remove_signal_handlers, self._session)
            # The daemon is asked to end again and again, which must not cut its last work short.
            cleanup.callback(signal.pthread_sigmask, signal.SIG_BLOCK, [signal.SIGTERM])
            return self._serve()

    def _serve(self) -> int:
        request, changes = _Buffer(), self._changes
        device = LIBRARY.fuse_session_fd(self._session)
        while not LIBRARY.fuse_session_exited(self._session):
            for held in changes.released(device) if changes.requests else ():
                content = ctypes.create_string_buffer(held, len(held) + _BEGINNING.size)
                self._process(_Buffer(len(held), 0, ctypes.addressof(content)))
            length = LIBRARY.fuse_session_receive_buf(self._session, byref(request))
            if length == -errno.EINTR:
                continue
            if length <= 0:
                return 7 if length else 0
            if changes.should_hold(ctypes.string_at(request.mem, BEGINNING.size)):
                changes.hold(ctypes.string_at(request.mem, length))
            else:
                self._process(request)
        return 0

    def _process(self, request: _Buffer) -> None:
        operation, inode, second = _BEGINNING.unpack(ctypes.string_at(request.mem, _BEGINNING.size))
        self.is_unlink = operation == _UNLINK
        if operation == _LINK:
            LIBRARY.fuse_lowlevel_notify_inval_inode(self._session, c_uint64(second), *_KEEP_PAGES)
        LIBRARY.fuse_session_process_buf(self._session, byref(request))
        name, self.hidden = self.hidden, b""
        folder = inode if self.is_unlink else second
        if name and folder != _ROOT:
            self._move_to_root(folder, name)

    def _move_to_root(self, folder: int, name: bytes) -> None:
        """Rename a hidden file in the tree that libfuse keeps. The kernel never knew that name."""
        body = struct.pack("Q", _ROOT) + b"%s\0%s\0" % (name, name)
        length = _HEADER.size + len(body)
        content = ctypes.create_string_buffer(
            _HEADER.pack(length, _RENAME, _OWN_REQUEST, folder) + body
        )
        request = _Buffer(length, 0, ctypes.addressof(content))
        self.is_moving = True
        LIBRARY.fuse_session_process_buf(self._session, byref(request))
        self.is_moving = False
