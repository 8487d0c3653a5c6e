"""The defaults of the *main job*, which is what ``reprise run`` tests if the user names no
workload: the reference cluster (Reprise's own Raft store) under the workload ``registry``, with
faults aimed at the replay of its log after a crash.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from reprise.cluster.reference.bugs.catalogue import CATALOGUE
from reprise.commands.campaign.extras import has_cipher
from reprise.commands.campaign.reference.guarantees import AIMED_FAULTS, EARNING, GUARANTEES
from reprise.harness.scenario import Scenario
from reprise.workloads.reference.aimed_faults import AIMED_KILL, AIMED_SNAPSHOT
from reprise.workloads.reference.registry_keys import DATA_KEY, IN_TURN, KEY_OPTIONS, allows_keys

MAIN_WORKLOAD: Final = "registry"

_EVERY_GUARANTEE: Final[dict[str, Any]] = {
    "options": {**EARNING, DATA_KEY: "retired", "rotated": "storage", "cutovers": 2},
    "stimuli": {
        "replayed_registrations": 1,
        **dict.fromkeys(GUARANTEES, 1),
        "replayed_older_epochs": 1,
        "rollback_replicas_again": 1,
        "crash_points_hit": 1,
    },
}


MAIN_JOB: Final = {
    "sim": {
        "options": {"stress_disks": True, **AIMED_FAULTS, AIMED_SNAPSHOT: True, DATA_KEY: IN_TURN}
    },
    "local": {**_EVERY_GUARANTEE, "time_limit_s": 8.0},  # part of everybody's first command
    **dict.fromkeys(("docker", "ssh"), _EVERY_GUARANTEE),
}
"""World -> further defaults of ``reprise run`` without a workload.

Each part has the aimed faults, and needs their effect for a pass (`needed_replays`).
On real processes one run must itself show every guarantee: replays without effect, a rollback that
halts, and synced writes that survive. In simulation many seeds do so together, with small log
segments and with failing disks: a write whose fsync has failed must not be acknowledged. The seeds
take turns at data keys of each age; real nodes get the longest history of keys.
"""


def as_main_job(scenario: Scenario, chosen: Mapping[str, Any]) -> Scenario:
    """Return `scenario` with the defaults of the main job, but for what the user has `chosen`."""
    defaults = MAIN_JOB[scenario.world]
    scenario = msgspec.structs.replace(scenario, **{**defaults, "options": {}, **chosen})
    options = defaults["options"]
    if not _can_have_keys(scenario):
        options = {name: value for name, value in options.items() if name not in KEY_OPTIONS}
    scenario = msgspec.structs.replace(scenario, options={**options, **scenario.options})
    if scenario.stimuli != defaults.get("stimuli"):
        return scenario
    left_out = _left_out(scenario)
    stimuli = {fact: least for fact, least in scenario.stimuli.items() if fact not in left_out}
    return msgspec.structs.replace(scenario, stimuli=stimuli)


def _can_have_keys(scenario: Scenario) -> bool:
    """Return whether data keys are possible here, and fit what the user has chosen."""
    # Nodes with keys have another applier, and the original rules bring them further bugs.
    bug = CATALOGUE.get(scenario.bug)
    if (bug and "applier" in bug.parts) or scenario.compat == "original":
        return False
    return has_cipher() and allows_keys(scenario.options)


def _left_out(scenario: Scenario) -> set[str]:
    """Return the facts that real nodes need not show, because the user has chosen otherwise."""
    changed = {option for option, value in EARNING.items() if scenario.options[option] != value}
    facts = set()
    if "poison" in changed:
        facts |= {"rollbacks_halted", "rollback_replicas_again"}
    if changed & {"durability", AIMED_KILL}:
        facts.add("replayed_older_epochs")
    return facts
