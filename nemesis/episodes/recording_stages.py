"""The script of a recording: a run of a cluster whose file operations are recorded. Pure.

From that record, a search later builds the disks that a crash at any moment could have left, and
tests the recovery from each. So the recording should reach all code that writes files. It consists
of *stages*, such as plain load, restarts, a change of leader or the return of a follower; each is a
list of steps for the nemesis.
"""

from __future__ import annotations

from typing import Final

from reprise.nemesis.episodes.planned_fault_steps import (
    IDLE_MS,
    MISSED_OPERATIONS,
    maintenance_steps,
)
from reprise.nemesis.episodes.program_schedule import upgrade_steps
from reprise.nemesis.episodes.schedule import Scope, Steps

RECORDING_RUN: Final = "life"
"""The stored name of this kind of run."""
STAGE: Final = "stage"
"""The field that names an episode of it."""
UNDER_LOAD: Final = "load"
CRASH_OF_ALL: Final = "restart of all nodes"
"""A real crash, with which the state that is built for the same moment is compared."""
RESTARTS: Final = "three restarts without a write"
CLEAN_STOP: Final = "clean stop"
NEW_LEADER: Final = "change of leader"
NEW_MEMBER: Final = "change of members"
CATCHING_UP: Final = "return of a follower"
UPGRADE, DOWNGRADE = "upgrade", "downgrade"
SITUATIONS: Final = {RESTARTS: "restart", CLEAN_STOP: "restart", CATCHING_UP: CATCHING_UP}
"""What the node of the first fault does in a stage. It may make the same file operations as its
peers, but with another meaning: an install often looks just like a local snapshot.
"""
_MISSING_MS: Final = 15_000
"""A follower must miss enough also where the store or the machine is slow."""


def stages_for(scope: Scope) -> dict[str, Steps]:
    """Return the steps of each stage that `scope` allows. It must allow kills."""
    stages = _of_one_version(scope)
    restart = ["await-calm", "kill all", "await-calm"]
    if steps := upgrade_steps(scope):
        stages[UPGRADE] = [*steps, *restart]
    if steps and "downgrade" in scope.verbs:
        stages[DOWNGRADE] = [*["downgrade all"] * scope.upgrades, *restart]
    return stages


def _of_one_version(scope: Scope) -> dict[str, Steps]:
    away = "cut" if "cut" in scope.verbs else "kill"
    failover = "await-leader" if scope.tells_leader else "await-writes 1"
    back = ["hold-writes", "restore touched", "await-ready touched"]
    stages = {UNDER_LOAD: ["await-writes 5", "burst 100"]}
    if scope.fails_over:  # before the crash, which ends the connections that this leaves hanging
        deposed = [f"{away} leader", failover, "await-writes 5"]
        stages[NEW_LEADER] = [*deposed, *back, "await-agreement", "await-writes 5"]
    stages[CRASH_OF_ALL] = ["kill all", "await-calm"]
    for name in scope.maintenance:
        stages[f"maintenance {name}"] = [
            f"maintain all {name}",
            "burst 20",
            "await-maintenance",
            "await-writes 3",
        ]
    # A node may replay only once it hears from its peers, so it is not compared at once.
    start = ["restore latest", "await-ready latest", f"sleep {IDLE_MS}", "await-agreement"]
    restarts = ["kill follower", *start, "kill latest", *start, "kill latest", *start]
    stages[RESTARTS] = ["hold-clients", *restarts]
    stages[CLEAN_STOP] = ["await-writes 5", "hold-writes", "stop follower", *start]
    if not scope.fails_over:
        return stages
    if "remove" in scope.verbs:
        without = ["hold-writes", "remove follower", failover, "await-writes 5"]
        stages[NEW_MEMBER] = [*without, *back, "await-calm"]
    # This comes last, because each later state would have to read all its writes back.
    missing = [f"{away} follower", failover, *_until_it_needs_a_snapshot(scope)]
    stages[CATCHING_UP] = [*missing, *back, "await-install touched", "await-calm"]
    return stages


def _until_it_needs_a_snapshot(scope: Scope) -> Steps:
    """The others drop what it has missed: in their maintenance, by a timer, and by a restart."""
    steps = ["await-writes 1", f"burst {MISSED_OPERATIONS // 2} {_MISSING_MS}"]
    steps += [*maintenance_steps("others", scope.maintenance), "burst 20"]
    steps += ["hold-writes", f"sleep {2 * IDLE_MS}"]
    restart = ["kill others", "restore latest"] if scope.starts_in_parts else []
    return [*steps, *restart, "await-writes 5"]
