"""Connections that never block, and carry one JSON value in each line."""

import json
import select
import socket
from collections.abc import Iterator
from typing import Any

from events import Events
from process import Clock

PORT = 7000


class Link:
    """A connection to a client or to another node."""

    def __init__(self, connection: socket.socket, now: float) -> None:
        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.connection = connection
        self.opened_at = now
        self.is_open = True
        self.unread = b""
        # With bytes, each chunk of a large snapshot would copy all others, and elections time out.
        self.unsent = bytearray()

    def send(self, message: Any) -> None:
        """Queue a message. It leaves with `flush`, which comes after the sync of the log."""
        self.unsent += json.dumps(message).encode() + b"\n"

    def flush(self) -> None:
        try:
            sent = self.connection.send(self.unsent)
        except BlockingIOError:
            return
        except OSError:
            self.close()
        else:
            del self.unsent[:sent]

    def messages(self) -> Iterator[Any]:
        """Read once, and return the messages that are now complete."""
        try:
            data = self.connection.recv(1 << 18)
        except OSError:
            data = b""
        if not data:
            self.close()
        *lines, self.unread = (self.unread + data).split(b"\n")
        return map(json.loads, lines)

    def close(self) -> None:
        self.is_open = False
        self.connection.close()


class Network:
    """The listening socket of a node, and all its links."""

    def __init__(self, address: str, clock: Clock, events: Events) -> None:
        self.listener = socket.create_server((address, PORT), backlog=200)
        self.clock = clock
        self.events = events
        self.links: dict[socket.socket, Link] = {}

    def connect(self, address: str) -> Link:
        link = self._add(socket.socket())
        link.connection.connect_ex((address, PORT))
        return link

    def receive(self, timeout_s: float) -> Iterator[tuple[Link, Any]]:
        """Wait until something happens, advance the clock, and yield the messages that came."""
        self.links = {connection: link for connection, link in self.links.items() if link.is_open}
        sending = [connection for connection, link in self.links.items() if link.unsent]
        ready, _, _ = select.select([self.listener, *self.links], sending, [], timeout_s)
        self.clock.advance()
        for connection in ready:
            if connection is self.listener:
                self._add(self.listener.accept()[0])
            elif (link := self.links[connection]).is_open:
                for message in link.messages():
                    yield link, message

    def flush(self) -> None:
        self.events.flush()
        for link in self.links.values():
            if link.is_open and link.unsent:
                link.flush()

    def _add(self, connection: socket.socket) -> Link:
        link = self.links[connection] = Link(connection, self.clock.now)
        return link
