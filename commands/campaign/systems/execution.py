"""Run a system under test and judge the run; its files are in the run's folder."""

from __future__ import annotations

import os
import re
import shutil
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from difflib import get_close_matches
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.masking.written import without_passwords
from reprise.cluster.node_names import by_service, service_of
from reprise.cluster.systems.compose.deployment import deployment_in
from reprise.cluster.systems.secrets_around import secrets_of_system
from reprise.cluster.systems.services import (
    all_nodes,
    client_nodes,
    named_groups,
    services_of,
    stores_of,
    without_a_leader,
)
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.hosts.docker.compose_host import limit_of_power_losses
from reprise.cluster.worlds.hosts.namespaces.opened_files import OpenedFiles
from reprise.cluster.worlds.hosts.namespaces.unprivileged import try_isolation
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.platforms import require_simulator
from reprise.cluster.worlds.real_time.log_watch import LogWatch
from reprise.cluster.worlds.system.programs import find_program
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.cluster.worlds.tape import Tape
from reprise.cluster.worlds.time_spent import SPENT
from reprise.commands.campaign.project.copies import name_of_copy
from reprise.commands.campaign.project.extensions import keep_files
from reprise.commands.campaign.project.keeping import Used
from reprise.commands.campaign.project.libraries import program_hashes
from reprise.commands.campaign.project.masked_copies import copy_beside
from reprise.commands.campaign.project.systems import (
    changed_options,
    is_file,
    load_system,
    name_of,
)
from reprise.commands.campaign.run.cutting_off import for_safety
from reprise.commands.campaign.run.outcome import Finished, judge_run, stored_text
from reprise.commands.campaign.run.refusals import offering_another_world
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.systems.exit_rules import acceptance_of
from reprise.commands.campaign.systems.known_client import known_methods
from reprise.commands.campaign.systems.node_stacks import NodeStacks
from reprise.commands.campaign.systems.observation import Observed, observe
from reprise.commands.campaign.systems.options import name_rule, system_with_options
from reprise.commands.campaign.systems.plan import SystemPlan, all_methods, plan_system
from reprise.commands.campaign.systems.possible_triggers import check_triggers
from reprise.commands.campaign.systems.real_world import real_world
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.services import check_services
from reprise.commands.campaign.systems.stack_notes import how_to_separate, limits_of
from reprise.commands.campaign.systems.versions import running_versions
from reprise.commands.campaign.systems.watching import seen_in_short_run, watches_judged_runs
from reprise.harness.checkers.run.cut_off import WAITED, longest_wait
from reprise.harness.checkers.run.waits_sat_out import WAITED_OUT, waits_sat_out
from reprise.harness.errors import UserMistake
from reprise.harness.records.stuck_nodes import SeenNode, with_waits
from reprise.harness.runner.test import triggers_of
from reprise.harness.runner.timeouts import recovery_limits
from reprise.harness.scenario import Scenario, workloads_in
from reprise.harness.store import RunFolder
from reprise.harness.triggers import chain_of
from reprise.harness.user_files import missing_file
from reprise.nemesis.episodes.life import CRASH_OF_ALL, STAGE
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
    for place in (folder / system, folder / name_of_copy(system), Path(system)):
        if os.path.isfile(place):  # noqa: PTH113 - does not raise in another user's folder
            return str(place.absolute())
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
    words = [word for fault in scenario.faults for word in fault.targets]
    words += [word for trigger in triggers for word in (trigger.event, trigger.on)]
    return not {"leader", "follower", "leader-changed"}.isdisjoint(words)


def execute_system(
    scenario: Scenario,
    folder: RunFolder,
    reach: SshAccess | None = None,
    *,
    system: System | None = None,
    carry_out: Callable[[ResolvedRun, RunFolder, str], Finished] | None = None,
) -> Finished:
    """Run `scenario` in real time. Raises RunFailed with the end of a node's log, and UserMistake.

    For `system` see `resolve`. `carry_out` takes the place of `run_and_judge`.
    """
    run = resolve(store_scenario(scenario, folder), system)
    seen = seen_in_short_run(run)
    opened, began_ns = OpenedFiles(can_watch=watches_judged_runs(run)), time.time_ns()
    with closing(opened):
        carry_out = carry_out or partial(run_and_judge, reach=reach)
        finished = carry_out(run, folder, opened.file)
    if scenario.world == "local" and not deployment_in(run.system):
        finished.results["environment"] |= hashes_of_programs(finished.used)
    used = msgspec.structs.replace(
        finished.used,
        watched=seen or opened.paths,
        is_observed=opened.is_complete,
        began_ns=began_ns,
    )
    return msgspec.structs.replace(finished, used=used, replayable=finished.results.valid is False)


def hashes_of_programs(used: Used) -> dict[str, str]:
    """An installed program is no file of the project, and can change under the same version."""
    programs = [shutil.which(command[0]) for command in used.commands if command]
    return program_hashes(filter(None, programs))


def run_and_judge(
    run: ResolvedRun, folder: RunFolder, opened: str, *, reach: SshAccess | None
) -> Finished:
    """Carry out `run` in real time. Its nodes list what they open in `opened`."""
    world = partial(real_world, run, folder.path, reach, opened)
    return judge_system(run, *observe_in_real_time(run, folder, world))


def observe_in_real_time(
    run: ResolvedRun, folder: RunFolder, make_world: Callable[[], SystemWorld], **how: Any
) -> tuple[SystemPlan, Observed, Sequence[SeenNode]]:
    """Return what `judge_system` needs. `how` are further arguments of `observe`."""
    plans: list[SystemPlan] = []
    stacks, tape = NodeStacks(), Tape(run.scenario.seed)

    def world() -> SystemWorld:
        made = make_world()
        made.at_look = stacks.take
        return made

    with offering_another_world(run.scenario, try_system), LogWatch(folder.path, run.nodes) as logs:
        observed = observe(run, world, folder, tape, planned=plans.append, **how)
    logs.store(observed.began_ns)
    plans = plans or [plan_system(run, tape, all_methods(run.scenario.workload))]
    return plans[0], observed, stacks.seen


def judge_system(
    run: ResolvedRun,
    plan: SystemPlan,
    observed: Observed,
    seen: Sequence[SeenNode],
    fingerprint: str = "",
) -> Finished:
    """Judge what was `observed` and `seen` of `run`; a simulated one has a `fingerprint`."""
    system = run.system
    if observed.is_cut_off:
        history = observed.journal.operations
        wait = longest_wait(history, observed.duration_ns, observed.wait)
        plan = for_safety(plan, wait, overdue=observed.overdue, spent=observed.spent_ms)
    # A search draws these too, and they may be why a run fails.
    load = {name: value for name in ("value_bytes", "slow") if (value := getattr(system, name))}
    options = changed_options(type(system), plan.scenario.options)
    finished = judge_run(
        plan=plan,
        journal=observed.journal,
        trace=observed.trace,
        state=observed.state,
        raft=None,
        acceptance=acceptance_of(run),
        annotate=partial(with_waits, seen=seen, trace=observed.trace),
        draws=observed.draws,
        fingerprint=fingerprint,
        duration_ns=observed.duration_ns,
        system=name_of(type(system)),
        system_options=without_passwords(options) | load,
        program=observed.program,
        versions=running_versions(observed.trace),
        promise=plan.promise,
        promise_source=system.source,
        disk_rule=name_rule(plan.scenario),
        zeros=plan.scenario.zeros,
        stepped_aside=list(plan.aside),
        first_start_ns=observed.first_start_ns,
        **_about_services(system, plan, observed),
    )
    if observed.spent_ms and plan.scenario.kind:
        finished.results["facts"][SPENT] = observed.spent_ms
    if observed.wait and not (observed.is_cut_off or plan.scenario.simulated):
        finished.results["facts"][WAITED] = round(observed.wait.duration_ns / 1e9, 1)
    if finished.results.valid is True and (waits := _waits_sat_out(run, plan, observed)):
        finished.results["facts"][WAITED_OUT] = dict.fromkeys(waits, 1)
    deployment = deployment_in(system)
    if deployment and (advice := how_to_separate(system, finished.results, finished.history)):
        finished.results["how_to_separate"] = advice
    used = Used(
        commands=observed.commands,
        deployment=deployment,
        secrets=secrets_of_system(system),
    )
    return msgspec.structs.replace(finished, used=used, stores=plan.stores)


def _waits_sat_out(run: ResolvedRun, plan: SystemPlan, observed: Observed) -> list[str]:
    limit_ns = recovery_limits(run.system, observed.first_start_ns).serve_ns
    return waits_sat_out(observed.journal.operations, limit_ns, plan.timeouts.final_ns)


def _about_services(system: System, plan: SystemPlan, observed: Observed) -> dict[str, Any]:
    """Return the fields of the results that name the services, and what was not checked."""
    services: dict[str, Any] = (
        {"services": observed.service_programs} if services_of(system) else {}
    )
    if deployment := deployment_in(system):
        services["node_groups"] = {name: [*nodes] for name, nodes in named_groups(system).items()}
        services["images"] = {
            name: container.image_id for name, container in deployment.containers.items()
        }
        has_commands = plan.scenario.workload == TEST_COMMANDS
        asked = [] if has_commands else [*dict.fromkeys(plan.test.client_nodes)]
        if plan.stores:
            services["idle_stores"] = sorted(
                stores_of(system).keys() - {store.name for store in plan.stores}
            )
        services["not_honoured"] = [*limits_of(system, asked, observed.state), *deployment.notes]
        if plan.scenario.world == "docker":
            services["not_honoured"].append(limit_of_power_losses(deployment.containers))
    if observed.not_honoured:
        services.setdefault("not_honoured", []).extend(observed.not_honoured)
    return services


def store_scenario(scenario: Scenario, folder: RunFolder) -> Scenario:
    """Write `scenario` and the files that it names to `folder`, and return it as written."""
    if dockerfile := scenario.options.get("dockerfile"):  # the scenario runs again from elsewhere
        options = {**scenario.options, "dockerfile": str(Path(dockerfile).absolute())}
        scenario = msgspec.structs.replace(scenario, options=options)
    folder.write_scenario(stored_text(scenario))
    if is_file(scenario.system) and scenario.keep_program:
        copy = folder.path / name_of_copy(scenario.system)
        copy_beside(Path(scenario.system), copy, folder.scenario)
    keep_files(folder, copies=scenario.keep_program)
    return scenario
