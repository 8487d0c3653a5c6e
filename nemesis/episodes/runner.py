"""The nemesis that executes episodes: short scripts of faults and waits.

The operation ``episode`` has a list of steps, such as ``cut leader`` and ``await-writes 20``. Each
is a *verb*, often a *role* that stands for some nodes, and further arguments. `_Runner` calls the
method with the name of the verb, on itself or on one of its parts, and ends each episode by undoing
its faults. The completion in the history says which steps were taken and what was seen.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable
from typing import Any, ClassVar, Final, cast

import msgspec

from reprise.cluster.node_names import service_of
from reprise.cluster.worlds import time_spent
from reprise.cluster.worlds.damage import DamageImpossible
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.look import Looks
from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import outage, signals_of
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import (
    DiskCrashes,
    DiskFaults,
    FileDamage,
    FileFaults,
    Programs,
    World,
)
from reprise.harness.checkers.run.episode_facts import (
    IN_PLACE_OF_CRASH,
    OVERDUE,
    PLANNED_FAULT,
    SITES_SEEN,
    UNTIL_CRASH,
)
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import Operation
from reprise.nemesis.episodes.backup_steps import BackupSteps
from reprise.nemesis.episodes.calm_waits import CalmWaits
from reprise.nemesis.episodes.child_steps import ChildSteps
from reprise.nemesis.episodes.crash_points import LOG, REJOIN, START
from reprise.nemesis.episodes.crash_site_watch import CrashSiteWatch
from reprise.nemesis.episodes.crashes import Crashes
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.failed_steps import RunningStep
from reprise.nemesis.episodes.faults import MS_NS, Faults
from reprise.nemesis.episodes.first_power import FirstPower
from reprise.nemesis.episodes.install_watch import InstallWatch
from reprise.nemesis.episodes.maintenance_steps import MaintenanceSteps
from reprise.nemesis.episodes.majority_steps import MajoritySteps
from reprise.nemesis.episodes.member_steps import MemberSteps
from reprise.nemesis.episodes.message_steps import MessageSteps
from reprise.nemesis.episodes.refusals import RefusalWatch
from reprise.nemesis.episodes.replica_steps import ReplicaSteps
from reprise.nemesis.episodes.rollback_steps import RollbackSteps
from reprise.nemesis.episodes.steps import EPISODE, FULL, check_steps
from reprise.nemesis.episodes.version_steps import VersionSteps
from reprise.nemesis.episodes.waits import (
    REACTION_NS,
    ClientProgress,
    FailoverTimeout,
    wait_no_longer,
    wait_until,
)
from reprise.nemesis.episodes.work_steps import WorkSteps
from reprise.nemesis.fault_arguments import Arguments, FaultKind
from reprise.nemesis.package import ListedNemesis
from reprise.nemesis.partition import between, star
from reprise.nemesis.ready import ReadyChecks, until_ready

FIRST_PATIENCE_NS: Final = {True: 15 * SECOND_NS, False: 4 * SECOND_NS}
WORK_NS: Final = {True: 3 * SECOND_NS, False: SECOND_NS}
"""How long the first failover may take, and the time for work that a step waits for (many writes, a
maintenance operation, a crash point), by whether the nodes are other people's programs.
"""
CALM_WRITES: Final = 10
LEAD_TRIES: Final = 2
LONG_OUTAGE_NS: Final = 2 * SECOND_NS

MakeCrashes = Callable[[Faults, EpisodeState], Crashes]
"""Gets the faults of a runner, and the course of its episodes."""


class _Steps(Arguments, kw_only=True):
    steps: list[str]
    order: list[str] = msgspec.field(default_factory=list)
    end_ns: int = 0
    entry: str = ""
    stage: str = ""


def _program_crashes(faults: Faults, _episode: EpisodeState) -> Crashes:
    return Crashes(faults)


class EpisodeNemesis(ListedNemesis):
    """Carry out the operation ``episode``."""

    faults: ClassVar = {EPISODE: FaultKind((), untargeted=_Steps, check=check_steps)}

    def __init__(self, make_crashes: MakeCrashes = _program_crashes) -> None:
        self._make_crashes = make_crashes
        self._clients = ClientProgress()
        self._runners: dict[str, _Runner] = {}
        """Each service has its own leaders, crash points and times."""
        self._refusals: RefusalWatch | None = None
        """Only runs that judge them pay for following them."""
        self.watchers = (self._see,)

    async def setup(self, world: World) -> None:
        """See `Nemesis`."""
        await super().setup(world)
        settings = settings_of(world)
        if settings.recovery_ns:
            self._refusals = RefusalWatch(has_jobs=settings.has_jobs)

    def _see(self, event: Operation) -> None:
        self._clients.see(event)
        if self._refusals is not None:
            self._refusals.see(event)

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Carry out the `steps`. The completion has them as they can be repeated, the `nodes` that
        were hit, what was `seen`, and the `counts` of what happened.
        """
        service = service_of(operation.value.get("order", world.nodes)[0])
        if service not in self._runners:
            self._runners[service] = _Runner(
                world, self._clients, self._refusals, self._make_crashes
            )
        done = await self._runners[service].run(operation.value)
        for runner in self._runners.values():
            for target, sites in runner.sites.take().items():
                done.setdefault(SITES_SEEN, {})[target] = sites
        return operation.completed("info", {**operation.value, **done})

    async def undo(self, world: World) -> None:
        """Undo the faults of an episode that was interrupted."""
        for runner in self._runners.values():
            await runner.undo()


class _Runner:
    """Each verb is a method of this class, or else of one of its parts. It takes the nodes
    of its role and then its other words.
    """

    def __init__(
        self,
        world: World,
        clients: ClientProgress,
        refusals: RefusalWatch | None = None,
        make_crashes: MakeCrashes = _program_crashes,
    ) -> None:
        self._world, self._clients, self._refusals = world, clients, refusals
        self._faults = Faults(world)
        self._episode = EpisodeState(world)
        is_program = isinstance(world, Programs)
        self._crashes = make_crashes(self._faults, self._episode)
        self._failover_timeout = FailoverTimeout(
            getattr(world, "failover_ns", FIRST_PATIENCE_NS[is_program])
        )
        self._work_ns = WORK_NS[is_program]
        self._serve_everywhere: bool | None = None
        """Whether clients succeed at every node of a healthy cluster; None: not seen yet."""
        self._lost_ns = -1
        """Since when the cluster is without its leader; -1: it is not."""
        self._crash_wait_ns = 0
        self._maintenance = MaintenanceSteps(
            self._faults,
            self._episode,
            self._crashes,
            lambda: self._until_failed_ns(max(self._work_ns, self._failover_timeout.limit_ns)),
        )
        self._messages = MessageSteps(self._faults, self._episode, self._work_ns)
        self._work = WorkSteps(self._faults, clients, self._episode)
        self._calm = CalmWaits(self._faults, clients, self._episode, self._work_ns)
        self._children = ChildSteps(self._faults, self._episode)
        self.sites = CrashSiteWatch(self._faults)
        self._replicas = ReplicaSteps(self._faults, clients, self._episode)
        self._installs = InstallWatch(self._faults, self._episode, self._replicas, self.sites)
        rollbacks = RollbackSteps(self._faults, self._episode, self.await_calm, self._await_writes)
        self._members = MemberSteps(self._faults, self._episode, self._failover_timeout)
        self._parts = (
            *(self, self._messages, self._work, self._children, self._crashes, self._faults),
            *(self._replicas, self._installs, rollbacks, self._maintenance, self._members),
            MajoritySteps(self._faults, clients, self._episode),
            FirstPower(self._faults, self._episode, self.await_writes),
            VersionSteps(self._faults, self._episode, self.await_ready, self._await_writes),
            BackupSteps(self._faults, clients, self._episode, self._replicas, self),
        )
        self._signals, self._settings = signals_of(world), settings_of(world)
        self._end_ns = 0
        self._is_exact = False

    async def run(self, value: dict[str, Any]) -> dict[str, Any]:
        """Carry out one episode and return what happened."""
        faults = self._faults
        await faults.begin(value.get("order", self._world.nodes), value.get("group", 0))
        if self._episode.is_stuck():  # further episodes would only hide why, or cure it
            return {"nodes": []}
        self._episode.begin(value["steps"])
        self._end_ns = value.get("end_ns", 0)
        self._messages.skip(self._settings.messages_tried.get(value.get(PLANNED_FAULT, ""), ()))
        done = self._episode.done
        self._is_exact = "targets" in value  # each fault of a scenario has them, no drawn episode
        if self._serve_everywhere is None:
            self._serve_everywhere = all(
                member in self._clients.served_at for member in faults.members
            )
            self._crashes.enter(faults.members)
        if PLANNED_FAULT in value and isinstance(self._world, Programs):
            await self.sites.begin()
        while self._episode.coming:
            text = self._episode.coming.popleft()
            if self._makes_no_more_faults() and self._episode.coming:
                self._note_cut()
                continue
            done["steps"].append(text)
            notes = done if self._is_exact else None
            self._episode.step = RunningStep(text, faults, notes, self._clients.served_ns)
            await self._step(*shlex.split(text))
            if self._episode.is_stuck():
                break
        if self._episode.coming:
            self._note_cut()
        if self._is_exact:  # an operation that nobody awaits must not fail unseen
            await wait_until(
                self._world, self._maintenance.is_idle, self._until_failed_ns(REACTION_NS)
            )
        if self._signals.differing_replicas:  # no calm has followed, but the finding names installs
            self._installs.all_have_caught_up()
        if self._episode.is_stuck() and isinstance(self._world, Looks):
            await self._world.look()
        await self.undo()
        if self._episode.is_stuck() and (self._settings.is_drawn or done.get("is_overdue")):
            self._signals.is_stuck = True
        done["counts"]["files replaced"], self._crashes.replaced = self._crashes.replaced, 0
        return {**done, "counts": dict(+done["counts"]), "nodes": [*faults.hit]}

    async def undo(self) -> None:
        """Undo all faults."""
        await self._crashes.disarm()
        await self._faults.undo()

    def _until_failed_ns(self, usual_ns: int) -> int:
        """A wait whose end would make the run unknown gets at least the time of a failover."""
        is_judged = self._episode.step.is_unexcused()
        return max(usual_ns, self._failover_timeout.first_ns) if is_judged else usual_ns

    def _makes_no_more_faults(self) -> bool:
        return 0 < self._end_ns < self._world.now_ns() or self._signals.has_failed

    def _note_cut(self) -> None:
        if isinstance(
            self._world, Programs
        ):  # only their searches count the planned faults that are done
            self._episode.done["is_cut_short"] = True

    async def _step(self, verb: str, *words: str) -> None:
        arguments: list[Any] = [*words]
        if words and not words[0].isdecimal():
            arguments[0] = await self._faults.nodes_in(words[0])
            self._episode.saw(
                f"{verb} {','.join(arguments[0][:1] if verb == 'lead' else arguments[0])}"
            )
        self.sites.before(verb, *arguments)
        self._installs.before_step()
        await self._method(verb)(*arguments)
        self.sites.after(verb)

    def _method(self, verb: str) -> Any:
        name = verb.replace("-", "_")
        return next(getattr(part, name) for part in self._parts if hasattr(part, name))

    # -- faults ------------------------------------------------------------------------------------

    async def slow_motion(self, delay_ms: str) -> None:
        await self._faults.slow_motion(delay_ms)
        if error := self._faults.why_no_delay:
            self._episode.step.cannot_work(error)

    async def hold_connection(self, nodes: list[str], *words: str) -> None:
        try:
            await self._faults.hold_connection(nodes, *words)
        except WorldFailed as failure:  # a single node needs nft for nothing else
            self._episode.step.cannot_work(str(failure))

    async def heal_disk(self, nodes: list[str]) -> None:
        """Let the nodes go on with good disks, if they do; restoring them still restarts them."""
        for node in nodes:
            await cast("DiskFaults", self._world).disk_heal(node)
        await self._await_reaction(nodes)

    async def damage(self, nodes: list[str], bits: str, seed: str) -> None:
        """Kill the nodes, wait until the others have all that they had, and invert bits in their
        files: with an even seed anywhere in their data, with an odd one in small files as often as
        in large ones.
        """
        step = self._episode.step
        step.makes_own_faults()
        await self._faults.kill(nodes)
        if not await self._await_writes(CALM_WRITES):
            step.failed("the other nodes acknowledged no write")
            return
        damage = FileDamage(kind="flip", count=int(bits), seed=int(seed), spread=int(seed) % 2 == 1)
        errors = {}
        for node in nodes:
            try:
                done = await cast("FileFaults", self._world).damage(node, damage)
            except DamageImpossible as error:  # it has no files
                errors[node] = str(error)
            else:
                self._faults.damaged.append(node)
                files = ", ".join(dict.fromkeys(path for path, _, _ in done["bits"]))
                self._episode.saw(f"bits inverted in {files}", "damaged")
        if len(errors) == len(nodes):
            step.failed_at(errors)

    async def resume(self, nodes: list[str]) -> None:
        for node in nodes:
            await self._world.resume(node)

    async def restore(self, nodes: list[str]) -> None:
        for node in nodes:
            if node in self._faults.out:
                self._crashes.enter([node], REJOIN if self._world.running(node) else START)
        await self._faults.restore(nodes)

    async def lead(self, nodes: list[str]) -> None:
        """Make the first node lead: only it gets the leader's newest entry, and then the leader is
        cut off.
        """
        faults, node = self._faults, nodes[0]
        self._episode.step.makes_own_faults()
        for _ in range(LEAD_TRIES):
            leader = await faults.leader()
            if leader in ("", node) or node not in faults.serving():
                break
            only_node = star([node, *(member for member in faults.members if member != node)])
            if len(faults.members) == 3:  # in a larger cluster the leader has no majority then
                await faults.set_links(only_node)
                await self._await_writes(1)
            await faults.set_links([*only_node, *between([leader], [node, *faults.elsewhere])])
            faults.note([leader], "cut")
            await self._await_leader()
            del faults.out[leader]
            await faults.set_links()
        leader = await faults.leader()
        if leader == node:
            self._episode.done["counts"]["made to lead"] += 1
        else:
            self._episode.step.failed(f"{leader or 'no node'} leads, not {node}")

    # -- crash points ------------------------------------------------------------------------------

    async def arm(self, nodes: list[str], how: str, phase: str, seed: str) -> None:
        """Arm a step that was learned; the episode is repeated with that step."""
        self._crashes.enter(self._faults.serving())
        phase = REJOIN if phase == START and self._world.running(nodes[0]) else phase
        point = self._crashes.learned.choose(phase, Stream("crash point", int(seed)))
        role = self._episode.take_back()
        if point is None:
            return
        words = ["arm-log", role, how, point.pattern]
        if point.operation != LOG:
            when = "after" if point.after else "before"
            words = ["arm-disk", role, how, when, point.operation, point.pattern, str(point.number)]
        self._episode.record(*words)
        await self._method(words[0])(nodes, *words[2:])
        self._crash_wait_ns = min(2 * self._work_ns, max(SECOND_NS, point.wait_ns))

    async def arm_error(self, nodes: list[str], error: str, phase: str, seed: str) -> None:
        """Let a kind of file fail that was learned; the episode is repeated with that kind."""
        self._crashes.enter(self._faults.serving())
        operation, draw = "write" if error == FULL else "fsync", Stream("disk error", int(seed))
        point = self._crashes.learned.choose_files(phase, operation, draw)
        role = self._episode.take_back()
        self._faults.note(nodes)
        if point is not None:
            self._episode.record("fail-disk", role, error, point.pattern)
            await self._faults.fail_disk(nodes, error, point.pattern)
            self._crash_wait_ns = min(self._work_ns, max(SECOND_NS, point.wait_ns))
        else:
            self._episode.step.failed(f"no {operation} was seen in the phase {phase}")

    # -- waits -------------------------------------------------------------------------------------

    async def await_crash(self, time_ms: str = "") -> None:
        limit_ns, self._crash_wait_ns = self._crash_wait_ns or self._work_ns, 0
        recovering, self._crashes.recovering = self._crashes.recovering, []
        if recovering:
            limit_ns = min(limit_ns, self._work_ns)
            self._clients.count_from(self._world.now_ns())
        is_too_late = self._recovered(recovering)
        if time_ms:
            limit_ns, is_too_late = int(time_ms) * MS_NS, self._makes_no_more_faults
        fired = await self._crashes.await_crash(limit_ns, is_too_late)
        self._episode.done["struck"] |= fired
        if self._is_exact and (steps := self._crashes.steps_while_armed(has_fired=bool(fired))):
            field = UNTIL_CRASH if fired else IN_PLACE_OF_CRASH
            self._episode.done.setdefault(field, {}).update(steps)
        for node, step in fired.items():
            self._episode.saw(f"{node} crashed at the {step}", "crash points")
        self._episode.done["counts"]["crashes in recovery"] += len(fired.keys() & recovering)

    def _recovered(self, nodes: list[str]) -> Callable[[], bool]:
        """Return a test for whether one of `nodes` has been serving clients for a moment."""
        since_ns: list[int] = []

        def recovered() -> bool:
            if not since_ns and self._clients.served_at.keys() & nodes:
                since_ns.append(self._world.now_ns())
            return any(self._world.now_ns() > began_ns + REACTION_NS for began_ns in since_ns)

        return recovered

    async def await_error(self, time_ms: str = "") -> None:
        """Wait until a failing disk has returned an error, and then for the node's reaction."""
        faults = self._faults
        limit_ns, self._crash_wait_ns = self._crash_wait_ns or self._work_ns, 0
        limit_ns = int(time_ms) * MS_NS if time_ms else limit_ns
        if faults.errors_before and await wait_until(self._world, faults.with_errors, limit_ns):
            await self._await_reaction([*faults.errors_before])
            for node in faults.with_errors():
                what = "goes on" if self._world.running(node) else "has ended"
                self._episode.saw(f"{node} {what} after an error of its disk", "disk errors")
        faults.errors_before = {}

    async def await_ready(self, nodes: list[str], time_ms: str = "") -> None:
        """Wait until the nodes serve, or have met an armed crash or an error of their disk. After
        `time_ms` the episode goes on without them.
        """
        crashed_at = cast("DiskCrashes", self._world).crashed_at

        def is_excused() -> bool:
            return any(map(crashed_at, nodes)) or bool(self._faults.with_errors())

        async def is_over() -> bool:
            return is_excused() or not await cast("ReadyChecks", self._world).not_ready(nodes)

        if time_ms:
            await outage(self._world, wait_no_longer(self._world, is_over, int(time_ms) * MS_NS))
            return
        late = await outage(self._world, until_ready(self._world, nodes, is_excused))
        self._episode.done["not_ready"] = dict(late)

    async def _await_reaction(self, nodes: list[str]) -> None:
        """Wait a moment for `nodes` to end, or for further acknowledged writes."""

        def reacted() -> bool:
            return self._clients.writes >= CALM_WRITES or not any(map(self._world.running, nodes))

        self._clients.count_from(self._world.now_ns())
        await wait_until(self._world, reacted, REACTION_NS)

    async def await_leader(self) -> None:
        if not await self._await_leader():
            self._episode.step.failed("no node leads")

    async def _await_leader(self) -> bool:
        if not self._faults.has_majority():
            return False
        self._lost_ns, before = self._world.now_ns(), self._faults.newest_leader
        election = wait_until(self._world, self._faults.leader, self._failover_timeout.limit_ns)
        if await outage(self._world, election):
            self._episode.saw(f"{await self._faults.leader() or 'another node'} leads")
            if isinstance(self._world, Programs) and self._faults.newest_leader == before:
                self._lost_ns = -1  # perhaps there was no failover
            return True
        self._failover_timeout.in_vain()
        self._faults.other_leaders.clear()  # its shard has no successor, so follow another
        return False

    async def await_writes(self, count: str) -> bool:
        if not (has_written := await self._await_writes(int(count))):
            self._episode.step.failed("no write was acknowledged")
        return has_written

    async def _await_writes(self, least: int) -> bool:
        """Wait for a write that begins from now on, and then for the rest; return whether there was
        one.
        """
        world, clients = self._world, self._clients
        clients.count_from(world.now_ns())
        if "hold-writes" in world.capabilities:
            cast("Programs", world).hold_writes(held=False)
        if not self._faults.has_majority():
            return False
        lost_ns, self._lost_ns = self._lost_ns, -1
        limit_ns = self._until_failed_ns(self._failover_timeout.limit_ns)
        first = wait_until(world, lambda: clients.writes, limit_ns)
        if not await outage(world, first):
            self._failover_timeout.in_vain()
            self._episode.saw("no write was acknowledged")
            return False
        if self._faults.deposed not in self._faults.out:
            self._faults.deposed = ""
        if lost_ns >= 0:
            self._failover_timeout.recovered(world.now_ns() - lost_ns)
        run = signals_of(world)
        await wait_until(world, lambda: clients.writes >= least or run.has_failed, self._work_ns)
        behind = f" without {','.join(self._faults.out)}" if self._faults.out else ""
        self._episode.saw(
            f"{clients.writes} writes acknowledged{behind}", behind and "writes without a node"
        )
        return True

    async def await_reads(self, count: str) -> None:
        self._clients.count_from(self._world.now_ns())
        limit_ns = min(self._work_ns, self._failover_timeout.limit_ns)
        await wait_until(self._world, lambda: self._clients.reads >= int(count), limit_ns)
        self._episode.saw(f"{self._clients.reads} reads answered")
        if int(count) and not self._clients.reads:
            self._episode.step.failed("no read was answered")

    async def await_work(self) -> None:
        """As `await_calm`; also, each workload must work again, and earlier jobs must be done."""
        await self.await_calm(of_all_workloads=True)
        if self._refusals is not None and not self._episode.is_stuck():
            for name in await self._refusals.stopped_calls(self._world, self._calm.gap_ns()):
                self._episode.saw(f"{name} only fails, so no further fault begins", OVERDUE)
                self._episode.done["is_overdue"] = True
        if not self._episode.is_stuck() and not await self._work.earlier_work_is_done():
            self._episode.saw("earlier work is not done, so no further fault begins", OVERDUE)
            self._episode.done["is_overdue"] = True
        if not self._episode.is_stuck():
            await self.sites.all_serve()

    async def await_calm(self, *, of_all_workloads: bool = False) -> None:
        """Undo all faults, and wait until clients succeed again at every node."""
        faults, clients = self._faults, self._clients
        self._installs.before_step()  # it may be a part of another step
        await self._crashes.disarm()
        if not self._episode.done["struck"]:  # no planned fault has a start after such a crash
            self.sites.restoring()
        await self.restore(faults.members)
        await faults.undo()
        if self.sites.starting_servers():  # or the first writes would be taken for their start
            await faults.hold_writes()
        await faults.follow_members()
        whole = [node for node in faults.members if node not in faults.damaged]
        if isinstance(self._world, Programs):
            self._episode.done["not_ready"] = dict(
                await outage(self._world, until_ready(self._world, whole))
            )
            if self._episode.done["not_ready"]:
                return
        self.sites.all_are_ready()
        self._members.all_are_ready(whole)
        calm_ns = self._world.now_ns()
        serving = whole if self._serve_everywhere else []
        if self._refusals is not None:
            self._refusals.count_from(calm_ns)
        await self._await_writes(CALM_WRITES)

        def all_serve() -> bool:
            return all(node in clients.served_at for node in serving)

        await self._calm.let_catch_up(all_serve, self._failover_timeout.limit_ns)
        if self._refusals is not None:
            if of_all_workloads and not self._signals.has_failed:
                await wait_until(
                    self._world, self._refusals.all_operations_work, self._calm.gap_ns()
                )
            servers = [node for node in serving if node not in self._settings.workers]
            await self._calm.outlast(self._refusals, servers, calm_ns)
        if self._settings.replicas and self._settings.compares_at_calm:
            await self._compare_replicas()
        if self._settings.compares_at_calm and not self._episode.is_stuck():
            await self._members.await_members()
        self._installs.all_have_caught_up()
        self._crashes.enter(faults.members)

    async def _compare_replicas(self) -> None:
        if not self._episode.is_stuck():
            await self._replicas.await_agreement()
        if not self._episode.is_stuck():  # the next fault must meet a cluster at work
            await self._await_writes(CALM_WRITES)

    async def sleep(self, time_ms: str) -> None:
        """Wait. A program's long outage has a thin load, and ends with the faults of the run."""
        world, time_ns = self._world, int(time_ms) * MS_NS
        if time_ns < LONG_OUTAGE_NS or not isinstance(world, Programs):
            await world.sleep(time_ns)
            return
        ends_early = wait_until(world, self._makes_no_more_faults, time_ns)
        if await outage(world, ends_early, time_spent.LOAD):
            self._note_cut()
