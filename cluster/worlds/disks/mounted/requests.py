"""Dispatches the kernel's FUSE requests for the disk that simulates power losses: decodes each,
calls one of the `Operations`, and replies.

The kernel does the rest by itself: locks, the checks of rights, and copy_file_range. It caches
names and attributes for `CACHE_S` at most, and drops the pages of a file at each open, so programs
see the state after a power loss.
"""

from __future__ import annotations

import errno
import os
import stat
import struct
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import count

from reprise.cluster.worlds.disks.mounted import protocol
from reprise.cluster.worlds.disks.mounted.connection import FuseConnection
from reprise.cluster.worlds.disks.mounted.nodes import NameInNode, Nodes
from reprise.cluster.worlds.disks.mounted.operations import EXTRA_HANDLE, Operations
from reprise.cluster.worlds.disks.mounted.protocol import (
    CHANGES,
    COUNT,
    NUMBER,
    OPENED,
    REQUEST,
    TRANSFER,
    FuseCaller,
    names_in,
)

_NO_REPLACE, _EXCHANGE = 1, 2
_TWO_NUMBERS = struct.Struct("QQ")
_KERNEL = FuseCaller()

_Handler = Callable[[int, bytes], bytes | None]
"""Gets the node and the rest of a request, and returns the reply; None: there is none now."""


class Requests:
    """Serves one mount. `begin` is called once, when that works."""

    def __init__(
        self, operations: Operations, connection: FuseConnection, begin: Callable[[], None]
    ) -> None:
        self._operations, self._connection, self._begin = operations, connection, begin
        self._nodes = Nodes(self._inode_at)
        self._path = self._nodes.path
        self._request = 0
        """The number of the present one."""
        self._listings: dict[int, list[bytes]] = {}
        """By the handle of an open directory."""
        self._handles = count(1)
        self._handlers: dict[int, _Handler] = {
            protocol.INIT: self._init,
            protocol.INTERRUPT: lambda _node, _body: None,
            protocol.FORGET: self._forget,
            protocol.BATCH_FORGET: self._forget_several,
            protocol.CREATE: self._create,
            protocol.TMPFILE: self._create_nameless,
            protocol.OPEN: self._open,
            protocol.READ: self._read,
            protocol.WRITE: self._write,
            protocol.FALLOCATE: self._allocate,
            protocol.LSEEK: self._seek,
            protocol.FSYNC: self._sync,
            protocol.RELEASE: self._release,
            protocol.LOOKUP: lambda node, body: self._entry((node, names_in(body)[0])),
            protocol.MKNOD: self._make_node,
            protocol.MKDIR: self._make_directory,
            protocol.SYMLINK: self._make_symlink,
            protocol.LINK: self._link,
            protocol.UNLINK: partial(self._remove, operations.unlink),
            protocol.RMDIR: partial(self._remove, operations.rmdir),
            protocol.RENAME: lambda node, body: self._rename(node, body[:8] + bytes(8) + body[8:]),
            protocol.RENAME2: self._rename,
            protocol.OPENDIR: lambda _node, _body: OPENED.pack(next(self._handles), 0),
            protocol.READDIR: self._list,
            protocol.FSYNCDIR: self._sync_directory,
            protocol.RELEASEDIR: self._release_directory,
            protocol.GETATTR: self._attributes,
            protocol.STATX: self._attributes_with_birth,
            protocol.SETATTR: self._set_attributes,
            protocol.READLINK: lambda node, _: os.fsencode(operations.readlink(self._path(node))),
            protocol.STATFS: lambda _node, _body: protocol.space(operations.statfs()),
            protocol.SETXATTR: self._set_extended,
            protocol.GETXATTR: self._get_extended,
            protocol.LISTXATTR: self._list_extended,
            protocol.REMOVEXATTR: self._remove_extended,
            protocol.IOCTL: self._control,
        }

    def handle(self, request: bytes) -> None:
        """Carry out a request. After ENOSYS the kernel does without that kind of request."""
        operation, self._request, node, *caller = REQUEST.unpack_from(request)
        if (handler := self._handlers.get(operation)) is None:
            self._connection.reply(self._request, error=errno.ENOSYS)
            return
        self._operations.caller = FuseCaller(*caller)
        self._answer(self._request, partial(handler, node, request[REQUEST.size :]))
        self._operations.caller = _KERNEL

    def _answer(self, request: int, carry_out: Callable[[], bytes | None]) -> None:
        try:
            if (reply := carry_out()) is not None:
                self._connection.reply(request, reply)
        except OSError as error:
            self._connection.reply(request, error=error.errno or errno.EIO)
        except Exception:  # noqa: BLE001 - the harness reports it; the daemon must go on
            self._operations.mistake = self._operations.mistake or traceback.format_exc()
            self._connection.reply(request, error=errno.EINVAL)

    def _init(self, _: int, body: bytes) -> None:
        self._connection.reply(self._request, protocol.agreement(body))
        self._begin()

    def _forget(self, node: int, body: bytes) -> None:
        if last_name := self._nodes.forget(node, *NUMBER.unpack(body)):
            self._operations.forget(last_name)

    def _forget_several(self, _: int, body: bytes) -> None:
        for node, lookups in _TWO_NUMBERS.iter_unpack(body[COUNT.size :]):
            self._forget(node, NUMBER.pack(lookups))

    # -- files ---------------------------------------------------------------------------------

    def _create(self, directory: int, body: bytes) -> bytes:
        flags, mode = struct.unpack_from("II", body)
        entry = (directory, names_in(body[16:])[0])
        handle = self._operations.create(self._nodes.path_of(entry), mode, flags)
        return self._entry(entry) + OPENED.pack(handle, 0)

    def _create_nameless(self, directory: int, body: bytes) -> bytes:
        flags, mode = struct.unpack_from("II", body)
        last_name = self._nodes.last_name(node := self._nodes.new())
        handle = self._operations.create_nameless(self._path(directory), last_name, mode, flags)
        # The kernel takes one link away, and refuses a count of zero.
        status = self._operations.getattr(last_name)._replace(links=1)
        self._nodes.looked_up(node, status.inode)
        return protocol.entry(node, status) + OPENED.pack(handle, 0)

    def _open(self, node: int, body: bytes) -> bytes:
        handle = self._operations.open(self._path(node), *COUNT.unpack(body))
        return OPENED.pack(handle, protocol.UNCACHED if handle >= EXTRA_HANDLE else 0)

    def _read(self, _: int, body: bytes) -> bytes:
        handle, offset, size, _, _ = TRANSFER.unpack(body)
        return self._operations.read(size, offset, handle)

    def _write(self, node: int, body: bytes) -> bytes:
        handle, offset, _, own_flags, flags = TRANSFER.unpack_from(body)
        if own_flags & protocol.FROM_CACHE:
            self._operations.caller = _KERNEL
        data = body[TRANSFER.size :]
        return COUNT.pack(self._operations.write(self._path(node), data, offset, handle, flags))

    def _allocate(self, node: int, body: bytes) -> bytes:
        handle, offset, length, mode = struct.unpack_from("QQQI", body)
        self._operations.fallocate(self._path(node), mode, offset, length, handle)
        return b""

    def _seek(self, node: int, body: bytes) -> None:
        """Find data or a hole. A mapping may have filled one, so its pages must come first.

        They come as requests, so another thread waits for them.
        """
        handle, offset, whence = struct.unpack_from("QqI", body)

        def seek() -> bytes:
            self._connection.send(protocol.invalidation(node, with_pages=True))
            return NUMBER.pack(self._operations.seek(handle, offset, whence))

        threading.Thread(target=self._answer, args=(self._request, seek), daemon=True).start()

    def _sync(self, node: int, body: bytes) -> bytes:
        handle, flags = OPENED.unpack(body)
        self._operations.fsync(self._path(node), handle, data_only=bool(flags & 1))
        return b""

    def _release(self, _: int, body: bytes) -> bytes:
        self._operations.release(*NUMBER.unpack_from(body))
        return b""

    # -- names ---------------------------------------------------------------------------------

    def _entry(self, entry: NameInNode) -> bytes:
        status = self._operations.getattr(self._nodes.path_of(entry))
        return protocol.entry(self._nodes.found(entry, status.inode), status)

    def _inode_at(self, path: str) -> int:
        with suppress(OSError):
            return self._operations.getattr(path).inode
        return 0

    def _make_node(self, directory: int, body: bytes) -> bytes:
        entry = (directory, names_in(body[16:])[0])
        self._operations.mknod(self._nodes.path_of(entry), *struct.unpack_from("II", body))
        return self._entry(entry)

    def _make_directory(self, directory: int, body: bytes) -> bytes:
        entry = (directory, names_in(body[COUNT.size :])[0])
        self._operations.mkdir(self._nodes.path_of(entry), *COUNT.unpack_from(body))
        return self._entry(entry)

    def _make_symlink(self, directory: int, body: bytes) -> bytes:
        name, leads_to = names_in(body)
        self._operations.symlink(self._nodes.path_of((directory, name)), leads_to)
        return self._entry((directory, name))

    def _link(self, directory: int, body: bytes) -> bytes:
        entry = (directory, names_in(body[NUMBER.size :])[0])
        self._operations.link(self._nodes.path_of(entry), self._path(*NUMBER.unpack_from(body)))
        return self._entry(entry)

    def _remove(self, remove: Callable[[str, str], None], directory: int, body: bytes) -> bytes:
        entry = (directory, names_in(body)[0])
        remove(self._nodes.path_of(entry), self._nodes.last_name_after(entry))
        self._nodes.removed(entry)
        return b""

    def _rename(self, directory: int, body: bytes) -> bytes:
        new_directory, flags = OPENED.unpack_from(body)
        old_name, new_name = names_in(body[OPENED.size :])
        old, new = (directory, old_name), (new_directory, new_name)
        paths = self._nodes.path_of(old), self._nodes.path_of(new)
        if flags == _EXCHANGE:
            self._operations.exchange(*paths)
        elif flags & ~_NO_REPLACE:  # which the kernel has checked
            self._operations.refuse("RENAME_WHITEOUT", errno.EINVAL)
        else:
            self._operations.rename(*paths, self._nodes.last_name_after(new))
        self._nodes.moved(old, new, is_exchange=flags == _EXCHANGE)
        return b""

    def _list(self, node: int, body: bytes) -> bytes:
        handle, position, size, _, _ = TRANSFER.unpack(body)
        if not position or handle not in self._listings:
            rows = enumerate(self._operations.readdir(self._path(node)), 1)
            self._listings[handle] = [protocol.listed(*row, after) for after, row in rows]
        listing, reply = self._listings[handle], bytearray()
        while position < len(listing) and len(reply) + len(listing[position]) <= size:
            reply += listing[position]
            position += 1
        return bytes(reply)

    def _sync_directory(self, node: int, _: bytes) -> bytes:
        self._operations.fsyncdir(self._path(node))
        return b""

    def _release_directory(self, _: int, body: bytes) -> bytes:
        self._listings.pop(NUMBER.unpack_from(body)[0], None)
        return b""

    # -- attributes --------------------------------------------------------------------------------

    def _attributes(self, node: int, _: bytes) -> bytes:
        return protocol.attributes(self._operations.getattr(self._path(node)))

    def _attributes_with_birth(self, node: int, _: bytes) -> bytes:
        path = self._path(node)
        return protocol.with_birth(self._operations.getattr(path), self._operations.born_ns(path))

    def _set_attributes(self, node: int, body: bytes) -> bytes:
        sets, size, *times, mode, user, group = CHANGES.unpack(body)
        operations, path = self._operations, self._path(node)
        if sets & protocol.SETS_MODE:
            operations.chmod(path, stat.S_IMODE(mode))
        if sets & (protocol.SETS_USER | protocol.SETS_GROUP):
            user = user if sets & protocol.SETS_USER else -1
            operations.chown(path, user, group if sets & protocol.SETS_GROUP else -1)
        if sets & protocol.SETS_SIZE:
            operations.truncate(path, size)
        if sets & (protocol.SETS_ACCESSED | protocol.SETS_MODIFIED):
            accessed_ns = _time_ns(sets, protocol.SETS_ACCESSED, protocol.ACCESSED_NOW, times[::2])
            modified_ns = _time_ns(sets, protocol.SETS_MODIFIED, protocol.MODIFIED_NOW, times[1::2])
            operations.utimens(path, accessed_ns, modified_ns)
        return self._attributes(node, body)

    def _set_extended(self, node: int, body: bytes) -> bytes:
        _, flags = struct.unpack_from("II", body)
        name, _, value = body[8:].partition(b"\0")
        self._operations.setxattr(self._path(node), os.fsdecode(name), value, flags)
        # An access control list changes the mode.
        self._connection.send(protocol.invalidation(node, with_pages=False))
        return b""

    def _get_extended(self, node: int, body: bytes) -> bytes:
        name = names_in(body[COUNT.size :])[0]
        return _fitted(self._operations.getxattr(self._path(node), name), body)

    def _list_extended(self, node: int, body: bytes) -> bytes:
        names = self._operations.listxattr(self._path(node))
        return _fitted(b"".join(os.fsencode(name) + b"\0" for name in names), body)

    def _remove_extended(self, node: int, body: bytes) -> bytes:
        self._operations.removexattr(self._path(node), names_in(body)[0])
        return b""

    def _control(self, _: int, body: bytes) -> bytes:
        command, size = struct.unpack_from("12xI12xI", body)
        answer = self._operations.ioctl(command, body[32:])
        return bytes(16) + answer.ljust(size, b"\0")


def _time_ns(sets: int, is_set: int, is_now: int, given: list[int]) -> int | None:
    """Return one time of a setattr, which is `given` in seconds and nanoseconds; None: it stays."""
    if not sets & is_set:
        return None
    return time.time_ns() if sets & is_now else given[0] * 10**9 + given[1]


def _fitted(value: bytes, request: bytes) -> bytes:
    """Return `value`, or its length if the request has no buffer."""
    (buffer_bytes,) = COUNT.unpack_from(request)
    if not buffer_bytes:
        return COUNT.pack(len(value))
    if len(value) > buffer_bytes:
        raise OSError(errno.ERANGE, "the buffer is too small")
    return value
