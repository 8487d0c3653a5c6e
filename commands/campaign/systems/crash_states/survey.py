"""`Survey`: decides which crash state a search tries next, and counts what was covered. A *crash
state* is the set of disks that a crash of all nodes could leave at one moment of a *recording*, a
run whose file operations were recorded. Each kind of moment, with each variant of crash, is a
*goal* of the search. Pure.

Each recording begins with its *control*: the state of a crash that the recorded run has really
survived. If that fails twice, the nodes may depend on something that was not recorded, and no state
of theirs can be trusted. Then each kind of moment is tried in each variant, the cheap ones first.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from itertools import takewhile
from typing import Final

from msgspec.structs import replace

from reprise.cluster.ledger import legible
from reprise.cluster.trace import Started, Stopped
from reprise.cluster.worlds.disks.file_kinds import LETTERS, kind_of_path
from reprise.commands.campaign.judge.goals import Ages, Goal, turn_by_age
from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    CRASH_STATE,
    RECORDING,
    REPLACED,
    RunRecord,
)
from reprise.commands.campaign.systems.crash_states.crash_choice import CrashChoice
from reprise.commands.campaign.systems.crash_states.crash_variants import (
    CONTINUED,
    KILL,
    NEXT_VERSION,
    PARTIAL_LOSS,
    POWER_LOSS,
    ZEROS,
    CrashVariant,
    goal_of,
    is_aimed_at,
    variant_and_kind,
    variants_for,
)
from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording
from reprise.commands.campaign.systems.crash_states.state_queue import (
    NEW_AND_CHEAP,
    REPEAT,
    QueuedCrash,
    StateQueue,
    Turn,
)
from reprise.commands.campaign.systems.crash_states.states import PlannedCrash, StateOrder
from reprise.harness.planned_fault_names import TOP_FOLDER, FileSite
from reprise.harness.records.cluster_states import ClusterCrash, StateCounts
from reprise.harness.scenario import Scenario, StateAim
from reprise.nemesis.episodes.recording_stages import CRASH_OF_ALL, STAGE

_FURTHER_ROUNDS: Final = 2
"""Then a new recording is worth more, with its other workload and timing."""
_AIMED_MOMENTS: Final = 8


class Survey:
    """Goes through the recordings of a search. Without `power` no state loses anything."""

    def __init__(self, *, power: bool, earlier: Ages | None = None) -> None:
        self._has_power = power
        self._variants = variants_for(kills=True, power=power, upgrades=True)
        self._earlier = earlier or {}
        self.covered: set[str] = set()
        self.newest: list[str] = []
        """The goals that the newest recording has."""
        self.recordings = 0
        self.is_blocked = False
        """Whether no further recording would give states either."""
        self._queues: list[StateQueue] = []
        self._goals: dict[str, Goal] = {}
        self._unproven: StateQueue | None = None
        """The recording whose control is under way."""
        self._under_way: Counter[str] = Counter()
        self._lacks_kills = False
        self._files: defaultdict[str, set[str]] = defaultdict(set)
        """By operation: the kinds of file on which the recordings with states have made it."""
        self._gaps: dict[str, None] = {}
        self._stages: dict[str, str] = {}
        """Each stage -> why no recording has it; empty if one has."""

    @property
    def goals(self) -> list[Goal]:
        """The crashes that were seen, or tried on earlier nights, as far as they can be tried."""
        earlier = {name: self._goal(name) for name in self._of_crashes(self._earlier)}
        goals = (earlier | self._goals).values()
        return [goal for goal in goals if not self.is_blocked or self.was_tried(goal.name)]

    @property
    def gaps(self) -> list[str]:
        """What no state can stand for, with the reasons."""
        dropped = defaultdict(list)
        for stage, reason in self._stages.items():
            dropped[reason].append(stage)
        lacks = [
            f"the crash states lack {', '.join(dropped[why])}: {why}" for why in dropped if why
        ]
        return [*self._gaps, *([] if self.is_blocked else lacks)]

    @property
    def is_done(self) -> bool:
        """Whether no recording has a further state to hand out."""
        return not (self._unproven or any(queue.planned for queue in self._queues))

    @property
    def has_new_and_cheap(self) -> bool:
        """Whether a state is left that promises more than another recording."""
        turns = (queue.planned[0].turn for queue in self._queues if queue.planned)
        return bool(self._unproven) or any(turn[:2] == NEW_AND_CHEAP[:2] for turn in turns)

    @property
    def next_turn(self) -> Turn | None:
        """That of the next state; None if there is none for now."""
        ready = [queue for queue in self._queues if queue.planned and queue is not self._unproven]
        return min((queue.planned[0].turn for queue in ready), default=None)

    def can_try(self, crash: str) -> bool:
        """Return whether each kind of moment gets a variant with the name of this `crash`."""
        if crash == KILL.name:
            return not self._lacks_kills
        return crash == POWER_LOSS.name and self._has_power

    def has_moment_at(self, site: FileSite) -> bool:
        """Return whether a recording has made this operation on such a file, in any phase."""
        kinds = self._files.get(site.operation, ())
        if LETTERS in site.files:
            return any(fnmatchcase(kind, site.files) for kind in kinds)
        return site.files in kinds

    def was_tried(self, goal: str) -> bool:
        """Return whether this search or an earlier night has tried `goal`."""
        return goal in self._earlier or self._goals[goal].is_in(self.covered)

    def take(
        self, recording: ClusterRecording, *, repeats: bool = True, goes_further: bool = False
    ) -> None:
        """Plan the new kinds of `recording`, or those that its scenario aims at. Those of earlier
        nights follow if it `repeats`, and other moments if it `goes_further`.
        """
        self.note_stages(recording)
        if control := self._control_of(recording):
            planned = self._plan(recording, repeats=repeats, goes_further=goes_further)
            self._queues.append(
                StateQueue(recording, [QueuedCrash(NEW_AND_CHEAP, "", control), *planned])
            )
            self._note_files(recording)

    def note_stages(self, recording: ClusterRecording) -> None:
        """Count a recording, and name the stages that it lacks until another has them."""
        self.recordings += 1
        for stage, reason in recording.dropped_stages().items():
            self._stages.setdefault(stage, reason)
        self._stages |= {stage.name: "" for stage in recording.stages}

    def next_order(self) -> StateOrder | None:
        """Return the next state; None if there is none for now."""
        self._queues = [queue for queue in self._queues if queue.planned]
        while left := [
            queue for queue in self._queues if queue.planned and queue is not self._unproven
        ]:
            if order := self._order_from(min(left, key=lambda queue: queue.planned[0].turn)):
                self._under_way.update(order.goals)
                return order
        return None

    def recall(self, attempts: Iterable[RunRecord]) -> None:
        """Take what an interrupted search has tried."""
        for attempt in attempts:
            self.covered.update(attempt.covered)
            self.recordings += attempt.kind == RECORDING and bool(attempt.covered)
        self._goals |= {name: self._goal(name) for name in self._of_crashes(self.covered)}

    def learn(self, *tries: RunRecord) -> None:
        """Take the records of all tries of a state."""
        failed = [
            attempt for attempt in tries if attempt.kind == CONTROL and attempt.outcome == "failed"
        ]
        record = [*tries, *failed][-1]
        self._under_way.subtract(record.goals)
        self.covered.update(record.covered)
        if record.kind != CONTROL or record.outcome == "cut off":
            return
        queue, self._unproven = self._unproven, None
        if record.outcome in ("failed", "error"):
            self._block(f"a crash that the nodes have survived fails when rebuilt: {record.what}")
        elif queue and record.outcome == "unknown":  # the next recording may have more luck
            queue.planned.clear()

    def counts(self, attempts: Sequence[RunRecord]) -> StateCounts:
        """Return how far these attempts have come."""
        states = [
            attempt
            for attempt in attempts
            if attempt.kind == CRASH_STATE and attempt.state != REPLACED
        ]
        ended = [state for state in states if state.outcome != "cut off"]
        covered = {name for attempt in attempts for name in attempt.covered}
        goals = [(*variant_and_kind(goal.name), goal) for goal in self.goals]
        kinds = {kind for _, kind, _ in goals}
        missing = [
            (variant, kind, goal) for variant, kind, goal in goals if not goal.is_in(covered)
        ]

        def tried(*variants: CrashVariant, tonight: bool = False) -> set[str]:
            names = {variant.name for variant in variants}
            own = {kind for variant, kind, _ in goals if variant in names}
            return own - {
                kind
                for variant, kind, goal in missing
                if variant in names and (tonight or goal.name not in self._earlier)
            }

        cheap = (KILL, POWER_LOSS)
        has_upgrades = any(variant == NEXT_VERSION.name for variant, _, _ in goals)
        losses = Counter(variant_and_kind(goal)[0] for state in ended for goal in state.goals[:1])
        outcomes = Counter(state.outcome for state in ended)
        accepted = sum(bool(state.accepted_causes) and state.outcome != "failed" for state in ended)
        return StateCounts(
            recordings=self.recordings,
            kinds=len(kinds),
            kinds_tried=len(tried(*cheap)),
            kinds_tried_earlier=len(tried(*cheap) - tried(*cheap, tonight=True)),
            kinds_with_partial_loss=len(tried(PARTIAL_LOSS, ZEROS)) if self._has_power else None,
            kinds_with_second_life=len(tried(CONTINUED)),
            kinds_with_upgrade=len(tried(NEXT_VERSION)) if has_upgrades else None,
            states=len(ended),
            power_losses=sum(
                losses[variant.name] for variant in self._variants if variant.loss != "kill"
            ),
            losses=dict(losses),
            failed=outcomes["failed"],
            accepted=accepted,
            inherited=sum(
                state.outcome == "masked" and not state.accepted_causes for state in ended
            ),
            unknown=outcomes["unknown"] + outcomes["error"],
            cut_off=len(states) - len(ended),
            gaps=self.gaps,
            waited_out=dict(Counter(wait for state in states for wait in state.waited_out)),
        )

    def _note_files(self, recording: ClusterRecording) -> None:
        made = {
            (operation.kind, operation.path)
            for disk in recording.disks.values()
            for operation in disk.recording.operations[disk.recording.start :]
        }
        for operation, path in made:
            self._files[operation].add(kind_of_path(legible(path)) or TOP_FOLDER)

    def _of_crashes(self, goals: Iterable[str]) -> list[str]:
        variants = {variant.name for variant in self._variants}
        return [name for name in goals if variant_and_kind(name)[0] in variants]

    def _goal(self, name: str) -> Goal:
        cost = next(
            variant.cost for variant in self._variants if variant.name == variant_and_kind(name)[0]
        )
        return Goal(name, CRASH_STATE, cost)

    def _control_of(self, recording: ClusterRecording) -> PlannedCrash | None:
        """Note the gaps of `recording`, and return its control if it can have states."""
        obstacle = recording.obstacle
        if recording.mapped_file() and not self._has_power:
            obstacle = obstacle or recording.why_no_kill()
        stage = next((stage for stage in recording.stages if stage.name == CRASH_OF_ALL), None)
        if obstacle or stage is None:
            reason = recording.dropped_stages().get(CRASH_OF_ALL, "it was not planned")
            self._block(obstacle or f"the recording lacks the {CRASH_OF_ALL}: {reason}")
            return None
        if beside := recording.data_in_folder():
            lack = f"no crash state is aimed at {beside}, or loses a write to it"
            self._gaps[f"{lack}: keep it in the node's data"] = None
        later = (event for event in recording.trace if event.at_ns >= stage.begin_ns)
        until_start = takewhile(lambda event: not isinstance(event, Started), later)
        ends_ns = [event.at_ns for event in until_start if isinstance(event, Stopped)]
        at_ns = max(ends_ns, default=stage.begin_ns)
        return PlannedCrash(at_ns, next(iter(recording.disks)), stage.name, CONTROL, "kill")

    def _plan(
        self, recording: ClusterRecording, *, repeats: bool, goes_further: bool
    ) -> Iterator[QueuedCrash]:
        aim = recording.scenario.drawn.states
        choice = CrashChoice(recording, aim.stage if aim else "", power=self._has_power)
        if choice.lacks_kills:
            self._lacks_kills = True
            some = "some kinds of crash state have no kill"
            lack = "the crash states have no kills" if recording.mapped_file() else some
            self._gaps[f"{lack}: {recording.why_no_kill()}"] = None
        queued = {planned.goal for queue in self._queues for planned in queue.planned}
        self.newest, further = [], []
        for rank, kind in enumerate(choice.kinds, 1):
            for variant in choice.variants(kind):
                name, is_aimed = goal_of(kind, variant.name), aim and is_aimed_at(variant, aim)
                if aim and variant.is_dear and not is_aimed:
                    continue
                self.newest.append(name)
                further.append((name, kind, variant))
                for _ in range(_AIMED_MOMENTS if aim and is_aimed and kind == aim.kind else 0):
                    yield QueuedCrash(NEW_AND_CHEAP, name, choice.any(kind, variant))
                goal = self._goals.setdefault(name, self._goal(name))
                is_due = not goal.is_in(self.covered) and (repeats or name not in self._earlier)
                if is_due and not (self._under_way[name] or name in queued):
                    age = turn_by_age(name, self._earlier)
                    turn = Turn(age, variant.is_dear, variant.slower * rank)
                    if (early_rank := choice.early_rank(kind, variant)) is not None:
                        turn = Turn(age, rank=early_rank)
                    yield QueuedCrash(turn, name, choice.first(kind, variant))
        for name, kind, variant in further * (_FURTHER_ROUNDS if goes_further else 0):
            yield QueuedCrash(REPEAT, name, choice.any(kind, variant))

    def _order_from(self, queue: StateQueue) -> StateOrder | None:
        """Take the next state of `queue`; None if that has given an equal one before."""
        (_, name, _), state = queue.take()
        recording, digest = queue.recording, f"state {state.digest}"
        if state.crash.kind == CONTROL:
            self._unproven = queue
        elif digest in queue.digests:
            if not self._goals[name].is_in(self.covered):
                self._goals[name] = replace(self._goals[name], equal_to=digest)
            return None
        else:
            queue.digests.add(digest)
        goals = (name, digest) if name else ()
        return StateOrder(
            state, _aimed_at(recording, state.crash), recording.used, recording.causes, goals
        )

    def _block(self, reason: str) -> None:
        further = "further " if self._of_crashes(self.covered) else ""
        self._gaps[f"no {further}crash states: {reason}"] = None
        self.is_blocked = True
        self._queues.clear()


def _aimed_at(recording: ClusterRecording, crash: ClusterCrash) -> Scenario:
    """Return the recording until the stage of `crash`, as a run that tries the states of that
    stage.
    """
    scenario = recording.scenario
    if scenario.drawn.states:
        return scenario
    effects = next(stage.effects for stage in recording.stages if stage.name == crash.stage)
    aim = StateAim(stage=crash.stage, kind=crash.kind, loss=crash.loss, effects=effects)
    aim = replace(aim, second_life=crash.second_life, upgrade=bool(crash.upgrade))
    names = [fault.value.get(STAGE) for fault in scenario.faults]
    faults = scenario.faults[: 1 + max(names.index(crash.stage), names.index(CRASH_OF_ALL))]
    return replace(scenario, faults=faults, drawn=replace(scenario.drawn, states=aim))
