"""Finds the packet rules of dead runs in the kernel itself, for runs whose journal is lost.

A run makes its table after its network and removes it before. So a table of ours whose subnet has
no route belongs to a run that is over.
"""

from __future__ import annotations

import json
import re
from ipaddress import IPv4Address
from pathlib import Path

from cluster.worlds.hosts.docker.network import POOL, routed_networks
from cluster.worlds.linux.programs import LocalRunner, missing_programs
from cluster.worlds.linux.repair_journal import Change, changes_directory, repairing, undo

_TABLE = re.compile(r"reprise_([0-9a-f]{8})")


def remove_stale_rules() -> list[str]:
    """Remove the rules whose network is gone; return one line for each run. Raises WorldFailed."""
    with repairing(changes_directory()):
        # Tables first: the routes then include those of all live runs that have a table.
        listing = LocalRunner()(["nft", "-j", "list", "sets", "bridge"])
        labels = stale_labels(listing, Path("/proc/thread-self/net/route").read_text())
        for label in labels:
            if not missing_programs(["iptables-save"]):
                undo(Change("iptables-chain", f"REPRISE-{label}"))
            undo(Change("nft-table", f"bridge reprise_{label}"))
    return [f"nft-table bridge reprise_{label}: left by a killed run, removed" for label in labels]


def stale_labels(listing: str, routes: str) -> list[str]:
    """Return the labels of our tables in nft's JSON `listing` whose nodes have none of `routes`."""
    in_use = [subnet for subnet in routed_networks(routes) if subnet.subnet_of(POOL)]
    stale = []
    for item in json.loads(listing)["nftables"]:
        found = item.get("set", {})
        table = _TABLE.fullmatch(found.get("table", ""))
        if not table or found["name"] != "nodes":
            continue
        try:
            node = IPv4Address(found["elem"][0])
        except (KeyError, ValueError):
            continue  # not a set that we made
        if node in POOL and not any(node in subnet for subnet in in_use):
            stale.append(table[1])
    return stale
