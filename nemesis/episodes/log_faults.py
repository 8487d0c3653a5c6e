"""The faults of the list that make a Raft node repair, cut or replace its log, and crash it then.
Pure.

Only a store that prints events gets them. Its next start tells what the node has lost, so these
episodes need not make clients depend on that node, and have time for several rounds.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import product
from typing import Any, Final

from reprise.cluster.trace import Reported
from reprise.harness.checkers.run.abandoned_terms import tails_in
from reprise.harness.checkers.run.episode_effects import (
    ExpectedEffect,
    crashed_at_its_site,
    each_round_struck,
    steps_with,
)
from reprise.harness.planned_fault_names import EventSite
from reprise.nemesis.episodes.event_steps import AFTER_OUTAGE_MS, UNDER_LOAD_MS
from reprise.nemesis.episodes.planned_fault_steps import (
    READY_MS,
    ListedFault,
    PlannedFaultAuthor,
    maintenance_steps,
)
from reprise.nemesis.episodes.planned_faults import FaultTarget, FaultTemplate
from reprise.nemesis.episodes.schedule import Steps

TAIL_MS: Final = 150
"""Each client comes to a write in a burst of this length, and the leader has it as much later."""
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
    """The leader is left with entries that will never be committed, one from each of its clients.
    None writes during the election, so its successor has fewer entries than it has.
    """
    lined_up = ["hold-writes", f"burst {TAIL_MS} {TAIL_MS}"]
    tail = ["cut leader", "release", f"sleep {TAIL_MS}", "hold-writes"]
    return ["restore all", "await-writes 3", *lined_up, *tail, "await-leader"]


def _old_leader_catches_up(author: PlannedFaultAuthor) -> Steps:
    """Its tail gives way to fewer entries or to more, and to a snapshot that ends within the tail
    or after it. The others restart after their snapshot, which ends what they have kept in memory
    for the old leader.
    """
    at_answer = f"arm-event behind {author.stop()} acknowledged"
    writes = ["await-writes 10", "hold-writes"]
    steps = [*_catching_up([at_answer]), *_catching_up([*writes, "kill behind", at_answer])]
    if not author.scope.maintenance:
        return steps
    snapshot = ["await-agreement", *maintenance_steps("others", author.scope.maintenance)]
    snapshot += ["kill others", "restore latest", "await-leader"]
    steps += _catching_up([*snapshot, at_answer])
    if "arm" in author.scope.verbs:
        steps += _catching_up([*snapshot, "arm-disk behind kill after rename '*' 1"])
    return [*steps, *_catching_up([*writes, *snapshot, at_answer])]


def _catching_up(meanwhile: Steps) -> Steps:
    """The last step of `meanwhile` arms the crash of the old leader."""
    crash = ["restore behind", f"await-crash {UNDER_LOAD_MS}"]
    return [*_with_a_tail(), *meanwhile, *crash, *_RESTART]


def _old_leader_in_an_election(author: PlannedFaultAuthor) -> Steps:
    """Its successor is lost, and it meets a follower whose log is shorter, but newer. That one has
    just started and is paused, so that the old leader asks for votes before it does.
    """
    restarted = ["cut leader", "kill others", "restore latest", f"await-ready latest {READY_MS}"]
    meeting = ["pause latest"] if "pause" in author.scope.verbs else []
    meeting += ["restore behind", f"sleep {CANDIDATE_MS}", "restore latest"]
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


def _each_had_a_tail(done: Mapping[str, Any], events: Sequence[Reported]) -> bool:
    """Each round releases the clients once, to give its leader a tail."""
    return each_round_struck(done, events) and tails_in(events) >= steps_with("release", done)


def _each_step_was_met(done: Mapping[str, Any], _events: Sequence[Reported]) -> bool:
    """Maintenance that has worked without its crash has no such step, so nothing was missed."""
    counts = Counter(done["counts"])
    asked = {words[2] for words in map(shlex.split, done["steps"]) if words[0] == "maintain"}
    worked = min((counts[f"maintenance {name}"] for name in asked), default=0)
    return bool(counts["crash points"] + worked >= steps_with("await-crash", done))


def _role(author: PlannedFaultAuthor) -> str:
    """The crash of a follower costs no election."""
    return author.pick("follower", "leader") if author.is_repeat else "follower"


def _fails_over(target: FaultTarget) -> bool:
    scope = target.scope
    return target.is_cluster and scope.fails_over and scope.tells_leader and scope.starts_in_parts


OLD_LEADER: Final[ListedFault] = FaultTemplate(
    name="crash of an old leader",
    applies=_fails_over,
    needs=("cut", "kill", "hold-writes"),
    steps=_old_leader,
    effect=ExpectedEffect("cut", crashed_at_its_site, in_full=_each_had_a_tail),
    cost_s=15,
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
    effect=ExpectedEffect("kill", crashed_at_its_site, in_full=_each_step_was_met),
    cost_s=10,
    at_events=("applied",),
)
