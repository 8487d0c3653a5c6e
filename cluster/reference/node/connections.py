"""TCP connections of a node, as asyncio protocols: incoming ones, and one outgoing connection to
each peer.

Raft messages travel on the sender's outgoing connection, so every pair of nodes has two
connections, and a cut in one direction silences one of them. Change this module for framing,
reconnecting and buffer limits; `server` decides what to do with a message.

All buffers are bounded. A peer that does not read loses messages (Raft sends again what matters); a
client that does not read loses its connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable
from typing import Protocol

from reprise.cluster.reference.node.frames import (
    REQUEST_BYTES_MAX,
    FrameDamaged,
    FrameReader,
    Hello,
    RejectionFrame,
    decode_hello,
    decode_peer_frame,
    decode_reply_frame,
    decode_request_frame,
    frame,
)
from reprise.cluster.reference.node.process_config import Address
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.requests import Request

PEER_BUFFER_BYTES_MAX = 4 * 1024 * 1024
"""Further messages to a peer are dropped while more than this many bytes wait for it."""

CLIENT_BUFFER_BYTES_MAX = 16 * 1024 * 1024
"""A client is disconnected when more than this many bytes wait for it."""

ENTRANCES_MAX = 4096
"""Maximum number of incoming connections of one node."""

_UNACKNOWLEDGED_MS_MAX = 2000
"""How long a peer's machine may leave bytes unacknowledged. TCP's own limit is much longer, so the
connection would stay silent long after a cut was healed."""
_CONNECT_TIMEOUT_S = 1.0
_BACK_OFF_FIRST_S = 0.02
_BACK_OFF_LAST_S = 0.5


class ConnectionOwner(Protocol):
    """The owner of the connections: what a node's shell provides to them."""

    def arrived(self, entrance: IncomingConnection) -> str:
        """Register an incoming connection; return why it must be closed, or ``""`` to accept it."""

    def left(self, entrance: IncomingConnection) -> None:
        """Unregister an incoming connection that is closed."""

    def hello_to(self, peer: str) -> Hello:
        """Return the hello message for `peer`."""

    def refusal(self, hello: Hello) -> str:
        """Return why the sender of `hello` is rejected, or ``""`` to accept it."""

    def heard_from(self, peer: str) -> None:
        """Note that `peer` has connected, so it can be reached."""

    def take_message(self, peer: str, group: int, message: Message) -> None:
        """Take a Raft message from a peer."""

    def take_request(self, entrance: IncomingConnection, number: int, request: Request) -> None:
        """Take a client's request."""

    def say(self, text: str) -> None:
        """Write a line to the node's log."""


class IncomingConnection(asyncio.Protocol):
    """An incoming connection. Its hello message decides whether a peer or a client uses it."""

    def __init__(self, house: ConnectionOwner) -> None:
        self._owner = house
        self._reader = FrameReader()
        self._handle: Callable[[bytes], None] = self._handle_hello
        self._transport: asyncio.Transport | None = None
        self._peer = ""
        self._queued: list[bytes] = []
        """Replies of the current turn, in order; they are sent together."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the connection, or reject it."""
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        refusal = self._owner.arrived(self)
        if refusal:
            self._reject(refusal)

    def connection_lost(self, exc: Exception | None) -> None:
        """Unregister the connection."""
        self._transport = None
        self._owner.left(self)

    def data_received(self, data: bytes) -> None:
        """Handle every complete frame."""
        try:
            for body in self._reader.feed(data):
                self._handle(body)
        except FrameDamaged as error:
            self._owner.say(
                f"closed a connection from {self._peer or 'an unknown sender'}: {error}"
            )
            self.abort()

    def answer(self, data: bytes) -> bool:
        """Queue a frame for `flush`; return whether it is the first one queued."""
        self._queued.append(data)
        return len(self._queued) == 1

    def flush(self) -> None:
        """Send the queued frames."""
        data = self._queued[0] if len(self._queued) == 1 else b"".join(self._queued)
        self._queued.clear()
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        transport.write(data)
        if transport.get_write_buffer_size() > CLIENT_BUFFER_BYTES_MAX:
            self._owner.say("disconnected a client that does not read its replies")
            transport.abort()

    def close(self) -> None:
        """Close the connection after everything written to it is sent."""
        if self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    def _handle_hello(self, body: bytes) -> None:
        hello = decode_hello(body)
        refusal = self._owner.refusal(hello)
        if refusal:
            self._reject(refusal)
        elif hello.kind == "peer":
            self._peer = hello.node
            self._handle = self._handle_peer_frame
            self._owner.heard_from(hello.node)
        else:
            self._handle = self._handle_client_frame

    def _reject(self, reason: str) -> None:
        assert self._transport is not None
        self._owner.say(f"rejected a connection: {reason}")
        self._handle = self._ignore
        self._transport.write(frame(RejectionFrame(reason)))
        self._transport.close()

    def _handle_peer_frame(self, body: bytes) -> None:
        received = decode_peer_frame(body)
        self._owner.take_message(self._peer, received.group, received.message)

    def _handle_client_frame(self, body: bytes) -> None:
        if len(body) > REQUEST_BYTES_MAX:
            raise FrameDamaged(f"a request of {len(body)} bytes; {REQUEST_BYTES_MAX} are allowed")
        asked = decode_request_frame(body)
        self._owner.take_request(self, asked.number, asked.request)

    def _ignore(self, body: bytes) -> None:
        """Drop what a rejected client or peer sent before it learnt of the rejection."""


class PeerConnection(asyncio.Protocol):
    """The outgoing connection to one peer.

    It reconnects for ever; messages sent while it is closed are lost.
    """

    def __init__(self, house: ConnectionOwner, peer: str, address: Address) -> None:
        self._owner = house
        self._peer = peer
        self._address = address
        self._reader = FrameReader()
        self._transport: asyncio.Transport | None = None
        self._changed = asyncio.Event()
        """Set when the connection was lost, or when an attempt to connect is worthwhile now."""

    def send(self, data: bytes) -> None:
        """Write a frame, or drop it if the connection is closed or the peer does not read."""
        transport = self._transport
        if (
            transport is not None
            and not transport.is_closing()
            and transport.get_write_buffer_size() <= PEER_BUFFER_BYTES_MAX
        ):
            transport.write(data)

    def try_now(self) -> None:
        """Connect without further delay if the connection is closed."""
        if self._transport is None:
            self._changed.set()

    async def keep_open(self) -> None:
        """Connect, and connect again whenever the connection is lost. Never returns; cancel it.

        The delay between attempts grows after each failure; a connection that lasted resets it.
        """
        loop = asyncio.get_running_loop()
        back_off_s = _BACK_OFF_FIRST_S
        while True:
            began_s = loop.time()
            try:
                async with asyncio.timeout(_CONNECT_TIMEOUT_S):
                    await loop.create_connection(lambda: self, *self._address)
            except (OSError, TimeoutError):
                lasted = False
            else:
                await self._until_lost()
                lasted = loop.time() - began_s > _BACK_OFF_LAST_S
            back_off_s = _BACK_OFF_FIRST_S if lasted else min(2 * back_off_s, _BACK_OFF_LAST_S)
            self._changed.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(back_off_s):
                    await self._changed.wait()

    async def _until_lost(self) -> None:
        while self._transport is not None:
            self._changed.clear()
            await self._changed.wait()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the hello message."""
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self._reader = FrameReader()
        tcp_socket: socket.socket = transport.get_extra_info("socket")
        tcp_socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _UNACKNOWLEDGED_MS_MAX)
        transport.write(frame(self._owner.hello_to(self._peer)))

    def connection_lost(self, exc: Exception | None) -> None:
        """Let `keep_open` connect again."""
        self._transport = None
        self._changed.set()

    def data_received(self, data: bytes) -> None:
        """Log why the peer rejects this node, and close: a peer sends nothing else here."""
        assert self._transport is not None
        try:
            for body in self._reader.feed(data):
                message = decode_reply_frame(body)
                if isinstance(message, RejectionFrame):
                    self._owner.say(f"{self._peer} rejected this node: {message.reason}")
        except FrameDamaged as error:
            self._owner.say(f"closed the connection to {self._peer}: {error}")
        self._transport.abort()

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()
