"""For the regression test that ``reprise shrink`` writes: decide whether a passing seed has reached
the same crashes as the original failure. Only then does its pass show a fix. Pure.

A run also passes if its crash point never comes, for example because a file has another name now.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.run.crash_facts import has_fired_alike
from reprise.harness.checkers.run.episode_facts import UNTIL_CRASH
from reprise.harness.checkers.run.fired_faults import FIRED
from reprise.harness.records.fix_evidence import NO_FAULTS, UNPROVEN, Lack

NOT_REACHED: Final = (
    "the run has passed without the faults and crashes of the failure; if a file or a step has "
    "another name now, give the scenario that name"
)
_NEEDED: Final = (FIRED, "disk_crashes", "crash_points_hit", UNTIL_CRASH)


def faults_to_reach(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return those `facts` of a failure with which later runs are compared."""
    return {name: facts[name] for name in _NEEDED if facts.get(name)}


def lack_of_faults(
    valid: Valid | None, facts: Mapping[str, Any], must_reach: Mapping[str, Any]
) -> Lack | None:
    """Return why a run with this verdict and these `facts` shows no fix; None if it does."""
    if valid is not True:
        return UNPROVEN
    return None if has_fired_alike(facts, must_reach) else NO_FAULTS
