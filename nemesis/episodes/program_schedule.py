"""Draw episodes for other people's programs: those of any cluster, and openings of their own.

A second of such a run costs a second, and nothing but its clients' answers is seen. So these
openings put what was acknowledged on a *bare majority*, where the mistake of one node becomes a
loss, and widen the moments between two messages or before the end of a sync, so that a fault can
fall into them.
"""

from __future__ import annotations

from typing import Final

from harness.generator import Context, Generatorish, RandomSource, once
from nemesis.episodes.crash_points import LOAD
from nemesis.episodes.schedule import Author, Scope, Steps, draw_episode, episodes, openings
from nemesis.episodes.steps import EPISODE
from nemesis.package import Package
from nemesis.targets import shuffled

LINK_DELAY_MS: Final = 40
SYNC_DELAY_MS: Final = 50
"""Long enough for the harness to strike meanwhile, and short against election timeouts."""
TURNS: Final = 3
"""How often the majority changes in one episode."""


class _ProgramAuthor(Author):
    def cut_off(self) -> str:
        """Draw a fault, mostly one that leaves a leader running with writes that it
        cannot commit.
        """
        return self.pick(self.fault(), self.verb("cut") or self.fault())

    def power(self) -> str:
        return self.verb("power") or self.stop()

    def in_sync(self, role: str) -> Steps:
        """Lose power in the middle of a sync. Nobody is asked for a role then: it would answer
        afterwards.
        """
        if "slow-disk" not in self.scope.verbs:
            return [f"{self.power()} {role}"]
        return [f"slow-disk {role} {SYNC_DELAY_MS}", "await-writes 3", f"{self.power()} latest"]

    def crash(self, role: str) -> Steps:
        """Crash a node in the middle of a sync, at a learned step, or just so."""
        in_sync = self.in_sync(role)
        at_step = [self.arm(role, self.stop(), LOAD), "await-crash"] if self.arms else in_sync
        return self.pick(in_sync, in_sync, at_step, [f"{self.stop()} {role}"])

    def elections(self) -> Steps:
        """Twice: the leader is lost, and so is its successor, before its first message arrives or
        after its first write. The old leader comes back to the voter, which may have restarted;
        then the successor does.
        """
        slow = "cut" in self.scope.verbs and self._random.below(4)
        steps = [f"slow-motion {LINK_DELAY_MS}"] if slow else []
        cut, stop = self.verb("cut") or self.fault(), self.stop()
        swap = [f"{cut} leader", "restore behind"]
        restart = [f"{stop} follower", f"{cut} others", "restore majority"]
        restart = restart if stop and self.scope.starts_in_parts else swap
        ways = [
            (stop or cut, restart),
            (cut, self.pick(swap, restart)),
            (cut, ["await-writes 1", *self.pick(swap, swap, restart)]),
        ]
        for _ in range(2):
            fault, then = ways.pop(self._random.below(len(ways)))
            steps += ["restore all", "await-writes 10", f"{fault} minority", *self.failover()]
            steps += [*then, *self.failover(), *self.pick([], *[["await-writes 1"]] * 3)]
            steps += [f"{self.cut_off()} leader", "restore behind", *self.failover()]
            steps += ["await-writes 1"]
        return steps

    def idle_leader(self) -> Steps:
        """Two leaders in turn are cut off with writes that nobody else has. The first leads again
        while no client writes, so that it has only old entries to pass on, and is lost once they
        were read.
        """
        steps = [f"slow-motion {LINK_DELAY_MS}", "await-writes 3", "cut minority", *self.failover()]
        steps += ["cut leader", "sleep 300", "hold-writes", "restore behind", *self.failover()]
        steps += ["await-reads 1", f"{self.fault()} leader", "restore behind", *self.failover()]
        return [*steps, "release", "await-writes 5"]

    def late_messages(self) -> Steps:
        """Messages of the leader arrive after newer ones, when it is gone; a bare majority has
        those.
        """
        steps = [f"{self.fault()} follower"] * ((len(self.scope.nodes) - 1) // 2)
        steps += ["hold-message leader", "await-writes 3"] * TURNS
        lost = f"{self.verb('kill', 'power', 'pause')} leader"
        return [*steps, lost, "release", "sleep 20", "restore behind", *self.failover()]

    def bare_majorities(self) -> Steps:
        """One node of a bare majority crashes, perhaps twice, or all of it restarts and goes on
        alone. Then one must go on with those that were out.
        """
        steps = [f"{self.fault()} follower"] * ((len(self.scope.nodes) - 1) // 2)
        for _ in range(TURNS):
            role = self.pick("follower", "follower", "leader", "others")
            steps += [*self.failover(), f"await-writes {self.pick(3, 3, 20, 200)}"]
            if role == "others":
                steps += [f"{self.stop()} others", "restore latest", "await-writes 3"]
            elif self._random.below(2):
                steps += [
                    *self.crash(role),
                    "restore latest",
                    "await-writes 3",
                    f"{self.stop()} latest",
                ]
            else:
                steps += self.crash(role)
            steps += [f"{self.cut_off()} others", "restore majority"]
        return [*steps, *self.failover(), "await-writes 5"]

    def member_replaced(self) -> Steps:
        """A member is removed, perhaps after it has died, and joins with an empty disk. The others
        may crash meanwhile, and it may crash while it catches up.
        """
        role = self.pick("leader", "follower", "follower")
        steps = self.pick([f"remove {role}"], [f"kill {role}", *self.failover(), "remove touched"])
        steps += [*self.failover(), self.writes()]
        if self._random.below(2):
            steps += [f"{self.stop()} {self.pick('leader', 'others')}", "restore latest"]
        steps += ["restore touched"]
        if self._random.below(2):
            victim = self.pick("leader", "touched")
            steps += ["await-writes 1", self.moment(1024), f"{self.stop()} {victim}"]
        return [*steps, "await-calm", *self.made_leader("touched")[:-1]]

    def all_crash(self) -> Steps:
        """All nodes crash while syncs are under way. Those that were out first must go on alone."""
        stop, count = self.power(), len(self.scope.nodes)
        if not (self.scope.fails_over and self.scope.starts_in_parts):
            armed = [f"arm-disk all {stop} before fsync '*' {self.pick(1, 2)}", "await-crash"]
            return [*self.pick([], self.in_sync("all"), armed * self.arms), f"{stop} all"]
        role = self.pick("follower", "follower", "leader")
        steps = [*[f"{self.fault()} follower"] * ((count - 1) // 2), "await-writes 3"]
        steps += [*self.in_sync(role), f"{stop} all"]
        return [*steps, "restore majority", "await-writes 5"]


def program_openings(scope: Scope) -> list[str]:
    """Return the deck of openings that `scope` allows."""
    shared = openings(scope)
    stops = not {"kill", "power"}.isdisjoint(scope.verbs)
    has, fails_over = {*scope.verbs}, scope.fails_over and scope.tells_leader
    own = {
        "idle_leader": 2 * (fails_over and has >= {"cut", "hold-writes"}),
        "late_messages": 3 * (fails_over and has >= {"cut", "pause", "hold-message"}),
        "elections": 4 * ("leaders_lost" in shared),
        "bare_majorities": 3 * (stops and scope.fails_over and scope.starts_in_parts),
        "member_replaced": 4 * ("remove" in has and scope.starts_in_parts),
        "all_crash": stops,
        "leader_frozen": "leader_frozen" in shared,
    }
    shared = [name for name in shared if name not in ("leader_lost", "leaders_lost")]
    return [*shared, *(name for name, times in own.items() for _ in range(times))]


def draw_program_episode(opening: str, scope: Scope, random: RandomSource) -> Steps:
    """Return the steps of an episode. Openings with many faults get no more."""
    if opening in vars(_ProgramAuthor):
        steps = [*getattr(_ProgramAuthor(scope, random), opening)(), "await-calm"]
    else:
        steps = draw_episode(opening, scope, random)
    return [_with_writes_max(step, scope.writes_max) for step in steps]


def _with_writes_max(step: str, most: int) -> str:
    verb, _, count = step.partition(" ")
    return f"{verb} {min(most, int(count))}" if most and verb == "await-writes" else step


def program_episodes(scope: Scope) -> Package:
    """One episode after the other."""
    return episodes(scope, program_openings(scope), draw_program_episode)


def last_episode(scope: Scope) -> Generatorish:
    """Return the episode that ends a run: all nodes crash under load, so that whatever the run has
    left on their disks must carry them. Nothing if they cannot crash.
    """

    def draw_last(context: Context) -> Generatorish:
        steps = draw_program_episode("all_crash", scope, context.random)
        return {"f": EPISODE, "value": {"steps": steps, "order": shuffled(context, scope.nodes)}}

    return once(draw_last) if {"kill", "power"} & {*scope.verbs} else None
