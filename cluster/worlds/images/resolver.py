"""A small DNS server for containers that run without Docker's network. It listens at the address of
Docker's own, and resolves the names of the compose project.

nginx, HAProxy and others never read /etc/hosts for their upstreams. This server knows the names of
the project, and forwards nothing.

It answers only over UDP.
"""

from __future__ import annotations

import select
import socket
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from ipaddress import ip_address
from typing import Final

from reprise.cluster.systems.compose.deployment import Container

ADDRESS: Final = "127.0.0.11"
RESOLV_CONF: Final = f"nameserver {ADDRESS}\noptions ndots:0\n"
_PORT: Final = 53
_TTL_S: Final = 600
_QUERY_BYTES_MAX: Final = 4096

Zone = Mapping[str, Mapping[str, list[str]]]
"""Name in lower case -> type of record -> values."""


def zone_of(containers: Mapping[str, Container], addresses: Mapping[str, str]) -> Zone:
    """Return the records of a project. The name of a service has the addresses of all its nodes."""
    zone: dict[str, dict[str, list[str]]] = {}
    for node, container in containers.items():
        for name in (*container.names, *container.generated_names):
            zone.setdefault(name.lower(), {"A": []})["A"].append(addresses[node])
        reverse = ip_address(addresses[node]).reverse_pointer
        zone.setdefault(reverse, {"PTR": [f"{container.names[0]}."]})
    return zone


def answer(query: bytes, zone: Zone) -> bytes | None:
    """Return the response to a query; None if it is none."""
    # Most runs never ask, and would only pay for the import.
    from dns import exception, message, rcode, rdatatype, rrset  # noqa: PLC0415

    try:
        response = message.make_response(message.from_wire(query), recursion_available=True)
        for question in response.question:
            records = zone.get(question.name.to_text(omit_final_dot=True).lower())
            kind = rdatatype.to_text(question.rdtype)
            if records is None:
                response.set_rcode(rcode.NXDOMAIN)
            elif kind in records:
                values = records[kind]
                response.answer.append(rrset.from_text(question.name, _TTL_S, "IN", kind, *values))
        return response.to_wire(want_shuffle=False)  # a simulated run must repeat
    except exception.DNSException:
        return None


class Resolver:
    """The sockets of all nodes of a run."""

    def __init__(self, zone: Zone) -> None:
        self._zone = zone
        self._sockets: dict[int, socket.socket] = {}
        self._poll = select.poll()

    def listen(self, udp: socket.socket) -> None:
        """Answer on a new socket, which was made in the network namespace of a node."""
        self._sockets[udp.fileno()] = udp
        # A DNS server of the project can then listen on all addresses, if it sets this too.
        udp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        udp.setblocking(False)
        udp.bind((ADDRESS, _PORT))
        self._poll.register(udp, select.POLLIN)

    def answer_waiting(self) -> None:
        """Answer the queries that have arrived."""
        while ready := self._poll.poll(0):
            for descriptor, _ in ready:
                udp = self._sockets[descriptor]
                with suppress(OSError):  # as with any lost datagram, the program asks again
                    query, sender = udp.recvfrom(_QUERY_BYTES_MAX)
                    if response := answer(query, self._zone):
                        udp.sendto(response, sender)

    @contextmanager
    def serving(self) -> Iterator[None]:
        """Answer in a thread, and close the sockets afterwards."""
        stop, stopped = socket.socketpair()
        waiting = select.poll()
        for channel in (stopped, *self._sockets.values()):
            waiting.register(channel, select.POLLIN)

        def serve() -> None:
            while stopped.fileno() not in dict(waiting.poll()):
                self.answer_waiting()

        thread = threading.Thread(target=serve, name="resolver", daemon=True)
        thread.start()
        try:
            yield
        finally:
            stop.shutdown(socket.SHUT_WR)
            thread.join()
            for channel in (stop, stopped, *self._sockets.values()):
                channel.close()
