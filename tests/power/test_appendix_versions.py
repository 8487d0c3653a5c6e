"""The scenarios A9 and A10 in ``examples/``: equal timestamps and torn entries, repaired
and not.
"""

import msgspec
import pytest
from appendix_a import example

from reprise.commands.campaign.reference.simulation import simulate

SCENARIOS = [("a9-equal-timestamps", "HZ-25"), ("a10-torn-entry", "HZ-24")]


def run(name, seed, bug=""):
    return simulate(msgspec.structs.replace(example(name), seed=seed, bug=bug)).results


@pytest.mark.parametrize(("name", "bug"), SCENARIOS)
def test_every_acknowledged_write_is_there(name, bug):
    """Without the bug nothing is lost, even in a scenario made to show it."""
    results = run(name, 1)

    assert results.valid is True, results.evidence


@pytest.mark.slow
@pytest.mark.parametrize(("name", "bug"), SCENARIOS)
def test_the_hazard_loses_acknowledged_writes(name, bug, thorough):
    """A read returns an earlier value than the log says, in several of ten seeds; without the bug
    in none.
    """
    lost = 0
    for seed in range(10):
        assert run(name, seed).valid is True
        found = run(name, seed, bug).checkers["timestamp reads"]
        lost += any(finding["invariant"] == "I17" for finding in found.evidence)

        if lost and not thorough:
            return
    assert lost > 2
