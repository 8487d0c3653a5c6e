"""Makes a simulated power loss look real to the other nodes: they get no FIN, reset or other packet
from the node until it starts again, although its kernel keeps running.

The rules are in the node's own network namespace. So they know nothing of partitions and their
healing, and they end with the run whatever happens to the harness. Clients are left alone: they are
refused at once, and their timeouts cost no time.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import cache

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import (
    LocalRunner,
    missing_programs,
    not_installed,
    works_apart,
)
from reprise.cluster.worlds.network.links import render_removal

_TABLE = "reprise_power"
_RULES = """
table inet {table} {{
  chain arriving {{
    type filter hook input priority 0;
    ip saddr {{ {peers} }} drop
    {frames}
  }}
  chain leaving {{
    type filter hook postrouting priority 0;
    ip daddr {{ {peers} }} tcp flags & (fin | rst) != 0 drop
  }}
}}
"""
"""Bytes may still leave: a message just before a crash point is held until its sender is dead."""
_DESTROY_A_SOCKET = """
import os, socket, sys
server = socket.create_server(("", 7000))
os.system("ss --kill --tcp --numeric --listening sport = :7000")
sys.exit(server.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
"""
"""``ss`` also succeeds where the kernel refuses, so only the socket can tell."""
_NOT_SILENT = "power losses are not silent here, so other nodes see them as kills"
KEEPALIVE_S, KEEPALIVE_PROBES = 1, 60
"""For the machine of a dependency. A partition of less than a minute breaks no connection."""


@cache
def why_not_silent() -> str:
    """Return a line about what this machine lacks for a `NodeSilence`; ``""`` if nothing. It is
    tried in temporary network namespaces.
    """
    if missing := missing_programs(["nft", "ss", "unshare"]):
        return f"{_NOT_SILENT}: {not_installed(missing[0])}"
    if not works_apart(["nft", "-f", "-"], _rules(["127.0.0.2"], ())):
        return f"{_NOT_SILENT}: nft cannot filter packets (it needs CONFIG_NF_TABLES_INET)"
    if not works_apart([sys.executable, "-I", "-S", "-"], _DESTROY_A_SOCKET):
        return f"{_NOT_SILENT}: ss cannot destroy sockets (it needs CONFIG_INET_DIAG_DESTROY)"
    return ""


def _rules(peers: Sequence[str], mac_addresses: Sequence[str]) -> str:
    frames = "; ".join(f"ether saddr {mac} drop" for mac in mac_addresses)
    return _RULES.format(table=_TABLE, peers=", ".join(peers), frames=frames)


class NodeSilence:
    """The silence of the node in `namespace` towards the addresses `peers`. Methods block for some
    ms.
    """

    def __init__(
        self, namespace: str, peers: Sequence[str], mac_addresses: Sequence[str] = ()
    ) -> None:
        self._namespace = namespace
        self._runner = LocalRunner(namespace)
        self._peers = peers
        self._mac_addresses = mac_addresses
        self._is_in_force = False

    def follow(self, namespace: str, peers: Sequence[str], mac_addresses: Sequence[str]) -> None:
        """Take over the interfaces that nodes have now. Rules of an old namespace end with it."""
        if namespace != self._namespace:
            self._namespace, self._runner = namespace, LocalRunner(namespace)
            self._is_in_force = False
        self._peers, self._mac_addresses = peers, mac_addresses

    def begin(self) -> None:
        """Let the node hear nothing, and end no connection. Call it before the kill."""
        if not self._is_in_force:
            self._run(["nft", "-f", "-"], _rules(self._peers, self._mac_addresses))
            self._is_in_force = True

    def forget_connections(self) -> None:
        """Destroy what the killed processes have left, which would send its rest later."""
        to_peers = " or ".join(f"dst {peer}" for peer in self._peers)
        self._run(["ss", "--kill", "--tcp", "--numeric", "state", "connected", f"( {to_peers} )"])

    def end(self) -> None:
        """Let the kernel answer again; it resets the connections that it does not know."""
        if self._is_in_force:
            self._run(["nft", "-f", "-"], render_removal(_TABLE, "inet"))
            self._is_in_force = False

    def shorten_keepalives(self) -> None:
        """Let the node soon notice the silence of others, unless its settings are read-only."""
        settings = {"time": KEEPALIVE_S, "intvl": KEEPALIVE_S, "probes": KEEPALIVE_PROBES}
        with suppress(WorldFailed):
            for name, value in settings.items():
                self._run(["tee", f"/proc/sys/net/ipv4/tcp_keepalive_{name}"], str(value))

    def _run(self, command: Sequence[str], text: str = "") -> None:
        if not self._runner.is_elsewhere():
            raise WorldFailed(f"the network of a node is gone ({self._runner.namespace})")
        self._runner(command, text)
