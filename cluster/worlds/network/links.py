"""The nft ruleset that cuts links or makes them lossy, and the counters read back from it.

Pure functions from data to text and back; `links_table` calls nft. One table holds all rules and is
replaced in one transaction, so that no packet slips through meanwhile. The elements of its sets
have counters: the packets dropped on each link show that a fault had an effect.

* ``cut``: pairs of addresses, from first to second;
* ``shut``: nodes that lose all packets from and to clients (all addresses that are not nodes);
* ``loss_N``: pairs that lose N of 10,000 packets, drawn by the kernel. The rule draws before the
  lookup, so that an element counts only dropped packets.

IPv4 only: worlds give their nodes IPv4 addresses.

A cut in one direction also drops the acknowledgements of TCP, so both directions stop after about
two seconds.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, Literal

import msgspec

Link = tuple[str, str]
Family = Literal["bridge", "ip"]
"""``ip``: filter at a node, as all worlds do. ``bridge``: filter at a bridge between nodes."""

_LOSS_STEPS = 10_000
_HOOKS: dict[Family, tuple[str, ...]] = {
    "bridge": ("forward", "input", "output"),
    "ip": ("input", "output"),
}
_ON_ARRIVAL = {
    "prerouting": 'iifname != "lo" jump judge',
    "postrouting": 'oifname != "lo" ip protocol != udp ip daddr != @nodes jump judge',
}
"""Hook -> its rule. The first comes before ``input``, where crashes at messages watch packets."""


class Matrix(msgspec.Struct, frozen=True, kw_only=True):
    """What to drop. `addresses` has each node's IPv4 address, `loss` the share of lost packets."""

    addresses: dict[str, str]
    cut: tuple[Link, ...] = ()
    shut: tuple[str, ...] = ()
    loss: dict[Link, float] = {}
    on_arrival: bool = False
    """Whether to drop packets where they arrive, so that senders see no error (family ``ip``).

    What a shut node sends to clients is dropped as it leaves, since they may have no table. UDP is
    spared there, because sending would fail with EPERM.
    """

    def at_node(self, node: str) -> Matrix:
        """Return the part that a table in the network namespace of `node` drops."""
        return Matrix(
            addresses=self.addresses,
            cut=tuple(link for link in self.cut if link[1] == node),
            shut=(node,) if node in self.shut else (),
            loss={link: share for link, share in self.loss.items() if link[1] == node},
            on_arrival=True,
        )

    def at_clients(self) -> Matrix:
        """Return the part that a table in the network namespace of the clients drops."""
        return Matrix(addresses=self.addresses, shut=self.shut, on_arrival=True)

    def is_empty(self) -> bool:
        """Return whether nothing is dropped, and so nothing counted."""
        return not (self.cut or self.shut or self.loss)


class Drops(msgspec.Struct, frozen=True, kw_only=True):
    """Dropped packets: on cut links, on lossy links, and between clients and shut nodes."""

    cut: dict[Link, int] = {}
    loss: dict[Link, int] = {}
    shut: dict[str, int] = {}

    def __add__(self, other: Drops) -> Drops:
        """Add the counts of each link."""
        return Drops(
            cut=_sum(self.cut, other.cut),
            loss=_sum(self.loss, other.loss),
            shut=_sum(self.shut, other.shut),
        )

    def total(self) -> int:
        """Return the number of all dropped packets."""
        return sum([*self.cut.values(), *self.loss.values(), *self.shut.values()])


def render(matrix: Matrix, table: str, family: Family) -> str:
    """Return the script for ``nft -f -`` that replaces `table` by the rules of `matrix`."""
    addresses = matrix.addresses
    losses = _by_steps(matrix.loss)
    sets = [
        _pair_set("cut", [(addresses[a], addresses[b]) for a, b in sorted(matrix.cut)]),
        *[
            _pair_set(f"loss_{steps}", [(addresses[a], addresses[b]) for a, b in links])
            for steps, links in losses.items()
        ],
        _set("nodes", "ipv4_addr", sorted(addresses.values()), counted=False),
        _set("shut", "ipv4_addr", [addresses[node] for node in sorted(matrix.shut)]),
    ]
    rules = [
        "ip saddr . ip daddr @cut drop",
        *[
            f"numgen random mod {_LOSS_STEPS} < {steps} ip saddr . ip daddr @loss_{steps} drop"
            for steps in losses
        ],
        "ip daddr != @nodes ip saddr @shut drop",
        "ip saddr != @nodes ip daddr @shut drop",
    ]
    jumps = _ON_ARRIVAL if matrix.on_arrival else dict.fromkeys(_HOOKS[family], "jump judge")
    chains = [
        _chain("judge", rules),
        *[
            _chain(f"at_{hook}", [f"type filter hook {hook} priority -10; policy accept;", jump])
            for hook, jump in jumps.items()
        ],
    ]
    body = "\n".join([*sets, *chains])
    return f"{render_removal(table, family)}table {family} {table} {{\n{body}\n}}\n"


def render_removal(table: str, family: Family) -> str:
    """Return the script that removes `table`, if it exists."""
    return f"table {family} {table}\ndelete table {family} {table}\n"


def read_drops(listing: str, matrix: Matrix) -> Drops:
    """Return the counters in `listing`, what ``nft -j list table`` printed for `matrix`."""
    names = {address: node for node, address in matrix.addresses.items()}
    cut: dict[Link, int] = {}
    loss: dict[Link, int] = {}
    shut: dict[str, int] = {}
    for item in json.loads(listing)["nftables"]:
        found = item.get("set")
        if found is None or found["name"] == "nodes":
            continue
        for packets, value in _elements(found):
            if found["name"] == "shut":
                shut[names[value]] = packets
            else:
                source, target = value["concat"]
                counts = cut if found["name"] == "cut" else loss
                counts[names[source], names[target]] = packets
    return Drops(cut=cut, loss=loss, shut=shut)


def _elements(found: Mapping[str, Any]) -> Iterable[tuple[int, Any]]:
    for entry in found.get("elem", ()):
        element = entry["elem"]
        yield element["counter"]["packets"], element["val"]


def _by_steps(loss: Mapping[Link, float]) -> dict[int, list[Link]]:
    grouped: dict[int, list[Link]] = {}
    for link in sorted(loss):
        steps = round(loss[link] * _LOSS_STEPS)
        if steps:
            grouped.setdefault(steps, []).append(link)
    return dict(sorted(grouped.items()))


def _pair_set(name: str, pairs: list[tuple[str, str]]) -> str:
    return _set(name, "ipv4_addr . ipv4_addr", [f"{source} . {target}" for source, target in pairs])


def _set(name: str, kind: str, elements: list[str], *, counted: bool = True) -> str:
    lines = [f"  set {name} {{", f"    type {kind}"]
    if counted:
        lines.append("    counter")
    if elements:
        lines.append(f"    elements = {{ {', '.join(elements)} }}")
    return "\n".join([*lines, "  }"])


def _chain(name: str, rules: list[str]) -> str:
    return "\n".join([f"  chain {name} {{", *[f"    {rule}" for rule in rules], "  }"])


def _sum(first: Mapping[Any, int], second: Mapping[Any, int]) -> dict[Any, int]:
    keys = dict.fromkeys([*first, *second])
    return {key: first.get(key, 0) + second.get(key, 0) for key in keys}
