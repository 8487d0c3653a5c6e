"""A client's connection to a node of a real world: one TCP connection, numbered requests.

The outcome of a call is never guessed. ``refused`` means that the request certainly did not reach
the node: the connection failed, or the node rejected the client before it read a request. Once a
byte of a request was written, a lost connection or a timeout is ``unknown``. Nothing is sent twice,
because a silent retry falsifies the history.

The connection opens at the first call, and opens again at the first call after it was lost.
"""

from __future__ import annotations

import asyncio

from reprise.cluster.reference.node.frames import (
    PROTOCOL_VERSION,
    REQUEST_BYTES_MAX,
    FrameDamaged,
    FrameReader,
    Hello,
    RejectionFrame,
    ReplyFrame,
    RequestFrame,
    decode_reply_frame,
    frame,
)
from reprise.cluster.reference.node.process_config import Address
from reprise.cluster.requests import Reply, Request, refused, unknown

_CONNECT_TIMEOUT_S = 2.0
"""Limit for one attempt to connect. TCP retries at growing intervals, so a longer attempt would
notice late that the machine is back."""


class NodeConnection:
    """A client's connection to one node.

    Implements `cluster.worlds.world.Connection` over asyncio.
    """

    def __init__(
        self, node: str, address: Address, cluster: str, name: str = "client", slowdown: int = 1
    ) -> None:
        """`node`, `address`, `cluster` say where to connect; `name` appears in the node's log.

        All timeouts are multiplied by `slowdown`.
        """
        self.node = node
        self._slowdown = slowdown
        self._address = address
        self._hello = Hello(
            version=PROTOCOL_VERSION,
            kind="client",
            cluster=cluster,
            node=name,
            incarnation=0,
            to=node,
        )
        self._connection: _TcpConnection | None = None
        self._connecting: asyncio.Task[_TcpConnection] | None = None
        self._last_number = 0

    async def call(self, request: Request, timeout_ns: int) -> Reply:
        """Send `request` and wait up to `timeout_ns` for its reply.

        Never raise for a failure of the node or the network. Calls may overlap; a node handles them
        in the order in which they were made.
        """
        self._last_number += 1
        number = self._last_number
        data = frame(RequestFrame(number, request))
        if len(data) > REQUEST_BYTES_MAX:
            return refused(
                "InvalidArgument",
                f"a request of {len(data)} bytes; {REQUEST_BYTES_MAX} are allowed",
            )
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_ns * self._slowdown / 1e9
        connection = self._connection
        if connection is None or connection.closed:
            connecting = self._start_connecting()
            try:
                async with asyncio.timeout_at(deadline_s):
                    connection = await asyncio.shield(connecting)
            except (OSError, TimeoutError) as error:
                reason = str(error) or "the connection attempt timed out"
                return refused("Unavailable", f"{self.node} cannot be reached: {reason}")
            except asyncio.CancelledError:
                caller = asyncio.current_task()
                if not connecting.cancelled() or (caller is not None and caller.cancelling()):
                    raise
                return refused("Unavailable", "the client closed the connection before sending")
        return await connection.call(number, data, deadline_s)

    def close(self) -> None:
        """Close the connection; open calls end ``unknown``."""
        if self._connecting is not None:
            self._connecting.cancel()
        if self._connection is not None:
            self._connection.drop("the client closed the connection")

    def _start_connecting(self) -> asyncio.Task[_TcpConnection]:
        """Connect; calls made meanwhile share the attempt."""
        if self._connecting is None:
            self._connecting = asyncio.get_running_loop().create_task(self._connect())
            self._connecting.add_done_callback(self._connected)
        return self._connecting

    async def _connect(self) -> _TcpConnection:
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(_CONNECT_TIMEOUT_S * self._slowdown):
            _, connection = await loop.create_connection(
                lambda: _TcpConnection(self.node, self._hello), *self._address
            )
        self._connection = connection
        return connection

    def _connected(self, connecting: asyncio.Task[_TcpConnection]) -> None:
        self._connecting = None
        if not connecting.cancelled():
            connecting.exception()  # mark it as retrieved: every caller may have timed out


class _TcpConnection(asyncio.Protocol):
    """One TCP connection, from the hello message to its end."""

    def __init__(self, node: str, hello: Hello) -> None:
        self.closed = False
        self._close_reason = ""
        """Why the connection is closed."""
        self._node = node
        self._hello = hello
        self._reader = FrameReader()
        self._transport: asyncio.Transport | None = None
        self._pending: dict[int, asyncio.Future[Reply]] = {}

    async def call(self, number: int, data: bytes, deadline_s: float) -> Reply:
        """Send the frame of request `number` and wait for the reply."""
        assert self._transport is not None
        if self.closed:
            return refused("Unavailable", f"the request was not sent: {self._close_reason}")
        loop = asyncio.get_running_loop()
        future: asyncio.Future[Reply] = loop.create_future()
        self._pending[number] = future
        self._transport.write(data)
        timer = loop.call_at(deadline_s, self._time_out, number)
        try:
            return await future
        finally:
            timer.cancel()
            self._pending.pop(number, None)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the hello message."""
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        transport.write(frame(self._hello))

    def connection_lost(self, exc: Exception | None) -> None:
        """End open calls ``unknown``: the node may have performed them."""
        self._end(unknown("Unavailable", f"the connection to {self._node} was lost"))

    def data_received(self, data: bytes) -> None:
        """Resolve the calls whose replies arrived."""
        try:
            for body in self._reader.feed(data):
                message = decode_reply_frame(body)
                if isinstance(message, ReplyFrame):
                    self._resolve(message.number, message.reply)
                else:
                    self._rejected(message)
        except FrameDamaged as error:
            self.drop(f"{self._node} sent an invalid frame: {error}")

    def drop(self, reason: str) -> None:
        """Close the connection now; open calls end ``unknown``."""
        self._end(unknown("Unavailable", reason))
        if self._transport is not None:
            self._transport.abort()

    def _rejected(self, message: RejectionFrame) -> None:
        self._end(refused("Unavailable", f"{self._node} rejected this client: {message.reason}"))
        if self._transport is not None:
            self._transport.close()

    def _end(self, reply: Reply) -> None:
        if not self.closed:
            self.closed = True
            self._close_reason = reply.message
        for number in list(self._pending):
            self._resolve(number, reply)

    def _time_out(self, number: int) -> None:
        self._resolve(number, unknown("DeadlineExceeded", f"no reply from {self._node} in time"))

    def _resolve(self, number: int, reply: Reply) -> None:
        future = self._pending.pop(number, None)
        if future is not None and not future.done():
            future.set_result(reply)
