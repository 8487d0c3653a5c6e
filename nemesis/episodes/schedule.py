"""Draw random episodes, short scripts of faults and waits, and the generator that hands them to the
nemesis. Nothing is executed here. All that is known about the cluster is its `Scope`: what can be
done to it.

An episode has an *opening*, which is a fault and its effect; sometimes a second fault inside the
first; and an ending, in which the node that was touched may be hit again while it recovers, and is
then made to lead: what is wrong with a node shows when it leads. `Author.episode` has the chances
of these. A run shuffles its openings, so that a short one has few repeats.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, TypeVar

import msgspec

from reprise.harness.generator import PENDING, Answer, Context, Generator, RandomSource, nemesis
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.nemesis.episodes.crash_points import LOAD, START
from reprise.nemesis.episodes.runner import EpisodeNemesis
from reprise.nemesis.episodes.steps import EPISODE, needs_of
from reprise.nemesis.package import Package, random_faults
from reprise.nemesis.targets import shuffled

Item = TypeVar("Item")
Steps = list[str]

EPISODES: Final = "episodes"
"""The name of the nemesis. It has all kinds of fault, so ``all`` does not include it."""

_SEEDS: Final = 1_000_000
_PARTIAL: Final = ("one-way", "deaf", "bridge", "majorities-ring", "one-link", "star")


class Scope(msgspec.Struct, frozen=True, kw_only=True):
    """What episodes may do to a cluster of `nodes`.

    `verbs` are the faults of `nemesis.episodes.steps.VERBS` that it can have. `tells_leader` says
    whether its leader is known, `starts_in_parts` whether some nodes can start while all others are
    down. After `end_ns` an episode goes straight to its last step; 0: never. For `first` and
    `writes_max` see `harness.scenario.Drawn`.
    """

    nodes: tuple[str, ...]
    verbs: tuple[str, ...] = ("kill", "power", "pause", "cut")
    maintenance: tuple[str, ...] = ()
    tells_leader: bool = True
    starts_in_parts: bool = True
    spares: tuple[str, ...] = ()
    end_ns: int = 0
    writes_max: int = 0
    first: tuple[str, ...] = ()
    among_services: bool = False
    """Whether the system has other services than that of `nodes`."""
    at_messages: bool = False
    """Whether all episodes crash nodes at their messages."""
    upgrades: int = 0
    """How many versions follow the first."""
    awaits_work: bool = False
    """Whether each calm lasts until the work in the background is done."""

    @property
    def fails_over(self) -> bool:
        """Whether a majority is left without one node, or another service can choose the leader."""
        has_arbiter = self.among_services and self.tells_leader
        return len(self.nodes) > (1 if has_arbiter else 2)


class Author:
    """Writes one episode."""

    def __init__(self, scope: Scope, random: RandomSource) -> None:
        self.scope, self._random = scope, random
        self.arms = not {"arm", "arm-point"}.isdisjoint(scope.verbs)

    def episode(self, opening: str) -> Steps:
        """Return the steps of an episode that begins with `opening`."""
        steps: Steps = getattr(self, opening)()
        if opening == "damaged_files":
            return steps
        if opening.startswith("crash"):
            if self.scope.fails_over and self.scope.starts_in_parts and not self._random.below(3):
                steps += ["restore majority", *self.failover(), self.writes()]
        elif self.scope.fails_over and self._random.below(2):
            steps += self.inside()
        if self.stop() and not self._random.below(4):
            steps += self.second_crash()
        ending = self.made_leader("touched") if self._random.below(2) else []
        return [*steps, "await-calm", *ending]

    def pick(self, *choices: Item) -> Item:
        return choices[self._random.below(len(choices))]

    def verb(self, *verbs: str) -> str:
        """Draw one of `verbs` that the cluster can have; ``""``: there is none."""
        return self.pick(*[verb for verb in verbs if verb in self.scope.verbs] or [""])

    def stop(self) -> str:
        return self.verb("kill", "power")

    def fault(self) -> str:
        return self.verb("kill", "power", "pause", "cut", "cut")

    def seed(self) -> int:
        return self._random.below(_SEEDS)

    def arm(self, role: str, how: str, phase: str) -> str:
        return f"arm {role} {how} {phase} {self.seed()}"

    def moment(self, longest_ms: int = 256) -> str:
        """Return a sleep; each power of two is equally likely."""
        return f"sleep {round(longest_ms ** self._random.fraction())}"

    def writes(self) -> str:
        return f"await-writes {self.pick(5, 20, 100, 1000)}"

    def failover(self) -> Steps:
        return ["await-leader" if self.scope.tells_leader else "await-writes 1"]

    def victims(self) -> str:
        """Draw whom a crash hits: one node, or enough to lose what the cluster has promised."""
        return self.pick("leader", "follower", "touched", "majority", "all", "all")

    # -- openings ----------------------------------------------------------------------------------

    def leader_cut_off(self) -> Steps:
        """The leader still hears its clients while the others go on, and its clock may hide that
        from it.
        """
        clock = self.verb("slow-clock", "jump-clock")
        role = self.pick("leader", "leader", "minority")
        steps = [f"cut {role}", *self.failover(), self.writes()]
        if clock == "slow-clock":
            return ["slow-clock leader", *steps]
        if clock and self._random.below(2):
            return [steps[0], f"jump-clock touched -{self.pick(2, 60, 3600)}000", *steps[1:]]
        return steps

    def leader_frozen(self) -> Steps:
        """The leader wakes up with requests that have waited, and nobody tells it that it was
        replaced.
        """
        frozen = ["pause leader", "cut touched", *self.failover(), "await-writes 20"]
        return [*frozen, "resume touched", "sleep 300"]

    def leader_lost(self) -> Steps:
        return [
            f"{self.fault()} {self.pick('leader', 'minority')}",
            *self.failover(),
            self.writes(),
        ]

    def leaders_lost(self) -> Steps:
        """Each new leader is lost before it has done much, and the one before comes back."""
        steps = [f"{self.fault()} leader", *self.failover()]
        for _ in range(self.pick(1, 2, 3)):
            steps += self.pick([], [], [self.moment(32)], ["await-writes 1"])
            steps += [f"{self.fault()} leader", "restore behind", *self.failover()]
        return [*steps, "await-writes 5"]

    def node_behind(self) -> Steps:
        """A node misses so much that it may need a snapshot."""
        steps = [f"{self.fault()} {self.pick('follower', 'touched')}", "await-writes 1000"]
        if self.scope.maintenance and self._random.below(2):
            steps += [f"maintain others {self.pick(*self.scope.maintenance)}", "await-maintenance"]
        return [*steps, "await-writes 5"]

    def partial_partition(self) -> Steps:
        if "slow-links" in self.scope.verbs and not self._random.below(3):
            return [
                f"slow-links {self.pick('leader', 'follower')} {self.pick(20, 200)}",
                self.writes(),
            ]
        return [f"cut {self.pick('leader', 'follower')} {self.pick(*_PARTIAL)}", self.writes()]

    def crashes(self) -> Steps:
        """Nodes crash under load, again and again."""
        role, steps = self.victims(), []
        for _ in range(self.pick(1, 2, 3)):
            steps += ["await-calm", self.moment(), f"{self.stop()} {role}"]
        return steps[1:]

    def crash_at_step(self) -> Steps:
        return ["await-writes 100", self.arm(self.victims(), self.stop(), LOAD), "await-crash"]

    def crash_at_start(self) -> Steps:
        """A node that has work to catch up with crashes while it does; its first start shows the
        steps.
        """
        down = [f"{self.stop()} touched", self.writes()]
        first = [f"{self.stop()} follower", self.writes(), "await-calm"]
        return [*first, *down, *self.second_crash(certain=True)]

    def crash_in_maintenance(self) -> Steps:
        """The first operation shows its steps; crashes come in the middle of others, or
        just after.
        """
        name, role = self.pick(*self.scope.maintenance), self.pick("leader", "follower", "all")
        steps = [f"maintain {role} {name}", "await-maintenance", "await-writes 20"]
        for _ in range(self.pick(1, 2, 3)):
            steps += [*self.crash_in(name, "touched"), "await-calm", "await-writes 20"]
        return steps[:-2]

    def crash_in(self, name: str, role: str) -> Steps:
        """Begin a maintenance operation whose steps are known, and crash in it or just after."""
        begin, stop = f"maintain {role} {name}", self.stop()
        return self.pick(
            [begin, self.moment(), f"{stop} {role}"],
            [begin, "await-maintenance", self.moment(), f"{stop} {role}"],
            *[[self.arm(role, stop, name), begin, "await-crash"]] * 2 * self.arms,
        )

    def damaged_files(self) -> Steps:
        """Always the same node is damaged, so that a majority keeps good copies. That comes late,
        because a log repairs what it still has.
        """
        steps = ["await-writes 1000"] * 3
        if self.scope.maintenance:
            steps += [f"maintain all {self.pick(*self.scope.maintenance)}", "await-maintenance"]
        node = self.scope.nodes[-1]
        steps += [f"damage {node} {self.pick(1, 4, 16)} {self.seed()}", "await-calm"]
        return [*steps, *self.made_leader(node)]

    # -- what follows ------------------------------------------------------------------------------

    def inside(self) -> Steps:
        """A second fault while the first lasts, after which the node that is behind is needed for a
        majority.
        """
        if self.stop() and self.scope.starts_in_parts and self._random.below(2):
            steps = [f"{self.stop()} others", "restore majority"]
        else:
            steps = [f"{self.fault()} leader", "restore behind"]
        return [*steps, *self.failover(), self.writes()]

    def second_crash(self, *, certain: bool = False) -> Steps:
        """The nodes that were touched crash while they recover."""
        if self.arms and (certain or self._random.below(2)):
            return [self.arm("touched", self.stop(), START), "restore touched", "await-crash"]
        return ["restore touched", self.moment(1024), f"{self.stop()} touched"]

    def made_leader(self, role: str) -> Steps:
        """What is wrong with a node shows when it leads."""
        cuts = "cut" in self.scope.verbs or "damage" in self.scope.verbs
        able = self.scope.fails_over and self.scope.tells_leader and cuts
        return [f"lead {role}", "await-writes 20", "await-calm"] if able else []


def openings(scope: Scope) -> list[str]:
    """Return the openings that `scope` allows, each as often as its share."""
    has = {*scope.verbs}
    stops = bool(has & {"kill", "power"})
    fails_over = scope.fails_over and bool(stops or has & {"pause", "cut"})
    allowed = {
        "leader_cut_off": 2 * (fails_over and "cut" in has),
        "leader_frozen": fails_over and has >= {"cut", "pause", "resume"},
        "leader_lost": fails_over,
        "leaders_lost": fails_over,
        "node_behind": 2 * fails_over or (len(scope.nodes) > 1 and bool(has & {"pause", "cut"})),
        "partial_partition": fails_over and "cut" in has,
        "crashes": 2 * stops,
        "crash_at_step": 2 * (stops and "arm" in has),
        "crash_at_start": stops,
        "crash_in_maintenance": (min(4, len(scope.maintenance)) + ("arm" in has))
        * stops
        * bool(scope.maintenance),
        "damaged_files": 3 * (scope.fails_over and "damage" in has),
    }
    return [name for name, times in allowed.items() for _ in range(times)]


Draw = Callable[[str, Scope, RandomSource], Steps]


class _Episodes(msgspec.Struct, frozen=True):
    """One episode after the other, until a node does not come back."""

    scope: Scope
    kinds: tuple[str, ...]
    draw: Draw
    coming: tuple[str, ...] = ()
    """The next openings."""

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        if not self.kinds:
            return None
        if context.some_free_process() is None:
            return PENDING
        opening, *coming = self.coming or shuffled(context, self.kinds)
        steps = self.draw(opening, self.scope, context.random)
        value = {
            "steps": steps,
            "order": [*shuffled(context, self.scope.nodes), *self.scope.spares],
            **({"end_ns": self.scope.end_ns} if self.scope.end_ns else {}),
        }
        item = Operation(
            time_ns=context.time_ns, process=NEMESIS, type="info", f=EPISODE, value=value
        )
        return item, msgspec.structs.replace(self, coming=tuple(coming))

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        if event.f == EPISODE and (event.error or event.value.get("not_ready")):
            return msgspec.structs.replace(self, kinds=())
        return self


def episodes(scope: Scope, kinds: Sequence[str], draw: Draw, first: Sequence[str] = ()) -> Package:
    """One episode after the other: the openings `first` in their order, then random `kinds`."""
    return Package(
        name=EPISODES,
        nemesis=EpisodeNemesis(),
        generator=nemesis(_Episodes(scope, tuple(kinds), draw, tuple(first))),
        needs=needs_of(scope.verbs),
        outlasts=True,
    )


def damage(options: Mapping[str, Any]) -> Package:
    """Invert bits in the files of one fixed node, now and then."""

    def draw_fault(context: Context) -> dict[str, Any]:
        draw = context.random.below
        step = f"damage {options['nodes'][-1]} {(1, 4, 16)[draw(3)]} {draw(_SEEDS)}"
        return {"f": EPISODE, "value": {"steps": [step]}}

    return random_faults(
        "damage",
        EpisodeNemesis(),
        draw_fault,
        options,
        needs={"file-faults", "logs", "minority"},
        interval_s=5.0,
    )
