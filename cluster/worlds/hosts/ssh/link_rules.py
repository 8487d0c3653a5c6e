"""Renders the nftables rules with which a remote host cuts clients off from its node and counts the
packets from other nodes, and parses the output of ``nft`` and ``ip``.

Pure text functions. `cluster.worlds.network.links` has the rules for links between nodes;
`cluster.worlds.hosts.ssh.local_links` uses both.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence


def render_shut(table: str, nodes: Sequence[str], port: int) -> str:
    """Return the nft script that drops packets between `port` and all addresses but `nodes`.

    `table` is family and name. Other ports, such as that of SSH, are not affected.
    """
    others = ", ".join(sorted(nodes))
    chains = "\n".join(
        f"  chain at_{hook} {{\n"
        f"    type filter hook {hook} priority -9; policy accept;\n"
        f"    tcp {end} {port} ip {far} != {{ {others} }} drop\n"
        "  }"
        for hook, end, far in (("input", "dport", "saddr"), ("output", "sport", "daddr"))
    )
    return f"table {table}\ndelete table {table}\ntable {table} {{\n{chains}\n}}\n"


def render_senders(table: str, addresses: Mapping[str, str]) -> str:
    """Return the nft script that counts the packets from each node, before a cut drops them."""
    rules = [f'    ip saddr {ip} counter comment "{node}"' for node, ip in addresses.items()]
    chain = "\n".join(["    type filter hook input priority -11; policy accept;", *rules])
    return f"table {table} {{\n  chain at_input {{\n{chain}\n  }}\n}}\n"


def senders_in(listing: str) -> list[str]:
    """Return the nodes with packets in `listing`, what ``nft -j list table`` printed for that."""
    rules = [item["rule"] for item in json.loads(listing)["nftables"] if "rule" in item]
    return [rule["comment"] for rule in rules if rule["expr"][-1]["counter"]["packets"]]


def mac_address_in(listing: str, address: str) -> str:
    """Return the MAC address of the Ethernet device with `address` in `listing`, the output of
    ``ip -json address``; ``""`` if there is none.
    """
    for device in json.loads(listing):
        has_it = any(entry.get("local") == address for entry in device.get("addr_info", ()))
        if has_it and device.get("link_type") == "ether":
            return str(device["address"])
    return ""


def device_of(route: str) -> str:
    """Return the device in `route`, the output of ``ip -o route get ADDRESS``."""
    words = route.split()
    return words[words.index("dev") + 1]
