"""`SystemTestbed`: how a user's system takes the steps of `commands.campaign.run.run_test`.

The steps are the same in real time and in simulation. A subclass makes the world, and says what
becomes of the history.
"""

from __future__ import annotations

import asyncio
import time
from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from reprise.cluster.systems.refused_commands import CommandRefused
from reprise.cluster.worlds.disks.beside_disk import FilesBesideDisk
from reprise.cluster.worlds.errors import SystemMistake, WorldFailed
from reprise.cluster.worlds.log_times import TimedLogs
from reprise.cluster.worlds.system.programs import noted_commands
from reprise.cluster.worlds.system.raft_logs import RaftLogs
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.cluster.worlds.tape import Tape
from reprise.cluster.worlds.time_spent import TimeSpent
from reprise.commands.campaign.run.cutting_off import LOOK_S, OutOfTime, is_cut, may_be_cut
from reprise.commands.campaign.run.run_test import Result_co, Testbed
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.systems.disk_control import has_control
from reprise.commands.campaign.systems.exit_rules import RulesOfRun, acceptance_of
from reprise.commands.campaign.systems.faults import untrusted_nodes
from reprise.commands.campaign.systems.observation import (
    Observed,
    final_state_of,
    limits_of_faults,
    overdue_work,
)
from reprise.commands.campaign.systems.plan import SystemPlan, all_methods, plan_system
from reprise.commands.campaign.systems.replication import with_raft_checkers
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.commands.campaign.systems.services import naming_the_port
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.cut_off import OpenWait, longest_wait
from reprise.harness.checkers.run.disk_differences import describe_refusals
from reprise.harness.errors import SystemFailed
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.runner.member_lists import compare_members, note_first_members
from reprise.harness.runner.node_states import note_first_states
from reprise.harness.runner.test import Test
from reprise.harness.scenario import DISK_CONTROL, TRIAL
from reprise.harness.store import RunFolder
from reprise.workloads import antithesis

_WAITS_EVERY_S = 2.0
"""Each look reads the whole history."""
OF_EARLY_CHECKS = (
    "reprise.harness.runner.early_failure",
    "reprise.harness.checkers.linearizable.compiled_search",
    "reprise.harness.checkers.transactions.judge",
)
"""Modules that load numpy. A process from which seeds are forked imports them for all."""
OF_REAL_RUNS = (
    *OF_EARLY_CHECKS,
    "reprise.commands.public_api",
    "reprise.commands.campaign.systems.worker_caches",
)


class SystemTestbed(Testbed[Result_co]):
    """One test of a system, with its files in `folder`."""

    world: SystemWorld

    def __init__(self, run: ResolvedRun, folder: RunFolder, tape: Tape, logs: TimedLogs) -> None:
        self.run, self.folder, self.tape = run, folder, tape
        self._logs = logs
        self._plan: SystemPlan | None = None
        self._methods: frozenset[str] = frozenset()
        self._is_up = False
        self._is_cut_off = False
        self._usual_waits: list[OpenWait] = []
        self._last_wait: OpenWait | None = None
        self._files_beside_disks: Mapping[str, FilesBesideDisk] = {}

    @abstractmethod
    def make_world(self) -> SystemWorld:
        """Return the world, in which nothing has started yet."""

    @property
    def plan(self) -> SystemPlan:
        """The plan. If the nodes never started, the client is taken to have all methods."""
        if self._plan is None:
            self._plan = plan_system(self.run, self.tape, all_methods(self.run.scenario.workload))
        return self._plan

    @contextmanager
    def open_world(self) -> Iterator[SystemWorld]:
        with self.folder.open_history() as file, _refusals(self.run.scenario.system, self.folder):
            self.journal = HistoryJournal(file, time.monotonic_ns)
            self.world = self.make_world()
            self.raft_logs = RaftLogs(self.world, self._logs)
            self.world.startup.untrusted = untrusted_nodes(self.run)
            try:
                yield self.world
            except OutOfTime:
                self._is_cut_off = True

    async def start_nodes(self) -> None:
        if may_be_cut():
            self.world.spawn(_watch_the_time(self.world))
        await _start(self.world)
        self._methods = await _client_methods(self.world)
        self._is_up = True

    async def plan_test(self) -> Test:
        """The methods of the client decide which operations the load has."""
        world = self.world
        plan = plan_system(
            self.run, self.tape, self._methods, world.first_start_ns, signals=world.signals
        )
        self._plan = await self.set_starting_point(plan)
        return self._plan.test

    async def set_starting_point(self, plan: SystemPlan) -> SystemPlan:
        """Note what the nodes hold before the load, and return the plan from there on."""
        await note_first_states(self.world, plan.settings.replicas)
        return plan

    async def prepare_load(self) -> bool:
        world, plan, scenario = self.world, self.plan, self.run.scenario
        if may_be_cut() and not scenario.simulated:
            world.spawn(_note_waits(world, self.journal, self._usual_waits))
        has_commands = scenario.workload == antithesis.TEST_COMMANDS
        goes_on = not has_commands or await antithesis.begin(plan.test, world, self.journal)
        await world.effects.begin()
        if has_control(scenario):
            self._files_beside_disks = world.slots.files_beside_disks(
                is_local=world.name == "local"
            )
        self.folder.begin()
        world.begin(plan.settings, RulesOfRun(self.run))
        if not goes_on:
            return False
        await note_first_members(world)
        _end_early_if_it_fails(self.run, plan, world, self.journal, self.raft_logs)
        if not scenario.simulated:
            world.signals.spent = TimeSpent(world.now_ns)
        return True

    async def inspect_nodes(self) -> None:
        world = self.world
        if world.signals.is_overdue or _ends_unserved(self.journal.operations):
            await world.look()
        elif not world.signals.is_stuck:
            await compare_members(world)
        await world.effects.end(world.trace(), world.start_ns, world.now_ns())
        world.writers_beside_disks = {
            node for node, files in self._files_beside_disks.items() if files.have_changed()
        }

    async def stop_nodes(self) -> None:
        world = self.world
        self._last_wait = (
            _wait_of(world) if self._is_up else OpenWait("the first start", world.now_ns())
        )
        try:
            await world.node_disks.ask_for_differences()
        finally:
            await world.down()
        if self.run.scenario.kind != DISK_CONTROL:  # it puts the disks back on purpose
            self.raft_logs.read()

    def observed(self) -> Observed:
        """Return what the checkers get, once the world is closed."""
        world, is_cut_off = self.world, self._is_cut_off
        longest = max(self._usual_waits, key=lambda wait: wait.duration_ns, default=None)
        is_timed = self._is_up and not self.run.scenario.simulated
        return Observed(
            methods=self._methods,
            first_start_ns=world.first_start_ns if self._is_up else 0,
            journal=_without_file(self.journal),
            trace=[*world.trace()],
            raft_events=self.raft_logs.events,
            state=final_state_of(world, self.folder),
            draws=self.tape.draws(),
            began_ns=world.start_ns,
            duration_ns=world.now_ns(),
            program=world.program,
            service_programs=world.service_programs,
            commands=noted_commands(world.system),
            not_honoured=limits_of_faults(world),
            is_cut_off=is_cut_off,
            wait=self._last_wait if is_cut_off else longest,
            overdue=overdue_work(world) if is_cut_off else "",
            spent_ms=world.signals.spent.totals_ms(world.first_start_ns) if is_timed else {},
            secrets=world.secrets,
        )


async def _start(world: SystemWorld) -> None:
    """Start the nodes. If that fails, say so if a disk may be at fault."""
    try:
        await world.up()
    except WorldFailed as failure:
        await world.node_disks.ask_for_differences()
        if world.node_disks.differences:
            raise WorldFailed(
                f"{failure}\n{describe_refusals(world.node_disks.differences)}"
            ) from failure
        raise


@contextmanager
def _refusals(system: str, folder: RunFolder) -> Iterator[None]:
    with world_errors(f"{system} cannot run here: "):
        try:
            yield
        except (SystemMistake, CommandRefused) as mistake:
            folder.began = False  # a system that is refused has no run
            raise SystemFailed(f"{system}: {mistake}") from None


def _ends_unserved(history: Sequence[Operation]) -> bool:
    """Return whether a node did not catch up after the faults, or failed its last operation."""
    last: dict[str, bool] = {}
    for operation in reversed(history):
        if operation.f == CATCH_UP:
            return bool(operation.value and operation.value.get("behind")) or not all(last.values())
        if operation.process != NEMESIS and operation.type != "invoke":
            last.setdefault(operation.node, operation.type == "ok")
    return False


async def _client_methods(world: SystemWorld) -> frozenset[str]:
    with naming_the_port(world.system):
        methods = await world.client_methods()
    if missing := [name for name in world.system.maintenance if name not in methods]:
        raise SystemMistake(f"maintenance: the client has no method {missing[0]}")
    return methods


def _without_file(journal: HistoryJournal) -> HistoryJournal:
    kept = HistoryJournal()
    kept.operations, kept.notes = journal.operations, journal.notes
    kept.facts, kept.first_error = journal.facts, journal.first_error
    return kept


def _end_early_if_it_fails(
    run: ResolvedRun,
    plan: SystemPlan,
    world: SystemWorld,
    journal: HistoryJournal,
    raft_logs: RaftLogs,
) -> None:
    """Watch a seed of a search, and its replay in simulation. Listed faults are all carried out."""
    scenario = plan.scenario
    is_watched = scenario.drawn.ends_early if scenario.simulated else may_be_cut()
    if is_watched and not scenario.faults and scenario.kind != TRIAL:
        from reprise.harness.runner.early_failure import watch_for_failure  # noqa: PLC0415 - loads numpy

        # Computing takes no time in a simulation.
        cpu_ns = (lambda: 0) if scenario.simulated else time.thread_time_ns
        watch = watch_for_failure(
            with_raft_checkers(plan.test, run),
            world,
            journal,
            world.signals,
            cpu_ns,
            acceptance=acceptance_of(run),
            raft_events=tuple if scenario.kind == DISK_CONTROL else raft_logs.so_far,
        )
        world.spawn(watch)


async def _watch_the_time(world: SystemWorld) -> None:
    while not is_cut():  # noqa: ASYNC110 - a signal handler or another thread may ask for the cut
        await asyncio.sleep(LOOK_S)
    world.end_early(OutOfTime())


async def _note_waits(world: SystemWorld, journal: HistoryJournal, waits: list[OpenWait]) -> None:
    """Measure the usual waits just as that of a run which is cut off."""
    while True:
        await asyncio.sleep(_WAITS_EVERY_S)
        waits += filter(None, [longest_wait(journal.operations, world.now_ns(), _wait_of(world))])


def _wait_of(world: SystemWorld) -> OpenWait | None:
    if not world.awaited:
        return None
    nodes = ", ".join(f"{node} ({reason})" for node, reason in world.awaited.items())
    return OpenWait(nodes, world.now_ns() - world.awaited_since_ns)
