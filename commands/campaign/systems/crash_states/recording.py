"""`ClusterRecording`: one run of a cluster with all file operations of its nodes, its history and
its trace. Crash states, the disks that a crash at some moment could leave, are built from it.

A recording goes through *stages*, such as a failover or a change of members. The methods say what
held at a given time: the stage, the members, their versions. Pure. All times count from the start
of the load.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from itertools import pairwise
from typing import Final

import msgspec

from reprise.cluster.ledger import legible
from reprise.cluster.trace import Event, Fault, Repaired, Reported, Started, Stopped, VersionStarted
from reprise.cluster.worlds.disks.crash_images.complete_times import (
    complete_times,
    latest_within,
    mapped_changes,
)
from reprise.cluster.worlds.disks.crash_images.old_files import OldFiles
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.file_kinds import kind_of_path
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.disks.mounted.stream import Streamed
from reprise.cluster.worlds.disks.recorded_operations import SYNCS, UNSEEN, FileRecording
from reprise.cluster.worlds.disks.shared_store import SharedStore
from reprise.cluster.worlds.disks.written_files import IN_FOLDER
from reprise.cluster.worlds.log_times import LogTimes
from reprise.cluster.worlds.system.recorded_world import Setup
from reprise.cluster.worlds.system.resumed_world import Membership
from reprise.commands.campaign.judge.run_record import CauseAndAcceptance
from reprise.commands.campaign.project.keeping import UsedFiles
from reprise.commands.campaign.systems.options import name_rule
from reprise.harness.checkers.run.episode_facts import DOWNGRADED, INSTALLED, UPGRADED
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import Scenario
from reprise.nemesis.episodes.episode_state import STUCK
from reprise.nemesis.episodes.recording_stages import CATCHING_UP, NEW_MEMBER, STAGE, UNDER_LOAD

_EFFECTS: Final = ("maintenance ", "members removed", "writes without a node", UPGRADED, DOWNGRADED)
"""The counts of an episode that show that it has done its job."""


class RecordingStage(msgspec.Struct, frozen=True):
    """An episode that has come to its end. Its first fault has hit `node`."""

    name: str
    begin_ns: int
    end_ns: int
    node: str = ""
    effects: tuple[str, ...] = ()


class RecordedLog(msgspec.Struct, frozen=True):
    """What a node has logged, and when."""

    text: bytes
    times: LogTimes


class ClusterRecording(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """One recorded run. `disks` has the file operations of each node; `RecordedWorld` and
    `Observed` explain most other fields.
    """

    scenario: Scenario
    disks: dict[str, Streamed]
    folders: dict[str, Streamed] = {}
    store: SharedStore | None = None
    old_of_disks: dict[str, OldFiles] = {}
    old_of_folders: dict[str, OldFiles] = {}
    history: list[Operation]
    trace: list[Event]
    raft_events: list[Reported] = []
    stages: list[RecordingStage]
    """As far as all disks were recorded, and no node was stuck."""
    setups: list[Setup]
    logs: dict[str, RecordedLog]
    boot_ids: dict[str, str]
    home: str
    methods: list[str]
    program: str
    first_start_ns: int
    obstacle: str = ""
    rounds: list[Span] = []
    """See `Writeback`."""
    versions_after_crashes: tuple[str, ...] = ()
    """The versions of its system, if that has `System.upgrades_after_crash`."""
    used: UsedFiles = UsedFiles()
    causes: frozenset[CauseAndAcceptance] = frozenset()
    """The causes that the recorded run itself has shown."""

    def dropped_stages(self) -> dict[str, str]:
        """Return the stages of its scenario that are not among `stages`, each with the reason."""
        recorded = {stage.name for stage in self.stages}
        planned = [fault.value.get(STAGE) for fault in self.scenario.faults]
        dropped = [name for name in planned if name and name not in recorded]
        reasons = [
            *(f"{node} {disk.cut.reason}" for node, disk in self.disks.items() if disk.cut.reason),
            *(f"{event.node} was repaired" for event in self.trace if isinstance(event, Repaired)),
            *(f"the nodes did not recover in the stage {name!r}" for name in dropped),
        ]
        return dict.fromkeys(dropped, next(iter(reasons), ""))

    def stage_at(self, time_ns: int) -> RecordingStage | None:
        """Return the stage that is under way."""
        return next(
            (stage for stage in self.stages if stage.begin_ns <= time_ns < stage.end_ns), None
        )

    def replayed_disks(self) -> dict[str, ReplayedDisk]:
        """Return the disks at their beginning."""
        rules = {"ext4": name_rule(self.scenario) == "ext4", "zeros": self.scenario.zeros}
        return {
            node: ReplayedDisk(disk.recording, disk.read, old=self.old_of_disks.get(node), **rules)
            for node, disk in self.disks.items()
        }

    def mapped_file(self) -> str:
        """Return a file that was written through memory, if no kill at all can be built for it."""
        whole = (self.stages[0].begin_ns, self.stages[-1].end_ns) if self.stages else None
        has_kills = whole is None or latest_within(self._complete_times, whole) is not None
        return "" if has_kills else self._mapped_files[0]

    def why_no_kill(self) -> str:
        """Return the reason, and advice, for a moment without a `kill_time`."""
        first, *others = self._mapped_files
        if not others:
            advice = "if it holds no data, name it in files_without_data"
            return f"{first} is written through memory ({advice})"
        second = others[0] if len(others) == 1 else f"{len(others)} other files"
        advice = "name those that hold no data in files_without_data"
        return f"{first} and {second} are written through memory ({advice})"

    def kill_time(self, node: str, change: int) -> int | None:
        """Return when to kill all nodes just before the operation `change` of `node`; None if their
        mapped files are not known then.

        A write through memory was made at some time before its disk saw it. So any time will do
        that lies between the same two other changes.
        """
        operations = self.disks[node].recording.operations
        wanted_ns = operations[change].at_ns - 1
        if latest_within(self._complete_times, (wanted_ns, wanted_ns)) is not None:
            return wanted_ns

        def time_of_next_change(indexes: range, limit_ns: int) -> int:
            for operation in (operations[index] for index in indexes):
                if operation.kind not in (*SYNCS, *UNSEEN) and not (
                    operation.mapped and operation.kind == "write"
                ):
                    return operation.at_ns
            return limit_ns

        stage = self.stage_at(wanted_ns)
        assert stage is not None
        first_ns = max(time_of_next_change(range(change)[::-1], stage.begin_ns), stage.begin_ns)
        end_ns = min(
            time_of_next_change(range(change, len(operations)), stage.end_ns), stage.end_ns
        )
        earlier = latest_within(self._complete_times, (first_ns, wanted_ns))
        later = latest_within(self._complete_times, (wanted_ns, end_ns - 1))
        return later if earlier is None else earlier

    def data_in_folder(self) -> str:
        """Return a file beside its disk that a node syncs while it only serves its clients."""
        load = next((stage for stage in self.stages if stage.name == UNDER_LOAD), None)
        for folder in self.folders.values() if load else ():
            for operation in folder.recording.operations:
                if (
                    operation.kind == "fsync"
                    and operation.path
                    and self.stage_at(operation.at_ns) is load
                ):
                    return IN_FOLDER + kind_of_path(legible(operation.path))
        return ""

    def _recordings(self) -> list[FileRecording]:
        return [disk.recording for disk in (*self.disks.values(), *self.folders.values())]

    @cached_property
    def _complete_times(self) -> list[Span]:
        return complete_times(self._recordings(), self.rounds)

    @cached_property
    def _mapped_files(self) -> list[str]:
        """Return the kinds of the files that were written through memory, the busiest first."""
        changes = (
            change for recording in self._recordings() for change in mapped_changes(recording)
        )
        kinds = Counter(kind_of_path(legible(change.path)) for change in changes if change.path)
        return [kind for kind, _ in kinds.most_common()] or ["a removed file"]

    def last_event(self, node: str, time_ns: int) -> Started | Stopped | None:
        """Return the newest start or end of a process of `node`."""
        for event in reversed(self.trace):
            is_earlier = event.at_ns <= time_ns
            if is_earlier and event.node == node and isinstance(event, Started | Stopped):
                return event
        return None

    def membership(self, node: str, time_ns: int) -> Membership:
        """Only the cluster knows when a change takes effect, so it lasts for its whole stage."""
        stage = self.stage_at(time_ns)
        if stage is None or (stage.name, stage.node) != (NEW_MEMBER, node):
            return "member"
        return "changing" if isinstance(self.last_event(node, time_ns), Started) else "out"

    def version(self, node: str, time_ns: int) -> str:
        """Return the version that `node` has started last; ``""`` if the system has only one."""
        starts = (
            event
            for event in self.trace
            if isinstance(event, VersionStarted) and event.node == node
        )
        return ["", *(start.version for start in starts if start.at_ns <= time_ns)][-1]

    def version_after_crash(self, time_ns: int) -> str:
        """Return the next version, if it must start on a crash at this time; else ``""``."""
        running = {self.version(node, time_ns) for node in self.disks}
        pairs = pairwise(self.versions_after_crashes)
        return next((new for old, new in pairs if running == {old}), "")

    def has_rejoined(self, node: str, time_ns: int) -> bool:
        """See `Node.rejoined`."""
        faults = (
            event for event in self.trace if isinstance(event, Fault) and event.at_ns <= time_ns
        )
        return any(
            fault.node == node and fault.action in ("add-learner", "add") for fault in faults
        )


def stages_in(
    history: Sequence[Operation], trace: Sequence[Event], cut_ns: int
) -> list[RecordingStage]:
    """Return the stages that have ended well before `cut_ns`.

    None counts from a repair on: what an operator does to the files is not the program's work.
    """
    cut_ns = min([cut_ns, *(event.at_ns for event in trace if isinstance(event, Repaired))])
    events = [event for event in history if event.process == NEMESIS]
    stages = []
    for begun, ended in zip(events[::2], events[1::2], strict=False):
        done = ended.value or {}
        if STAGE not in done:
            continue
        if ended.time_ns > cut_ns or "counts" not in done or any(map(done.get, STUCK)):
            break
        node = "".join(done["nodes"][:1])
        wanted = INSTALLED if done[STAGE] == CATCHING_UP else _EFFECTS
        effects = tuple(name for name in done["counts"] if name.startswith(wanted))
        stages.append(RecordingStage(done[STAGE], begun.time_ns, ended.time_ns, node, effects))
    return stages
