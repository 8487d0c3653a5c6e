"""The tiers keep to their budgets, by the recorded durations. No test here reads a clock.

A run of only some files knows only their tests, so the gate is what counts.
"""

import pytest
from durations import FILE, recorded
from tiers import TIERS

BUDGETS_S = {"quick": 100, "gate": 1_800, "long": 38_000}
"""Sums over all tests. On two cores the quick tests have two workers, and the others three. So
the budget of the gate is ten minutes, and that of the long tier three and a half hours.
"""
HOW_TO_RECORD = f"record them in {FILE}: ./reprise test --store-durations FILE"


@pytest.mark.parametrize("tier", BUDGETS_S)
def test_a_tier_keeps_to_its_budget(tier, pytestconfig):
    """If it does not, test at a lower level, share a run, or move a test to the long tier."""
    seconds = recorded(pytestconfig.rootpath)

    total_s = sum(seconds.get(test.nodeid, 0) for test in pytestconfig.stash[TIERS][tier])

    assert total_s <= BUDGETS_S[tier]


def test_each_real_test_of_the_gate_has_a_duration(pytestconfig):
    """Otherwise it would join the gate for free."""
    seconds, gate = recorded(pytestconfig.rootpath), pytestconfig.stash[TIERS]["gate"]
    real = {test.nodeid.partition("[")[0] for test in gate if test.get_closest_marker("real")}

    assert not real - {test.partition("[")[0] for test in seconds}, HOW_TO_RECORD
