"""Creates the Linux network namespaces of a run's nodes, and the bridge that joins them.

A namespace is held by a file descriptor, so the kernel removes it, with its devices and rules, when
the harness exits. Threads are in a namespace, not processes: `entered` and `enter` change only the
calling thread, and the programs and threads that it starts.
"""

from __future__ import annotations

import ctypes
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path

from reprise.cluster.systems.compose.deployment import Container, gateway_of, placed
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import LocalRunner

DEVICE = "eth0"
"""The network device of every host."""
BRIDGE_ADDRESS = "10.77.0.254"
"""Where the harness is, as the hosts see it."""
_BRIDGE = IPv4Interface(f"{BRIDGE_ADDRESS}/24")
_HOSTS_MAX = 250
_OWN = "/proc/thread-self/ns/net"
_CLONE_NEWNET = 0x40000000
_TCP = {"tcp_rto_max_ms": "1000", "tcp_retries2": "255", "tcp_syn_retries": "127"}
"""After a partition TCP sends again soon, and it still tries for minutes. Linux has the first since
6.15, and allows no lower value.
"""


class NetworkNamespace:
    """A network namespace that this process holds."""

    def __init__(self, existing: str = "") -> None:
        """Create one, or take that at the path `existing`. Raises WorldFailed."""
        self._descriptor = os.open(existing, os.O_RDONLY) if existing else _open_new()
        self.path = f"/proc/{os.getpid()}/fd/{self._descriptor}"
        """A name for programs such as nsenter, valid until `close`."""

    def enter(self) -> None:
        """Move the calling thread here."""
        _call("setns", self._descriptor, _CLONE_NEWNET)

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Move the calling thread here for the length of a block."""
        own = _open_own()
        try:
            self.enter()
            try:
                yield
            finally:
                _call("setns", own, _CLONE_NEWNET)
        finally:
            os.close(own)

    def close(self) -> None:
        """Let go of it: it ends with the last process in it. A second call does nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


def bridge_for(containers: Mapping[str, Container]) -> IPv4Interface:
    """Return the address of the harness with the subnet of the run."""
    return IPv4Interface(gateway_of(containers) or _BRIDGE)


def addresses(names: tuple[str, ...], containers: Mapping[str, Container] = {}) -> dict[str, str]:
    """Return an IPv4 address for each name. Raises WorldFailed for too many."""
    if len(names) > _HOSTS_MAX:
        raise WorldFailed(f"{len(names)} nodes: a private network has at most {_HOSTS_MAX}")
    return placed({name: f"10.77.0.{number}" for number, name in enumerate(names, 1)}, containers)


def mac_address_of(address: str) -> str:
    """Return the MAC address of the host with this IPv4 address."""
    return f"02:00:{IPv4Address(address).packed.hex(':')}"


def join(
    hub: NetworkNamespace,
    hosts: Mapping[str, tuple[NetworkNamespace, str]],
    bridge: IPv4Interface = _BRIDGE,
) -> None:
    """Make a `bridge` in `hub`, and a link from it to each host (namespace, address).

    Devices get no IPv6 addresses, whose upkeep would count as traffic between the nodes.
    """
    lines = ["link set lo up", "link add br0 type bridge", "link set br0 addrgenmode none"]
    for number, (namespace, _) in enumerate(hosts.values()):
        port = f"port{number}"
        lines += [
            f"link add {port} type veth peer name {DEVICE} netns {namespace.path}",
            f"link set {port} addrgenmode none master br0 up",
        ]
    lines += [f"address add {bridge} dev br0", "link set br0 up"]
    _run_ip(hub, lines)
    for namespace, address in hosts.values():
        lines = [
            "link set lo up",
            f"link set {DEVICE} addrgenmode none address {mac_address_of(address)}",
            f"address add {address}/{bridge.network.prefixlen} dev {DEVICE}",
            f"link set {DEVICE} up",
        ]
        _run_ip(namespace, lines)
        with namespace.entered(), suppress(OSError):
            for name, value in _TCP.items():
                Path("/proc/sys/net/ipv4", name).write_text(value)


def change_address(namespace: NetworkNamespace, address: str) -> None:
    """Give a host of `join` another address in place of its own. It keeps its MAC address."""
    added = f"address add {address}/{_BRIDGE.network.prefixlen} dev {DEVICE}"
    _run_ip(namespace, [f"address flush dev {DEVICE}", added])


def _run_ip(namespace: NetworkNamespace, lines: list[str]) -> None:
    with namespace.entered():
        LocalRunner()(["ip", "-batch", "-"], "\n".join([*lines, ""]))


def _open_new() -> int:
    own = _open_own()
    try:
        _call("unshare", _CLONE_NEWNET)
        new = _open_own()
        _call("setns", own, _CLONE_NEWNET)
    finally:
        os.close(own)
    return new


def _open_own() -> int:
    return os.open(_OWN, os.O_RDONLY | os.O_CLOEXEC)


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _call(function: str, *arguments: int) -> None:
    if getattr(_libc(), function)(*arguments) != 0:
        reason = os.strerror(ctypes.get_errno())
        raise WorldFailed(f"cannot make or enter a network namespace ({function}): {reason}")
