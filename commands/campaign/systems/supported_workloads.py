"""Find out which workloads the client of a system supports."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path

from cluster.worlds.errors import SystemMistake
from cluster.worlds.system.world import SystemWorld
from commands.campaign.run.places import make_hosts
from commands.campaign.run.shared_plan import node_names
from commands.campaign.run.world_errors import world_errors
from commands.campaign.systems.catalogue import load_system, with_options
from commands.campaign.systems.execution import check_system, client_class
from harness.errors import UserMistake
from harness.scenario import Scenario
from workloads.on_systems import ON_SYSTEMS, variant_for


def supported_workloads(scenario: Scenario, prepare: Callable[[Scenario], None]) -> list[str]:
    """Return the workloads for the system of `scenario`. Raises UserMistake if there is none.

    Unless its method `client` names the class, the system is started once, after `prepare`.
    """
    client = client_class(load_system(scenario.system))
    methods = _methods(scenario, prepare) if client is None else dir(client)
    workloads = []
    for workload in ON_SYSTEMS:
        with suppress(UserMistake):
            variant_for(workload, methods)
            workloads.append(workload)
    if not workloads:
        raise UserMistake(
            f"the client of {scenario.system} supports no workload: give it read and write, "
            "or name a "
            "workload of your own"
        )
    return workloads


def _methods(scenario: Scenario, prepare: Callable[[Scenario], None]) -> Collection[str]:
    kind = load_system(scenario.system)
    own = {name: value for name, value in scenario.options.items() if name in kind.options}
    system = with_options(kind, own)
    plain = Scenario(
        workload="set",
        system=scenario.system,
        world=scenario.world,
        nodes=scenario.nodes,
        options=own,
    )
    if plain.simulated:
        check_system(plain)
        from commands.campaign.systems.simulation import client_methods  # noqa: PLC0415 - needs Linux

        return client_methods(plain)
    prepare(plain)
    methods: list[str] = []

    async def ask() -> None:
        try:
            await world.up()
            methods.extend(await world.client_methods())
        finally:
            await world.down()

    with (
        tempfile.TemporaryDirectory(prefix="reprise-") as name,
        world_errors(f"{scenario.system} cannot run here: "),
    ):
        folder = Path(name)
        folder.chmod(0o755)  # programs of other users have their disks in it
        hosts = make_hosts(scenario, system, folder, None)
        world = SystemWorld(
            system, node_names(scenario.nodes), hosts=hosts, folder=folder, name=scenario.world
        )
        try:
            world.run(ask())
        except SystemMistake as mistake:
            raise UserMistake(f"{scenario.system}: {mistake}") from None
    return methods
