"""Build a *crash state*: what a crash of all nodes leaves at one moment of a recorded run. A kill
keeps all that was written, and a power loss drops all or a part of what was not synced. A later run
starts the nodes on that state. Pure.

Disks, history and trace are all cut at the same time. One node's older disk beside the newer ones
of its peers would be a rollback, which no store has to survive.
"""

from __future__ import annotations

import signal
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from reprise.cluster.ledger import legible
from reprise.cluster.raft_lines import may_have_events, without_events
from reprise.cluster.trace import Event, Started, Stopped, WorkLost, ZerosLeft
from reprise.cluster.worlds.disks.crash_images.crash_states import further_states, partial_losses
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage, CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.recorded_operations import SYNCS, UNSEEN
from reprise.cluster.worlds.disks.shared_store import SharedStore
from reprise.cluster.worlds.hosts.namespaces.recorded_folder import PASSED_ON
from reprise.cluster.worlds.system.resumed_world import CrashedCluster, CrashedNode
from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    CRASH_STATE,
    AttemptKind,
    CauseAndAcceptance,
)
from reprise.commands.campaign.project.keeping import UsedFiles
from reprise.commands.campaign.systems.crash_states.crash_variants import (
    CONTINUED,
    ZEROS,
    CrashVariant,
)
from reprise.commands.campaign.systems.crash_states.moments import CrashMoment, Step, steps_by_node
from reprise.commands.campaign.systems.crash_states.places import nodes_at
from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording, RecordedLog
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.cluster_states import (
    CONTINUED_RUN,
    UPGRADE_AFTER_CRASH,
    AroundCrash,
    ClusterCrash,
    Loss,
)
from reprise.harness.records.crash_windows import CrashPlaces
from reprise.harness.scenario import Scenario
from reprise.workloads.resuming import cut_history

_SHOWN: Final = 5
"""So many operations of each node are kept on either side of the crash."""
_LOG_BYTES_WITH_EVENTS: Final = 65_536
"""How far back the lines for people are looked for among the events of a Raft store."""
_LOG_BYTES: Final = 8192


class PlannedCrash(NamedTuple):
    """A crash to be built. A partial loss hits `node`, and `draw` says which one: among those
    that leave `zeros`, or among the others.
    """

    at_ns: int
    node: str
    stage: str
    kind: str
    loss: Loss
    draw: int = 0
    zeros: bool = False
    is_continued: bool = False
    upgrade: str = ""


class ClusterState(msgspec.Struct, frozen=True, kw_only=True):
    """All that a run needs to go on from a crash."""

    crash: ClusterCrash
    cluster: CrashedCluster
    history: list[Operation]
    store: SharedStore | None = None
    """That of its recording. Without one, its images have all their bytes."""
    places: CrashPlaces | None = None
    """None if it was read from a stored run."""

    @property
    def digest(self) -> int:
        """Equal for states with the same files, boots, members and answers, within one process."""
        nodes = self.cluster.nodes.values()
        parts = [
            (node.disk.digest, node.folder.digest, len(node.given), node.boot_id, node.membership)
            for node in nodes
        ]
        answers = sum(event.type == "ok" for event in self.history)
        return hash((*parts, *(node.version for node in nodes), answers, self.crash.second_life))


class StateOrder(msgspec.Struct, frozen=True, eq=False):
    """One state to try. Its `scenario` is the test of a fix, should it fail."""

    state: ClusterState
    scenario: Scenario
    used: UsedFiles = UsedFiles()
    inherited: frozenset[CauseAndAcceptance] = frozenset()
    """The causes of its recording."""
    goals: tuple[str, ...] = ()

    @property
    def kind(self) -> AttemptKind:
        """Which kind of attempt it makes."""
        return CONTROL if self.state.crash.kind == CONTROL else CRASH_STATE

    @property
    def cost(self) -> float:
        """See `CrashVariant`."""
        return CONTINUED.cost if self.state.crash.second_life else 1.0


def crash_at(
    recording: ClusterRecording,
    moment: CrashMoment,
    kind: str,
    variant: CrashVariant,
    draw: int = 0,
) -> PlannedCrash:
    """Return a crash as late in `moment` as can be, since most was acknowledged by then. A power
    loss comes before one of its syncs, if it has any.
    """
    stage = next(stage for stage in recording.stages if stage.name == moment.stage)
    operations = recording.disks[moment.node].recording.operations
    syncs = [
        operation for operation in operations[moment.first : moment.last] if operation.kind in SYNCS
    ]
    times_ns = [sync.at_ns - 1 for sync in syncs if sync.at_ns > stage.begin_ns]
    times_ns = times_ns or [operations[moment.last].at_ns - 1]
    at_ns: int | None = times_ns[draw % len(times_ns)]
    if variant.loss == "kill":
        at_ns = recording.kill_time(moment.node, moment.last)
    assert at_ns is not None
    crash = PlannedCrash(at_ns, moment.node, moment.stage, kind, variant.loss, draw)
    upgrade = recording.version_after_crash(at_ns) if variant.name == UPGRADE_AFTER_CRASH else ""
    return crash._replace(
        zeros=variant == ZEROS, is_continued=variant.name == CONTINUED_RUN, upgrade=upgrade
    )


def build_states(
    recording: ClusterRecording, crashes: Sequence[PlannedCrash]
) -> list[ClusterState]:
    """Return the state of each crash. One pass builds all, since disks are slow to go back."""
    disks = recording.replayed_disks()
    folders = {
        node: ReplayedDisk(
            folder.recording, folder.read, ext4=True, old=recording.old_of_folders.get(node)
        )
        for node, folder in recording.folders.items()
    }
    steps = steps_by_node(recording)
    built = {crash: _state(recording, disks, folders, steps, crash) for crash in sorted(crashes)}
    return [built[crash] for crash in crashes]


def _state(
    recording: ClusterRecording,
    disks: Mapping[str, ReplayedDisk],
    folders: Mapping[str, ReplayedDisk],
    steps: Mapping[str, Sequence[Step]],
    crash: PlannedCrash,
) -> ClusterState:
    at_ns = crash.at_ns
    losses = _losses(disks, crash)
    images = {node: image_of(disk, losses[node]).copy() for node, disk in disks.items()}
    crash_record = ClusterCrash(
        node=crash.node,
        at_ns=at_ns,
        stage=crash.stage,
        kind=crash.kind,
        loss=crash.loss,
        second_life=crash.is_continued,
        upgrade=crash.upgrade,
        operations={node: _around(disk, images[node]) for node, disk in disks.items()},
    )
    trace = [event for event in recording.trace if event.at_ns <= at_ns]
    for node, disk in disks.items():
        if last := recording.last_event(node, at_ns):
            trace += _events(last, crash_record, disk, images[node], losses[node])
    setup = next(setup for setup in reversed(recording.setups) if setup.at_ns <= at_ns)
    nodes = {
        node: CrashedNode(
            disk=image,
            folder=_folder_at(folders[node], at_ns) if folders else setup.folders[node],
            log=_last_lines(recording.logs[node], at_ns) if node in recording.logs else "",
            boot_id=recording.boot_ids[node] if crash.loss == "kill" else "",
            membership=recording.membership(node, at_ns),
            has_rejoined=recording.has_rejoined(node, at_ns),
            version=crash.upgrade or recording.version(node, at_ns),
        ).without_given(setup.given.get(node, {}))
        for node, image in images.items()
    }
    printed = bisect_right(recording.raft_events, at_ns, key=lambda event: event.at_ns)
    cluster = CrashedCluster(
        at_ns=at_ns,
        nodes=nodes,
        trace=trace,
        raft_events=recording.raft_events[:printed],
        home=recording.home,
        addresses=setup.addresses,
        attributes=setup.attributes,
        methods=recording.methods,
        program=recording.program,
        first_start_ns=recording.first_start_ns,
    )
    f, value = "kill" if crash.loss == "kill" else "power-loss", {"targets": [*nodes]}
    fault = Operation(time_ns=at_ns, process=NEMESIS, type="info", f=f, value=value)
    ended = replace(fault, value={**value, "nodes": [*nodes]})
    history = [*cut_history(recording.history, at_ns), fault, ended]
    # If nothing else tells which node has caused a failure, it is the one that was aimed at.
    aimed_first = {crash.node: steps[crash.node], **steps}
    places = CrashPlaces(crash.stage, crash.loss, nodes_at(recording, aimed_first, at_ns))
    return ClusterState(
        crash=crash_record, cluster=cluster, history=history, store=recording.store, places=places
    )


def _losses(disks: Mapping[str, ReplayedDisk], crash: PlannedCrash) -> dict[str, CrashState]:
    """A partial loss that its node cannot have is a whole one, which has the same digest."""
    for disk in disks.values():
        disk.seek(bisect_right(disk.operations, crash.at_ns, key=lambda operation: operation.at_ns))
    nothing_lost = {node: CrashState(disk.point) for node, disk in disks.items()}
    if crash.loss == "kill":
        return nothing_lost
    if crash.loss == "partial loss" and (parts := _partial_losses(disks[crash.node], crash)):
        return nothing_lost | {crash.node: parts[crash.draw % len(parts)]}
    return {node: CrashState(disk.point, tuple(disk.unsynced())) for node, disk in disks.items()}


def _partial_losses(disk: ReplayedDisk, crash: PlannedCrash) -> list[CrashState]:
    """Return those with zeros, the most first; or else the torn writes, or else the other ones."""
    points, unsynced = [disk.point], {*disk.unsynced()}
    states = [state for _, state in (*partial_losses(disk, points), *further_states(disk, points))]
    if crash.zeros:
        return sorted(
            (state for state in states if state.zeroed), key=lambda state: -len(state.zeroed)
        )
    states = [state for state in states if state.lost and not state.zeroed]
    return [state for state in states if state.part] or [
        state for state in states if {*state.lost} < unsynced
    ]


def _folder_at(folder: ReplayedDisk, at_ns: int) -> CrashImage:
    """No power loss reaches it, as in a real run."""
    point = bisect_right(folder.operations, at_ns, key=lambda operation: operation.at_ns)
    image = image_of(folder, CrashState(point)).copy()
    for name in PASSED_ON:
        for entries in (image.folders, image.links, image.modified_ns, image.owners):
            entries.pop(name, None)
    return image


def _around(disk: ReplayedDisk, image: CrashImage) -> AroundCrash:
    def words(indexes: Iterable[int]) -> list[str]:
        operations = (disk.operations[index] for index in indexes)
        return [
            *islice(
                (operation.description for operation in operations if operation.kind not in UNSEEN),
                _SHOWN,
            )
        ]

    return AroundCrash(
        before=words(reversed(range(disk.recording.start, disk.point)))[::-1],
        after=words(range(disk.point, len(disk.operations))),
        lost=words(sorted(image.undone)),
        lost_count=len(image.undone),
    )


def _events(
    last: Started | Stopped,
    crash: ClusterCrash,
    disk: ReplayedDisk,
    image: CrashImage,
    loss: CrashState,
) -> Iterator[Event]:
    """Yield what the trace of a real crash has about the node whose `last` event this is."""
    who: dict[str, Any] = {"at_ns": crash.at_ns, "node": last.node, "incarnation": last.incarnation}
    if isinstance(last, Started):
        cause = "kill" if crash.loss == "kill" else "power"
        message = crash.place if last.node == crash.node else ""
        yield Stopped(**who, cause=cause, exit_code=-signal.SIGKILL.value, message=message)
    spans: dict[str, tuple[int, int]] = {}
    names: dict[str, None] = {}
    for operation in (disk.operations[index] for index in image.undone):
        path, end = legible(operation.path), operation.offset + operation.length
        if operation.kind not in ("write", "truncate"):
            names[path] = None
        elif path:
            first, old_end = spans.get(path, (operation.offset, end))
            spans[path] = min(first, operation.offset), max(old_end, end)
    if spans or names:
        files = tuple((path, *span) for path, span in spans.items())
        yield WorkLost(**who, files=files, names=tuple(names))
    if zeroed := dict.fromkeys(legible(disk.operations[index].path) for index in loss.zeroed):
        yield ZerosLeft(**who, files=tuple(zeroed))


def _last_lines(log: RecordedLog, at_ns: int) -> str:
    end = [*log.times.offsets, log.times.size][bisect_right(log.times.times_ns, at_ns)]
    has_events = may_have_events(log.text[max(0, end - _LOG_BYTES) : end])
    size = _LOG_BYTES_WITH_EVENTS if has_events else _LOG_BYTES
    text = log.text[max(0, end - size) : end].decode(errors="replace")
    text = text[text.find("\n") + 1 if end > size else 0 : text.rfind("\n") + 1]
    text = without_events(text) if has_events else text
    return text[text.find("\n", -_LOG_BYTES) + 1 :] if len(text) > _LOG_BYTES else text
