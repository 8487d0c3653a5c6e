"""Lists the TCP connections between nodes with ``ss``, and compares their two ends, in runs in real
time. So a report can say that a stuck node waits on a connection which its peer no longer has.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.look import ConnectionView, NodeView

_SOCKET = re.compile(r"^(\S+) +\d+ +\d+ +(\S+):(\d+) +(\S+):(\S+)(.*(?:\n\s.*)?)", re.MULTILINE)
_MS_NS = 1_000_000


class TcpRow(NamedTuple):
    """A socket as ``ss`` shows it at `time_ns`. It leaves out the `numbers` that are zero."""

    state: str
    near: tuple[str, int]
    far: tuple[str, int]
    numbers: Mapping[str, int]
    time_ns: int


def views_of(
    names: Sequence[str],
    pids: Mapping[str, Sequence[int]],
    addresses: Mapping[str, str],
    now_ns: Callable[[], int],
) -> Iterator[NodeView]:
    """Yield those of the nodes `names` that have processes. The other tables have all nodes."""
    rows: dict[str, list[TcpRow]] = {}
    for node, own in pids.items():
        if own:
            with suppress(WorldFailed):  # it has just ended, or ss is missing
                text = LocalRunner(f"/proc/{own[0]}/ns/net")(["ss", "-H", "-tanie"])
                rows[node] = rows_in(text, now_ns())
    for node in filter(pids.get, names):
        yield view_of(node, pids[node], rows, addresses)


def rows_in(text: str, time_ns: int) -> list[TcpRow]:
    """Return the sockets in the output of ``ss``. Pure."""

    def address(host: str, port: str) -> tuple[str, int]:
        return host.strip("[]").removeprefix("::ffff:"), int(port.replace("*", "0"))

    def numbers(details: str) -> dict[str, int]:
        return {name: int(value) for name, value in re.findall(r"(\w+):(\d+)(?!\S)", details)}

    return [
        TcpRow(state, address(host, port), address(peer, peer_port), numbers(details), time_ns)
        for state, host, port, peer, peer_port, details in _SOCKET.findall(text)
    ]


def view_of(
    node: str,
    pids: Sequence[int],
    rows: Mapping[str, Sequence[TcpRow]],
    addresses: Mapping[str, str],
) -> NodeView:
    """Return a node with its connections to those others whose `rows` are known. Pure."""
    own = rows.get(node, ())
    listeners = [row for row in own if row.state == "LISTEN"]
    ports = {row.near[1] for row in listeners}
    peers = {addresses[peer]: peer for peer in rows if addresses[peer] != addresses[node]}
    known = {(row.far, row.near) for peer in peers.values() for row in rows[peer]}
    connections = {}
    for row in own:
        if row.state == "ESTAB" and row.far[0] in peers:
            sent_ms, received_ms = row.numbers.get("lastsnd", 0), row.numbers.get("lastrcv", 0)
            # The kernel counts in ticks, so equal times do not tell what came last.
            has_only_sent = "bytes_sent" in row.numbers and "bytes_received" not in row.numbers
            connections[row.numbers.get("ino", 0)] = ConnectionView(
                peer=peers[row.far[0]],
                port=row.near[1] if row.near[1] in ports else row.far[1],
                is_incoming=row.near[1] in ports,
                is_dead=(row.near, row.far) not in known,
                quiet_since_ns=row.time_ns - min(sent_ms, received_ms) * _MS_NS,
                is_unanswered=has_only_sent or sent_ms < received_ms,
            )
    inodes = frozenset(row.numbers.get("ino", 0) for row in listeners)
    return NodeView(node=node, pids=tuple(pids), connections=connections, listeners=inodes)
