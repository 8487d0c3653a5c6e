"""Validate the *triggers* of a scenario's exact faults, which are the events that a fault waits
for, such as a new leader. Refuse one that the system can never fire: its run would wait, and end as
unknown.
"""

from __future__ import annotations

from typing import Final

from reprise.cluster.systems.services import services_of, tells_leader, without_a_leader
from reprise.cluster.systems.system import System
from reprise.cluster.trace import LIMIT_LIFTED
from reprise.commands.campaign.project.systems import name_of
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.fault_names import shown_word
from reprise.harness.scenario import OnEvent, Scenario
from reprise.harness.triggers import Trigger, chain_of

_AT_A_LINE: Final = "`await-log all PATTERN`"
_AT_A_RENAME: Final = "`arm-disk follower kill before rename FILES 1` and `await-crash`"
_AT_A_SNAPSHOT: Final = f"{_AT_A_RENAME}, with the snapshot's file for FILES, or {_AT_A_LINE}"
_IN_AN_ELECTION: Final = "`kill leader` and `await-log others PATTERN`"

STEPS_INSTEAD: Final = {
    ("event", "point"): f"{_AT_A_RENAME}, or `arm-log all kill PATTERN` and `await-crash`",
    ("event", "struck"): _AT_A_RENAME,
    ("event", "snapshot"): _AT_A_SNAPSHOT,
    ("event", "installed"): _AT_A_SNAPSHOT,
    ("event", "applied"): f"`await-writes 1`, or {_AT_A_LINE}",
    ("event", "reconfigured"): f"`remove follower` and `restore touched`, or {_AT_A_LINE}",
    ("event", "halted"): _AT_A_LINE,
    ("cause", "halt"): _AT_A_LINE,
    ("role", "candidate"): _IN_AN_ELECTION,
    ("role", "pre_candidate"): _IN_AN_ELECTION,
    ("on", "candidate"): _IN_AN_ELECTION,
    ("on", "pre_candidate"): _IN_AN_ELECTION,
}
"""Key and value that only the reference cluster reports -> the steps that do the job."""

ACTIONS: Final = frozenset(
    {"cut", "cut-clients", "degrade", "heal", "hold", "stall", "pause", "resume"}
    | {"kill-process", "clean-stop", "remove", "add-learner", "add", "limit", LIMIT_LIFTED}
    | {
        "clock-set",
        "clock-right",
        "clock-rate",
        "hold-connection",
        "slice-messages",
        "new-identity",
    }
    | {f"disk-{kind}" for kind in ("eio", "full", "slow", "small", "old", "empty", "heal")}
    | {f"disk-{kind}" for kind in ("flip", "truncate", "stale", "wipe", "swap")}
)
"""The faults that the worlds of systems record as events."""


def check_triggers(scenario: Scenario, kind: type[System]) -> None:
    """Raise UserMistake for the first trigger of `scenario` that the system `kind` cannot fire."""
    for number, fault in enumerate(scenario.faults):
        chain = chain_of(fault.when) if isinstance(fault.when, OnEvent) else []
        for depth, trigger in enumerate(chain):
            if reason := _why_no_system(trigger) or _why_no_role(trigger, kind, scenario.nodes):
                raise UserMistake(f"faults[{number}].when{'.after' * depth}.{reason}")


def _why_no_system(trigger: Trigger) -> str:
    for (key, value), steps in STEPS_INSTEAD.items():
        if getattr(trigger, key) == value:
            return (
                f"{key}: only the reference cluster reports {value!r}; "
                f'for a system, write an episode (f = "episode") with {steps} (docs/faults.md)'
            )
    action = trigger.action
    if trigger.event != "fault" or action in ("", *ACTIONS):
        return ""
    if action in ("kill", "power"):
        advice = f'wait for event = "stopped" with cause = "{action}"'
    else:
        advice = allowed_names(action, [shown_word(known, "event") for known in ACTIONS])
    return f"action: no system has the event of a fault {action!r}; {advice}"


def _why_no_role(trigger: Trigger, kind: type[System], nodes: int) -> str:
    untold = f"{name_of(kind)} does not tell who leads: {without_a_leader(kind)}"
    if trigger.event == "leader-changed" and nodes == 1:
        return "event: with one node no leader is replaced; use more nodes, or the event restarted"
    if trigger.on == "leader" and not tells_leader(kind):
        return f"on: {untold}"
    # The event of a new role may also be that of a further service.
    further = services_of(kind).values() if trigger.event == "role" else ()
    is_told = tells_leader(kind) or any(map(tells_leader, further))
    if trigger.event in ("role", "leader-changed") and not is_told:
        return f"event: {untold}; the step {_AT_A_LINE} of an episode needs no leader"
    return ""
