"""Which tables of the kernel were left by dead runs."""

import json

import pytest

from cluster.worlds.hosts.docker.stale_rules import stale_labels

ROUTES = "header\nbr-1\t0001D50A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"
"""One route, to 10.213.1.0/24."""


@pytest.mark.parametrize(
    ("table", "node", "stale"),
    [
        ("reprise_0123abcd", "10.213.0.11", ["0123abcd"]),
        ("reprise_0123abcd", "10.213.1.11", []),
        ("reprise_0123abcd", "192.0.2.1", []),
        ("reprise_0123abcd", {"range": [1, 2]}, []),
        ("reprise_firewall", "10.213.0.11", []),
    ],
)
def test_only_a_table_of_ours_without_its_network_is_stale(table, node, stale):
    """The tables of live runs and of other programs stay."""
    items = [{"metainfo": {}}, {"set": {"table": table, "name": "nodes", "elem": [node]}}]

    assert stale_labels(json.dumps({"nftables": items}), ROUTES) == stale
