"""Simulates sendfile, splice and copy_file_range for the programs in the deterministic simulator.

No call may block in the kernel, because only one thread runs at a time. And none may write to a
node's disk without the model of that disk, which tracks unsynced data.
"""

from __future__ import annotations

import errno
import os
import select
from collections.abc import Callable
from fcntl import F_GETFL, fcntl
from functools import partial
from stat import S_IFIFO, S_IFMT, S_IFREG, S_IFSOCK
from struct import pack

from reprise.cluster.worlds.hosts.simulator.borrowed_sockets import borrowed, is_udp
from reprise.cluster.worlds.hosts.simulator.file_calls import FileCalls
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.sockets import Sockets
from reprise.cluster.worlds.hosts.simulator.system_calls import handles
from reprise.cluster.worlds.hosts.simulator.waits import READY, SIGNALLED, TIMED_OUT
from reprise.cluster.worlds.linux.abi import call, int32

_PART_MAX, _FILE_PART_MAX = 1 << 18, 1 << 26
_STREAMS = (S_IFIFO, S_IFSOCK)


class _Side:
    """One of the two descriptors of a call, with the address of its offset, which may be null."""

    def __init__(self, thread: Thread, descriptor: int, pointer: int = 0) -> None:
        self._thread, self.descriptor, self.pointer = thread, descriptor, pointer
        self.copy = thread.borrow(descriptor)
        self.found, self.flags = os.fstat(self.copy), fcntl(self.copy, F_GETFL)
        self.kind, self.blocks = S_IFMT(self.found.st_mode), not self.flags & os.O_NONBLOCK

    def offset(self) -> int:
        if self.pointer:
            return int.from_bytes(self._thread.peek(self.pointer, 8), "little", signed=True)
        return os.lseek(self.copy, 0, os.SEEK_CUR)

    def advance(self, count: int) -> None:
        if self.pointer:
            self._thread.poke(self.pointer, pack("q", self.offset() + count))
        else:
            os.lseek(self.copy, count, os.SEEK_CUR)


class Transfers:
    """The handlers of these calls. `writes_outside` is called before a write to a file that is on
    no disk.
    """

    def __init__(
        self,
        sockets: Sockets,
        files: FileCalls,
        writes_outside: Callable[[Thread, os.stat_result], None],
    ) -> None:
        self._sockets, self._files, self._writes_outside = sockets, files, writes_outside

    @handles("sendfile")
    def _send_file(self, thread: Thread, to: int, file: int, *more: int, sent: int = 0) -> None:
        if min(thread.borrow(to), thread.borrow(file)) < 0:
            return
        target, source, count = _Side(thread, to), _Side(thread, file, more[0]), more[1]
        if error := _obstacle(thread, source, target):
            thread.answer(-error)
        elif source.kind != S_IFREG or source.offset() < 0 or count < 0:
            thread.answer(-errno.EINVAL)
        elif target.kind in _STREAMS:
            self._stream(thread, source, target, count, sent)
        elif target.kind == S_IFREG and self._files.on_disk(target.found):
            size = min(count, _FILE_PART_MAX, source.found.st_size)
            data = os.pread(source.copy, size, source.offset())
            source.advance(self._store(thread, target, data))
        elif target.kind == S_IFREG:
            self._writes_outside(thread, target.found)

    @handles("copy_file_range")
    def _copy_range(self, thread: Thread, *arguments: int) -> None:
        if min(thread.borrow(arguments[0]), thread.borrow(arguments[2])) < 0:
            return
        source, target = _Side(thread, *arguments[:2]), _Side(thread, *arguments[2:4])
        if source.kind != S_IFREG or target.kind != S_IFREG or int32(arguments[5]):
            return  # the kernel refuses it
        if not self._files.on_disk(target.found):
            self._writes_outside(thread, target.found)
        elif _obstacle(thread, source, target):
            thread.answer(-errno.EBADF)
        elif min(source.offset(), target.offset()) < 0:
            thread.answer(-errno.EINVAL)
        else:
            size = min(arguments[4] % (1 << 64), _FILE_PART_MAX, source.found.st_size)
            written = self._store(thread, target, os.pread(source.copy, size, source.offset()))
            source.advance(written)
            if target.pointer:
                target.advance(written)

    def _stream(self, thread: Thread, source: _Side, target: _Side, count: int, sent: int) -> None:
        """Go on with a sendfile to a socket or a pipe."""
        if not sent and self._sockets.fails(thread, target.descriptor, target.found, reads=False):
            return
        while data := os.pread(source.copy, min(count - sent, _PART_MAX), source.offset()):
            os.set_blocking(target.copy, False)
            try:
                source.advance(written := os.write(target.copy, data))
                sent += written
                continue
            except OSError as error:
                is_full = error.errno == errno.EAGAIN
            finally:
                os.set_blocking(target.copy, target.blocks)
            if not is_full or not target.blocks or (sent and target.kind == S_IFIFO):
                if sent:
                    break
                return  # the kernel gives the guest the same error, and the signal
            thread.handler = partial(self._send_file, sent=sent)
            ending = self._sockets.block(thread, target.descriptor, select.POLLOUT)
            if sent and ending in (SIGNALLED, TIMED_OUT):
                break
            if ending != READY:
                return
        thread.answer(sent)
        self._tell(thread, target, "send", sent)

    @handles("splice")
    def _splice(self, thread: Thread, *arguments: int) -> None:
        if min(thread.borrow(arguments[0]), thread.borrow(arguments[2])) < 0 or not arguments[4]:
            return
        source, target = _Side(thread, *arguments[:2]), _Side(thread, *arguments[2:4])
        pipes = [side for side in (source, target) if side.kind == S_IFIFO]
        if not pipes or any(side.pointer for side in pipes):
            return  # the kernel refuses it
        if error := _obstacle(thread, source, target):
            thread.answer(-error)
            return
        hurries = arguments[5] & os.SPLICE_F_NONBLOCK or not all(side.blocks for side in pipes)
        for side, event in ((source, select.POLLIN), (target, select.POLLOUT)):
            if self._sockets.fails(thread, side.descriptor, side.found, reads=side is source):
                return
            waits = side.blocks if side.kind == S_IFSOCK else side in pipes and not hurries
            thread.poller = None  # it is kept for one descriptor, and this may be the other
            if waits and self._sockets.block(thread, side.descriptor, event) != READY:
                return
        if target.kind == S_IFREG and self._files.on_disk(target.found):
            self._pipe_to_disk(thread, source, target, arguments[4])
            return
        if target.kind == S_IFREG:
            self._writes_outside(thread, target.found)
        self._let_kernel_splice(thread, source, target)

    def _let_kernel_splice(self, thread: Thread, source: _Side, target: _Side) -> None:
        def returned(count: int) -> None:
            if waits:
                os.set_blocking(thread.borrow(target.descriptor), True)
            self._tell(thread, source, "receive", count)
            self._tell(thread, target, "send", count)

        # SPLICE_F_NONBLOCK is only for the pipe, and a socket may have room for less than that has.
        if waits := target.kind == S_IFSOCK and target.blocks:
            os.set_blocking(target.copy, False)
        thread.rewrite({5: thread.arguments[5] | os.SPLICE_F_NONBLOCK}, returned)

    def _pipe_to_disk(self, thread: Thread, source: _Side, target: _Side, count: int) -> None:
        """Bytes leave the pipe only when the disk has taken them, so they are read from a copy."""
        out, into = os.pipe2(os.O_NONBLOCK)
        try:
            size = call("tee", source.copy, into, min(count, _PART_MAX), os.SPLICE_F_NONBLOCK)
            data = os.read(out, size)
        except OSError as error:
            thread.answer(-(error.errno or errno.EIO))
            return
        finally:
            os.close(out)
            os.close(into)
        if target.offset() < 0:
            thread.answer(-errno.EINVAL)
        elif written := self._store(thread, target, data):
            os.read(thread.borrow(source.descriptor), written)
            if target.pointer:
                target.advance(written)

    def _store(self, thread: Thread, target: _Side, data: bytes) -> int:
        """Answer the call with a write to a disk; return how many bytes that took."""
        if not data:
            thread.answer(0)
            return 0
        offset = target.offset() if target.pointer else -1
        self._files.write(thread, target.copy, data, offset, target.flags)
        return max(0, thread.result)

    def _tell(self, thread: Thread, side: _Side, moment: str, count: int) -> None:
        watcher = thread.node.watcher
        if count > 0 and watcher and self._sockets.leads_to_peer(thread, side.descriptor):
            watcher(thread, moment)


def _obstacle(thread: Thread, source: _Side, target: _Side) -> int:
    """Return why nothing can go from `source` to `target`, or 0."""
    modes = (source.flags & os.O_ACCMODE, target.flags & os.O_ACCMODE)
    if modes[0] == os.O_WRONLY or modes[1] == os.O_RDONLY or source.flags & os.O_PATH:
        return errno.EBADF
    if target.flags & os.O_APPEND and target.kind != S_IFIFO:
        return errno.EINVAL
    # Devices would give real randomness, and datagrams would not reach other nodes.
    is_datagram = target.kind == S_IFSOCK and is_udp(borrowed(thread, target.descriptor))
    return errno.EINVAL if is_datagram or source.kind not in (S_IFREG, *_STREAMS) else 0
