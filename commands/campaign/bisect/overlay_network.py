"""The network of a build in an overlay. It has a loopback of its own, so sccache and Gradle find
none of the user's daemons, which see today's files, and start their own.

A process outside relays what downloads need: the queries to the name servers, and TCP to other
machines. Inside, every IPv4 address is local, so a listener learns where a connection was to go.
"""

from __future__ import annotations

import asyncio
import ctypes
import fcntl
import os
import re
import socket
import struct
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

from reprise.cluster.worlds.linux import abi, entering
from reprise.cluster.worlds.linux.linux_calls import pidfd_open

_OF_DOWNLOADS: Final = (22, 80, 443)
_DNS: Final = 53
_DNS_S: Final = 10.0
_BYTES: Final = 1 << 16
_SOCKETS_MAX: Final = 64
_EVERY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 - in the build's own network
_SET_FLAGS, _UP, _ATTACH_FILTER = 0x8914, 0x1, 26
_SYN, _ACK = 0x02, 0x10
_ONLY_SYN: Final = (
    (0xB1, 0, 0, 0),  # take the length of the IP header
    (0x50, 0, 0, 13),  # load the flags of TCP behind it
    (0x45, 0, 1, _SYN),
    (0x06, 0, 0, 128),  # keep the headers
    (0x06, 0, 0, 0),
)
_REACHED, _REFUSED, _OWN = "reached", "refused", "own"


class Traffic(NamedTuple):
    """What a build has done in its network."""

    has_reached_out: bool = False
    """Whether it had a connection to a server outside, which it may have sent its result to."""
    missed_port: int | None = None
    """Where it was refused last, unless it has turned to a server of its own afterwards."""


def traffic_in(log: str) -> Traffic:
    """Read the log of a `relay`."""
    events = [line.split() for line in log.splitlines()]
    answered = {port for kind, port in events if kind == _OWN}
    missed = None
    for kind, port in events:
        if kind == _OWN:
            missed = None
        elif kind == _REFUSED and port not in answered:
            missed = int(port)
    return Traffic(any(kind == _REACHED for kind, _ in events), missed)


def enter_network(channel: socket.socket, opened: Sequence[int]) -> None:
    """Give this process its own network, and send the sockets for a `relay` through `channel`.

    The ports that are `opened` lead outside too, also to this machine. Raises OSError.
    """
    entering.call("unshare", abi.NEW_NETWORK)
    sniffer = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP)
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *row) for row in _ONLY_SYN))
    program = struct.pack("HP", len(_ONLY_SYN), ctypes.addressof(code))
    sniffer.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, program)
    fcntl.ioctl(sniffer, _SET_FLAGS, struct.pack("16sH22x", b"lo", _UP))
    _make_all_addresses_local()
    ports = {*_OF_DOWNLOADS, _DNS, *opened}
    sockets = [sniffer, *(socket.create_server((_EVERY_ADDRESS, port)) for port in ports)]
    for address in _name_servers():
        sockets.append(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        sockets[-1].bind((address, _DNS))
    socket.send_fds(channel, [b"."], [own.fileno() for own in sockets])


def relay(channel: socket.socket, build: int, opened: Sequence[int], log: BinaryIO) -> None:
    """Serve the sockets from `channel` until the process `build` has ended."""
    _, descriptors, _, _ = socket.recv_fds(channel, 1, _SOCKETS_MAX)
    if descriptors:  # otherwise the build has not come so far
        sniffer, *served = (socket.socket(fileno=descriptor) for descriptor in descriptors)
        asyncio.run(_Relay(sniffer, opened, log).serve(served, build))


class _Relay:
    """Has no threads, since Linux allows none after an `unshare` of the processes."""

    def __init__(self, sniffer: socket.socket, opened: Sequence[int], log: BinaryIO) -> None:
        self._sniffer, self._log = sniffer, log
        self._of_this_machine = {_DNS, *opened}
        self._relayed = {*_OF_DOWNLOADS, *self._of_this_machine}
        self._tasks: set[asyncio.Task[None]] = set()

    async def serve(self, sockets: Iterable[socket.socket], build: int) -> None:
        loop, has_ended = asyncio.get_running_loop(), asyncio.Event()
        for own in sockets:
            own.setblocking(False)
            accept = self._take_connection if own.type == socket.SOCK_STREAM else self._take_query
            loop.add_reader(own, accept, own)
        loop.add_reader(self._sniffer, self._note_handshakes)
        loop.add_reader(ending := pidfd_open(build), has_ended.set)
        await has_ended.wait()
        loop.remove_reader(ending)
        self._note_handshakes()
        if self._tasks:  # the end of an upload may still be on its way
            await asyncio.wait(self._tasks, timeout=1)

    def _take_connection(self, listener: socket.socket) -> None:
        with suppress(OSError):
            self._keep(asyncio.create_task(self._connect(listener.accept()[0])))

    def _take_query(self, server: socket.socket) -> None:
        with suppress(OSError):
            self._keep(asyncio.create_task(_ask(server, *server.recvfrom(_BYTES))))

    def _keep(self, task: asyncio.Task[None]) -> None:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _connect(self, inner: socket.socket) -> None:
        with closing(inner), socket.socket() as outer, suppress(OSError):
            address, port = inner.getsockname()
            if port not in self._of_this_machine and _is_of_this_machine(address):
                self._note(_REFUSED, port)
                return
            inner.setblocking(False)
            outer.setblocking(False)
            await asyncio.get_running_loop().sock_connect(outer, (address, port))
            if port != _DNS:
                self._note(_REACHED, port)
            await asyncio.gather(_pass_on(inner, outer), _pass_on(outer, inner))

    def _note_handshakes(self) -> None:
        """A request for a connection counts as refused, until a server inside answers it."""
        for source, target, flags in _segments(self._sniffer):
            kind, port = (_OWN, source) if flags & _ACK else (_REFUSED, target)
            if port not in self._relayed:
                self._note(kind, port)

    def _note(self, kind: str, port: int) -> None:
        self._log.write(f"{kind} {port}\n".encode())


def _segments(sniffer: socket.socket) -> Iterator[tuple[int, int, int]]:
    """Yield the two ports and the flags of each segment that has come."""
    with suppress(BlockingIOError):
        while packet := sniffer.recv(_BYTES, socket.MSG_DONTWAIT):
            yield struct.unpack_from("!HH9xB", packet, 4 * (packet[0] & 0xF))


async def _pass_on(source: socket.socket, target: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    with suppress(OSError):
        while data := await loop.sock_recv(source, _BYTES):
            await loop.sock_sendall(target, data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


async def _ask(server: socket.socket, query: bytes, client: tuple[str, int]) -> None:
    """Pass `query` on to the name server for which `server` stands."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as outer, suppress(OSError):
        outer.setblocking(False)
        outer.connect(server.getsockname())
        outer.send(query)
        answer = asyncio.get_running_loop().sock_recv(outer, _BYTES)
        server.sendto(await asyncio.wait_for(answer, _DNS_S), client)


def _is_of_this_machine(address: str) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as trial, suppress(OSError):
        trial.bind((address, 0))
        return True
    return False


def _name_servers() -> set[str]:
    """Without any, the C library asks this machine."""
    text = ""
    with suppress(OSError):
        text = Path("/etc/resolv.conf").read_text(encoding="utf-8", errors="replace")
    return {*re.findall(r"^nameserver\s+(\d+(?:\.\d+){3})", text, re.MULTILINE)} or {"127.0.0.1"}


def _make_all_addresses_local() -> None:
    """Do ``ip route add local default dev lo``. Without root, a program would lack the right."""
    new_route, request_create_and_answer = 24, 0x1 | 0x400 | 0x4
    local_table, at_boot, host_scope, local_type, by_device = 255, 3, 254, 2, 4
    route = struct.pack("B3x4BI", socket.AF_INET, local_table, at_boot, host_scope, local_type, 0)
    route += struct.pack("HHI", 8, by_device, socket.if_nametoindex("lo"))
    head = struct.pack("IHHII", 16 + len(route), new_route, request_create_and_answer, 0, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW) as kernel:
        kernel.send(head + route)
        [error] = struct.unpack_from("i", kernel.recv(_BYTES), len(head))
    if error:
        raise OSError(-error, f"the route of the build's network: {os.strerror(-error)}")
