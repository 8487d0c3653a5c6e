"""Simulates read, write and their variants for the programs in the deterministic simulator.

Only one thread runs at a time, so no call may block in the kernel: a thread that must wait is
stopped while others run. Each write to a node's disk goes through the model of that disk.
"""

from __future__ import annotations

import errno
import os
import select
import socket
from collections.abc import Callable
from fcntl import F_GETFL, fcntl, ioctl
from functools import partial
from stat import S_IFCHR, S_IFDIR, S_IFMT, S_IFREG, S_IFSOCK
from termios import FIONREAD

from reprise.cluster.worlds.hosts.simulator import messages
from reprise.cluster.worlds.hosts.simulator.assertion_files import AssertionFiles
from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS
from reprise.cluster.worlds.hosts.simulator.file_calls import FileCalls
from reprise.cluster.worlds.hosts.simulator.fixed_world import FixedWorld
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.kernel_messages import mend_on_return
from reprise.cluster.worlds.hosts.simulator.logs import GuestLogs
from reprise.cluster.worlds.hosts.simulator.long_receives import LongReceives
from reprise.cluster.worlds.hosts.simulator.machine_calls import is_random, read_random
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, WALL, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.sockets import Sockets
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, handles
from reprise.cluster.worlds.hosts.simulator.waits import READY, SIGNALLED, TIMED_OUT
from reprise.cluster.worlds.linux import linux_calls

_RECVFROM, _SENDTO, _SENDMSG = (NUMBERS[name] for name in ("recvfrom", "sendto", "sendmsg"))
_SENDMMSG, _PWRITEV2 = NUMBERS["sendmmsg"], NUMBERS["pwritev2"]
_VECTORED = frozenset(NUMBERS[name] for name in ("readv", "writev", "pwritev", "pwritev2"))
_AT_OFFSET = frozenset(NUMBERS[name] for name in ("pwrite64", "pwritev", "pwritev2"))
_NO_APPEND, _DONT_CACHE = 0x20, 0x80
_WRITE_FLAGS = {
    linux_calls.RWF_DSYNC: os.O_DSYNC,
    linux_calls.RWF_SYNC: os.O_SYNC,
    linux_calls.RWF_APPEND: os.O_APPEND,
    **dict.fromkeys((linux_calls.RWF_HIPRI, linux_calls.RWF_NOWAIT, _NO_APPEND, _DONT_CACHE), 0),
}
"""Flag of pwritev2 that is accepted -> the flag of open that means the same."""
MSG_DONTWAIT, MSG_PEEK, MSG_WAITALL = map(
    int, (socket.MSG_DONTWAIT, socket.MSG_PEEK, socket.MSG_WAITALL)
)
"""As plain numbers: one ``&`` of Python's own flags costs as much as a system call."""
_URGENT, _ERROR_QUEUE = 1, 0x2000
_BYTES_MAX, _BUFFERED_BYTES = 1 << 28, 1 << 16


class Streams:
    """The handlers of the system calls that read and write."""

    def __init__(
        self,
        scheduler: ThreadScheduler,
        sockets: Sockets,
        files: FileCalls,
        world: FixedWorld,
        *,
        long_receives: LongReceives,
        logs: GuestLogs,
        assertions: AssertionFiles,
    ) -> None:
        self._long_receives = long_receives
        self._logs = logs
        self._scheduler = scheduler
        self._sockets = sockets
        self._files = files
        self._step = scheduler.step
        self._world = world
        self._assertions = assertions
        self._tcp = sockets.tcp.by_inode

    def _is_plain_tcp(self, thread: Thread, copy: int, found: os.stat_result) -> bool:
        """Return whether the kernel can make a read or a write as it is. Most calls are such: on a
        connection that does not block and has no error, while no moment is armed.
        """
        sock = self._tcp.get(found.st_ino)
        if (
            sock is None
            or sock.error
            or sock.peer is None
            or thread.node.watcher
            or S_IFMT(found.st_mode) != S_IFSOCK
        ):
            return False
        return fcntl(copy, F_GETFL) & os.O_NONBLOCK != 0

    @handles("read", "readv", timed=False)
    def _read(self, thread: Thread, descriptor: int, address: int, size: int, *_: int) -> None:
        copy = thread.borrow(descriptor)
        if copy < 0:
            return
        found = os.fstat(copy)
        kind = S_IFMT(found.st_mode)
        if found.st_ino in self._world.uuid_files:
            self._world.renew_uuid(copy, found, thread.node)
        # Reads of files take no time, or a run would depend on which libraries are installed.
        if kind in (S_IFREG, S_IFDIR) or not self._step(thread) or not size:
            return
        if self._is_plain_tcp(thread, copy, found):
            return
        if kind == S_IFCHR and is_random(found):
            read_random(thread, _pieces(thread, address, size))
        elif not self._sockets.fails(thread, descriptor, found, reads=True):
            self._receive(thread, descriptor, copy, 0)
            self._hide_real_machine(thread, descriptor, found)

    @handles("recvfrom", "recvmsg")
    def _receive_message(self, thread: Thread, descriptor: int, *arguments: int) -> None:
        flags = arguments[2 if thread.number == _RECVFROM else 1]
        copy = thread.borrow(descriptor)
        if copy < 0:
            return
        found = os.fstat(copy)
        if flags & (_URGENT | _ERROR_QUEUE):  # these never wait
            # A Unix socket has no queue of errors, and urgent data only in some kernels.
            if self._sockets.tcp.at(found):
                thread.answer(-errno.EAGAIN if flags & _ERROR_QUEUE else -errno.EINVAL)
            return
        asks_for_sender = thread.number != _RECVFROM or arguments[3]
        if not asks_for_sender and self._is_plain_tcp(thread, copy, found):
            return
        if not self._sockets.fails(thread, descriptor, found, reads=True):
            self._receive(thread, descriptor, copy, flags)
            self._hide_real_machine(thread, descriptor, found)
            if thread.runs and self._sockets.tcp.at(found):
                _hide_sender(thread)

    def _hide_real_machine(self, thread: Thread, descriptor: int, found: os.stat_result) -> None:
        if thread.runs and S_IFMT(found.st_mode) == S_IFSOCK and found.st_ino not in self._tcp:
            clock = self._scheduler.clock
            mend_on_return(thread, descriptor, clock[NOW] + clock[WALL])

    def _receive(self, thread: Thread, descriptor: int, copy: int, flags: int) -> None:
        if not flags & MSG_DONTWAIT and not fcntl(copy, F_GETFL) & (os.O_NONBLOCK | os.O_WRONLY):
            has_waited = thread.poller is not None
            if self._sockets.block(thread, descriptor, select.POLLIN) != READY:
                return
            waits_for_all = flags & (MSG_WAITALL | MSG_PEEK) == MSG_WAITALL
            if waits_for_all and self._long_receives.receive_all(thread, descriptor):
                return
            if has_waited and thread.has_lost(descriptor):
                _read_from_closed(thread, copy)
                return
            # A peek leaves the socket readable, so no poll can tell when more has come.
            if flags & MSG_WAITALL and thread.number == _RECVFROM and _more_to_come(thread, copy):
                self._scheduler.park(thread, self._scheduler.clock[NOW] + MILLISECOND_NS)
                return
        if thread.node.watcher:
            self._watch(thread, descriptor, "receive")

    @handles("write", "writev", "pwrite64", "pwritev", "pwritev2", timed=False)
    def _write(self, thread: Thread, descriptor: int, address: int, size: int, *more: int) -> None:
        copy = thread.borrow(descriptor)
        if copy < 0:
            return
        found = os.fstat(copy)
        if S_IFMT(found.st_mode) != S_IFREG:
            if not self._step(thread) or self._is_plain_tcp(thread, copy, found):
                return
            if thread.number in _AT_OFFSET and (thread.number, more[0]) != (_PWRITEV2, -1):
                return  # the kernel refuses it, or it is a device
            flags = fcntl(copy, F_GETFL)
            if self._sockets.fails(thread, descriptor, found, reads=False):
                return
            read = partial(gathered, thread, address, size)
            if self._sockets.send_datagram(thread, descriptor, 0, read):
                return
            # A poll promises room for some bytes only, and the kernel would wait for the rest.
            if not flags & os.O_NONBLOCK and S_IFMT(found.st_mode) != S_IFCHR:
                self._send_all(thread, descriptor, data=read())
            elif thread.node.watcher:
                self._watch(thread, descriptor, "send")
        elif not self._files.on_disk(found):
            # It takes no time, so that a print which is added leaves the run as it was.
            self.writes_outside(thread, found)
            self._assertions.writes(thread, copy, partial(gathered, thread, address, size))
        elif (flags := fcntl(copy, F_GETFL)) & os.O_ACCMODE and self._step(thread):
            self._write_file(thread, copy, flags, gathered(thread, address, size))

    def writes_outside(self, thread: Thread, found: os.stat_result) -> None:
        """Note that a guest is about to write to a file on no disk, which may be its log."""
        self._logs.writes(thread.node.name, found, self._scheduler.clock[NOW])

    def _write_file(self, thread: Thread, copy: int, flags: int, data: bytes) -> None:
        """Write to a file on a disk, which was opened with `flags`."""
        offset = thread.arguments[3]
        has_flags = thread.number == _PWRITEV2
        if thread.number not in _AT_OFFSET:
            offset = -1
        elif offset < 0 and (offset, has_flags) != (-1, True):
            return  # the kernel refuses it
        asked = thread.arguments[5] & 0xFFFFFFFF if has_flags else 0
        if not asked:
            self._files.write(thread, copy, data, offset, flags)
        elif asked & ~sum(_WRITE_FLAGS):
            thread.answer(-errno.EOPNOTSUPP)
        elif asked & linux_calls.RWF_APPEND and asked & _NO_APPEND:
            thread.answer(-errno.EINVAL)
        else:
            for flag, same in _WRITE_FLAGS.items():
                flags |= same if asked & flag else 0
            flags &= ~os.O_APPEND if asked & _NO_APPEND else -1
            self._files.write(thread, copy, data, offset, flags)

    @handles("sendto", "sendmsg", "sendmmsg")
    def _send(self, thread: Thread, descriptor: int, address: int, *more: int) -> None:
        copy = thread.borrow(descriptor)
        if copy < 0:
            return
        found = os.fstat(copy)
        flags = more[0] if thread.number == _SENDMSG else more[1]
        if flags & _URGENT and self._sockets.tcp.at(found):
            thread.node.ignored["urgent data"] = None
        if thread.number == _SENDTO and not more[2] and self._is_plain_tcp(thread, copy, found):
            return
        if self._sockets.fails(thread, descriptor, found, reads=False):
            return
        if thread.number == _SENDTO:
            target = more[2]
            header = 0
            read = partial(gathered, thread, address, more[0])
        else:
            target = thread.integer(address)
            header = address
            read = partial(messages.content, thread, header)
        if thread.number == _SENDMMSG:
            if self._sockets.send_datagrams(thread, descriptor, address, more[0] & 0xFFFFFFFF):
                return
        elif self._sockets.send_datagram(thread, descriptor, target, read, header):
            return
        # TCP does, and a Unix socket would refuse the call.
        ignores_target = target and self._sockets.tcp.of(thread, descriptor)
        if flags & MSG_DONTWAIT or fcntl(copy, F_GETFL) & os.O_NONBLOCK:
            if thread.node.watcher:
                self._watch(thread, descriptor, "send")
            if ignores_target and not header:
                thread.rewrite({4: 0, 5: 0}, thread.then)
        elif (target and not ignores_target) or not _is_plain(thread, header):
            self._sockets.send_what_fits(thread, descriptor, partial(self._send_rest, thread, read))
        else:
            self._send_all(thread, descriptor, data=read())

    def _send_rest(self, thread: Thread, read: Callable[[], bytes], sent: int) -> None:
        if thread.number == _SENDMSG and 0 < sent < len(data := read()):
            self._send_all(thread, thread.arguments[0], data=data, sent=sent)

    def _send_all(
        self, thread: Thread, descriptor: int, *_: int, data: bytes, sent: int = 0
    ) -> None:
        """Write for a guest whose descriptor blocks, and park it while there is no room."""
        if not data:
            return  # the kernel knows whether its buffers are empty or wrong
        copy = thread.borrow(descriptor)
        os.set_blocking(copy, False)  # the guest shares this flag, but no guest runs meanwhile
        try:
            sent += os.write(copy, memoryview(data)[sent:])
        except BlockingIOError:
            pass
        except OSError:
            if sent:
                thread.answer(sent)
            else:
                self._sockets.fails(thread, descriptor, os.fstat(copy), reads=False)
            return  # or the kernel gives the guest the same error, and the signal
        finally:
            os.set_blocking(copy, True)
        if sent == len(data):
            thread.answer(sent)
            if thread.node.watcher and self._sockets.leads_to_peer(thread, descriptor):
                thread.node.watcher(thread, "send")
            return
        thread.handler = partial(self._send_all, data=data, sent=sent)
        ending = self._sockets.block(thread, descriptor, select.POLLOUT)
        if ending == READY:
            thread.handler(thread, descriptor)
        elif sent and ending in (SIGNALLED, TIMED_OUT):
            thread.answer(sent)

    def _watch(self, thread: Thread, descriptor: int, moment: str) -> None:
        def returned(count: int) -> None:
            if count > 0 and thread.node.watcher:
                thread.node.watcher(thread, moment)

        if self._sockets.leads_to_peer(thread, descriptor):
            thread.then = returned


def _read_from_closed(thread: Thread, copy: int) -> None:
    """End a read whose descriptor was closed meanwhile; as on Linux, it reads the old file."""
    _, address, size, *_ = thread.arguments
    is_message = thread.number == NUMBERS["recvmsg"]
    pieces = messages.pieces(thread, address) if is_message else _pieces(thread, address, size)
    try:
        data = os.read(copy, min(sum(length for _, length in pieces), _BUFFERED_BYTES))
    except OSError as error:
        thread.answer(-(error.errno or errno.EIO))
        return
    thread.answer(len(data))
    messages.scatter(thread, pieces, data)
    if is_message:
        thread.poke(address + messages.CONTROL_LENGTH, bytes(12))  # and the flags


def _hide_sender(thread: Thread) -> None:
    """TCP gives no address with its bytes, and a Unix socket would give the name of its peer."""
    _, header, _, _, name, length = thread.arguments
    if thread.number != _RECVFROM:
        name = thread.integer(header)
        length = header + messages.NAME_LENGTH
    then = thread.then

    def returned(count: int) -> None:
        thread.poke(length, bytes(4))
        if then is not None:
            then(count)

    if name:
        thread.then = returned


def _more_to_come(thread: Thread, copy: int) -> bool:
    """Return whether a socket is open and has fewer bytes than recvfrom asks for."""
    closed = select.poll()
    closed.register(copy, select.POLLRDHUP)
    there = int.from_bytes(ioctl(copy, FIONREAD, bytes(4)), "little")
    return there < min(thread.arguments[2], _BUFFERED_BYTES) and not closed.poll(0)


def _is_plain(thread: Thread, header: int) -> bool:
    """Return whether a call sends one message, without control messages."""
    return thread.number != _SENDMMSG and not (header and messages.has_control(thread, header))


def _pieces(thread: Thread, address: int, size: int) -> list[tuple[int, int]]:
    """Return address and size of the buffers of a read or a write."""
    is_vector = thread.number in _VECTORED
    return messages.vector(thread, address, size) if is_vector else [(address, size)]


def gathered(thread: Thread, address: int, size: int) -> bytes:
    """Return the bytes that a thread is about to write."""
    if thread.number not in _VECTORED:
        return thread.peek(address, min(size, _BYTES_MAX))
    pieces = messages.vector(thread, address, size)
    return b"".join([thread.peek(start, min(length, _BYTES_MAX)) for start, length in pieces])
