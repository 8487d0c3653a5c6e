"""Simulates the receives that wait for more than what has arrived: MSG_WAITALL and recvmmsg.

The deterministic simulator runs one thread at a time, so the kernel would wait for a sender that
cannot run. Therefore these calls are made in parts.
"""

from __future__ import annotations

import errno
import os
import select
import socket
from functools import partial
from socket import MSG_DONTWAIT
from struct import pack

from reprise.cluster.worlds.hosts.simulator import messages
from reprise.cluster.worlds.hosts.simulator.borrowed_sockets import borrowed
from reprise.cluster.worlds.hosts.simulator.clocks import SECOND_NS
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.kernel_messages import mend_on_return
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, WALL
from reprise.cluster.worlds.hosts.simulator.sockets import Sockets
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, handles
from reprise.cluster.worlds.hosts.simulator.waits import (
    INVALID,
    READY,
    SIGNALLED,
    TIMED_OUT,
    WaitCalls,
    time_at,
)

_WAIT_FOR_ONE = 0x10000
_PART_MAX = 1 << 18


class LongReceives:
    """The handler of recvmmsg, and `receive_all` for that of the other calls."""

    def __init__(self, clock: memoryview, sockets: Sockets, waits: WaitCalls) -> None:
        self._clock = clock
        self._sockets = sockets
        self._waits = waits
        self._begun: dict[tuple[Thread, int], tuple[int, int]] = {}
        """Thread and vector of a recvmmsg that is made again -> its messages so far, and the end of
        its timeout.
        """

    def receive_all(self, thread: Thread, descriptor: int) -> bool:
        """Carry out a blocking recvfrom or recvmsg with MSG_WAITALL, if it reads nothing but the
        bytes of a stream. Return whether it does.
        """
        sock = borrowed(thread, descriptor)
        (_, address, size, _, _, length) = thread.arguments
        if sock is None or sock.getsockopt(socket.SOL_SOCKET, socket.SO_TYPE) != socket.SOCK_STREAM:
            return False
        if thread.number == NUMBERS["recvfrom"]:
            pieces = [(address, size)]
        elif messages.has_control(thread, address) and not self._sockets.tcp.of(thread, descriptor):
            return False
        else:
            pieces = messages.pieces(thread, address)
            length = address + messages.NAME_LENGTH
            thread.poke(address + messages.CONTROL_LENGTH, bytes(12))  # and the flags
        thread.poke(length, bytes(4))
        self._fill(thread, descriptor, pieces=[piece for piece in pieces if piece[1]], got=0)
        return True

    def _fill(
        self, thread: Thread, descriptor: int, *_: int, pieces: list[tuple[int, int]], got: int
    ) -> None:
        sock = borrowed(thread, descriptor)
        while pieces and sock is not None:
            address, size = pieces[0]
            try:
                data = sock.recv(min(size, _PART_MAX), MSG_DONTWAIT)
            except BlockingIOError:
                thread.handler = partial(self._fill, pieces=pieces, got=got)
                ending = self._sockets.block(thread, descriptor, select.POLLIN)
                if ending == READY:
                    continue
                if ending in (SIGNALLED, TIMED_OUT):
                    break
                return
            except OSError as error:
                got = got or -(error.errno or errno.EIO)
                break
            if not data:
                break
            thread.poke(address, data)
            got += len(data)
            pieces[:1] = [(address + len(data), size - len(data))] if len(data) < size else []
        thread.answer(got)  # `streams` has waited for the first byte, so 0 is the end
        self._tell(thread, descriptor)

    @handles("recvmmsg")
    def _receive_many(self, thread: Thread, descriptor: int, vector: int, *more: int) -> None:
        count = min(more[0] & 0xFFFFFFFF, messages.VECTOR_MAX)
        flags = more[1]
        timeout = more[2]
        copy = thread.borrow(descriptor)
        key = (thread, vector)
        if copy < 0 or borrowed(thread, descriptor) is None or time_at(thread, timeout) == INVALID:
            return  # the kernel refuses it
        until_ns = self._waits.after(thread, time_at(thread, timeout))
        got, until_ns = self._begun.get(key, (0, until_ns))
        blocks = os.get_blocking(copy) and not flags & MSG_DONTWAIT
        ending = self._sockets.block(thread, descriptor, select.POLLIN) if blocks else READY
        if ending != READY and ending not in (SIGNALLED, TIMED_OUT):
            return
        self._begun.pop(key, None)
        if ending != READY:
            if got:
                thread.answer(got)
            return

        def returned(result: int) -> None:
            total = got + max(0, result)
            # Linux looks at the timeout only after a message.
            wants_more = total < count and not flags & _WAIT_FOR_ONE and self._clock[NOW] < until_ns
            if blocks and wants_more and (result > 0 or result == -errno.EAGAIN):
                self._begun[key] = (total, until_ns)
                self._waits.repeat(thread, self._clock[NOW])
            elif total:
                thread.answer(total)
                left_ns = max(0, until_ns - self._clock[NOW])
                thread.poke(timeout, pack("qq", *divmod(left_ns, SECOND_NS)))
                self._tell(thread, descriptor)

        rest = vector + got * messages.ENTRY_SIZE
        thread.rewrite({1: rest, 2: count - got, 3: flags | MSG_DONTWAIT, 4: 0}, returned)
        mend_on_return(thread, descriptor, self._clock[NOW] + self._clock[WALL])

    def _tell(self, thread: Thread, descriptor: int) -> None:
        watcher = thread.node.watcher
        if watcher and thread.result > 0 and self._sockets.leads_to_peer(thread, descriptor):
            watcher(thread, "receive")
