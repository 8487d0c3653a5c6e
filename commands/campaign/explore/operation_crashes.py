"""Crash one node of a system at every operation on its disk, and start it again.

One recorded run gives the operations: those of its first start, or those under a load. The node
then starts on the image of each crash state. It must serve again, with every acknowledged write.
"""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from operator import length_hint
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.ledger import legible
from reprise.cluster.systems.secrets_around import secrets_of_system
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.disks.crash_images.crash_states import (
    all_or_nothing,
    crash_points,
    further_states,
    partial_losses,
)
from reprise.cluster.worlds.disks.crash_images.image_files import opened_disk, write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.mounted.power_disk import NameRule
from reprise.cluster.worlds.disks.recorded_operations import UNSEEN, FileRecording
from reprise.cluster.worlds.disks.recording.source_lines import SourceLines
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts
from reprise.cluster.worlds.masked_folder import OF_A_RUN, masking
from reprise.cluster.worlds.real_time.blocking_work import BlockingWork
from reprise.cluster.worlds.system.client_programs import end_clients
from reprise.cluster.worlds.world import DiskCrash
from reprise.commands.campaign.explore.callers import Callers
from reprise.commands.campaign.explore.cause_stories import CauseStories
from reprise.commands.campaign.explore.causes import find_causes
from reprise.commands.campaign.explore.checked_states import CheckedStates
from reprise.commands.campaign.explore.single_node import NodeRecording, SingleNode
from reprise.commands.campaign.explore.symptom import Symptom
from reprise.commands.campaign.judge.checked_disks import judge_disks
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.run.disk_control import not_on_disks
from reprise.harness.checkers.run.disk_differences import describe_refusals
from reprise.harness.records.crash_causes import CrashCause

KINDS = ("write", "fsync", "rename")
"""Operations at which a node of a running cluster is crashed, and that results count."""
PARTIAL_LOSSES_S = 120.0
"""Without a budget: the time for torn writes and single losses, which come after all kills and
losses of everything. A large server has tens of thousands of them.
"""
CAUSES_S = 30.0
"""How long failures are reduced to their causes."""
_AS_DISK_OPERATION = {
    "symlink": "create",
    "sync": "fsync",
    "exchange": "rename",
    "collapse": "truncate",
    "insert": "truncate",
}


class CrashFinding(msgspec.Struct, frozen=True):
    """What was wrong after a crash, and the folder with the node's log and disk."""

    crash: DiskCrash
    path: str
    what: str
    folder: str


class OperationCrashes(msgspec.Struct, frozen=True, kw_only=True):
    """What was covered. `operations` counts by kind what the run without crashes did, and `crashes`
    those that had their turn.
    """

    valid: Valid
    operations: dict[str, int]
    crashes: int
    struck: int
    """Crashes whose operation came again; of a single node all."""
    start_s: float
    """How long the first start took."""
    findings: list[CrashFinding]
    left_out: int = 0
    """Crashes for which the limit or the budget left no time; some may leave the same disk."""
    unknown: list[str] = []
    """Why runs with crashes had no verdict."""
    no_rename_in_s: float = 0.0
    """How long a cluster was recorded without renaming a file, as a snapshot would; 0: it did."""
    tried: dict[str, int] = {}
    """The crash states of a single node by kind ..."""
    causes: list[CrashCause] = []
    """... and the causes of its findings."""
    zeros: bool = False
    """Whether a power loss could keep the new length of a file without its new bytes."""


class Bounds(msgspec.Struct, frozen=True, kw_only=True):
    """Which crashes of a single node are tried."""

    power: bool
    only: DiskCrash | None = None
    crashes_max: int | None = None
    budget_s: float = math.inf
    """With a budget, `further_states` get what is left of it."""


def crashes_of(
    recording: FileRecording, since_ns: int, *, power: bool
) -> dict[int, tuple[DiskCrash, str]]:
    """Return the points of crashes from a time on, each named by the next operation and its path.

    Operations are counted by kind from that time; after the last one, a crash is named by that.
    """
    seen: Counter[str] = Counter()
    named: dict[int, tuple[DiskCrash, str]] = {}
    for index, operation in enumerate(recording.operations):
        counts = index >= recording.start and operation.at_ns >= since_ns
        if counts and operation.kind not in (*UNSEEN, "output"):
            kind: Any = _AS_DISK_OPERATION.get(operation.kind, operation.kind)
            seen[kind] += 1
            named[index] = DiskCrash(kind, number=seen[kind], power=power), legible(operation.path)
    if not named:
        return {}
    crashes, points = {}, set(crash_points(recording))
    last, path = named[max(named)]
    following = msgspec.structs.replace(last, after=True), path
    for point in range(len(recording.operations), min(named) - 1, -1):
        following = named.get(point, following)
        if point in points or point == min(named):
            crashes[point] = following
    return dict(reversed(crashes.items()))


def explore_system(
    system: System,
    folder: Path,
    bounds: Bounds,
    *,
    load: bool,
    name_rule: NameRule,
    zeros: bool = True,
    progress: Callable[[int, int, int], None],
) -> OperationCrashes:
    """Explore one node of `system`; `folder` is a new folder for its files.

    `progress` gets the crashes done, all crashes and the findings. Raises WorldFailed if the system
    does not even start without crashes, or UserMistake if it may need its other nodes.
    """
    hosts = IsolatedHosts(["n1"], folder, name_rule=name_rule)

    def work(loop: BlockingWork, undo: ExitStack) -> OperationCrashes:
        undo.callback(hosts.close)
        loop.wait_for(hosts.open())
        undo.callback(end_clients, system)
        end_s = time.monotonic() + bounds.budget_s
        node = SingleNode(system, hosts.hosts["n1"], load=load, secrets=secrets)
        undo.callback((folder / "recording").unlink, missing_ok=True)
        recorded = loop.wait_for(node.record(folder / "recording"))
        disk = undo.enter_context(
            opened_disk(recorded.recording, ext4=name_rule == "ext4", zeros=zeros)
        )

        def check(states: Iterator[CrashState]) -> Iterator[tuple[CrashState, Symptom | None]]:
            for state in states:
                yield state, loop.wait_for(node.check(image_of(disk, state), disk.output))

        end = CrashState(len(disk.operations))
        if problem := loop.wait_for(node.check(image_of(disk, end), b"")):
            raise WorldFailed(f"without any fault but a kill at the end, the node {problem.text}")
        # The disk control: on the disk from before the first write, the writes must be missing.
        whole_output = disk.output
        unwritten = image_of(disk, CrashState(recorded.recording.start))
        is_on_disk = not load or loop.wait_for(node.check(unwritten, whole_output)) is not None
        exploring = _Exploring(CheckedStates(disk, check), recorded, bounds, load=load)
        found = exploring.explore(end_s, folder / "findings", progress)
        refused = loop.wait_for(hosts.hosts["n1"].disk_differences())
        return _judged(found, refused, is_on_disk=is_on_disk)

    with masking(folder, secrets_of_system(system), (*OF_A_RUN, "findings")) as secrets:
        return BlockingWork().carry_out(work)


def _judged(
    found: OperationCrashes, refused: Sequence[str], *, is_on_disk: bool
) -> OperationCrashes:
    """Return `found` with its verdict. The disk has `refused` these calls, unlike ext4."""
    gaps = found.unknown
    if not (is_on_disk or found.findings):
        gaps = [not_on_disks("the node had every acknowledged write"), *gaps]
    doubt = ""
    if refused:
        doubt = f"{describe_refusals({'n1': refused})}, and the findings may follow from that"
    verdict = judge_disks(has_failure=bool(found.findings), gaps=gaps, disk_doubt=doubt)
    return msgspec.structs.replace(found, valid=verdict.valid, unknown=verdict.reasons)


class _Exploring:
    """Tries the states of one recording within the bounds, and stores the findings."""

    def __init__(
        self, checked: CheckedStates, recorded: NodeRecording, bounds: Bounds, *, load: bool
    ) -> None:
        self._checked, self._disk, self._bounds = checked, checked.disk, bounds
        self._start_s = recorded.start_s
        self._named = crashes_of(recorded.recording, recorded.ready_ns * load, power=bounds.power)

    def explore(
        self,
        end_s: float,
        findings: Path,
        progress: Callable[[int, int, int], None],
    ) -> OperationCrashes:
        """Return what was tried and found. It has no verdict yet."""
        checked, disk, bounds = self._checked, self._disk, self._bounds
        only = bounds.only and (bounds.only.operation, bounds.only.number)
        points = [
            point
            for point, (crash, _) in self._named.items()
            if only in (None, (crash.operation, crash.number))
        ]
        whole = checked.count_different(all_or_nothing(disk, points, power=bounds.power))
        partial = [*partial_losses(disk, points)] if bounds.power else []
        waiting = iter(partial)

        def go_on() -> bool:
            done = checked.tried.total()
            every = max(whole, done) + length_hint(waiting)
            progress(done, min(every, bounds.crashes_max or every), len(checked.failures))
            return done != bounds.crashes_max and time.monotonic() < end_s

        complete = checked.try_all(all_or_nothing(disk, points, power=bounds.power), go_on)
        has_budget = bounds.budget_s < math.inf
        end_s = end_s if has_budget else time.monotonic() + PARTIAL_LOSSES_S
        left_out = whole - checked.tried.total() + len(partial)
        if complete:
            complete = checked.try_all(waiting, go_on)
            left_out = 0 if complete else length_hint(waiting) + 1
        if complete and bounds.power and has_budget:
            checked.try_all(further_states(disk, points), go_on)
        done = checked.tried.total()
        late = has_budget and not complete and done != bounds.crashes_max
        what = "single losses" if bounds.power else "kills"
        gaps = [f"the budget ended before all {what} were tried"] if late else []
        found = self._findings(findings)
        causes = self._causes(findings.parent)
        done = checked.tried.total()  # reducing may have met further failures
        crashes = {crash for crash, _ in self._named.values() if not crash.after}
        counts = Counter(crash.operation for crash in crashes)
        if not (done or gaps):
            gaps = ["no crash state was tried"]
        return OperationCrashes(
            valid="unknown",
            operations={kind: counts[kind] for kind in KINDS},  # type: ignore[index]  # they are such
            crashes=done,
            struck=done,
            left_out=left_out,
            start_s=self._start_s,
            findings=found,
            unknown=gaps,
            tried=dict(checked.tried),
            causes=causes,
            zeros=disk.zeros,
        )

    def _findings(self, folder: Path) -> list[CrashFinding]:
        """Keep the first state that has failed before each operation."""
        found: dict[tuple[str, int], CrashFinding] = {}
        for state, symptom in sorted(self._checked.failures, key=lambda failure: failure[0].point):
            crash, path = self._named[state.point]
            if (key := (crash.operation, crash.number)) not in found:
                kept = _keep(
                    self._disk, state, symptom.log, folder / f"{crash.operation}-{crash.number}"
                )
                found[key] = CrashFinding(crash, path, symptom.text, kept)
        return [*found.values()]

    def _causes(self, folder: Path) -> list[CrashCause]:
        recording = self._disk.recording
        callers = Callers(recording, SourceLines(recording.stacks).of)
        stories, end_s = CauseStories(self._disk, callers), time.monotonic() + CAUSES_S
        causes = []
        for reduced in find_causes(
            self._checked, stories.kind_of, lambda: time.monotonic() < end_s
        ):
            causes.append(cause := stories.cause(reduced))
            cause.before_first_output = False  # the phase says that
            cause.image = _keep(
                self._disk, reduced.state, reduced.symptom.log, folder / f"cause-{len(causes)}"
            )
        return causes


def _keep(disk: ReplayedDisk, state: CrashState, log: str, folder: Path) -> str:
    """Store the image of `state` and the log of the node that has started on it."""
    (folder / "data").mkdir(parents=True)
    write_image(image_of(disk, state), str(folder / "data"))
    (folder / "node.log").write_text(f"{log}\n", encoding="utf-8")
    return str(folder)
