"""Simulates Linux's asynchronous file I/O for the programs in the deterministic simulator:
io_setup(2), io_submit(2) and io_getevents(2).

A request is carried out when it is submitted, by the handler of the plain call, so the rules of the
disk are the same. If that has to sync, the request waits for the device in place of the thread.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable
from fcntl import F_GETFL, fcntl
from struct import Struct
from typing import NamedTuple

from reprise.cluster.worlds.hosts.simulator import messages
from reprise.cluster.worlds.hosts.simulator.clock_page import ZEROS
from reprise.cluster.worlds.hosts.simulator.guests import RESULT, Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import NEVER, NOW, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import (
    NUMBERS,
    Handler,
    NotModelled,
    handles,
)
from reprise.cluster.worlds.hosts.simulator.waits import PARKED, SIGNALLED, WaitCalls, time_at

_IDS = ZEROS[::4][:-8]
"""The id of a context is an address. libaio reads a ring of events there, or makes the call if it
finds zeros.
"""
_READ, _WRITE, _FSYNC, _FDATASYNC, _POLL, _READ_VECTOR, _WRITE_VECTOR = 0, 1, 2, 3, 5, 7, 8
_SYNCS = {_FSYNC: "fsync", _FDATASYNC: "fdatasync"}
_TELLS_EVENTFD = 1
_EVENTS_MIN, _EVENTS_MAX = 127, 65536
_BLOCK, _BUFFER_IN_BLOCK = Struct("QIiHhIqqqQII"), 24
_EVENT = Struct("Qqqq")


class _Block(NamedTuple):
    """A struct iocb."""

    data: int
    key: int
    write_flags: int
    operation: int
    priority: int
    descriptor: int
    buffer: int
    size: int
    offset: int
    reserved: int
    flags: int
    eventfd: int


class _Context:
    """The events that a process has not fetched, and the requests that have none yet."""

    def __init__(self, room: int) -> None:
        self.room, self.running = room, 0
        self.events: list[bytes] = []
        self.waiting: dict[Thread, None] = {}


class _Request(Thread):
    """What handlers and scheduler take for a thread, as the kernel has workers. It has no
    registers: once it is answered, it calls `done`.
    """

    def __init__(
        self, by: Thread, scheduler: ThreadScheduler, done: Callable[[_Request], None]
    ) -> None:
        process = by.process
        first = process.threads[process.pid]
        super().__init__(process.pid, process)
        process.threads[process.pid] = first  # whose id it has, but not its place
        self.began_ns, self.answered = by.began_ns, False
        self._scheduler, self._done = scheduler, done
        process.requests[self] = None

    def answer(self, result: int) -> None:
        self.registers[RESULT], self.answered = result, True
        if self.runs:  # it has waited; a fault at this moment may hold it up again
            self.handler = self.end
            self._scheduler.park(self, self._scheduler.clock[NOW])

    def end(self, *_: object) -> None:
        """Report the result, and close what was borrowed."""
        self.runs = False
        self._done(self)
        self.drop()

    def drop(self) -> None:
        """End without a result."""
        self.release()
        del self.process.requests[self]


class AsynchronousIO:
    """The handlers of these system calls. `handler_of` returns that of another call."""

    def __init__(
        self, scheduler: ThreadScheduler, waits: WaitCalls, handler_of: Callable[[str], Handler]
    ) -> None:
        self._scheduler, self._waits, self._handler_of = scheduler, waits, handler_of

    @handles("io_setup")
    def _set_up(self, thread: Thread, events: int, pointer: int, *_: int) -> None:
        contexts, events = thread.process.contexts, events & 0xFFFFFFFF
        free = next((context_id for context_id in _IDS if context_id not in contexts), 0)
        if len(thread.peek(pointer, 8)) < 8:
            thread.answer(-errno.EFAULT)
        elif not events or thread.integer(pointer):
            thread.answer(-errno.EINVAL)
        elif events > _EVENTS_MAX or not free:
            thread.answer(-errno.EAGAIN)
        else:
            contexts[free] = _Context(max(2 * events, _EVENTS_MIN))
            thread.poke(pointer, free.to_bytes(8, "little"))
            thread.answer(0)

    @handles("io_destroy")
    def _destroy(self, thread: Thread, number: int, *_: int) -> None:
        """It waits for the requests, and no signal ends that."""
        context = thread.process.contexts.get(number)
        if context is not None and context.running:
            context.waiting[thread] = None
            self._scheduler.park(thread, NEVER)
        elif context is not None:
            self._wake(thread.process.contexts.pop(number))
            thread.answer(0)
        else:
            thread.answer(-errno.EINVAL)

    @handles("io_cancel")
    def _cancel(self, thread: Thread, *_: int) -> None:
        """Linux cancels no request for a file."""
        thread.answer(-errno.EINVAL)

    @handles("io_getevents")
    def _fetch(self, thread: Thread, number: int, least: int, most: int, *more: int) -> None:
        context, (pointer, timeout, *_) = thread.process.contexts.get(number), more
        if context is None or not 0 <= least <= most:
            thread.answer(-errno.EINVAL)
            return
        context.waiting.pop(thread, None)
        events, ending = context.events[:most], None
        if len(events) < least:
            ending = self._waits.wait(thread, self._waits.after(thread, time_at(thread, timeout)))
        if ending == PARKED:
            context.waiting[thread] = None
        elif ending == SIGNALLED and not events:
            thread.answer(-errno.EINTR)
        else:
            del context.events[:most]
            thread.poke(pointer, b"".join(events))
            thread.answer(len(events))

    @handles("io_submit")
    def _submit(self, thread: Thread, number: int, count: int, blocks: int, *_: int) -> None:
        context = thread.process.contexts.get(number)
        if context is None or count < 0:
            thread.answer(-errno.EINVAL)
            return
        for submitted in range(count):
            if error := self._begin(thread, context, thread.integer(blocks + 8 * submitted)):
                thread.answer(submitted or -error)
                break
        else:
            thread.answer(count)
        if thread.node.paused:  # by a fault at the beginning of a sync
            self._scheduler.stall(thread, 0)

    def _begin(self, thread: Thread, context: _Context, address: int) -> int:
        """Begin the request at `address`; return the error if it is refused, or 0."""
        raw = thread.peek(address, _BLOCK.size)
        if len(raw) < _BLOCK.size:
            return errno.EFAULT
        block = _Block(*_BLOCK.unpack(raw))
        if context.running + len(context.events) >= context.room:
            return errno.EAGAIN

        def done(request: _Request) -> None:
            context.running -= 1
            context.events.append(_EVENT.pack(block.data, address, request.result, 0))
            if block.flags & _TELLS_EVENTFD:
                os.eventfd_write(request.borrow(block.eventfd), 1)
            self._wake(context)

        request = _Request(thread, self._scheduler, done)
        if error := _fault_in(block, request):
            request.drop()
            return error
        context.running += 1
        self._carry_out(request, block, address)
        if not request.parked:
            request.end()
        return 0

    def _carry_out(self, request: _Request, block: _Block, address: int) -> None:
        # The buffer and its size lie in the block as they do in a vector.
        is_vector = block.operation in (_READ_VECTOR, _WRITE_VECTOR)
        vector = (block.buffer, block.size) if is_vector else (address + _BUFFER_IN_BLOCK, 1)
        pieces, copy = messages.vector(request, *vector), request.borrow(block.descriptor)
        try:
            if block.operation in (_READ, _READ_VECTOR):
                buffers = [bytearray(size) for _, size in pieces]
                request.answer(left := os.preadv(copy, buffers, block.offset))
                for (start, size), buffer in zip(pieces, buffers, strict=True):
                    request.poke(start, bytes(buffer[: max(0, left)]))
                    left -= size
                return
            name = _SYNCS.get(block.operation, "pwritev2")
            request.number, request.handler = NUMBERS[name], self._handler_of(name)
            request.arguments = (block.descriptor, *vector, block.offset, 0, block.write_flags)
            request.handler(request, *request.arguments)
            if not request.answered and not request.parked:  # it was left to the kernel
                data = b"".join(request.peek(*piece) for piece in pieces)
                request.answer(os.pwrite(copy, data, block.offset))
        except OSError as error:
            request.answer(-(error.errno or errno.EIO))

    def _wake(self, context: _Context) -> None:
        for thread in context.waiting:
            if not thread.suspended:
                self._scheduler.wake(thread)
        context.waiting.clear()


def _fault_in(block: _Block, request: _Request) -> int:
    """Return the error with which io_submit refuses a request, or 0."""
    copy = request.borrow(block.descriptor)
    eventfd = request.borrow(block.eventfd) if block.flags & _TELLS_EVENTFD else None
    if block.reserved or block.size < 0:
        return errno.EINVAL
    if copy < 0 or eventfd == -1:
        return errno.EBADF
    if eventfd is not None and os.readlink(f"/proc/self/fd/{eventfd}") != "anon_inode:[eventfd]":
        return errno.EINVAL
    kind = stat.S_IFMT(os.fstat(copy).st_mode)
    if block.operation in _SYNCS:
        unused = block.buffer or block.size or block.offset or block.write_flags
        return errno.EINVAL if unused or kind not in (stat.S_IFREG, stat.S_IFDIR) else 0
    if block.operation not in (_READ, _WRITE, _READ_VECTOR, _WRITE_VECTOR):
        if block.operation == _POLL:  # as before Linux 4.18
            request.node.refused["polls by io_submit"] = None
        return errno.EINVAL
    forbidden = os.O_WRONLY if block.operation in (_READ, _READ_VECTOR) else os.O_RDONLY
    if fcntl(copy, F_GETFL) & os.O_ACCMODE == forbidden:
        return errno.EBADF
    if kind not in (stat.S_IFREG, stat.S_IFDIR):
        raise NotModelled(f"io_submit of {request.node.name} is modelled for files only")
    return errno.EINVAL if block.offset < 0 or kind == stat.S_IFDIR else 0
