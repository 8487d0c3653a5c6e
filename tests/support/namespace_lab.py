"""A private network on this machine: network namespaces for nodes and a client, joined by a bridge.

The machine's own network is not touched. A socket is made in a node's namespace and used from the
test's thread, so that packets really travel but no process is needed.
"""

from __future__ import annotations

import ctypes
import os
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Self

from reprise.cluster.worlds.network.faults import NodeInterface

CLONE_NEWNET = 0x40000000
CLIENT = "c1"


def run(*words: str, text: str = "") -> str:
    """Run one program of the machine; a failure ends the test with what it said."""
    done = subprocess.run(words, input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(words)}: {done.stderr}"
    return done.stdout


class NamespaceLab:
    """Nodes, one client and the hub; a context manager that takes everything away again."""

    def __init__(self, nodes: Sequence[str] = ("n1", "n2", "n3")) -> None:
        self._prefix = f"reprise-{os.getpid()}-{time.monotonic_ns() % 1_000_000}"
        self.hub = self._path("hub")
        self.client = self._path(CLIENT)
        members = [*nodes, CLIENT]
        self.addresses = {name: f"10.77.0.{10 + number}" for number, name in enumerate(members)}
        self._macs = {name: f"02:00:00:00:00:{10 + number}" for number, name in enumerate(members)}
        self.places = {
            name: NodeInterface(
                address=self.addresses[name],
                namespace=self._path(name),
                mac_address=self._macs[name],
            )
            for name in nodes
        }

    def __enter__(self) -> Self:
        hub = self._name("hub")
        run("ip", "netns", "add", hub)
        run("ip", "-n", hub, "link", "add", "br0", "type", "bridge")
        run("ip", "-n", hub, "address", "add", "10.77.0.254/24", "dev", "br0")
        run("ip", "-n", hub, "link", "set", "br0", "addrgenmode", "none")
        run("ip", "-n", hub, "link", "set", "br0", "up")
        for name, address in self.addresses.items():
            own = self._name(name)
            run("ip", "netns", "add", own)
            port = f"to-{name}"
            run("ip", "-n", hub, "link", "add", port, "type", "veth", "peer", "eth0", "netns", own)
            run("ip", "-n", hub, "link", "set", port, "addrgenmode", "none", "master", "br0", "up")
            run("ip", "-n", own, "address", "add", f"{address}/24", "dev", "eth0")
            device = ("eth0", "address", self._macs[name], "addrgenmode", "none")
            run("ip", "-n", own, "link", "set", *device, "up")
            run("ip", "-n", own, "link", "set", "lo", "up")
        return self

    def add_address(self, name: str, address: str) -> None:
        """Give a node or the client a further address, such as 10.77.0.100/24."""
        at_once = ["nodad"] if ":" in address else []
        run("ip", "-n", self._name(name), "address", "add", address, "dev", "eth0", *at_once)

    def __exit__(self, *_: object) -> None:
        for name in [*self.addresses, "hub"]:
            run("ip", "netns", "del", self._name(name))

    def socket(self, name: str, kind: socket.SocketKind = socket.SOCK_DGRAM) -> socket.socket:
        """A socket in the namespace of a node or the client, bound to its address and a
        free port.
        """
        with self.inside(name):
            made = socket.socket(socket.AF_INET, kind)
        made.bind((self.addresses[name], 0))
        made.settimeout(2.0)
        return made

    @contextmanager
    def inside(self, name: str) -> Iterator[None]:
        """Move this thread into the namespace of a node or the client."""
        with Path("/proc/self/ns/net").open() as own, Path(self._path(name)).open() as other:
            _enter(other.fileno())
            try:
                yield
            finally:
                _enter(own.fileno())

    def passes(self, source: str, target: str, *, packets: int = 3, wait_s: float = 0.1) -> int:
        """Send packets from one to the other; how many came."""
        return len(self.arrivals(source, target, packets=packets, wait_s=wait_s))

    def arrivals(
        self, source: str, target: str, *, packets: int, wait_s: float, expected: int = 0
    ) -> list[tuple[int, float]]:
        """Send numbered packets in one burst; (number, seconds under way) of each that came, in
        order of arrival. Once the `expected` number has come, a silence of `wait_s` is the end.
        """
        with self.socket(source) as sender, self.socket(target) as receiver:
            receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
            sent = []
            for number in range(packets):
                sent.append(time.monotonic())
                sender.sendto(number.to_bytes(4, "big"), receiver.getsockname())
            came = []
            while True:
                receiver.settimeout(30 if len(came) < expected else wait_s)
                try:
                    number = int.from_bytes(receiver.recv(64), "big")
                except TimeoutError:
                    return came
                came.append((number, time.monotonic() - sent[number]))

    def _name(self, name: str) -> str:
        return f"{self._prefix}-{name}"

    def _path(self, name: str) -> str:
        return f"/run/netns/{self._name(name)}"


def _enter(descriptor: int) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")
