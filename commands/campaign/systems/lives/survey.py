"""Decide which crash state is tried next, and which goals the recordings have shown. Pure.

Each recording begins with its *control*: the state of a crash that the recorded run has really
survived. If that fails twice, the nodes may depend on something that was not recorded, and no state
of theirs can be trusted. Then each kind of moment gets a kill and a power loss.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import product, takewhile
from random import Random
from typing import Final

from msgspec.structs import replace

from cluster.trace import Started, Stopped
from commands.campaign.judge.goals import Ages, Goal, turn_by_age
from commands.campaign.judge.run_record import CONTROL, CRASH_STATE, RECORDING, REPLACED, RunRecord
from commands.campaign.systems.lives.life import Life
from commands.campaign.systems.lives.moments import Moment, in_first_stage, moments_by_kind
from commands.campaign.systems.lives.states import Crash, StateOrder, build_states, crash_at
from harness.records.cluster_states import ClusterCrash, Loss, StateCounts
from harness.scenario import Scenario, StateAim
from nemesis.episodes.life import CRASH_OF_ALL, STAGE

_FURTHER_ROUNDS: Final = 2
"""Then a new recording is worth more, with its other workload and timing."""
_AIMED_MOMENTS: Final = 8
_KILLS_AHEAD: Final = 3
"""Kills go through the kinds so many times as fast as power losses, which every seed ends with."""
_BUILT_MAX, _BUILT_BYTES = 100, 1 << 31
"""So many states are built at once; fewer if their sizes would add up to more."""
_AT: Final = " at "


def goal_of(kind: str, loss: Loss) -> str:
    """Return the name of the goal that is one kind of crash with one kind of loss."""
    return f"{loss}{_AT}{kind}"


class Survey:
    """Goes through one recording after the other. Without `power` it tries only kills."""

    def __init__(self, *, power: bool, earlier: Ages | None = None) -> None:
        self._losses: tuple[Loss, ...] = ("kill", "power loss") if power else ("kill",)
        self._earlier = earlier or {}
        self.covered: set[str] = set()
        self.newest: list[str] = []
        """The goals that the newest recording has."""
        self.recordings = 0
        self.is_blocked = False
        """Whether no further recording would give states either."""
        self._life: Life | None = None
        self._crashes: deque[Crash] = deque()
        self._orders: deque[StateOrder] = deque()
        self._goals: dict[str, Goal] = {}
        self._digests: set[str] = set()
        """Those of the states that this recording has given."""
        self._awaits_control = False
        self._under_way: Counter[str] = Counter()
        self._gaps: dict[str, None] = {}
        self._stages: dict[str, str] = {}
        """Each stage -> why no recording has it; empty if one has."""

    @property
    def goals(self) -> list[Goal]:
        """The crashes that were seen, or tried on earlier nights, as far as they can be tried."""
        earlier = {name: Goal(name, CRASH_STATE) for name in self._of_crashes(self._earlier)}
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
        """Whether the newest recording has no further state to hand out."""
        return not (self._crashes or self._orders or self._awaits_control)

    def was_tried(self, goal: str) -> bool:
        """Return whether this search or an earlier night has tried `goal`."""
        return goal in self._earlier or self._goals[goal].is_in(self.covered)

    def take(self, life: Life, *, repeats: bool = True, goes_further: bool = False) -> None:
        """Plan the new kinds of `life`, or those that its scenario aims at. Those of earlier nights
        follow if it `repeats`, and other moments and partial losses if it `goes_further`.
        """
        self.recordings += 1
        self._life, self._digests = life, set()
        for stage, reason in life.dropped_stages().items():
            self._stages.setdefault(stage, reason)
        self._stages |= {stage.name: "" for stage in life.stages}
        if control := self._control_of(life):
            planned = self._plan(life, repeats=repeats, goes_further=goes_further)
            self._crashes = deque([control, *planned])

    def next_order(self) -> StateOrder | None:
        """Return the next state; None if there is none for now."""
        while self._crashes and not self._orders:
            self._build()
        if self._awaits_control or not self._orders:
            return None
        order = self._orders.popleft()
        self._awaits_control = order.kind == CONTROL
        self._under_way.update(order.goals)
        return order

    def recall(self, attempts: Sequence[RunRecord]) -> None:
        """Take what an interrupted search has tried."""
        self.covered.update(name for one in attempts for name in one.covered)
        self.recordings += sum(one.kind == RECORDING and bool(one.covered) for one in attempts)
        self._goals |= {name: Goal(name, CRASH_STATE) for name in self._of_crashes(self.covered)}

    def learn(self, *tries: RunRecord) -> None:
        """Take the records of all tries of a state."""
        failed = [one for one in tries if one.kind == CONTROL and one.outcome == "failed"]
        record = [*tries, *failed][-1]
        self._under_way.subtract(record.goals)
        self.covered.update(record.covered)
        if record.kind != CONTROL or record.outcome == "cut off":
            return
        self._awaits_control = False
        if record.outcome in ("failed", "error"):
            self._block(f"a crash that the nodes have survived fails when rebuilt: {record.what}")
        elif record.outcome == "unknown":  # the next recording may have more luck
            self._crashes.clear()
            self._orders.clear()

    def counts(self, attempts: Sequence[RunRecord]) -> StateCounts:
        """Return how far these attempts have come."""
        states = [one for one in attempts if one.kind == CRASH_STATE and one.state != REPLACED]
        ended = [one for one in states if one.outcome != "cut off"]
        covered = {name for one in attempts for name in one.covered}
        kinds, untried, earlier = set[str](), set[str](), set[str]()
        for goal in self.goals:
            kinds.add(kind := goal.name.partition(_AT)[2])
            if not goal.is_in(covered):
                (earlier if goal.name in self._earlier else untried).add(kind)
        outcomes = Counter(one.outcome for one in ended)
        accepted = sum(bool(one.accepted_causes) and one.outcome != "failed" for one in ended)
        return StateCounts(
            recordings=self.recordings,
            kinds=len(kinds),
            kinds_tried=len(kinds - untried),
            kinds_tried_earlier=len(earlier - untried),
            states=len(ended),
            power_losses=sum(
                not goal.startswith("kill") for one in ended for goal in one.goals[:1]
            ),
            failed=outcomes["failed"],
            accepted=accepted,
            inherited=sum(one.outcome == "masked" and not one.accepted_causes for one in ended),
            unknown=outcomes["unknown"] + outcomes["error"],
            cut_off=len(states) - len(ended),
            gaps=self.gaps,
        )

    def _of_crashes(self, goals: Iterable[str]) -> list[str]:
        losses = tuple(goal_of("", loss) for loss in self._losses)
        return [name for name in goals if name.startswith(losses)]

    def _control_of(self, life: Life) -> Crash | None:
        """Note the gaps of `life`, and return its control if it can have states."""
        obstacle = life.obstacle
        if (beside := life.data_in_folder()) and not obstacle:
            lack = f"no crash state is aimed at {beside}, or loses a write to it"
            self._gaps[f"{lack}: keep it in the node's data"] = None
        if life.mapped_file():
            mapped = life.why_no_kill()
            self._losses = tuple(loss for loss in self._losses if loss != "kill")
            if self._losses:
                self._gaps[f"the crash states have no kills: {mapped}"] = None
            else:
                obstacle = obstacle or mapped
        stage = next((stage for stage in life.stages if stage.name == CRASH_OF_ALL), None)
        if obstacle or stage is None:
            reason = life.dropped_stages().get(CRASH_OF_ALL, "it was not planned")
            self._block(obstacle or f"the recording lacks the {CRASH_OF_ALL}: {reason}")
            return None
        later = (event for event in life.trace if event.at_ns >= stage.begin_ns)
        until_start = takewhile(lambda event: not isinstance(event, Started), later)
        ends_ns = [event.at_ns for event in until_start if isinstance(event, Stopped)]
        at_ns = max(ends_ns, default=stage.begin_ns)
        return Crash(at_ns, next(iter(life.disks)), stage.name, CONTROL, "kill")

    def _plan(self, life: Life, *, repeats: bool, goes_further: bool) -> Iterator[Crash]:
        aim, draw = life.scenario.drawn.states, Random(life.scenario.seed)  # noqa: S311 - it must repeat
        found = moments_by_kind(life, aim.stage if aim else "")
        kinds = {str(kind): moments for kind, moments in found.items()}

        kills = self._kills_among(life, kinds)

        def moments(kind: str, loss: Loss) -> list[Moment]:
            return (kills if loss == "kill" else kinds)[kind]

        def crash(kind: str, loss: Loss, moment: Moment | None = None) -> Crash:
            moment = moment or draw.choice(moments(kind, loss))
            return crash_at(life, moment, kind, loss, draw.randrange(1 << 30))

        if aim and aim.kind in kinds and moments(aim.kind, aim.loss):
            yield from (crash(aim.kind, aim.loss) for _ in range(_AIMED_MOMENTS))
        firsts, self.newest = [], []
        for rank, kind in enumerate(kinds, 1):
            moment = draw.choice(in_first_stage(life, kills[kind] or kinds[kind]))
            for loss in (loss for loss in self._losses if moments(kind, loss)):
                self.newest.append(name := goal_of(kind, loss))
                goal = self._goals.setdefault(name, Goal(name, CRASH_STATE))
                is_due = not goal.is_in(self.covered) and (repeats or name not in self._earlier)
                if is_due and not self._under_way[name]:
                    turn = rank if loss == "kill" else _KILLS_AHEAD * rank
                    firsts.append(
                        (turn_by_age(name, self._earlier), turn, crash(kind, loss, moment))
                    )
        yield from (first for *_, first in sorted(firsts))
        partial: tuple[Loss, ...] = ("partial loss",) if "power loss" in self._losses else ()
        if aim and aim.loss == "partial loss":  # a fix may have changed the kind that has failed
            yield from (crash(kind, aim.loss) for kind in kinds)
        for _ in range(_FURTHER_ROUNDS if goes_further else 0):
            further = product(kinds, (*partial, *self._losses))
            yield from (crash(kind, loss) for kind, loss in further if moments(kind, loss))

    def _kills_among(self, life: Life, kinds: dict[str, list[Moment]]) -> dict[str, list[Moment]]:
        """Return the moments at which a kill can be built, and note a gap if a kind has none."""
        kills = {
            kind: [one for one in moments if life.kill_time(one.node, one.last) is not None]
            for kind, moments in kinds.items()
        }
        if "kill" in self._losses and not all(kills.values()):
            self._gaps[f"some kinds of crash state have no kill: {life.why_no_kill()}"] = None
        return kills

    def _build(self) -> None:
        life = self._life
        assert life is not None
        size = sum(len(disk.data) for disk in life.disks.values())
        count = min(_BUILT_MAX, _BUILT_BYTES // (size + 1) + 1, len(self._crashes))
        for state in build_states(life, [self._crashes.popleft() for _ in range(count)]):
            name, digest = goal_of(state.crash.kind, state.crash.loss), f"state {state.digest}"
            if state.crash.kind == CONTROL:
                goals: tuple[str, ...] = ()
            elif digest not in self._digests:
                self._digests.add(digest)
                goals = (name, digest)
            else:
                if name in self._goals and not self._goals[name].is_in(self.covered):
                    self._goals[name] = Goal(name, CRASH_STATE, equal_to=digest)
                continue
            order = StateOrder(state, _aimed_at(life, state.crash), life.used, life.causes, goals)
            self._orders.append(order)

    def _block(self, reason: str) -> None:
        further = "further " if self._of_crashes(self.covered) else ""
        self._gaps[f"no {further}crash states: {reason}"] = None
        self.is_blocked = True
        self._crashes.clear()
        self._orders.clear()


def _aimed_at(life: Life, crash: ClusterCrash) -> Scenario:
    """Return the life until the stage of `crash`, as a run that tries the states of that stage."""
    scenario = life.scenario
    if scenario.drawn.states:
        return scenario
    effects = next(stage.effects for stage in life.stages if stage.name == crash.stage)
    aim = StateAim(stage=crash.stage, kind=crash.kind, loss=crash.loss, effects=effects)
    names = [fault.value.get(STAGE) for fault in scenario.faults]
    faults = scenario.faults[: 1 + max(names.index(crash.stage), names.index(CRASH_OF_ALL))]
    return replace(scenario, faults=faults, drawn=replace(scenario.drawn, states=aim))
