"""At which nodes no fault explains that a step has failed."""

import pytest
from store_runs import NODES, SECOND, fault

from reprise.harness.checkers.run.healthy_majority import undisturbed


@pytest.mark.parametrize(
    ("action", "nodes"), [("hold", NODES), ("kill-process", NODES[:2]), ("disk-flip", NODES[:2])]
)
def test_a_fault_that_nothing_ends_excuses_at_most_its_own_node(action, nodes):
    """The system has served since."""
    assert undisturbed([fault(1, action)], NODES, (), since_ns=2 * SECOND) == nodes
    assert undisturbed([fault(3, action)], NODES, (), since_ns=2 * SECOND) == ()
