"""The three guarantees of the reference cluster's workload ``registry``, and what a run must have
exercised before its pass says something about each of them.

Under the nemesis ``crash-replay`` a pass needs a replayed entry: of a run that stands alone, and of
the seeds of a search together. A single valid run names the guarantees that it did not exercise;
the search of a night passes only with all of them.
"""

from __future__ import annotations

from typing import Final

import msgspec

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import ALWAYS, make_plan
from reprise.commands.campaign.reference.world_abilities import ON_THIS_MACHINE
from reprise.commands.campaign.run.outcome import Finished
from reprise.harness.checkers.reference.durability.survived_crashes import (
    BEFORE_CRASH,
    BEFORE_MAJORITY_LOSS,
)
from reprise.harness.checkers.reference.registry.figures import TRIED_UNDER_KEYS, under_key
from reprise.harness.checkers.reference.registry.key_model import KEY_AGES
from reprise.harness.checkers.reference.replay_window import KILLS_IN_WINDOW
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.workloads.exact import EXACT
from reprise.workloads.reference.aimed_faults import AIMED_KILL, AIMED_POWER_LOSS
from reprise.workloads.reference.registry_keys import DATA_KEY, IN_TURN, allows_keys

_WORKLOAD: Final = "registry"

GUARANTEES: Final = {
    "replayed_equal_epochs": "replays of an equal epoch are no-ops",
    "rollbacks_halted": "rollbacks halt",
    BEFORE_CRASH: "synced writes survive",
}
"""The fact that shows that a guarantee was exercised -> the guarantee."""

AIMED_FAULTS: Final = {AIMED_KILL: True, AIMED_POWER_LOSS: True}
_SHOWN_BY: Final = {AIMED_KILL: KILLS_IN_WINDOW, AIMED_POWER_LOSS: BEFORE_MAJORITY_LOSS}
"""The option of an aimed fault -> the fact that shows that it took effect."""

EARNING: Final = {
    "durability": "data",
    "poison": "rollback",
    "rollback": "after-snapshot",
    **AIMED_FAULTS,
}
"""Options under which one run exercises every guarantee: restarts replay registrations onto their
rows, all nodes lose power, and the rollback of a row ends the run.
"""


def needed_replays(scenario: Scenario) -> dict[str, int]:
    """Return the stimuli that crashes and replays of `scenario` must bring about, if it has any."""
    if scenario.workload != _WORKLOAD:
        return {}
    nemeses = make_plan(scenario, Tape(scenario.seed)).drawn["nemesis"]
    needed = {"replayed_entries": 1} if ALWAYS in nemeses else {}
    return needed | {fact: 1 for option, fact in _SHOWN_BY.items() if scenario.options.get(option)}


def needed_under_keys(scenario: Scenario) -> dict[str, int]:
    """Return what many seeds that take turns at the data keys must try under keys of each age."""
    options = scenario.options
    if options.get(DATA_KEY) != IN_TURN or not allows_keys(options):
        return {}
    rollbacks, *replays = TRIED_UNDER_KEYS
    tried = [rollbacks] if options.get("poison", "rollback") == "rollback" else []
    if options.get(AIMED_KILL) and "durability" not in options:
        tried += replays
    return {under_key(fact, age): 1 for fact in tried for age in KEY_AGES}


def standing_alone(scenario: Scenario) -> Scenario:
    """Return `scenario` for a run whose verdict no other seed supports. What it sets itself stays.

    A run on real nodes costs too much to leave to the seed what it exercises.
    """
    if not needed_replays(scenario):
        return scenario
    listed = not {EXACT, "operations"}.isdisjoint(scenario.options)
    options = {} if scenario.simulated or listed else EARNING
    scenario = msgspec.structs.replace(scenario, options={**options, **scenario.options})
    return msgspec.structs.replace(
        scenario, stimuli={**needed_replays(scenario), **scenario.stimuli}
    )


def prefers_mounted_disks(scenario: Scenario) -> bool:
    """Return whether the real nodes of `scenario` get mounted disks unasked, where they can.

    Only such a disk sees for itself whether a write was synced, and whether a replay wrote.
    """
    is_here = scenario.world in ON_THIS_MACHINE
    return scenario.workload == _WORKLOAD and is_here and "disk" not in scenario.options


def with_gaps(finished: Finished) -> Finished:
    """Return the run with the guarantees that its valid results say nothing about, if there are
    any.
    """
    gaps = not_exercised(finished.results)
    results = finished.results.replace(not_exercised=gaps) if gaps else finished.results
    return msgspec.structs.replace(finished, results=results)


def not_exercised(results: RunResult) -> list[str]:
    """Return the guarantees that a valid run with these results says nothing about."""
    if results.workload != _WORKLOAD or results.valid is not True:
        return []
    return [description for fact, description in GUARANTEES.items() if not results.facts.get(fact)]


def needed_guarantees(scenario: Scenario) -> dict[str, str]:
    """Return those of `GUARANTEES` that a long search of `scenario` must exercise.

    A scenario that chooses another poison has left the rollbacks out on purpose.
    """
    if scenario.workload != _WORKLOAD:
        return {}
    needed = dict(GUARANTEES)
    if scenario.options.get("poison", EARNING["poison"]) != EARNING["poison"]:
        del needed["rollbacks_halted"]
    return needed
