"""Build the nemeses of a run of a user's system, with their generators and their pace.

A run may have random faults, exact faults from its scenario, and *episodes*: short scripts of
faults and waits. The *scope* of episodes says what they may do to which nodes. *Planned faults* are
the episodes that a search has assigned to this seed.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from reprise.cluster.node_names import service_of
from reprise.cluster.systems.described import DescribedService
from reprise.cluster.systems.services import further_nodes, services_of
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import System, changes_members
from reprise.cluster.worlds.system.abilities import abilities
from reprise.commands.campaign.project.extensions import is_file
from reprise.commands.campaign.run.shared_plan import (
    exact_package,
    random_packages,
    with_ending,
)
from reprise.commands.campaign.systems.fault_choice import VERB_OF_NEMESIS, check_faults
from reprise.commands.campaign.systems.fault_list import list_for
from reprise.commands.campaign.systems.new_nodes import why_no_new_nodes
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.commands.campaign.systems.restorable import why_no_restore
from reprise.commands.campaign.systems.services import at_services, further_scopes, last_episodes
from reprise.commands.campaign.systems.versions import FIRST_VERSIONS
from reprise.harness.errors import UserMistake
from reprise.harness.generator import SECOND_NS, Generatorish
from reprise.harness.planned_fault_names import (
    fault_and_site,
    planned_fault_name,
    target_and_fault,
    target_name,
)
from reprise.harness.runner.client import Nemesis
from reprise.harness.scenario import ALL_NEMESES, FAULT_ROUND, Drawn, Scenario, workloads_in
from reprise.nemesis.catalogue import fault_operations_of, nemeses_in
from reprise.nemesis.disk import ERROR_KINDS
from reprise.nemesis.episodes.first_power import services_hit
from reprise.nemesis.episodes.listed_faults import FIRST_POWER_LOSS, fault_of
from reprise.nemesis.episodes.planned_fault_order import ROLES
from reprise.nemesis.episodes.planned_fault_steps import planned_episodes
from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS, PlannedFault, SeenSites
from reprise.nemesis.episodes.program_schedule import (
    MESSAGES,
    OPENINGS,
    before_closing,
    closing_upgrade,
    last_episode,
    program_openings,
)
from reprise.nemesis.episodes.schedule import EPISODES, Scope
from reprise.nemesis.episodes.steps import EPISODE, RESTORE_BACKUP, RESTORE_TO_NEW_NODES, VERBS
from reprise.nemesis.fault_arguments import check_word
from reprise.nemesis.package import Package

INTERVALS_S = {"kill": 2.0, "power": 2.0, "pause": 2.0, "partition": 2.0, "upgrade": 1.0}
"""The pace of the default faults (`System.faults`): the mean seconds between two faults of each
nemesis. Other nemeses keep their own pace; the option ``interval_s`` sets one for all.
"""
_UNNAMED_S = {**INTERVALS_S, "disk": 4.0, "realtime": 4.0}
"""The pace where no nemesis is named. Disks and wall clocks must leave time for the others."""

_HELPING = ("arm", "slow-disk", "hold-writes", "hold-message")
"""These verbs only time or delay something, so every system may have them."""


class SystemFaults(msgspec.Struct, frozen=True):
    """The faults of a run: the `names` of its random nemeses, all faults as one `package`, and the
    operations of each nemesis that the scenario names, which must fire.
    """

    names: list[str]
    package: Package
    strikes: dict[str, frozenset[str]]


def system_faults(run: ResolvedRun, *ending: Nemesis) -> SystemFaults:
    """Return the faults of `run`, with the nemeses that end it. Raises UserMistake."""
    scenario, system, names = run.scenario, run.system, [*run.nemeses]
    if scenario.faults:
        exact = exact_package(scenario, run.nodes)
        return SystemFaults(names, with_ending([exact], ending), {})
    own = {
        "nodes": run.own_nodes,
        "versions": tuple(system.versions),
        "kinds": (*nemeses_in(system.faults), *names),
    }
    options = {"disk_paths": ("",), "disk_reboots": not scenario.nemesis, **scenario.options, **own}
    if scenario.kind == FAULT_ROUND:
        # It names the system's own faults, and must ask no more of it than its seeds do.
        options |= {"disk_reboots": True, "disk_kinds": ERROR_KINDS}
    if EPISODES in names:
        options["scope"], names = episode_scope(run), [EPISODES]
    named = () if scenario.kind and EPISODES in names else scenario.nemesis
    if EPISODES in named and not run.service_nodes and not program_openings(options["scope"]):
        raise UserMistake(
            f"nemesis {EPISODES}: none can be made of these faults with so few nodes; "
            "add kill or power, or leave out episodes"
        )
    strikes = {name: fault_operations_of(name, options) for name in named if name in names}
    pace = INTERVALS_S if scenario.nemesis else _UNNAMED_S
    packages = at_services(random_packages(names, options, pace), run, options)
    if "scope" in options and scenario.kind == PLANNED_FAULTS:
        packages = [msgspec.structs.replace(packages[0], generator=_episodes_of_entries(run))]
    package = with_ending(packages, ending, first=strikes)
    if "scope" in options:
        closing = _closing(run, options["scope"])
        package = msgspec.structs.replace(package, closing=closing)
    return SystemFaults(names, package, strikes)


def _episodes_of_entries(run: ResolvedRun) -> Generatorish:
    rate_hz, drawn = run.scenario.rate, run.scenario.drawn
    return planned_episodes(
        planned_faults_of(run), rate_hz, is_repeat=drawn.is_repeat, tried=drawn.messages_tried
    )


def _closing(run: ResolvedRun, scope: Scope) -> Generatorish:
    """Return the episodes that end a run."""
    upgrade = [episode for episode in [closing_upgrade(scope)] if episode]
    if (
        run.scenario.kind == PLANNED_FAULTS
    ):  # the other services have planned faults for their crashes
        return [*upgrade, last_episode(scope)]
    crashes: Generatorish = last_episodes(run.system, scope)
    closing = [before_closing(scope, all_lead=run.scenario.drawn.all_lead), *upgrade, crashes]
    # The short seed that begins a search has no time for faults but these.
    return [_episodes_of_entries(run), *closing] if run.scenario.drawn.entries else closing


def untrusted_nodes(run: ResolvedRun) -> frozenset[str]:
    """Return the nodes from which a fault of `run` is to take the files of their first start."""
    scenario = run.scenario
    planned_faults = () if scenario.faults else scenario.drawn.entries
    services = {
        target_and_fault(planned)[0]
        for planned in planned_faults
        if fault_of(planned) is FIRST_POWER_LOSS
    }
    for fault in scenario.faults:
        if fault.f == EPISODE:
            services |= services_hit(fault.value, run.nodes)
    return frozenset(node for node in run.nodes if service_of(node) in services)


def everyday_list(run: ResolvedRun, seen: SeenSites) -> list[PlannedFault]:
    """Return the list of faults of a system whose runs have `seen` these crash sites."""
    system = run.system
    own = episode_scope(run)
    stated = {} if "settle_s" in system.options else run.scenario.options
    scopes = [*further_scopes(system, own), own]
    return list_for(system, scopes, stated.get("settle_s", system.settle_s), seen)


def planned_faults_of(run: ResolvedRun) -> list[PlannedFault]:
    """Return the planned faults of a seed. Raises UserMistake for one that it cannot have."""
    planned_faults = []
    for name in run.scenario.drawn.entries:
        target, fault = target_and_fault(name)
        site = fault_and_site(fault)[1]
        possible = {fault.name: fault for fault in everyday_list(run, {target: {str(site): 1}})}
        # A planned fault that names only the service stands for each of its roles.
        in_roles = [planned_fault_name(target_name(target, role), fault, None) for role in ROLES]
        names = [known for known in (name, *in_roles) if known in possible]
        if not names:
            check_word(f"drawn.entries in the world {run.scenario.world}:", name, possible)
        planned_faults += [possible[known] for known in names]
    return planned_faults


def awaits_work(scenario: Scenario) -> bool:
    """Return whether the episodes of a seed wait for the work that its promises leave behind."""
    has_promise = any(name == "jobs" or is_file(name) for name in workloads_in(scenario.workload))
    return has_promise and bool(scenario.kind)


def _of_episodes(scenario: Scenario, system: System) -> tuple[str, ...]:
    """Return the faults that episodes are made of unless the scenario names some."""
    if isinstance(system, Shipped | DescribedService) and scenario.kind:
        return (*nemeses_in(system.faults), *system.faults_in_searches)
    return (*nemeses_in(system.faults),)


def faults_left_out(
    scenario: Scenario, system: System, *, profiles: bool = True
) -> tuple[list[str], list[str]]:
    """Return the kinds of fault that a search of `scenario` draws, and those that it does not
    although the world could make them. Without `profiles` its seeds draw no kind of run.
    """
    further = further_nodes(system)

    def faults_with(nemesis: list[str], usual: Collection[str] = ()) -> list[str]:
        asked = msgspec.structs.replace(scenario, nemesis=nemesis, faults=[])
        return check_faults(asked, system.versions, usual, further=further)

    searched = msgspec.structs.replace(
        scenario, options={}, drawn=Drawn(kind=EPISODES if profiles else "")
    )
    named = [name for name in scenario.nemesis if name != EPISODES]
    drawn = faults_with(named, _of_episodes(searched, system))
    kinds = [name for name in faults_with([ALL_NEMESES]) if name in (*VERB_OF_NEMESIS, "clients")]
    return drawn, [name for name in kinds if name not in drawn]


def episode_scope(run: ResolvedRun) -> Scope:
    """Return what episodes may do: what the nemeses do that are named beside them, or else the
    system's own.
    """
    scenario, system = run.scenario, run.system
    able = abilities(
        scenario.nodes,
        len(system.versions),
        scenario.world,
        hooks=changes_members(type(system)),
        backups=not why_no_restore(scenario, system),
        further=run.service_nodes,
    )
    able -= {ability for ability, reason in why_no_new_nodes(scenario, system).items() if reason}
    allowed = [name for name in run.nemeses if name != EPISODES] or _of_episodes(scenario, system)
    verbs = [verb for name, verb in VERB_OF_NEMESIS.items() if name in allowed]
    verbs += ["stop", "remove"] if "kill" in allowed else []  # these end the node's process
    kind, drawn = type(system), scenario.drawn
    verbs += ["kill-process", "crash-at-next-message"] if drawn.kind == PLANNED_FAULTS else []
    if drawn.kind == PLANNED_FAULTS:
        verbs += ["slice-messages", *(["hold-connection"] if "partition" in allowed else [])]
        promised = {"roll-back": system.on_old_disk, "wipe": system.on_wiped_disk}
        verbs += [*(verb for verb in promised if promised[verb]), RESTORE_BACKUP]
        verbs += ["replace", RESTORE_TO_NEW_NODES] if "kill" in allowed else []
    if drawn.kind and "upgrade" in allowed and FIRST_VERSIONS not in scenario.options:
        verbs += ["upgrade", *["downgrade"] * system.may_downgrade]
    for name in drawn.episodes:
        check_word("drawn.episodes:", name, OPENINGS)
    # A stored seed may be run again with a time limit beyond the budget of its search.
    end_s = max(drawn.budget_s, scenario.time_limit_s) if drawn.budget_s else 0
    return Scope(
        nodes=run.own_nodes,
        verbs=("resume", *(verb for verb in [*verbs, *_HELPING] if VERBS[verb].needs in able)),
        maintenance=tuple(system.maintenance),
        tells_leader=kind.leader is not System.leader,
        starts_in_parts=kind.recover is System.recover and not system.in_order,
        among_services=bool(services_of(system)),
        at_messages=drawn.kind == MESSAGES and "message-crashes" in able,
        upgrades=len([*system.versions][1:]),
        awaits_work=awaits_work(scenario),
        first=drawn.episodes,
        writes_max=drawn.writes_max,
        end_ns=round(end_s * SECOND_NS),
    )
