"""Find the moments of a recorded run at which all nodes may be crashed, and sort them into kinds,
so that a search needs to try only one moment of each kind. Pure.

A moment lies between two changes that one node makes to its files. Most changes are *routine*:
writes to a file that is written all the time, such as the log. The others are the *steps* of
something rarer, such as a snapshot.

Moments are of one kind if they lie between the same two steps, after the same change of a name, and
in the same situation. Of the routine writes in between, only their presence counts. Otherwise a
second thread would multiply the kinds.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final, Literal, NamedTuple

from reprise.cluster.ledger import legible
from reprise.cluster.trace import Started
from reprise.cluster.worlds.disks.file_kinds import kind_of_path
from reprise.cluster.worlds.disks.recorded_operations import SYNCS, UNSEEN, FileOperation
from reprise.commands.campaign.systems.crash_states.recording import (
    ClusterRecording,
    RecordingStage,
)
from reprise.nemesis.episodes.random_names import kinds_of_random_names
from reprise.nemesis.episodes.recording_stages import CATCHING_UP, SITUATIONS, UNDER_LOAD

_SLOT_NS: Final = 20_000_000
_ROUTINE_SLOTS: Final = 8
"""Writes are routine if one file of their kind gets them in so many slots of time."""
_NEAR_NS: Final = 100_000_000
"""Steps that lie further apart are taken for parts of different work."""
_RANDOM_NAMES_MIN: Final = 10
_OF_CONTENT: Final = ("write", "truncate")


class CrashMoment(NamedTuple):
    """The time after the operation `first` - 1 of `node`, and before its next change `last`."""

    node: str
    stage: str
    first: int
    last: int


class MomentKind(NamedTuple):
    """`situation` says what its node is doing, unless it just serves."""

    situation: str
    last_name: str
    before: str
    after: str
    routine: Literal["", "between", "both"] = ""
    """Whether routine writes lie between the two changes, or both are routine themselves."""

    def __str__(self) -> str:
        changes = [*dict.fromkeys(filter(None, [self.last_name, self.before]))]
        changes += ["other writes"] if self.routine == "between" else []
        between = f"{', '.join(changes)} | {self.after}".strip()
        return f"{self.situation}: {between}" if self.situation else between


class Step(NamedTuple):
    """A change that is not routine. Its `label` has the operation and the kind of file."""

    at_ns: int
    label: str


class _Change(NamedTuple):
    index_in_recording: int
    operation: FileOperation
    label: str


def moments_by_kind(
    recording: ClusterRecording, only_stage: str = ""
) -> dict[MomentKind, list[CrashMoment]]:
    """Return the moments of `recording`, or of one stage, with the rare kinds first."""
    changes = _changes(recording)
    routine = _routine_labels(changes)
    found: defaultdict[MomentKind, list[CrashMoment]] = defaultdict(list)
    for node, own in changes.items():
        for kind, moment in _moments_of(recording, node, own, routine):
            if only_stage in ("", moment.stage):
                found[kind].append(moment)
    return {kind: found[kind] for kind in _rare_first(found)}


def before_renames(kinds: Iterable[MomentKind]) -> list[MomentKind]:
    """Return for each kind of rename the first of `kinds` that lies just before it. Renames with
    one target differ by the file that was made last.
    """
    firsts: dict[tuple[str, str], MomentKind] = {}
    for kind in kinds:
        if kind.after.startswith("rename "):
            firsts.setdefault((kind.last_name, kind.after), kind)
    return [*firsts.values()]


def steps_by_node(recording: ClusterRecording) -> dict[str, list[Step]]:
    """Return the steps of each node, in their order."""
    changes = _changes(recording)
    routine = _routine_labels(changes)
    return {
        node: [Step(operation.at_ns, label) for _, operation, label in own if label not in routine]
        for node, own in changes.items()
    }


def _rare_first(found: Mapping[MomentKind, Sequence[CrashMoment]]) -> list[MomentKind]:
    """Let each change have its turn before any has a second one, in another context."""
    turns: Counter[tuple[str, ...]] = Counter()
    ranks = {}
    # Of several contexts, the usual one stands for a change. The rare ones are mostly races.
    for kind in sorted(found, key=lambda kind: -len(found[kind])):
        turns[kind.situation, kind.routine, kind.after] += 1
        turn = turns[kind.situation, kind.routine, kind.after] + (kind.routine == "both")
        ranks[kind] = (turn, len(found[kind]))
    return sorted(found, key=ranks.__getitem__)


def _changes(recording: ClusterRecording) -> dict[str, list[_Change]]:
    """Return what each node has changed. A file without a name is gone after any crash."""
    changing = {
        node: [
            (index, operation)
            for index, operation in enumerate(disk.recording.operations)
            if index >= disk.recording.start
            and operation.path
            and operation.kind not in (*SYNCS, *UNSEEN)
        ]
        for node, disk in recording.disks.items()
    }
    operations = [operation for own in changing.values() for _, operation in own]
    kinds = {
        path: kind_of_path(legible(path)) for path in {operation.path for operation in operations}
    }
    created = Counter(
        kinds[operation.path] for operation in operations if operation.kind in ("create", "mkdir")
    )
    joined = kinds_of_random_names(created, _RANDOM_NAMES_MIN)
    files = {path: joined.get(kind, kind) for path, kind in kinds.items()}
    return {
        node: [
            _Change(index, operation, f"{operation.kind} {files[operation.path]}")
            for index, operation in own
        ]
        for node, own in changing.items()
    }


def _routine_labels(changes: Mapping[str, Sequence[_Change]]) -> set[str]:
    slots: defaultdict[tuple[str, str, int], set[int]] = defaultdict(set)
    for node, own in changes.items():
        for _, operation, label in own:
            if operation.kind == "write":
                slots[label, node, operation.file].add(operation.at_ns // _SLOT_NS)
    return {label for (label, _, _), times in slots.items() if len(times) >= _ROUTINE_SLOTS}


def _moments_of(
    recording: ClusterRecording, node: str, changes: Sequence[_Change], routine: set[str]
) -> Iterator[tuple[MomentKind, CrashMoment]]:
    steps = deque(change for change in changes if change.label not in routine)
    last_name = last_step = None
    for before, after in pairwise(changes):
        if before.label not in routine:
            last_step = steps.popleft()
        if before.operation.kind not in _OF_CONTENT:
            last_name = before
        time_ns = after.operation.at_ns - 1
        stage = recording.stage_at(time_ns)
        # While a node is down, its files are changed by hooks and not by its program.
        if stage is None or not isinstance(recording.last_event(node, time_ns), Started):
            continue
        situation = SITUATIONS.get(stage.name, "") if node == stage.node else ""
        name = last_name.label if last_name else ""
        is_near = bool(steps) and _are_near(last_step, steps[0])
        if recording.membership(node, time_ns) != "member":
            kind = MomentKind(stage.name, "", "", "any change")  # nothing is asked of this node
        elif before is last_step:
            kind = MomentKind(situation, name, before.label, steps[0].label if is_near else "")
        elif after.label in routine:
            kind = _routine_kind(stage, node, before.label, after.label)
        elif last_step and is_near:
            kind = MomentKind(situation, name, last_step.label, after.label, "between")
        else:
            kind = MomentKind(situation, "", "", after.label, "between")
        first, last = before.index_in_recording + 1, after.index_in_recording
        yield kind, CrashMoment(node, stage.name, first, last)


def _are_near(earlier: _Change | None, later: _Change) -> bool:
    return earlier is not None and later.operation.at_ns - earlier.operation.at_ns < _NEAR_NS


def _routine_kind(stage: RecordingStage, node: str, before: str, after: str) -> MomentKind:
    """Where a node only goes on with the load, one moment stands for the whole stage."""
    if stage.name == UNDER_LOAD or (stage.name, stage.node) == (CATCHING_UP, node):
        return MomentKind(stage.name, "", before, after, "both")
    return MomentKind(stage.name, "", "", "a write of the load", "both")
