"""Draw random episodes (scripts of faults and waits) for the reference cluster, Reprise's own Raft
store.

An episode begins with an *opening*, its main fault. This module adds the openings that only this
cluster allows to those of `nemesis.episodes.schedule`. Its crash points have names, so they need
not be learned. Half of its episodes are two in a row on one node.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final

import msgspec

from reprise.cluster.reference.machine.entries import OPCODE_REGISTRATION, OPCODE_ROTATION
from reprise.harness.generator import RandomSource
from reprise.nemesis.episodes.crash_points import LOAD, START
from reprise.nemesis.episodes.schedule import Author, Scope, Steps, episodes, openings
from reprise.nemesis.episodes.steps import CHANGES
from reprise.nemesis.package import Package
from reprise.nemesis.reference.episode_steps import EpisodeNemesisOnReference
from reprise.nemesis.reference.point_names import points_matching

MADE_OF: Final = {
    **{name: name for name in ("kill", "power", "pause")},
    "partition": "cut",
    "crash-replay": "arm-point",
    "snapshot": "maintain",
    "packet": "slow-links",
    "clock": "slow-clock",
    "realtime": "jump-clock",
    "membership": "change",
    "damage": "damage-log",
}
"""Nemesis -> the verb that makes its kind of fault."""


class _ReferenceScope(Scope, frozen=True, kw_only=True):
    points: Mapping[str, tuple[str, ...]]
    """Phase -> families of the crash points that a node passes in it."""


class _ReferenceAuthor(Author):
    scope: _ReferenceScope

    def arm(self, role: str, how: str, phase: str) -> str:
        point = self.pick(*points_matching(self.pick(*self.scope.points.get(phase, (phase,)))))
        family, _, step = point.partition(".")
        if family in ("boot", "rot", "cutover_storage", "cutover_raft"):
            point = f"[brc]*.{step}"  # whichever change of data keys comes next
        nth = self.pick(1, 2, 3) if family in ("wal", "eng", "reg") else 1
        return f"arm-point {role} {how} {point} {nth}"

    def writes(self) -> str:
        """Mostly wait for few writes: snapshots are frequent, and a node that gets one has no log
        to repair.
        """
        return f"await-writes {self.pick(1, 1, 3, 20, 1000)}"

    def change(self, role: str) -> Steps:
        """One change of members, or several in a row."""
        return [f"change {role} {self.pick(*CHANGES)}" for _ in range(self.pick(1, 1, 2, 3))]

    def learner(self) -> Steps:
        return self.pick([], ["change leader add", "await-writes 2"])

    def crash_at_step(self) -> Steps:
        return [self.arm(self.victims(), self.stop(), LOAD), "await-crash"]

    def crash_at_start(self) -> Steps:
        steps = [f"{self.stop()} {self.pick('leader', 'follower')}", "await-writes 10"]
        if self.scope.maintenance:  # so that it must replace its store
            steps += [f"maintain others {self.scope.maintenance[0]}", "await-writes 1"]
        for _ in range(self.pick(1, 2, 3)):
            steps += self.second_crash(certain=True)
        return steps

    def crash_in_election(self) -> Steps:
        """Nodes crash while they store terms and votes, and are back before the election
        is over.
        """
        steps = [f"{self.fault()} leader"]
        for _ in range(self.pick(1, 2, 3)):
            steps += [self.arm("others", self.stop(), "wal.*"), "await-crash", "restore all"]
        return steps

    def crash_in_change(self) -> Steps:
        crash = [*self.change("leader"), self.moment(32), f"{self.stop()} {self.victims()}"]
        if self.arms and self._random.below(2):
            armed = self.arm(self.pick("leader", "all"), self.stop(), "join.*")
            crash = [armed, self.change("leader")[0], "await-crash"]
        return [*self.learner(), *crash]

    def change_cut_off(self) -> Steps:
        """A leader accepts changes that it cannot commit, and its successor may make others."""
        steps = [*self.learner(), f"cut {self.pick('leader', 'leader', 'minority')}"]
        steps += self.change("touched")
        if self.scope.maintenance and self._random.below(2):
            steps += [f"maintain touched {self.scope.maintenance[0]}"]
        return [*steps, *self.pick(self.failover(), self.change("others")), self.writes()]

    def change_at_once(self) -> Steps:
        """A change is the first act of a new leader, or is made while a node is out or slow."""
        role = self.pick("leader", "leader", "follower")
        slow = [f"slow-links {role} 20"] if "slow-links" in self.scope.verbs else []
        fault = self.pick(*[f"{self.fault()} {role}"] * 3, *slow)
        return [*self.learner(), fault, *self.change("others"), self.writes()]

    def hand_over(self) -> Steps:
        """Leadership is handed to a node that is out, or the leader is lost meanwhile."""
        fault = self.fault()
        return self.pick(
            [f"{fault} follower", *["hand-over touched", self.moment()] * 2, "await-writes 5"],
            ["hand-over follower", f"{fault} leader", *self.failover(), self.writes()],
        )

    def damaged_files(self) -> Steps:
        """A node with a damaged log is needed for a majority, with one that is behind."""
        behind, *_, damaged = self.scope.nodes
        steps = ["await-writes 20", f"kill {behind}", "await-writes 20"]
        steps += [f"damage-log {damaged} {self.seed()}", "kill others", "restore majority"]
        return [*steps, "sleep 1000", "await-calm"]


def _openings(scope: Scope, groups: int) -> list[str]:
    """Members change only in nodes with one Raft group: a node joins all groups or none."""
    has = {*scope.verbs}
    stops, out = bool(has & {"kill", "power"}), bool(has & {"kill", "power", "pause", "cut"})
    arms, changes = stops and "arm-point" in has, "change" in has and groups == 1
    allowed = {
        "crash_at_step": 3 * arms,
        "crash_at_start": 2 * arms,
        "crash_in_election": arms and scope.fails_over,
        "crash_in_change": 2 * (changes and stops),
        "change_cut_off": 4 * (changes and "cut" in has and scope.fails_over),
        "change_at_once": 4 * (changes and out and scope.fails_over),
        "hand_over": 2 * (out and "change" in has and scope.fails_over),
        "damaged_files": 20 * ("damage-log" in has and scope.fails_over),
    }
    return [*openings(scope), *(name for name, times in allowed.items() for _ in range(times))]


def _points(options: Mapping[str, Any]) -> dict[str, tuple[str, ...]]:
    """Return the families of crash points by phase; those of the workload's own entries
    count most.
    """
    own: dict[Any, tuple[str, ...]] = {OPCODE_REGISTRATION: ("reg.*",), OPCODE_ROTATION: ("rot.*",)}
    entries = own.get(options.get("opcode"), ())
    entries += ("versions.*",) if options.get("version_retention_ms") else ()
    keys = ("bump.*", "adopt.*") if options.get("opcode") == OPCODE_ROTATION else ()
    load = ("wal.*", "eng.[ab]*", "snap.*", *entries * 3)
    start = ("inst.*", "inst.*re*", "inst.*re*", "wal.*", "eng.[ab]*", *keys)
    return {LOAD: load, START: start, "snapshot": ("snap.*",)}


def reference_episodes(options: Mapping[str, Any]) -> Package:
    """Return episodes with the faults of the nemeses in the option ``made_of``."""
    made_of: Collection[str] = options.get("made_of", ("kill",))
    nodes = tuple(options["nodes"])
    members = len(nodes) - options.get("spares", 0)
    scope = _ReferenceScope(
        nodes=nodes[:members],
        spares=nodes[members:],
        verbs=("resume", *(verb for name, verb in MADE_OF.items() if name in made_of)),
        maintenance=("snapshot",) if "snapshot" in made_of else (),
        points=_points(options),
    )
    kinds = _openings(scope, options.get("groups") or 1)

    def draw(opening: str, scope: Scope, random: RandomSource) -> Steps:
        author = _ReferenceAuthor(scope, random)
        steps = author.episode(opening)
        if opening == "damaged_files":
            return steps
        if author.stop() and random.below(2):
            # The node must start again from what its recovery has written.
            steps += [f"{author.stop()} touched", "restore touched"]
        if random.below(2):
            return steps
        second = author.episode(author.pick(*kinds))
        verb, role, *rest = second[0].split()
        if role in ("leader", "minority") and "lead touched" not in steps:
            steps += author.made_leader("touched")[:1]
        elif role == "follower":
            second[0] = " ".join([verb, "touched", *rest])
        return [*steps, *second]

    package = episodes(scope, kinds, draw)
    return msgspec.structs.replace(package, nemesis=EpisodeNemesisOnReference())
