"""The packet rules that cut clients off on a node's own host, and the host's devices.

Pure text functions. `cluster.worlds.network.links` has the rules for links between nodes;
`cluster.worlds.hosts.ssh.local_links` uses both.
"""

from __future__ import annotations

import json
from collections.abc import Sequence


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


def mac_address_in(listing: str, address: str) -> str:
    """Return the MAC address of the Ethernet device with `address` in `listing`, the output of
    ``ip -json address``; ``""`` if there is none.
    """
    for device in json.loads(listing):
        has_it = any(one.get("local") == address for one in device.get("addr_info", ()))
        if has_it and device.get("link_type") == "ether":
            return str(device["address"])
    return ""


def device_of(route: str) -> str:
    """Return the device in `route`, the output of ``ip -o route get ADDRESS``."""
    words = route.split()
    return words[words.index("dev") + 1]
