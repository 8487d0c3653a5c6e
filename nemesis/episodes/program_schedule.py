"""Draw random episodes (scripts of faults and waits) for programs that are seen only from outside.

An episode begins with an *opening*, its main fault; each method of `ProgramAuthor` writes the steps
of one, as lines of text. These come on top of the openings that `schedule` has for any cluster.

Such a run takes real time, and nothing but its clients' answers is seen. So these openings put what
was acknowledged on a *bare majority*, where the mistake of one node becomes a loss. They also widen
the moments between two messages or before the end of a sync, so that a fault can fall into them.
"""

from __future__ import annotations

from typing import Final

from reprise.harness.generator import Context, Generatorish, RandomSource, once
from reprise.nemesis.episodes.crash_points import LOAD, START
from reprise.nemesis.episodes.schedule import Author, Item, Scope, Steps, episodes, openings
from reprise.nemesis.episodes.steps import DISK_ERRORS, EIO, EIO_ONCE, EPISODE, FULL, VERBS
from reprise.nemesis.package import Package
from reprise.nemesis.targets import shuffled

MESSAGES: Final = "messages"
"""The kind of run whose episodes crash nodes at their messages."""
MESSAGE_CRASHES: Final = 12
"""How many such crashes an episode has; half as many where each may cost a failover."""
LINK_DELAY_MS: Final = 40
SYNC_DELAY_MS: Final = 50
"""Long enough for the harness to inject a fault meanwhile, and short against election timeouts."""
HELD_SYNC_MS: Final = 200
"""Long enough for a few writes to arrive, also under a light load."""
OUTAGES_MS: Final = (500, 3000, 10_000)
ROUND_OUTAGES_MS: Final = (10, 300, 1500)
"""Shorter and longer than the time after which peers give up on an operation."""
TURNS: Final = 3
"""How often an episode repeats its fault, or changes the majority."""
RECOVERY_CRASHES: Final = 4
"""How many recoveries in a row are cut short."""
FAILOVER_SYNCS: Final = 4
"""A node stores its term, its vote and the history that it lacks within about so many syncs."""
MAINTENANCE_MAX: Final = 2
"""So many maintenance operations are drawn where they only prepare a fault."""
CLOCK_ERRORS_MS: Final = (2_000, 60_000, 3_600_000)


class ProgramAuthor(Author):
    """Writes the steps of one episode; has a method for each opening of this module."""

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

    def minority_out(self) -> Steps:
        return [f"{self.fault()} follower"] * ((len(self.scope.nodes) - 1) // 2)

    def with_those_out(self) -> Steps:
        """The node that has just crashed must go on with those that were out."""
        return [f"{self.cut_off()} others", "restore majority", *self.failover(), "await-writes 5"]

    def in_any_order(self, *items: Item) -> list[Item]:
        left = [*items]
        return [left.pop(self._random.below(len(left))) for _ in items]

    def shown(self) -> Steps:
        """Let clients see what the touched node holds: it leads, or is needed for a majority."""
        if steps := self.made_leader("touched")[:-1]:
            return ["await-calm", *steps]
        if self.scope.fails_over and self.stop():
            return ["await-calm", f"{self.fault()} follower", "await-writes 20"]
        return []

    def elections(self) -> Steps:
        """The leader is lost, and so is its successor, before its first message arrives or after
        its first write. The old leader comes back to the voter, which may have restarted; then the
        successor does. A minute may have time for one such episode, so it has each of three ways.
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
        for fault, then in self.in_any_order(*ways):
            steps += ["restore all", "await-writes 10", f"{fault} minority", *self.failover()]
            steps += [*then, *self.failover(), *self.pick([], *[["await-writes 1"]] * 3)]
            steps += [f"{self.cut_off()} leader", "restore behind", *self.failover()]
            steps += ["await-writes 1"]
        return steps

    def idle_clients(self) -> Steps:
        """Leaders are lost in turn, and the one before comes back. From one of them on no client
        writes, so that a leader has nothing new to pass on, and reads show what it has inherited.
        """
        steps = [f"slow-motion {LINK_DELAY_MS}"] if self._random.below(4) else []
        steps += ["await-writes 3", "cut minority", *self.failover()]
        for _ in range(self.pick(0, 0, 1)):
            steps += [f"{self.cut_off()} leader", "restore behind", *self.failover()]
        steps += [f"{self.cut_off()} leader", "sleep 300", "hold-writes"]
        for _ in range(self.pick(1, 1, 2)):
            steps += ["restore behind", *self.failover(), "await-reads 1", f"{self.fault()} leader"]
        return [*steps, "restore behind", *self.failover(), "release", "await-writes 5"]

    def between_rounds(self) -> Steps:
        """Messages are slow, so most operations are between two rounds of them, as in a quorum
        write or a two-phase commit. A node is then lost; perhaps it has reached only some of its
        peers. Clients read what is half done, with that node and without it.
        """
        steps = [f"slow-motion {LINK_DELAY_MS}"]
        two_rounds = f"sleep {6 * LINK_DELAY_MS}"
        for node in self.in_any_order(*self.scope.nodes * TURNS)[: TURNS + 1]:
            steps += ["restore all", "await-writes 5", self.moment(4 * LINK_DELAY_MS)]
            if len(self.scope.nodes) > 2 and self._random.below(2):
                shape = self.pick("one-link", "one-link", "deaf")
                steps += [f"cut {node} {shape}", two_rounds]
            steps += [f"{self.verb('kill', 'power', 'cut')} {node}"]
            steps += [f"sleep {self.pick(*ROUND_OUTAGES_MS)}", f"restore {node}"]
            steps += [two_rounds, f"cut {node}", two_rounds]
        return steps

    def between_messages(self) -> Steps:
        """As `between_rounds`, but each crash comes exactly at a message, so none is slowed.

        Most nodes start again at once. One stays away until its peers may have given up on it.
        A service of an application goes on until each kind of its messages has had a crash.
        """
        is_application = self.scope.among_services and not self.scope.fails_over
        # Clients may be served while a worker still starts.
        restart = ["restore all", "await-writes 1", *["await-messages all"] * is_application]
        steps = ["watch-messages all"]
        crashes = MESSAGE_CRASHES // 2 if self.scope.fails_over else MESSAGE_CRASHES
        outages_ms = [*ROUND_OUTAGES_MS, *[0] * (crashes - len(ROUND_OUTAGES_MS))]
        for outage_ms in self.in_any_order(*outages_ms):
            steps += [f"crash-at-message all {self.stop()} {self.seed()}"]
            steps += [f"sleep {outage_ms}"] if outage_ms else []
            steps += restart
        del steps[-len(restart) :]
        if is_application:
            steps += [f"crash-at-other-messages all {self.stop()} {self.seed()}"]
        return steps

    def lagging_followers(self) -> Steps:
        """Messages are slow, so a follower of a bare majority has writes that it does not know to
        be committed. It stops, mostly cleanly, and then those that were out depend on it.
        """
        steps = [f"slow-motion {LINK_DELAY_MS}", *self.minority_out(), "await-writes 5"]
        clean = self.verb("stop") or self.stop()
        for how in (clean, self.stop(), clean):
            steps += [f"{how} follower", *self.with_those_out()]
        return steps

    def late_messages(self) -> Steps:
        """Messages of the leader arrive after newer ones, when it is gone; a bare majority has
        those.
        """
        steps = self.minority_out()
        steps += ["hold-message leader", "await-writes 3"] * TURNS
        lost = f"{self.verb('kill', 'power', 'pause')} leader"
        return [*steps, lost, "release", "sleep 20", "restore behind", *self.failover()]

    def bare_majorities(self) -> Steps:
        """One node of a bare majority crashes, perhaps twice, or all of it restarts and goes on
        alone. Then one must go on with those that were out.
        """
        steps = self.minority_out()
        for _ in range(TURNS):
            role = self.pick("follower", "follower", "leader", "others")
            steps += [*self.failover(), f"await-writes {self.pick(3, 3, 20, 200)}"]
            if role == "others":
                how = self.verb("kill", "power", "stop")
                steps += [f"{how} others", "restore latest", "await-writes 3"]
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

    def torn_writes(self) -> Steps:
        """A power loss tears a write, which few do by chance if records are short. The node
        recovers, appends, and recovers again; then those that were out depend on it.
        """
        in_parts = self.scope.fails_over and self.scope.starts_in_parts
        steps = self.minority_out() if in_parts else []
        for role in self.in_any_order("follower", "leader"):
            steps += ["await-writes 3", f"arm-disk {role} power during write '*' {self.pick(1, 2)}"]
            steps += ["await-crash", "restore latest", "await-writes 5", f"{self.stop()} latest"]
            steps += self.with_those_out() if in_parts else ["await-calm"]
        return steps

    def losses_in_syncs(self) -> Steps:
        """The syncs of all nodes hang, and the power fails before the first has ended. So no write
        that is acknowledged meanwhile is safe. A loss may keep it by chance, so this is repeated.
        """
        hang = [f"slow-disk all {2 * HELD_SYNC_MS}", f"sleep {HELD_SYNC_MS}", "power all"]
        return (["await-writes 3", *hang, "await-calm"] * TURNS)[:-1]

    def interrupted_failovers(self) -> Steps:
        """A failover is cut short before one of the syncs with which a node takes part: one that
        has missed writes, or the bare majority that has them and restarts. What is half stored
        then decides the next failover, which those that were out take part in.
        """
        steps: Steps = []
        # A node that was down would spend these syncs on its start.
        out = [f"{self.verb('cut') or self.fault()} follower"] * ((len(self.scope.nodes) - 1) // 2)
        for sync in self.in_any_order(*range(1, FAILOVER_SYNCS + 1))[:TURNS]:
            steps += ["await-calm", *out, f"await-writes {self.pick(5, 100)}"]
            if self._random.below(3):
                steps += [f"{self.cut_off()} leader"]
                role, later = "behind", 0
            else:
                steps += [f"{self.verb('kill', 'power', 'stop')} others"]
                role, later = "latest", self.pick(0, FAILOVER_SYNCS)  # a start syncs too
            steps += [f"arm-disk {role} {self.power()} before fsync '*' {sync + later}"]
            steps += [f"restore {role}", "await-crash", *self.with_those_out()]
        return steps[1:]

    def member_replaced(self) -> Steps:
        """A member is removed, perhaps after it has died, and joins with an empty disk. The others
        crash while it is out, or it or the leader does while it joins, or both.
        """
        role = self.pick("leader", "follower", "follower")
        steps = self.pick([f"remove {role}"], [f"kill {role}", *self.failover(), "remove touched"])
        steps += [*self.failover(), self.writes()]
        while_out, while_joining = self.pick((True, False), (False, True), (True, True))
        if while_out:
            steps += [f"{self.stop()} {self.pick('leader', 'others')}", "restore latest"]
            steps += [*self.failover(), "await-writes 3"]
        steps += ["restore touched"]
        if while_joining:
            steps += [self.moment(1024), f"{self.stop()} {self.pick('leader', 'touched')}"]
            steps += [self.moment(1024)]
        return [*steps, *self.shown()]

    def state_transfer(self) -> Steps:
        """A node misses many writes while the others cut their logs: in their maintenance, or by a
        restart, which ends what they kept in memory. It catches up under load, perhaps slowly or
        with a crash, and then leads.
        """
        steps = [f"{self.fault()} follower", "await-writes 1000"]
        for name in self.in_any_order(*self.scope.maintenance)[:MAINTENANCE_MAX]:
            steps += [f"maintain others {name}", "await-maintenance"]
        if self.stop() and self.scope.starts_in_parts and self._random.below(3):
            steps += [f"{self.verb('stop', 'kill', 'power')} others", "restore latest"]
        steps += ["await-writes 5"]
        ways: list[Steps] = [["restore touched"]]
        if "cut" in self.scope.verbs:
            ways += [[f"slow-motion {LINK_DELAY_MS}", "restore touched", "await-writes 20"]]
        if "slow-disk" in self.scope.verbs:
            ways += [["restore touched", f"slow-disk touched {SYNC_DELAY_MS}", "sleep 500"]]
        if self.stop():
            ways += [self.second_crash()]
        return [*steps, *self.pick(*ways), *self.shown()]

    def clean_restarts(self) -> Steps:
        """All nodes stop cleanly and start again, perhaps after one has done so alone. Clients may
        be idle meanwhile. What they write afterwards must survive a crash.
        """
        alone = [f"stop {self.pick('leader', 'follower')}", "await-writes 20", "await-calm"]
        idle = ["hold-writes"] if "hold-writes" in self.scope.verbs else []
        steps = ["await-writes 20", *self.pick([], alone), *self.pick([], [], idle)]
        return [*steps, "stop all", "await-calm", f"{self.power()} all"]

    def crashes_in_recovery(self) -> Steps:
        """Nodes crash, and again at one step of their recovery after the other; a first recovery
        shows the steps. If that hits all nodes, no other node can repair what it loses.
        """
        if not (self.arms and self.scope.starts_in_parts):
            return self.crash_at_start()
        role = self.pick("all", "all", "touched")
        steps = ["await-writes 100", *self.in_sync("follower"), "await-calm"]
        for _ in range(1 if self.scope.fails_over else TURNS):
            steps += self.in_sync(role)
            for _ in range(RECOVERY_CRASHES):
                how = self.stop()
                steps += [self.arm(role, how, START), f"restore {role}", "await-crash"]
                steps += [f"{how} {role}"]  # if the step has not come
            steps += ["await-calm"]
        return steps[:-1] if role == "all" else [*steps[:-1], *self.shown()]

    def all_maintenance(self) -> Steps:
        """Each maintenance operation is completed once, and then a crash comes in each."""
        names = self.in_any_order(*self.scope.maintenance)
        steps = [step for name in names for step in (f"maintain all {name}", "await-maintenance")]
        for name in (names * TURNS)[:TURNS]:
            role = self.pick("leader", "follower", "follower", "all")
            steps += ["await-writes 20", *self.crash_in(name, role), "await-calm"]
        return ["await-writes 20", *steps[:-1]]

    def failing_disk(self) -> Steps:
        """One kind of file of one node fails, under load or in maintenance. The node may stop, but
        what it has acknowledged must be there after a crash, when those that were out depend on it.

        A failed sync ends with a reboot, so only systems that survive a power loss get one.
        """
        errors = DISK_ERRORS if "power" in self.scope.verbs else (FULL,)
        turns = [(error, LOAD) for error in errors]
        for name in self.in_any_order(*self.scope.maintenance)[:MAINTENANCE_MAX]:
            turns += [(self.pick(*errors[:1], FULL), name)]
        return self.disk_errors(turns)

    def failing_maintenance(self) -> Steps:
        """The same in maintenance alone, which writes several files, with each kind of error."""
        errors = (EIO, FULL) if "power" in self.scope.verbs else (FULL,)
        names = (self.in_any_order(*self.scope.maintenance) * MAINTENANCE_MAX)[:MAINTENANCE_MAX]
        return self.disk_errors([(error, name) for name in names for error in errors])

    def disk_errors(self, turns: list[tuple[str, str]]) -> Steps:
        """Each of `turns` has an error, and the phase in which a disk returns it."""
        in_parts = self.scope.fails_over and self.scope.starts_in_parts and self.stop()
        steps = [*(self.minority_out() if in_parts else []), "await-writes 20"]
        for error, phase in self.in_any_order(*turns[: TURNS + 1 if in_parts else None]):
            role = self.pick("leader", "follower")
            if phase == LOAD:
                steps += [f"arm-error {role} {error} {LOAD} {self.seed()}", "await-error"]
            else:
                begin, done = f"maintain latest {phase}", "await-maintenance"
                steps += [f"maintain {role} {phase}", done, "await-writes 3"]
                steps += [f"arm-error latest {error} {phase} {self.seed()}", begin, "await-error"]
            # A later write to the same page would store what a failed sync has dropped.
            if error == FULL or (error != EIO_ONCE and not self._random.below(4)):
                steps += ["heal-disk latest"]
            if in_parts:
                steps += [f"{self.power()} latest", *self.with_those_out()]
            else:
                steps += [*([f"{self.power()} all"] if self.stop() else []), "await-calm"]
        return steps

    def wrong_clocks(self) -> Steps:
        """The wall clock of a node is ahead, and then behind. Meanwhile it is cut off or restarts;
        then the clock of another node is wrong while the leader is lost.
        """
        offset_ms = self.pick(*CLOCK_ERRORS_MS)
        fault = self.verb("cut") if self.scope.fails_over else ""
        steps = [f"jump-clock leader {offset_ms}", "await-writes 20"]
        behind = f"jump-clock touched -{offset_ms}"
        if fault:
            steps += [f"{fault} touched", behind, *self.failover(), "await-writes 20", "await-calm"]
            steps += [f"jump-clock follower {self.pick('', '-')}{self.pick(*CLOCK_ERRORS_MS)}"]
            steps += ["await-writes 20", f"{self.cut_off()} leader", *self.failover()]
            steps += ["await-writes 20", "await-calm"]
        steps += [behind, "await-writes 20"]
        if self.stop():
            steps += [f"{self.stop()} touched", "restore touched", "await-writes 20"]
        return steps

    def service_lost(self) -> Steps:
        """The other services must do without this one, for a moment or for longer than their
        timeouts.
        """
        return [f"{self.cut_off()} all", f"sleep {self.pick(*OUTAGES_MS)}"]

    def all_crash(self) -> Steps:
        """All nodes crash while syncs are under way. Those that were out first must go on alone."""
        stop = self.power()
        if not (self.scope.fails_over and self.scope.starts_in_parts):
            armed = [f"arm-disk all {stop} before fsync '*' {self.pick(1, 2)}", "await-crash"]
            in_sync = self.in_sync("all")
            return [*self.pick(in_sync, in_sync, armed * self.arms), f"{stop} all"]
        role = self.pick("follower", "follower", "leader")
        steps = [*self.minority_out(), "await-writes 3"]
        steps += [*self.in_sync(role), f"{stop} all"]
        return [*steps, "restore majority", "await-writes 5"]


def program_openings(scope: Scope) -> list[str]:
    """Return the random openings that `scope` allows, each as often as its share."""
    shared = openings(scope)
    stops = not {"kill", "power"}.isdisjoint(scope.verbs)
    if scope.at_messages:
        return ["between_messages"] if stops else []
    has, fails_over = {*scope.verbs}, scope.fails_over and scope.tells_leader
    in_parts = scope.fails_over and scope.starts_in_parts
    own = {
        "idle_clients": 2 * (fails_over and has >= {"cut", "hold-writes"}),
        "late_messages": 3 * (fails_over and has >= {"cut", "pause", "hold-message"}),
        "elections": 4 * ("leaders_lost" in shared),
        "bare_majorities": 3 * (stops and in_parts),
        "interrupted_failovers": 2 * ("crash_at_step" in shared and in_parts),
        "member_replaced": 4 * ("remove" in has and scope.starts_in_parts),
        "state_transfer": "node_behind" in shared and scope.fails_over,
        "clean_restarts": "stop" in has and stops,
        "crashes_in_recovery": 2 * stops,
        "all_maintenance": "crash_in_maintenance" in shared,
        "failing_disk": 2 * (stops and "arm-error" in has),  # a node restarts with the healed disk
        "wrong_clocks": "jump-clock" in has,
        "all_crash": stops,
        "service_lost": 2 * (scope.among_services and bool(stops or has & {"pause", "cut"})),
        "leader_frozen": "leader_frozen" in shared,
    }
    shared = [name for name in shared if name not in ("leader_lost", "leaders_lost")]
    return [*shared, *(name for name, times in own.items() for _ in range(times))]


def possible_openings(scope: Scope) -> set[str]:
    """Return the openings that `Scope.first` may have: the random ones, and those that only the
    plan of a seed asks for.
    """
    has_peers = len(scope.nodes) > 1 or scope.among_services
    planned = ["between_rounds"] if has_peers and "cut" in scope.verbs else []
    planned += ["torn_writes"] if {"power", "arm"} <= {*scope.verbs} else []
    planned += ["losses_in_syncs"] if {"power", "slow-disk"} <= {*scope.verbs} else []
    drawn = {*program_openings(scope)}
    planned += ["lagging_followers"] if "bare_majorities" in drawn and "cut" in scope.verbs else []
    planned += ["failing_maintenance"] if "failing_disk" in drawn and scope.maintenance else []
    return {*drawn, *planned}


OPENINGS: Final = possible_openings(
    Scope(nodes=("n1", "n2", "n3"), verbs=(*VERBS,), maintenance=("any",), among_services=True)
)
"""All that any program can have."""


def draw_program_episode(opening: str, scope: Scope, random: RandomSource) -> Steps:
    """Return the steps of an episode. Openings with many faults get no more."""
    if opening in vars(ProgramAuthor):
        steps = [*getattr(ProgramAuthor(scope, random), opening)(), "await-calm"]
    else:
        steps = Author(scope, random).episode(opening)
    if scope.awaits_work:
        steps = ["await-work" if step == "await-calm" else step for step in steps]
    return [with_writes_max(step, scope.writes_max) for step in steps]


def with_writes_max(step: str, most: int) -> str:
    """Return `step`, which waits for no more writes than `most`; 0: no limit."""
    verb, _, count = step.partition(" ")
    return f"{verb} {min(most, int(count))}" if most and verb == "await-writes" else step


def program_episodes(scope: Scope) -> Package:
    """One episode after the other."""
    first = [name for name in scope.first if name in possible_openings(scope)]
    return episodes(scope, program_openings(scope), draw_program_episode, first)


def before_closing(scope: Scope, *, all_lead: bool) -> Generatorish:
    """Return the episode that looks for damage before the closing crash can cure it. What is wrong
    with a node shows when it leads.
    """
    steps = ["await-work"]
    if all_lead and scope.fails_over and scope.tells_leader and "cut" in scope.verbs:
        steps += ["lead not-yet-leader", "await-reads 6", "await-work"] * (len(scope.nodes) - 1)
    elif scope.awaits_work:  # the episode before has ended like this
        return None
    value = {"steps": steps, "order": [*scope.nodes], "end_ns": scope.end_ns}
    return {"f": EPISODE, "value": value}


def upgrade_steps(scope: Scope) -> Steps:
    """Return the steps that bring all nodes to the newest version, one version after the other."""
    return ["upgrade all"] * scope.upgrades if "upgrade" in scope.verbs else []


def closing_upgrade(scope: Scope) -> Generatorish:
    """Return the episode in which the newest version gets all that a run has left on the disks."""
    if not (steps := upgrade_steps(scope)):
        return None
    value = {"steps": [*steps, "await-calm"], "order": [*scope.nodes], "end_ns": scope.end_ns}
    return {"f": EPISODE, "value": value}


def last_episode(scope: Scope) -> Generatorish:
    """Return the episode that ends a run: all nodes crash under load, so that whatever the run has
    left on their disks must carry them. Nothing if they cannot crash.
    """

    def draw_last(context: Context) -> Generatorish:
        steps = draw_program_episode("all_crash", scope, context.random)
        return {"f": EPISODE, "value": {"steps": steps, "order": shuffled(context, scope.nodes)}}

    return once(draw_last) if {"kill", "power"} & {*scope.verbs} else None
