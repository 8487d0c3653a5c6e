"""Carry out the run of a system in any world, and return what there is to judge."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.effects import EFFECTS
from reprise.cluster.systems.refused_commands import CommandRefused
from reprise.cluster.trace import Event, Fault
from reprise.cluster.worlds.errors import SystemMistake, WorldFailed
from reprise.cluster.worlds.file_tree import files_below
from reprise.cluster.worlds.network.packet_queue import REPORTED_GAPS
from reprise.cluster.worlds.system.programs import noted_commands
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.cluster.worlds.tape import Tape
from reprise.cluster.worlds.time_spent import TimeSpent
from reprise.commands.campaign.run.cutting_off import LOOK_S, OutOfTime, is_cut, may_be_cut
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.systems.disk_control import has_control
from reprise.commands.campaign.systems.everyday_list import is_of_dependency
from reprise.commands.campaign.systems.exit_rules import RulesOfRun, acceptance_of
from reprise.commands.campaign.systems.faults import untrusted_nodes
from reprise.commands.campaign.systems.plan import SystemPlan, plan_system
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.commands.campaign.systems.services import naming_the_port
from reprise.commands.campaign.systems.stack_notes import RESTART_PORTS, UNCHECKED
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.cut_off import Wait, longest_wait
from reprise.harness.checkers.run.disk_differences import DISK_DIFFERENCES, refusals_in_words
from reprise.harness.checkers.run.late_jobs import CLOSED_PORTS, ENDED_LATE
from reprise.harness.checkers.run.unused_disks import (
    FILES,
    OUT_OF_REACH,
    TRUSTED_FILES,
    WRITES_BESIDE_DISK,
)
from reprise.harness.errors import SystemFailed
from reprise.harness.history.journal import Journal
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.runner.interpreter import run as interpret
from reprise.harness.runner.node_states import note_first_states
from reprise.harness.scenario import TRIAL
from reprise.harness.store import RunFolder
from reprise.workloads import antithesis

Beside = Callable[[SystemWorld], Coroutine[Any, Any, None]]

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


class Observed(msgspec.Struct, frozen=True, kw_only=True):
    """A run before its verdict. `methods` and `first_start_ns` are those of its plan."""

    methods: frozenset[str]
    first_start_ns: int = 0
    journal: Journal
    trace: list[Event] = []
    state: dict[str, Any] = {}
    draws: dict[str, list[int]] = {}
    began_ns: int = 0
    """CLOCK_MONOTONIC at which the load began."""
    duration_ns: int = 0
    program: str = ""
    service_programs: dict[str, str] = {}
    commands: list[tuple[str, ...]] = []
    """See `noted_commands`."""
    not_honoured: list[str] = []
    """What its faults could not do on these hosts."""
    is_cut_off: bool = False
    wait: Wait | None = None
    """If it was cut off: the nodes that the world was waiting for. Otherwise its longest wait."""
    overdue: str = ""
    """If it was cut off: the acknowledged work that was not done."""
    spent_ms: dict[str, int] = {}
    """In real time: see `cluster.worlds.time_spent.SPENT`."""


def observe(
    run: ResolvedRun,
    make_world: Callable[[], SystemWorld],
    folder: RunFolder,
    tape: Tape,
    *,
    planned: Callable[[SystemPlan], None],
    beside: Beside | None = None,
    resume: Callable[[SystemPlan, Journal], SystemPlan] | None = None,
) -> Observed:
    """Start the nodes, plan the run and carry it out. Raises RunFailed and UserMistake.

    `planned` gets the plan before the load begins. `beside` begins with the load, and the nodes run
    until it has ended. A run that is cut off returns what it has seen; without `methods` if its
    nodes had not started. `resume` changes plan and history of a run that continues another.
    """
    scenario = run.scenario
    methods: set[str] = set()
    is_cut_off, wait, is_up = False, None, False
    waits: list[Wait] = []

    async def main() -> None:
        nonlocal wait, is_up
        if may_be_cut():
            world.spawn(_watch_the_time(world))
        try:
            await _start(world)
            methods.update(await _client_methods(world))
            is_up = True
            plan = plan_system(run, tape, methods, world.first_start_ns, signals=world.signals)
            if resume:
                plan = resume(plan, journal)
            else:
                await note_first_states(world, plan.settings.replicas)
            planned(plan)
            if may_be_cut() and not scenario.simulated:
                world.spawn(_note_waits(world, journal, waits))
            await _carry_out(run, plan, world, journal, folder=folder, tape=tape, beside=beside)
        finally:
            wait = _wait_of(world) if is_up else Wait("the first start", world.now_ns())
            await _end(world)

    with folder.open_history() as file, _refusals(scenario.system, folder):
        journal = Journal(file, time.monotonic_ns)
        try:
            world = make_world()
            world.untrusted = untrusted_nodes(run)
            world.run(main())
        except OutOfTime:
            is_cut_off = True
    return Observed(
        methods=frozenset(methods),
        first_start_ns=world.first_start_ns if is_up else 0,
        journal=_without_file(journal),
        trace=[*world.trace()],
        state=_final_state(world, folder),
        draws=tape.draws(),
        began_ns=world.start_ns,
        duration_ns=world.now_ns(),
        program=world.program,
        service_programs=world.service_programs,
        commands=noted_commands(world.system),
        not_honoured=_limits_of_faults(world),
        is_cut_off=is_cut_off,
        wait=wait if is_cut_off else max(waits, key=lambda one: one.duration_ns, default=None),
        overdue=_overdue_work(world) if is_cut_off else "",
        spent_ms=_spent_ms(world) if is_up and not scenario.simulated else {},
    )


async def _start(world: SystemWorld) -> None:
    """Start the nodes. If that fails, say so if a disk may be at fault."""
    try:
        await world.up()
    except WorldFailed as failure:
        await world.ask_disks()
        if world.disk_differences:
            raise WorldFailed(
                f"{failure}\n{refusals_in_words(world.disk_differences)}"
            ) from failure
        raise


async def _end(world: SystemWorld) -> None:
    try:
        await world.ask_disks()
    finally:
        await world.down()


@contextmanager
def _refusals(system: str, folder: RunFolder) -> Iterator[None]:
    with world_errors(f"{system} cannot run here: "):
        try:
            yield
        except (SystemMistake, CommandRefused) as mistake:
            folder.began = False  # a system that is refused has no run
            raise SystemFailed(f"{system}: {mistake}") from None


def _spent_ms(world: SystemWorld) -> dict[str, int]:
    return world.signals.spent.totals_ms(world.first_start_ns)


def _limits_of_faults(world: SystemWorld) -> list[str]:
    had_bad_links = any(isinstance(one, Fault) and one.action == "degrade" for one in world.trace())
    return [*filter(None, [world.why_not_silent]), *(REPORTED_GAPS if had_bad_links else ())]


def _overdue_work(world: SystemWorld) -> str:
    least_ns = world.settings.standstill_ns
    overdue = (backlog.overdue(least_ns) for backlog in world.signals.backlogs)
    return "; ".join(filter(None, overdue))


async def _carry_out(
    run: ResolvedRun,
    plan: SystemPlan,
    world: SystemWorld,
    journal: Journal,
    *,
    folder: RunFolder,
    tape: Tape,
    beside: Beside | None,
) -> None:
    """Run load, faults and ending on nodes that have started."""
    scenario = plan.scenario
    has_commands = scenario.workload == antithesis.TEST_COMMANDS
    goes_on = not has_commands or await antithesis.begin(plan.test, world, journal)
    await world.effects.begin()
    beside_disks = world.files_beside_disks() if has_control(scenario) else {}
    folder.begin()
    world.begin(plan.settings, RulesOfRun(run))
    if not goes_on:
        return
    _end_early_if_it_fails(run, plan, world, journal)
    if not scenario.simulated:
        world.signals.spent = TimeSpent(world.now_ns)
    watching = asyncio.create_task(beside(world)) if beside is not None else None
    await interpret(plan.test, world, journal, tape.stream("generator"))
    if world.signals.is_overdue or _ends_unserved(journal.operations):
        await world.look()
    if watching is not None:
        await watching
    await world.effects.end(world.trace(), world.start_ns, world.now_ns())
    world.writers_beside_disks = {
        node for node, files in beside_disks.items() if files.have_changed()
    }


def _ends_unserved(history: Sequence[Operation]) -> bool:
    """Return whether a node did not catch up after the faults, or failed its last operation."""
    last: dict[str, bool] = {}
    for one in reversed(history):
        if one.f == CATCH_UP:
            return bool(one.value and one.value.get("behind")) or not all(last.values())
        if one.process != NEMESIS and one.type != "invoke":
            last.setdefault(one.node, one.type == "ok")
    return False


async def _client_methods(world: SystemWorld) -> frozenset[str]:
    with naming_the_port(world.system):
        methods = await world.client_methods()
    if missing := [name for name in world.system.maintenance if name not in methods]:
        raise SystemMistake(f"maintenance: the client has no method {missing[0]}")
    return methods


def _without_file(journal: Journal) -> Journal:
    kept = Journal()
    kept.operations, kept.notes = journal.operations, journal.notes
    kept.facts, kept.first_error = journal.facts, journal.first_error
    return kept


def _end_early_if_it_fails(
    run: ResolvedRun, plan: SystemPlan, world: SystemWorld, journal: Journal
) -> None:
    """Watch a seed of a search, and its replay in simulation. Listed faults are all carried out."""
    scenario = plan.scenario
    is_watched = scenario.drawn.ends_early if scenario.simulated else may_be_cut()
    if is_watched and not scenario.faults and scenario.kind != TRIAL:
        from reprise.harness.runner.early_failure import watch_for_failure  # noqa: PLC0415 - loads numpy

        # Computing takes no time in a simulation.
        cpu_ns = (lambda: 0) if scenario.simulated else time.thread_time_ns
        accepted = acceptance_of(run)
        world.spawn(
            watch_for_failure(plan.test, world, journal, world.signals, cpu_ns, acceptance=accepted)
        )


async def _watch_the_time(world: SystemWorld) -> None:
    while not is_cut():  # noqa: ASYNC110 - a signal handler or another thread may ask for the cut
        await asyncio.sleep(LOOK_S)
    world.end_early(OutOfTime())


async def _note_waits(world: SystemWorld, journal: Journal, waits: list[Wait]) -> None:
    """Measure the usual waits just as that of a run which is cut off."""
    while True:
        await asyncio.sleep(_WAITS_EVERY_S)
        waits += filter(None, [longest_wait(journal.operations, world.now_ns(), _wait_of(world))])


def _wait_of(world: SystemWorld) -> Wait | None:
    if not world.awaited:
        return None
    nodes = ", ".join(f"{node} ({reason})" for node, reason in world.awaited.items())
    return Wait(nodes, world.now_ns() - world.awaited_since_ns)


def _final_state(world: SystemWorld, folder: RunFolder) -> dict[str, Any]:
    disks = {name: folder.path / "nodes" / name / "data" for name in world.nodes}
    state: dict[str, Any] = {name: {"0": {FILES: _has_files(disks[name])}} for name in disks}
    for name, files in world.out_of_reach.items():
        state[name]["0"][OUT_OF_REACH] = files
    for name in world.writers_beside_disks:
        state[name]["0"][WRITES_BESIDE_DISK] = True
    for name, files in world.first_files.items():
        if files and name not in world.untrusted and not is_of_dependency(world.system, name):
            state[name]["0"][TRUSTED_FILES] = files
    for name, effects in world.effects.complete.items():
        state[name]["0"][EFFECTS] = effects
    for name, calls in world.disk_differences.items():
        state[name]["0"][DISK_DIFFERENCES] = calls
    for name in world.late_jobs:
        state[name]["0"][ENDED_LATE] = True
    for name in world.unchecked():
        state[name]["0"][UNCHECKED] = True
    for name, history in world.port_histories().items():
        if ports := history.closed():
            state[name]["0"][CLOSED_PORTS] = ports
        if ports := history.of_restarts():
            state[name]["0"][RESTART_PORTS] = ports
    return state


def _has_files(disk: Path) -> bool:
    return any(status.st_size for _, status in files_below(disk))
