"""Holds one TCP connection that leads to a node, while all others pass. So its bytes arrive late,
after those of newer connections, which no delay of a whole link can bring about.

An nft table at the receiver notes the first connection with enough bytes, and drops its packets.
The sender's kernel keeps them, also after its program has closed the socket or was killed, and
sends them again at growing intervals. The table is apart from that of partitions, since replacing
it would forget the connection.
"""

from __future__ import annotations

import json
from typing import Final

import msgspec

from reprise.cluster.worlds.linux.programs import CommandRunner
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange

_HEADERS_BYTES: Final = 52
"""Of IPv4 and of TCP with timestamps."""
_HEADERS_BYTES_MAX: Final = 80
"""A bare acknowledgement can have further options."""
_CONNECTION: Final = "ip saddr . tcp sport . tcp dport"
_RULES: Final = """
table {table} {{
  set held {{ type ipv4_addr . inet_service . inet_service; flags dynamic; size 1; }}
  chain arriving {{
    type filter hook prerouting priority -8; policy accept;
    {wanted} ip length >= {least} tcp flags & psh != 0 add @held {{ {connection} }}
    {wanted} ip length >= {least} ip length > {headers} add @held {{ {connection} }}
    {connection} @held counter drop
  }}
}}
"""


class WantedConnection(msgspec.Struct, frozen=True, kw_only=True):
    """The first one that brings a packet with `least_bytes` to `address`. It comes from one of the
    addresses `nodes`, or else `is_of_a_client`, which has none of them.

    With a `port`, a client's connection must lead there. That spares SSH.
    """

    address: str
    nodes: list[str]
    is_of_a_client: bool
    least_bytes: int
    port: int = 0


def render(wanted: WantedConnection, table: str) -> str:
    """Return the script for ``nft -f -`` that makes `table`, which is family and name."""
    senders = f"{{ {', '.join(sorted(wanted.nodes))} }}"
    if wanted.is_of_a_client:
        senders = f"!= {senders}" + (f" tcp dport {wanted.port}" if wanted.port else "")
    return _RULES.format(
        table=table,
        wanted=f"ip daddr {wanted.address} ip saddr {senders}",
        least=_HEADERS_BYTES + wanted.least_bytes,
        headers=_HEADERS_BYTES_MAX,
        connection=_CONNECTION,
    )


class HeldConnection:
    """The table of one node, in the `namespace` in which `run` runs programs. Methods block."""

    def __init__(self, label: str, run: CommandRunner, namespace: str, changes: ChangeLog) -> None:
        self._run, self._changes = run, changes
        self._table = HostChange("nft-table", f"ip reprise_{label}_held", namespace)

    def hold(self, wanted: WantedConnection) -> None:
        """Let go of an earlier connection, and wait for this one. Raises WorldFailed."""
        self.release()
        self._changes.open(self._table)
        self._run(["nft", "-f", "-"], render(wanted, self._table.name))

    def has_held(self) -> bool:
        """Return whether a packet was kept back since `hold`."""
        listing = self._run(["nft", "-j", "list", "table", *self._table.name.split()])
        rules = [item["rule"] for item in json.loads(listing)["nftables"] if "rule" in item]
        return any(part["counter"]["packets"] for part in rules[-1]["expr"] if "counter" in part)

    def release(self) -> None:
        """Remove the table, if there is one."""
        self._changes.undo(self._table)
