"""Refuse the scenario of a system that cannot run as written, before any node starts."""

from __future__ import annotations

import os
import re
from difflib import get_close_matches
from pathlib import Path

from reprise.cluster.node_names import by_service, service_of
from reprise.cluster.systems.services import (
    all_nodes,
    client_nodes,
    services_of,
    stores_of,
    without_a_leader,
)
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.hosts.namespaces.unprivileged import try_isolation
from reprise.cluster.worlds.platforms import require_simulator
from reprise.cluster.worlds.system.programs import find_program
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.copies import name_of_copy
from reprise.commands.campaign.project.systems import is_file, load_system, name_of
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.systems.known_client import known_methods
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.plan import all_methods, plan_system
from reprise.commands.campaign.systems.possible_triggers import check_triggers
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.services import check_services
from reprise.harness.errors import UserMistake
from reprise.harness.runner.test import triggers_of
from reprise.harness.scenario import Scenario, workloads_in
from reprise.harness.triggers import chain_of
from reprise.harness.user_files import missing_file
from reprise.nemesis.episodes.recording_stages import CRASH_OF_ALL, STAGE
from reprise.workloads.antithesis import TEST_COMMANDS
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.on_systems import ON_SYSTEMS
from reprise.workloads.resuming import RESUMABLE


def found_system(system: str, folder: Path) -> str:
    """Return the name of a system. A file is looked for in `folder`, which may hold the copy that a
    run made, then in the current folder. Raises UserMistake if it is in neither.
    """
    if not is_file(system, folder) and not is_file(system):
        return system
    for path in (folder / system, folder / name_of_copy(system), Path(system)):
        if os.path.isfile(path):  # noqa: PTH113 - does not raise in another user's folder
            return str(path.absolute())
    raise missing_file(system, folder)


def check_system(scenario: Scenario, kind: type[System] | None = None) -> ResolvedRun:
    """Raise UserMistake if the scenario cannot run as written, as far as that shows before
    a start. `kind` is the class of its system, if that is loaded.
    """
    kind = kind or load_system(scenario.system)
    if scenario.simulated:
        with world_errors():
            require_simulator()
    if scenario.bug or scenario.compat:
        raise UserMistake("--bug and --compat are for the reference cluster, not for systems")
    if scenario.groups > 1:
        raise UserMistake("groups: only the reference cluster has several Raft groups")
    if kind.nodes == 1 < scenario.nodes:
        raise UserMistake(f"{name_of(kind)} is no cluster: it has one node, not {scenario.nodes}")
    # The clients of a worker talk to its queue, which is a further service.
    if not kind.port and kind.ready is System.ready and not kind.services:
        raise UserMistake(
            f"{name_of(kind)} has no port: set the attribute port, where clients connect"
        )
    _check_aim(scenario, kind)
    check_triggers(scenario, kind)
    if scenario.nodes > 1 and kind.leader is System.leader and _needs_leader(scenario):
        raise UserMistake(
            "the faults wait for a leader or aim at one, "
            f"but {name_of(kind)} does not tell who leads: "
            f"{without_a_leader(kind)}"
        )
    system = system_with_options(kind, scenario)
    for name in unknown_placeholders(system, scenario):
        if re.fullmatch(r"n\d+", name) or service_of(name) in services_of(system):
            nodes = by_service(all_nodes(system, scenario.nodes))[service_of(name)]
            raise UserMistake(f"{scenario.system}: {{{name}}} is none of {nodes[0]} to {nodes[-1]}")
    if scenario.workload != TEST_COMMANDS and not client_nodes(system, scenario.nodes):
        raise UserMistake(f"{scenario.system} names no client; run the workload {TEST_COMMANDS}")
    for workload in workloads_in(scenario.workload):
        _refuse_misspelt_promise(system, scenario, workload)
    run = resolve(scenario, system)
    check_services(system, scenario)
    _check_plan(run)
    return run


def _check_aim(scenario: Scenario, kind: type[System]) -> None:
    if scenario.drawn.states is None:
        return
    is_one_store = not kind.services and len(stores_of(kind)) <= 1
    is_recorded = scenario.world in ("local", "docker")
    if not (is_one_store and is_recorded) or scenario.workload not in RESUMABLE:
        raise UserMistake(
            "drawn.states: crash states need the world local or docker, one store without "
            f"further services, and one of the workloads {', '.join(RESUMABLE)}"
        )
    stages = [fault.value.get(STAGE) for fault in scenario.faults]
    for stage in (CRASH_OF_ALL, scenario.drawn.states.stage):
        if stage not in stages:
            raise UserMistake(f'drawn.states: this needs an episode with {STAGE} = "{stage}"')


def try_system(scenario: Scenario) -> None:
    """Raise an error unless this machine can run `scenario` in its world, ``local`` or ``sim``."""
    kind = type(check_system(scenario).system)
    if kind.version and kind.install:  # perhaps only its image has the program
        find_program(kind.version, kind.install)
    if scenario.simulated:
        from reprise.cluster.worlds.hosts.simulator.simulator import try_simulator  # noqa: PLC0415 - needs Linux

        try_simulator()
    else:
        try_isolation()


def _check_plan(run: ResolvedRun) -> None:
    """Make the plan that the run will make when its nodes are up. Raises UserMistake.

    If the methods of the client are not known yet, it is taken to have all.
    """
    scenario, system = run.scenario, run.system
    methods = known_methods(system)
    if methods is None:
        methods = all_methods(scenario.workload)
    elif missing := [name for name in system.maintenance if name not in methods]:
        raise UserMistake(f"{scenario.system}: maintenance: the client has no method {missing[0]}")
    plan_system(run, Tape(scenario.seed), methods)


def _refuse_misspelt_promise(system: System, scenario: Scenario, workload: str) -> None:
    """Raise UserMistake for a promise that seems meant for the workload, but would not count."""
    unknown = [name for name in system.promises if name not in WORKLOADS]
    near = get_close_matches(workload, unknown, 1, cutoff=0.8)
    if near and workload in ON_SYSTEMS and workload not in system.promises:
        raise UserMistake(
            f"{scenario.system}: promises: there is no workload {near[0]!r}; write {workload!r}"
        )


def unknown_placeholders(system: System, scenario: Scenario) -> list[str]:
    """Return the words in braces that a system in TOML leaves as they stand."""
    nodes = all_nodes(system, scenario.nodes)
    return [name for name in getattr(system, "unknown_placeholders", ()) if name not in nodes]


def _needs_leader(scenario: Scenario) -> bool:
    """Return whether an exact fault depends on who leads."""
    triggers = [trigger for first in triggers_of(scenario.faults) for trigger in chain_of(first)]
    targets = [word for fault in scenario.faults for word in fault.targets]
    targets += [word for trigger in triggers for word in (trigger.event, trigger.on)]
    return not {"leader", "follower", "leader-changed"}.isdisjoint(targets)
