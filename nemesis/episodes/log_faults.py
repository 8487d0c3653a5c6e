"""The faults of the list that make a Raft node repair, cut or replace its log, and crash it then.
Pure.

Only a store that prints events gets them. Its next start tells what the node has lost, so these
episodes need not make clients depend on that node, and have time for several rounds.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import product
from typing import Final

from reprise.harness.checkers.run.episode_effects import ExpectedEffect, crashed_at_its_site
from reprise.harness.planned_fault_names import EventSite
from reprise.nemesis.episodes.event_steps import AFTER_OUTAGE_MS, UNDER_LOAD_MS
from reprise.nemesis.episodes.planned_fault_steps import (
    CATCH_UP_MS,
    READY_MS,
    ListedFault,
    PlannedFaultAuthor,
    maintenance_steps,
)
from reprise.nemesis.episodes.planned_faults import FaultTarget, FaultTemplate
from reprise.nemesis.episodes.schedule import Steps

TAIL_MS: Final = 100
"""In a burst of this length, each client of a leader that is cut off sends it one more request."""
CANDIDATE_MS: Final = 1200
"""TCP tries a lost connection again after a second."""
_FIRST_CRASHES: Final = ("power during write", "kill before fsync", "power during write")
"""A torn write may leave all of its record or nothing, so it gets a second chance."""
_STEPS_OF_A_SNAPSHOT: Final = (
    ("rename", 1),
    ("rename", 2),
    ("create", 1),
    ("create", 2),
    ("truncate", 1),
    ("unlink", 1),
)
"""A snapshot changes two files, its own and the log. Each is replaced, cut or deleted."""
_RESTART: Final = ("restore latest", "await-ready latest")


def _with_a_tail() -> Steps:
    """The leader is left with entries that will never be committed. No client writes during the
    election, so its successor has fewer entries than it has.
    """
    tail = ["cut leader", f"burst {TAIL_MS} {TAIL_MS}", "hold-writes"]
    return ["restore all", "await-writes 3", *tail, "await-leader"]


def _old_leader_catches_up(author: PlannedFaultAuthor) -> Steps:
    """Its tail gives way to fewer entries or to more, and to a snapshot that ends within the tail
    or after it.
    """
    writes = ["await-writes 10", "hold-writes"]
    snapshot = maintenance_steps("others", author.scope.maintenance)
    rounds = [_catching_up(author, []), _catching_up(author, writes)]
    if snapshot:
        rounds += [_catching_up(author, snapshot), _catching_up(author, [*writes, *snapshot])]
    if snapshot and "arm" in author.scope.verbs:
        armed = f"arm-disk behind {author.stop()} after rename '*' 1"
        install = [armed, "restore behind", f"await-crash {CATCH_UP_MS}"]
        rounds += [[*_with_a_tail(), *snapshot, *install, *_RESTART]]
    return [step for steps in rounds for step in steps]


def _catching_up(author: PlannedFaultAuthor, meanwhile: Steps) -> Steps:
    armed = f"arm-event behind {author.stop()} acknowledged"
    steps = [*_with_a_tail(), *meanwhile, armed, "restore behind"]
    return [*steps, f"await-crash {UNDER_LOAD_MS}", *_RESTART]


def _old_leader_in_an_election(author: PlannedFaultAuthor) -> Steps:
    """Its successor is lost, and it meets a follower whose log is shorter, but newer. That one has
    just started and is paused, so that the old leader asks for votes before it does.
    """
    restarted = ["cut leader", "kill others", "restore latest", f"await-ready latest {READY_MS}"]
    meeting = ["pause latest", "restore behind", f"sleep {CANDIDATE_MS}", "restore latest"]
    steps = [*_with_a_tail(), *restarted, *meeting, "await-leader"]
    for voter in ("latest", "behind"):
        armed = f"arm-event {voter} {author.stop()} voted"
        steps += [*_with_a_tail(), *restarted, armed, *meeting]
        steps += [f"await-crash {AFTER_OUTAGE_MS}", "restore latest", "await-leader"]
    return steps


def _old_leader(author: PlannedFaultAuthor) -> Steps:
    is_at_vote = author.planned.site == EventSite("voted")
    return _old_leader_in_an_election(author) if is_at_vote else _old_leader_catches_up(author)


def _second_crashes(author: PlannedFaultAuthor) -> Steps:
    """The first crash leaves a record that is torn, or that is not synced. The node builds on what
    it finds, and the second crash shows whether that holds.
    """
    steps = []
    for first in _FIRST_CRASHES:
        steps += ["await-writes 3", f"arm-disk {_role(author)} {first} '*' 1"]
        steps += [f"await-crash {UNDER_LOAD_MS}", "arm-event latest power acknowledged"]
        steps += ["restore latest", f"await-crash {AFTER_OUTAGE_MS}", *_RESTART]
    return steps


def _interrupted_snapshots(author: PlannedFaultAuthor) -> Steps:
    """No client writes, so all that the disk does is a step of the maintenance. A kill keeps that
    step, and a power loss may take back any before it.
    """
    hows = [verb for verb in ("kill", "power") if verb in author.scope.verbs]
    steps = []
    for (operation, number), how in product(_STEPS_OF_A_SNAPSHOT, hows):
        role = _role(author)
        steps += ["await-writes 3", "await-agreement"]
        steps += [f"arm-disk {role} {how} after {operation} '*' {number}"]
        steps += [*maintenance_steps(role, author.scope.maintenance), "await-crash 0", *_RESTART]
    return steps


def _role(author: PlannedFaultAuthor) -> str:
    """The crash of a follower costs no election."""
    return author.pick("follower", "leader") if author.is_repeat else "follower"


def _fails_over(target: FaultTarget) -> bool:
    scope = target.scope
    return target.is_cluster and scope.fails_over and scope.tells_leader and scope.starts_in_parts


OLD_LEADER: Final[ListedFault] = FaultTemplate(
    name="crash of an old leader",
    applies=_fails_over,
    needs=("cut", "kill", "pause", "hold-writes"),
    steps=_old_leader,
    effect=ExpectedEffect("cut", crashed_at_its_site),
    cost_s=14,
    roles="none",
    at_events=("acknowledged", "voted"),
)
SECOND_CRASH: Final = replace(
    OLD_LEADER,
    name="second crash",
    needs=("kill", "power", "arm"),
    steps=_second_crashes,
    effect=ExpectedEffect("power", crashed_at_its_site),
    cost_s=7,
    at_events=("acknowledged",),
)
INTERRUPTED_SNAPSHOTS: Final = replace(
    OLD_LEADER,
    name="interrupted snapshots",
    applies=lambda target: _fails_over(target) and target.scope.maintenance,
    needs=("kill", "arm", "hold-writes"),
    steps=_interrupted_snapshots,
    effect=ExpectedEffect("kill", crashed_at_its_site),
    cost_s=10,
    at_events=("applied",),
)
