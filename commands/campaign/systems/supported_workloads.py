"""Find out which workloads can run on a user's system. That depends on the methods of its client.
If the code does not tell, the system is started once, only to look at a real client.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from pathlib import Path

import msgspec

from reprise.cluster.systems.compose.antithesis import templates_of
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.errors import SystemMistake
from reprise.commands.campaign.project.extensions import register_named
from reprise.commands.campaign.project.systems import with_options
from reprise.commands.campaign.run.cutting_off import OutOfTime, give_up_at
from reprise.commands.campaign.run.evidence import keeping_evidence, keeping_logs_after_ctrl_c
from reprise.commands.campaign.run.stages import StageTimes, listening
from reprise.commands.campaign.run.unfinished import store_unfinished
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.systems.execution import store_scenario
from reprise.commands.campaign.systems.known_client import known_methods
from reprise.commands.campaign.systems.real_world import real_world
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.services import naming_the_port
from reprise.commands.campaign.systems.validation import check_system
from reprise.harness.errors import RunFailed, SystemFailed, UserMistake
from reprise.harness.history.joint import JOINABLE
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario, workloads_in
from reprise.harness.store import RunFolder, Store, folder_name
from reprise.workloads.antithesis import TEST_COMMANDS
from reprise.workloads.on_systems import ON_SYSTEMS, variant_for


class ClientProbe(msgspec.Struct, frozen=True, kw_only=True):
    """How to start a system once, only to look at its client.

    `prepare` makes the world ready; a start that fails stays in `store`; it is cut off at `until`
    (`time.time`).
    """

    prepare: Callable[[Scenario], None]
    store: Store
    start_time: str
    until: float = inf


class ProbeTooSlow(RunFailed):
    """The time was up before the nodes had started; `summary` is that of the stored run."""

    def __init__(self, summary: Summary) -> None:
        super().__init__(summary.evidence[0]["what"])
        self.summary = summary


def supported_workloads(scenario: Scenario, kind: type[System], probe: ClientProbe) -> list[str]:
    """Return the workloads of `kind`, the system of `scenario`. Raises UserMistake for none.

    If only a real client can tell, the system is started once. Raises RunFailed and ProbeTooSlow.
    """
    own = {name: value for name, value in scenario.options.items() if name in kind.options}
    system = with_options(kind, own)
    named = register_named(kind, scenario.system)
    methods = known_methods(system)
    if methods is None:
        plain = Scenario(
            workload="set",
            system=scenario.system,
            world=scenario.world,
            nodes=scenario.nodes,
            options=own,
        )
        methods = _probed(plain, probe)
    workloads = [TEST_COMMANDS] if templates_of(system) else []
    workloads += [*named, *_beside(named, system, methods)]
    if not workloads:
        raise UserMistake(
            f"the client of {scenario.system} supports no workload: give it read and write, "
            "or submit and effects, or name a workload of your own in its attribute workloads"
        )
    return workloads


def _beside(named: Sequence[str], system: System, methods: Collection[str]) -> Iterator[str]:
    """Yield the further workloads of a client with `methods`. Raises UserMistake if one that the
    system has `named` cannot run, since a search would pass without it.
    """
    parts = [part for name in named for part in workloads_in(name)]
    needed = {part: variant_for(part, methods).methods for part in parts}
    # A method that a user's workload calls may only share its name with one of ours.
    taken = {method for part in parts if part not in JOINABLE for method in needed[part]}
    for workload in ON_SYSTEMS:
        with suppress(UserMistake):
            is_free = taken.isdisjoint(variant_for(workload, methods).methods)
            if workload not in parts and (is_free or workload in system.promises):
                yield workload


def _probed(scenario: Scenario, probe: ClientProbe) -> frozenset[str]:
    (check_system if scenario.simulated else probe.prepare)(scenario)
    name, times = folder_name(f"start-{Path(scenario.system).stem}"), StageTimes()
    ask = _in_simulation if scenario.simulated else _in_real_time
    with (
        listening(times.add),
        probe.store.new_run(name, probe.start_time) as folder,
        keeping_evidence(folder),
        keeping_logs_after_ctrl_c(folder),
    ):
        try:
            methods = ask(resolve(store_scenario(scenario, folder)), folder, probe.until)
        except OutOfTime:
            folder.begin()
            took_s = sum(times.seconds(time.time()).values())
            late = store_unfinished(scenario, folder, times.describe(time.time()), took_s)
        else:
            probe.store.remove(folder)
            return methods
    raise ProbeTooSlow(late)


def _in_simulation(run: ResolvedRun, folder: RunFolder, until: float) -> frozenset[str]:
    from reprise.commands.campaign.systems.simulation import client_methods  # noqa: PLC0415 - needs Linux

    return client_methods(run, folder, partial(give_up_at, until))


def _in_real_time(run: ResolvedRun, folder: RunFolder, until: float) -> frozenset[str]:
    scenario = run.scenario
    methods: set[str] = set()

    async def ask() -> None:
        limit = asyncio.timeout(None if until == inf else until - time.time())
        try:
            async with limit:
                await world.up()
                with naming_the_port(world.system):
                    methods.update(await world.client_methods())
        except TimeoutError:
            if limit.expired():
                raise OutOfTime from None
            raise
        finally:
            await world.down()

    with world_errors(f"{scenario.system} cannot run here: "):
        world = real_world(run, folder.path)
        try:
            world.run(ask())
        except SystemMistake as mistake:
            raise SystemFailed(f"{scenario.system}: {mistake}") from None
    return frozenset(methods)
