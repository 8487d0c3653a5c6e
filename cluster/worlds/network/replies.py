"""Tells to which of its peers a node has sent bytes over TCP, by counters in its namespace.

Resets, acknowledgements and keep-alives lack the flag PSH, so they do not count.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.worlds.linux.programs import Runner
from cluster.worlds.network.links import render_removal

_TABLE = "reprise_replies"
_RULES = """
table ip {table} {{
  chain leaving {{
    type filter hook output priority 0;
    {counters}
  }}
}}
"""


def count_replies(run: Runner, peers: Iterable[str]) -> None:
    """Count from zero for each of these addresses. Raises WorldFailed."""
    counters = "\n".join(f"tcp flags & psh != 0 ip daddr {peer} counter" for peer in peers)
    rules = _RULES.format(table=_TABLE, counters=counters)
    run(["nft", "-f", "-"], render_removal(_TABLE, "ip") + rules)


def has_replied(run: Runner, peer: str) -> bool:
    """Return whether bytes went to this address since `count_replies`. Raises WorldFailed."""
    return f" {peer} counter packets 0 " not in run(["nft", "list", "table", "ip", _TABLE])
