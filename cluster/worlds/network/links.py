"""The nft ruleset that cuts links or makes them lossy, and the counters read back from it.

Pure functions from data to text and back; `links_table` calls nft. One table holds all rules and is
replaced in one transaction, so that no packet slips through meanwhile. Each link has a chain whose
rule drops and counts: the packets dropped on it show that a fault had an effect.

Packets are dropped where they arrive, so senders see no error, and a multicast still reaches the
other nodes. There a packet belongs to the link of its sender, whatever its destination. The sender
is the node with its source address, or else the one with its MAC address.

Nodes can always resolve each other's addresses (ARP, and its counterpart in IPv6). Otherwise a cut
in one direction would stop both. It does drop the acknowledgements of TCP, so both directions of a
connection stop after about two seconds.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, Literal

import msgspec

Link = tuple[str, str]
Family = Literal["bridge", "inet", "ip"]
"""``inet``: filter at a node, as all worlds do. ``ip``: the same without IPv6. ``bridge``: filter
at a bridge between nodes.
"""

_LOSS_STEPS = 10_000
_HOOKS: dict[Family, tuple[str, ...]] = {
    "bridge": ("forward", "input", "output"),
    "inet": ("input", "output"),
    "ip": ("input", "output"),
}
_FINDS_NEIGHBOURS = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }"


class Matrix(msgspec.Struct, frozen=True, kw_only=True):
    """What to drop. `addresses` has each node's IPv4 address, `loss` the share of lost packets.

    A node that is `shut` loses all packets from and to clients, which are all but the nodes.
    """

    addresses: dict[str, str]
    cut: tuple[Link, ...] = ()
    shut: tuple[str, ...] = ()
    loss: dict[Link, float] = {}
    mac_addresses: dict[str, str] = {}
    """Of the nodes for which they are known."""
    position: Literal["anywhere", "node", "clients"] = "anywhere"
    """Where the table is. Anywhere it knows only the packets between the nodes' `addresses`."""
    node: str = ""
    """The node at which it is."""

    def at_node(self, node: str) -> Matrix:
        """Return the part that a table in the network namespace of `node` drops."""
        return msgspec.structs.replace(
            self,
            cut=tuple(link for link in self.cut if link[1] == node),
            shut=(node,) if node in self.shut else (),
            loss={link: share for link, share in self.loss.items() if link[1] == node},
            position="node",
            node=node,
        )

    def at_clients(self) -> Matrix:
        """Return the part that a table in the network namespace of the clients drops."""
        return msgspec.structs.replace(self, cut=(), loss={}, position="clients")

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
    links, shut = _link_chains(matrix), _shut_chains(matrix)
    if matrix.position == "node":
        hooks = _at_node(matrix)
    elif matrix.position == "clients":
        hooks = {"input": _by_sender(matrix, shut)}
    else:
        hooks = dict.fromkeys(_HOOKS[family], _by_addresses(matrix))
    chains = [
        *(_chain(name, [_drop(_share(matrix, link))]) for link, name in links.items()),
        *(_chain(name, [_drop(1.0)]) for name in shut.values()),
        *(
            _chain(f"at_{hook}", [f"type filter hook {hook} priority -10; policy accept;", *rules])
            for hook, rules in hooks.items()
        ),
    ]
    body = "\n".join(chains)
    return f"{render_removal(table, family)}table {family} {table} {{\n{body}\n}}\n"


def render_removal(table: str, family: Family) -> str:
    """Return the script that removes `table`, if it exists."""
    return f"table {family} {table}\ndelete table {family} {table}\n"


def read_drops(listing: str, matrix: Matrix) -> Drops:
    """Return the counters in `listing`, what ``nft -j list table`` printed for `matrix`."""
    rules = [item["rule"] for item in json.loads(listing)["nftables"] if "rule" in item]
    packets = {
        rule["chain"]: part["counter"]["packets"]
        for rule in rules
        for part in rule["expr"]
        if "counter" in part
    }
    links = {link: packets[name] for link, name in _link_chains(matrix).items()}
    return Drops(
        cut={link: count for link, count in links.items() if link in matrix.cut},
        loss={link: count for link, count in links.items() if link not in matrix.cut},
        shut={node: packets[name] for node, name in _shut_chains(matrix).items()},
    )


def _link_chains(matrix: Matrix) -> dict[Link, str]:
    links = sorted({*matrix.cut, *matrix.loss})
    return {link: f"link_{number}" for number, link in enumerate(links)}


def _shut_chains(matrix: Matrix) -> dict[str, str]:
    return {node: f"shut_{number}" for number, node in enumerate(sorted({*matrix.shut}))}


def _share(matrix: Matrix, link: Link) -> float:
    return 1.0 if link in matrix.cut else matrix.loss[link]


def _drop(share: float) -> str:
    """Return the rule that drops this share of packets, and counts only those."""
    steps = round(share * _LOSS_STEPS)
    if steps >= _LOSS_STEPS:  # nft refuses to compare with a number that it cannot draw
        return "counter drop"
    return f"numgen random mod {_LOSS_STEPS} < {steps} counter drop"


def _between_addresses(matrix: Matrix) -> list[str]:
    addresses = matrix.addresses
    return [
        f"ip saddr {addresses[source]} ip daddr {addresses[target]} goto {name}"
        for (source, target), name in _link_chains(matrix).items()
    ]


def _by_addresses(matrix: Matrix) -> list[str]:
    rules, nodes = _between_addresses(matrix), _set(matrix.addresses.values())
    for node, name in _shut_chains(matrix).items():
        rules += [
            f"ip saddr {matrix.addresses[node]} ip daddr != {nodes} goto {name}",
            f"ip daddr {matrix.addresses[node]} ip saddr != {nodes} goto {name}",
        ]
    return rules


def _at_node(matrix: Matrix) -> dict[str, list[str]]:
    """Return the rules of each hook. They come before ``input``, where messages are watched."""
    others = [address for node, address in matrix.addresses.items() if node != matrix.node]
    arriving = [
        # Nodes may share a host. Then they talk over its loopback, and it gets the packets of all.
        *_between_addresses(matrix),
        'iifname "lo" accept',
        *(f"ip daddr {address} accept" for address in others),
        *_by_sender(matrix, {source: name for (source, _), name in _link_chains(matrix).items()}),
    ]
    if not matrix.shut:
        return {"prerouting": arriving}
    shut = f"goto {_shut_chains(matrix)[matrix.node]}"
    # The clients may have no table. Only TCP is held back: any other send would fail with EPERM.
    leaving = f'oifname != "lo" meta l4proto tcp ip daddr != {_set(matrix.addresses.values())}'
    return {"prerouting": [*arriving, shut], "postrouting": [f"{leaving} {shut}"]}


def _by_sender(matrix: Matrix, chains: Mapping[str, str]) -> list[str]:
    """Return rules that pass a node's packets to its chain, or accept them if it has none."""

    def verdict(node: str) -> str:
        return f"goto {chains[node]}" if node in chains else "accept"

    return [
        f"{_FINDS_NEIGHBOURS} accept",
        *(f"ip saddr {address} {verdict(node)}" for node, address in matrix.addresses.items()),
        *(f"ether saddr {mac} {verdict(node)}" for node, mac in matrix.mac_addresses.items()),
    ]


def _set(elements: Iterable[str]) -> str:
    return f"{{ {', '.join(sorted(elements))} }}"


def _chain(name: str, rules: list[str]) -> str:
    return "\n".join([f"  chain {name} {{", *[f"    {rule}" for rule in rules], "  }"])


def _sum(first: Mapping[Any, int], second: Mapping[Any, int]) -> dict[Any, int]:
    keys = dict.fromkeys([*first, *second])
    return {key: first.get(key, 0) + second.get(key, 0) for key in keys}
