"""A node that becomes a new one gets a name and an address that no node has had."""

import pytest

from reprise.cluster.trace import NEW_IDENTITY, Fault
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.system.new_identities import next_identity
from reprise.harness.checkers.run.healthy_majority import undisturbed


def test_the_new_address_follows_the_highest():
    """Addresses are ordered as numbers."""
    assert next_identity("n2", 3, ["10.77.0.9", "10.77.0.10"]) == ("n2new3", "10.77.0.11")


def test_a_network_without_a_free_address_says_so():
    """The address of the clients is never taken."""
    with pytest.raises(WorldFailed, match="no new address left for n2"):
        next_identity("n2", 1, ["10.77.0.250"])


def test_a_new_identity_is_no_fault_that_stays_in_force():
    """Or it would excuse every later failure of the node."""
    nodes = ("n1", "n2", "n3")
    moved = Fault(at_ns=1, node="n3", incarnation=0, action=NEW_IDENTITY, target="n3")

    assert undisturbed([moved], nodes, (), since_ns=2) == nodes
