"""Write the episode of a planned fault: its script of faults and waits, as lines of text. Pure.

A *planned fault* is one fault that a search wants to have tried at one service or role, perhaps at
a *crash site* such as the rename of one kind of file. The faults in
`nemesis.episodes.listed_faults` are built from the methods of `PlannedFaultAuthor`, and
`planned_episodes` is the generator that hands the scripts to the nemesis.

An episode ends when the system has done its earlier work, so that the next fault cannot cure what
this one has left stuck.

A step is a verb and its nodes (`nemesis.episodes.steps`). ``touched`` are the nodes that the
episode's first fault has hit, and ``latest`` those of its most recent one. ``restore`` undoes their
faults, ``await-calm`` undoes all faults, and ``await-work`` also waits for the earlier work. The
*scope* of an episode has the nodes and verbs that it may use, and what the system can do.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from math import ceil
from typing import Any, Final

from reprise.cluster.worlds.disks.file_kinds import ONLY
from reprise.harness.checkers.run.episode_facts import PLANNED_FAULT
from reprise.harness.generator import Context, Generatorish, RandomSource, nemesis, once
from reprise.harness.planned_fault_names import (
    BUSY,
    CATCHING_UP,
    RUNNING,
    STARTING_CLEANLY,
    TOP_FOLDER,
    ChildSite,
    FileSite,
)
from reprise.nemesis.episodes.message_turns import KINDS_MAX
from reprise.nemesis.episodes.planned_faults import FaultTemplate, PlannedFault
from reprise.nemesis.episodes.program_schedule import (
    LINK_DELAY_MS,
    MAINTENANCE_MAX,
    SYNC_DELAY_MS,
    ProgramAuthor,
    with_writes_max,
)
from reprise.nemesis.episodes.schedule import Steps
from reprise.nemesis.episodes.steps import EIO, EIO_ONCE, EPISODE, FIRST_POWER, FULL
from reprise.nemesis.targets import shuffled

AT_MESSAGE: Final = "crash-at-next-message"
MESSAGE_CRASHES: Final = 6
"""An episode crashes a service at so many kinds of message. The other kinds get a seed of their
own, so that they keep no other planned fault waiting.
"""
BURST_S: Final = 1.5
"""A service is made busy with the operations of so many seconds at once."""
IDLE_MS: Final = 500
"""After so long without a write, a service has nothing left to do."""
WORKER_START_MS: Final = 3000
"""A worker has no port that would show the end of its start."""
POWER_OFF_MS: Final = 500
SITE_MS: Final = 5000
"""How long a planned fault waits for a node to come to its crash site."""
READY_MS, CATCH_UP_MS = 300, 2000
"""The shorter waits for a crash site of a start, once the server is ready, and of catching up."""
BACKLOG: Final = 10
"""So many operations at once leave work that only this node's files know of."""
MISSED_OPERATIONS: Final = 600
"""So many, or those of the longest burst, should outrun a low threshold for snapshots."""
CLOCK_AHEAD_MS, CLOCK_NOTICED_MS = 3_600_000, 1500


class PlannedFaultAuthor(ProgramAuthor):
    """Writes the episode of one planned fault. Its fault hits the target's role, or else `node`.

    A planned fault that `is_repeat` has been tried before, so it varies what it otherwise does one
    way.
    """

    def __init__(
        self,
        planned: PlannedFault,
        node: str,
        rate_hz: float,
        random: RandomSource,
        *,
        is_repeat: bool,
    ) -> None:
        super().__init__(planned.target.scope, random)
        self.planned, self.is_repeat = planned, is_repeat
        self.victim = "all" if planned.target.is_dependency else planned.target.role or node
        self.operations = max(2, round(BURST_S * rate_hz))
        is_replicated = bool(planned.target.role) or not self.scope.among_services
        self._has_majorities = (
            is_replicated and self.scope.fails_over and self.scope.starts_in_parts
        )

    @property
    def _site(self) -> FileSite:
        assert isinstance(self.planned.site, FileSite)
        return self.planned.site

    def outage(self) -> str:
        """Return the step that waits for as long as the fault is to last."""
        return f"sleep {round(1000 * self.planned.outage_s)}"

    def at_messages(self) -> Steps:
        """Each crash is at a further kind of message."""
        if self.is_repeat:
            return self.between_messages()
        crashes = [f"{AT_MESSAGE} all kill {self.seed()}" for _ in range(MESSAGE_CRASHES)]
        restart = ["restore all", "await-writes 1"]
        return [step for crash in crashes for step in (crash, *restart)]

    def busy_and_idle(self, verb: str) -> Steps:
        """The fault `verb` fires while the service is at work, or has none."""
        planned = self.planned
        fault = [f"{verb} {self.victim}"]
        if isinstance(planned.site, ChildSite):
            fault = [f"{verb} {self.victim} {planned.site.number}"]
        elif verb == "kill-process":
            fault = [f"{verb} {planned.target.role or 'all'} {self.seed()}"]
        if outage_ms := POWER_OFF_MS if verb == "power" else round(1000 * planned.outage_s):
            fault.append(f"sleep {outage_ms}")
        # A server is busy during the burst, and work in the background only a moment later.
        is_in_burst = planned.target.has_clients and self.pick(True, False)
        busy = [f"burst {self.operations}", *([] if is_in_burst else ["await-busy"])]
        idle = ["hold-writes", f"sleep {IDLE_MS}"]
        if isinstance(planned.site, ChildSite):
            moments = [busy] * planned.fault.turns if planned.site.moment == BUSY else [idle]
        else:
            # A busy service of the user loses the work that it holds. The fault of a dependency is
            # most telling while its clients are idle: they often get stuck in their wait.
            usual, other = (idle, busy) if planned.target.is_dependency else (busy, idle)
            moments = [usual] * planned.fault.turns + self.pick([], [], [other])
        return [step for moment in moments for step in (*moment, *fault, "await-work")]

    def idle_restarts(self) -> Steps:
        """The second start has only what the first one has left. A clean stop could store what a
        recovery has lost, so each way to end has its own pair.
        """
        between_ms = WORKER_START_MS if self.planned.target.is_worker else IDLE_MS
        steps = []
        for how in [verb for verb in ("kill", "stop") if verb in self.scope.verbs]:
            restart = [f"{how} all", "restore all", "await-ready all"]
            steps += ["await-writes 5", "hold-writes", f"sleep {IDLE_MS}", *restart]
            steps += [f"sleep {between_ms}", *restart, "await-work"]
        return steps

    def missed_writes(self) -> Steps:
        """The node misses so much that it may need a snapshot."""
        steps = [f"{self.verb('cut') or 'pause'} {self.victim}", *self.failover()]
        names = self.scope.maintenance[:MAINTENANCE_MAX]
        return [*steps, "await-writes 1000", *maintenance_steps("others", names)]

    def replays(self) -> Steps:
        """A snapshot comes first if the system can be asked for one. So the log entries after it
        are applied but in no snapshot, and nothing overwrites what their replay does.
        """
        snapshot = maintenance_steps("all", self.scope.maintenance)
        return [*snapshot, "await-writes 20", "hold-writes", *self.restarts(self.victim)]

    def restarts(self, role: str) -> Steps:
        """The second start has only what the first one has left. A node may replay only once it
        hears from its peers, so it is not compared at once.
        """
        how = self.stop() if self.is_repeat else "kill"
        start = ["restore latest", "await-ready latest", f"sleep {IDLE_MS}", "await-agreement"]
        return ["await-agreement", f"{how} {role}", *start, f"{how} latest", *start]

    def needing_snapshot(self, fault: str = "cut") -> Steps:
        """A node misses many writes, and the others drop them from their logs: in their
        maintenance, and by a restart, which ends what they have kept in memory.
        """
        steps = [f"{fault} {self.victim}", *self.failover(), f"burst {MISSED_OPERATIONS}"]
        steps += [*maintenance_steps("others", self.scope.maintenance), "await-writes 20"]
        if "kill" in self.scope.verbs and self.scope.starts_in_parts:
            steps += ["kill others", "restore latest", "await-writes 5"]
        return steps

    def transfer(self) -> Steps:
        """Writes are held, so the install is all that the node does. Then it replays."""
        steps = [*self.needing_snapshot(), "hold-writes", "restore touched"]
        steps += ["await-install touched"]
        return [*steps, *self.restarts("touched")] if "kill" in self.scope.verbs else steps

    def cut_transfer(self) -> Steps:
        """Links and disk are slow, so the partition comes before the last chunk or the answer."""
        steps = [*self.needing_snapshot(), f"slow-motion {LINK_DELAY_MS}"]
        steps += [f"slow-disk touched {SYNC_DELAY_MS}"] if "slow-disk" in self.scope.verbs else []
        steps += ["restore touched", f"await-file touched {_pattern(self._site)}", "cut touched"]
        return [*steps, self.outage(), "await-work"]

    def clock_was_ahead(self) -> Steps:
        """Few writes get the wrong time, right after a snapshot. So only the log knows of it."""
        snapshot = maintenance_steps("all", self.scope.maintenance)
        ahead = ["hold-writes", f"jump-clock all {CLOCK_AHEAD_MS}", f"sleep {CLOCK_NOTICED_MS}"]
        right = ["hold-writes", "kill all", "jump-clock all 0"]
        return [*snapshot, *ahead, "await-writes 20", *right, "await-calm", "await-writes 50"]

    def minority_down(self) -> Steps:
        """The node that restarts is needed for the majority, and cannot reach all its peers."""
        role = self.pick("follower", "leader") if self.is_repeat else "follower"
        restart = [f"kill {role}", "restore latest", "await-majority"]
        return ["kill minority", "await-majority", *restart]

    def members_out(self) -> Steps:
        """First one leader sees a member leave and return. Then each node is replaced in turn, so
        in the end none has the members of its first start. The last is out during a snapshot.
        """
        steps = ["remove follower", "await-writes 5"]
        for node in self.scope.nodes:
            steps += ["await-calm", f"remove {node}", *self.failover(), "await-writes 5"]
            if node == self.scope.nodes[-1]:
                steps += maintenance_steps("others", self.scope.maintenance)
            steps += ["kill others", "restore latest", "await-writes 5"]
        return steps

    def _absence(self, site: FileSite, how: str) -> Steps:
        """Take the node out, so that it comes to `site` on its way back. It is ``touched``
        afterwards. While it starts no client writes, as when that crash site was seen.
        """
        if self.planned.is_in_install:
            return self.needing_snapshot()
        if site.phase == CATCHING_UP:
            return self.missed_writes()
        how = "stop" if site.phase == STARTING_CLEANLY else how
        held = [] if self.planned.target.is_worker else ["hold-writes"]
        return [f"burst {BACKLOG}", f"{how} {self.victim}", *held]

    def _wait_ms(self, site: FileSite) -> int:
        if self.planned.is_in_install:
            return SITE_MS
        if site.phase == CATCHING_UP:
            return CATCH_UP_MS
        if site.phase.startswith(RUNNING):  # the operation is over by then
            return 0
        is_server_start = self.planned.needs_absence and not self.planned.target.is_worker
        return READY_MS if is_server_start else SITE_MS

    def _under_load(self, site: FileSite, fault: str) -> Steps:
        """Bring the node to a crash site at which it serves, with `fault` in force. A bare majority
        or a backlog leaves it with data that nobody else can restore.
        """
        steps = [*(self.minority_out() if self._has_majorities else []), f"burst {BACKLOG}", fault]
        if site.phase.startswith(RUNNING):
            return [*steps, *maintenance_steps(self.victim, [site.phase.removeprefix(RUNNING)])]
        return [*steps, f"burst {2 * self.operations}"]

    def crash_at_site(self, how: str) -> Steps:
        """The node comes to the crash site of its planned fault, and gets a ``kill`` or loses its
        ``power``.
        """
        site = self._site
        # For a kill, the state after one operation is that before the next; but no file shows a
        # sync, and the moment before it is the last one at which it may have been promised.
        when, number = "before" if (how, site.operation) == ("kill", "fsync") else "after", 1
        if self.is_repeat:
            when, number = self.pick("before", "after"), self.pick(1, 1, 2, 3)
        step = f"{how} {when} {site.operation} {_pattern(site)} {number}"
        wait = f"await-crash {self._wait_ms(site)}"
        if self.planned.needs_absence:
            steps = self._absence(site, how)
            steps += [f"arm-disk touched {step}", "restore touched", "await-ready touched", wait]
            return [*steps, *self._shown(), "await-work"]
        steps = [*self._under_load(site, f"arm-disk {self.victim} {step}"), wait]
        return [*steps, *(self.with_those_out() if self._has_majorities else []), "await-work"]

    def error_at_site(self, *, is_full: bool) -> Steps:
        """A program may ignore an error, or try again; and a full disk may have room again before
        the crash that shows what was lost.
        """
        site = self._site
        files, wait = _pattern(site), f"await-error {self._wait_ms(site)}"
        crash = f"{'kill' if is_full else 'power'} latest"
        error = FULL if is_full else self.pick(EIO_ONCE, *[EIO] * self.is_repeat)
        if self.planned.needs_absence:
            steps = [*self._absence(site, "kill"), f"fail-disk touched {error} {files}"]
            steps += ["rejoin touched", "await-ready touched", wait]
            steps += ["release", f"burst {BACKLOG}", crash]
            return [*steps, *self._shown(), "await-work"]
        ways: list[Steps] = [[], ["heal-disk latest"]] if is_full else [[]]
        steps = []
        for healing in [self.pick(*ways)] if self._has_majorities else ways:
            steps += self._under_load(site, f"fail-disk {self.victim} {error} {files}")
            steps += [wait, *healing, f"burst {BACKLOG}", crash]
            steps += [*(self.with_those_out() if self._has_majorities else []), "await-work"]
        return steps

    def _shown(self) -> Steps:
        return self.shown() if self._has_majorities else []


ListedFault = FaultTemplate[PlannedFaultAuthor]


def maintenance_steps(role: str, names: Sequence[str]) -> Steps:
    """Return the steps that run these operations, one after the other."""
    return [step for name in names for step in (f"maintain {role} {name}", "await-maintenance")]


def _pattern(site: FileSite) -> str:
    return shlex.quote(ONLY + ("" if site.files == TOP_FOLDER else site.files))


def draw_planned_fault(
    planned: PlannedFault,
    node: str,
    rate_hz: float,
    random: RandomSource,
    *,
    is_repeat: bool = False,
) -> Steps:
    """Return the steps of `planned`. A fault of an own service hits `node`, and its peers go on."""
    steps = planned.fault.steps(
        PlannedFaultAuthor(planned, node, rate_hz, random, is_repeat=is_repeat)
    )
    steps = steps if steps[-1] == "await-work" else [*steps, "await-work"]
    return [with_writes_max(step, planned.target.scope.writes_max) for step in steps]


def planned_episodes(
    planned_faults: Sequence[PlannedFault],
    rate_hz: float,
    *,
    is_repeat: bool,
    tried: Mapping[str, Collection[str]],
) -> Generatorish:
    """Return one episode for each of `planned_faults`, under a load of `rate_hz`. Those in `tried`
    get enough episodes for all further kinds of message: another seed would cost a start and an
    ending.
    """

    def rounds(planned: PlannedFault) -> int:
        if planned.name not in tried:
            return 1
        return max(1, ceil((KINDS_MAX - len(tried[planned.name])) / MESSAGE_CRASHES))

    def draw(planned: PlannedFault, context: Context) -> dict[str, Any]:
        order = shuffled(context, planned.target.scope.nodes)
        steps = draw_planned_fault(planned, order[0], rate_hz, context.random, is_repeat=is_repeat)
        # This step is never skipped, or another power loss would take the files unannounced.
        end_ns = 0 if steps[0].startswith(FIRST_POWER) else planned.target.scope.end_ns
        value = {PLANNED_FAULT: planned.name, "steps": steps, "order": order, "end_ns": end_ns}
        return {"f": EPISODE, "value": value}

    return nemesis(
        [once(partial(draw, planned)) for planned in planned_faults for _ in range(rounds(planned))]
    )
