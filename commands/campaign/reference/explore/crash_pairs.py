"""Try every schedule of two crashes of a short run: two nodes, each at any crash point, by a kill
or a power loss.

A run without crashes gives the *steps* of each node: the first passes of its crash points, in
order. A schedule crashes two nodes at one step each; crashed nodes are restarted five times a
second. After the first crash the run differs from the one that gave the steps, so the second may
never be reached; the result says how many schedules crashed both nodes. The seed decides what a
power loss leaves on disk (`commands.campaign.reference.explore.disk_images` tries all
possibilities).

Sources: Jackson's small scope hypothesis; B3 (OSDI 2018), which applies it to crashes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import combinations, product
from typing import Any

import msgspec

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import FAILURE_POINTS, SEGMENT_POINTS
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.worlds.reference.simulator.observed_world import ObservedWorld
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import RunRecord, record_of
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate, simulate_plan
from reprise.harness.checkers.checker import Valid
from reprise.harness.scenario import At, ExactFault, Scenario

NODES = 3
ACTIONS = ("kill", "power")
RESTART_EVERY_S = 0.2
LOAD_S = 1.5
RATE_HZ = 20.0
CALM: dict[str, Any] = {
    "durability": "data",
    "snapshot_threshold": 8,
    "log_entries_kept": 0,
    "loss_percent": 0,
    "duplication_percent": 0,
}
"""Fixed values for options that a seed would draw; snapshots are frequent."""
_BOTH_CRASH = "two crashes in one run"


class CrashPointPass(msgspec.Struct, frozen=True):
    """The `nth` pass of a crash point on one node, counted from the start of the run."""

    node: str
    point: str
    nth: int


class Schedules(msgspec.Struct, frozen=True, kw_only=True):
    """The result. `failed` is the first scenario that is not valid, `failed_number` the number of
    its schedule, from 1.
    """

    nodes: int
    points: tuple[str, ...]
    occurrences: int
    steps: dict[str, int]
    """Node -> number of its steps that were tried."""
    schedules: int
    tried: int
    struck: dict[int, int]
    """Number of crashes that happened (0, 1, 2) -> number of schedules."""
    valid: Valid
    failed: Scenario | None = None
    failed_number: int = 0
    evidence: tuple[dict[str, Any], ...] = ()


class _Counter:
    """Records the steps of each node; see `WorldObserver`."""

    def __init__(self, occurrences: int) -> None:
        self.steps: dict[str, list[CrashPointPass]] = {}
        self._occurrences = occurrences
        self._passed: dict[tuple[str, str], int] = {}

    def passed(self, node: str, group: int, point: str, disk: SimDisk, config: NodeConfig) -> None:
        # A node begins its first segment before any point can be armed.
        if group or point in FAILURE_POINTS or point in SEGMENT_POINTS:
            return
        nth = self._passed[node, point] = self._passed.get((node, point), 0) + 1
        if nth <= self._occurrences:
            self.steps.setdefault(node, []).append(CrashPointPass(node, point, nth))

    def sent(self, group: int, message: Message) -> None:
        """Messages are not needed."""


def small_scope(scenario: Scenario) -> Scenario:
    """Return the short run of `scenario`: same workload, seed, bug and options, but three nodes and
    no faults.
    """
    options = {**CALM, **({"poison": "none"} if scenario.workload == "registry" else {})}
    return msgspec.structs.replace(
        scenario,
        nodes=NODES,
        concurrency=NODES,
        rate=RATE_HZ,
        time_limit_s=LOAD_S,
        nemesis=["none"],
        faults=[],
        options={**options, **scenario.options},
    )


def explore_crashes(
    scenario: Scenario, *, steps: int, occurrences: int, progress: Callable[[int, int, int], None]
) -> Schedules:
    """Try every schedule of two crashes of `small_scope(scenario)` until one is not valid.

    Of each node the first `steps` steps are tried, with at most `occurrences` passes of each crash
    point. `progress` is called with the number of finished schedules, of all schedules, and of
    those that crashed both nodes.
    """
    short = small_scope(scenario)
    scope = _steps(short, occurrences)
    within = {node: of_node[:steps] for node, of_node in sorted(scope.items())}
    schedules = list(_schedules(within))
    fired = {0: 0, 1: 0, 2: 0}
    about: dict[str, Any] = {}
    records: list[RunRecord] = []
    tried = 0
    for tried, crashes in enumerate(schedules, 1):
        faults = _faults(crashes)
        crashing = msgspec.structs.replace(short, nemesis=[], faults=faults)
        results = simulate(crashing).results
        hit = sum(results.facts["crash_points_hit"].values())
        fired[hit] += 1
        covered = (_goal_name(tried), _BOTH_CRASH) if hit == 2 else (_goal_name(tried),)
        records.append(msgspec.structs.replace(record_of(results), goals=covered))
        progress(tried, len(schedules), fired[2])
        if results.valid is not True:
            about = {
                "failed": crashing,
                "failed_number": tried,
                "evidence": tuple(results.evidence),
            }
            break
    points = dict.fromkeys(step.point for of_node in within.values() for step in of_node)
    return Schedules(
        nodes=NODES,
        points=tuple(points),
        occurrences=occurrences,
        steps={node: len(of_node) for node, of_node in within.items()},
        schedules=len(schedules),
        tried=tried,
        struck=fired,
        valid=judge(_goals(len(schedules)), records).valid,
        **about,
    )


def _goals(schedules: int) -> Goals:
    """Each schedule must pass, and one of them must have crashed both nodes."""
    names = [*map(_goal_name, range(1, schedules + 1)), _BOTH_CRASH]
    wanted = [Goal(name, if_missing=f"{name} has not passed") for name in names]
    return Goals(wanted=wanted, all_operations=False)


def _goal_name(number: int) -> str:
    return f"schedule {number}"


def _steps(short: Scenario, occurrences: int) -> dict[str, list[CrashPointPass]]:
    """Run `short` without crashes and return the steps of each node, in order."""
    counter = _Counter(occurrences)
    tape = Tape(short.seed)
    simulate_plan(make_plan(short, tape), tape, make_world=partial(ObservedWorld, watcher=counter))
    return counter.steps


def _schedules(
    within: dict[str, list[CrashPointPass]],
) -> Iterator[tuple[tuple[CrashPointPass, str], tuple[CrashPointPass, str]]]:
    for first, second in combinations(within, 2):
        yield from product(product(within[first], ACTIONS), product(within[second], ACTIONS))


def _faults(crashes: tuple[tuple[CrashPointPass, str], ...]) -> list[ExactFault]:
    """Return the faults of a schedule: both crash points are armed at once, and crashed nodes
    restarted until the load ends.
    """
    armed = [
        ExactFault(
            f="arm",
            targets=[step.node],
            value={"point": step.point, "action": action, "nth": step.nth},
            when=At(time_s=0.0),
        )
        for step, action in crashes
    ]
    moments = [
        round(RESTART_EVERY_S * number, 3) for number in range(1, int(LOAD_S / RESTART_EVERY_S) + 1)
    ]
    starts = [ExactFault(f="start", targets=["down"], when=At(time_s=at_s)) for at_s in moments]
    return [*armed, *starts]
