"""The main job: what ``reprise run`` tests if the user names no workload."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from commands.campaign.reference.guarantees import EARNING, GUARANTEES
from harness.scenario import Scenario
from workloads.reference.registry import AIMED_KILL

_EVERY_GUARANTEE: Final[dict[str, Any]] = {
    "options": {**EARNING, AIMED_KILL: True},
    "stimuli": {"replayed_registrations": 1, **dict.fromkeys(GUARANTEES, 1), "crash_points_hit": 1},
}


MAIN_JOB: Final = {
    "sim": {"options": {"stress_disks": True, AIMED_KILL: True}},
    "local": {**_EVERY_GUARANTEE, "time_limit_s": 8.0},  # part of everybody's first command
    **dict.fromkeys(("docker", "ssh"), _EVERY_GUARANTEE),
}
"""World -> further defaults of ``reprise run`` without a workload.

Each part aims a kill between apply and snapshot, and needs one for a pass (`needed_replays`).
On real processes one run must itself show every guarantee: replays without effect, a rollback that
halts, and synced writes that survive. In simulation many seeds do so together, with small log
segments and with failing disks: a write whose fsync has failed must not be acknowledged.
"""


def as_main_job(scenario: Scenario, chosen: Mapping[str, Any]) -> Scenario:
    """Return `scenario` with the defaults of the main job, but for what the user has `chosen`."""
    defaults = MAIN_JOB[scenario.world]
    scenario = msgspec.structs.replace(scenario, **{**defaults, **chosen})
    return _with_given_options(scenario, defaults) if "options" in chosen else scenario


def _with_given_options(scenario: Scenario, defaults: Mapping[str, Any]) -> Scenario:
    """Return the scenario with the default options that the user did not give. Without the default
    poison no rollback is needed.
    """
    options = {**defaults["options"], **scenario.options}
    stimuli = dict(scenario.stimuli)
    if stimuli == defaults.get("stimuli") and options["poison"] != EARNING["poison"]:
        del stimuli["rollbacks_halted"]
    return msgspec.structs.replace(scenario, options=options, stimuli=stimuli)
