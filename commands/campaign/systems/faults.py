"""The faults of a system's run: which it can have, which it has by default, and at what pace."""

from __future__ import annotations

from collections.abc import Collection, Sequence

import msgspec

from cluster.systems.described import DescribedService
from cluster.systems.services import all_nodes, further_nodes, own_nodes, services_of
from cluster.systems.shipped import Shipped
from cluster.systems.system import System, changes_members
from cluster.worlds.system.abilities import abilities
from commands.campaign.project.extensions import is_file
from commands.campaign.run.shared_plan import (
    exact_package,
    expand_groups,
    node_names,
    possible_nemeses,
    random_packages,
    with_ending,
)
from commands.campaign.run.world_errors import UnsupportedByWorld
from commands.campaign.systems.everyday_list import is_application, list_for
from commands.campaign.systems.services import at_services, further_scopes, last_episodes
from commands.campaign.systems.versions import FIRST_VERSIONS, VERSIONS
from harness.errors import UserMistake
from harness.fault_names import (
    fault_name,
    listed_faults,
    listed_needs,
)
from harness.generator import SECOND_NS, Generatorish
from harness.runner.client import Nemesis
from harness.scenario import ALL_NEMESES, EVERYDAY_RULES, NO_NEMESIS, Drawn, Scenario, workloads_in
from nemesis.catalogue import NEMESES, REFERENCE_ONLY, nemeses_in, strikes_of
from nemesis.episodes.everyday import EVERYDAY, Entry, everyday_episodes
from nemesis.episodes.program_schedule import (
    MESSAGES,
    OPENINGS,
    before_closing,
    last_episode,
    program_openings,
)
from nemesis.episodes.schedule import EPISODES, Scope
from nemesis.episodes.steps import VERBS
from nemesis.fault_arguments import check_fault_word, check_word
from nemesis.old_options import with_old_options
from nemesis.package import Package
from nemesis.upgrade import UpgradeNemesis

INTERVALS_S = {"kill": 2.0, "power": 2.0, "pause": 2.0, "partition": 2.0, "upgrade": 1.0}
"""The pace of the default faults (`System.faults`): the mean seconds between two faults of each
nemesis. Other nemeses keep their own pace; the option ``interval_s`` sets one for all.
"""
_UNNAMED_S = {**INTERVALS_S, "disk": 4.0, "realtime": 4.0}
"""The same where no nemesis is named: these two must leave time for the others."""

_VERBS = {
    **{name: name for name in ("kill", "power", "pause", "damage")},
    "partition": "cut",
    "disk": "arm-error",
    "packet": "slow-links",
    "realtime": "jump-clock",
    "clock": "slow-clock",
}
"""Nemesis -> the verb of episodes that makes its kind of fault."""
_HELPING = ("arm", "slow-disk", "hold-writes", "hold-message")
"""These verbs only time or delay something, so every system may have them."""


class SystemFaults(msgspec.Struct, frozen=True):
    """The faults of a run: the `names` of its random nemeses, all faults as one `package`, and the
    operations of each nemesis that the scenario names, which must strike.
    """

    names: list[str]
    package: Package
    strikes: dict[str, frozenset[str]]


def system_faults(scenario: Scenario, system: System, *ending: Nemesis) -> SystemFaults:
    """Return the faults of `scenario`, with the nemeses that end its run. Raises UserMistake."""
    nodes, further = own_nodes(system, scenario.nodes), further_nodes(system)
    hooks = changes_members(type(system))
    names = check_faults(
        scenario, system.versions, system.faults, hooks=hooks, own=nodes, further=further
    )
    if scenario.faults:
        exact = exact_package(scenario, (*nodes, *further))
        return SystemFaults(names, with_ending([exact], ending), {})
    own = {
        "nodes": nodes,
        "versions": tuple(system.versions),
        "kinds": (*nemeses_in(system.faults), *names),
    }
    options = {"disk_paths": ("",), "disk_reboots": not scenario.nemesis, **scenario.options, **own}
    if EPISODES in names:
        options["scope"], names = episode_scope(scenario, system), [EPISODES]
    named = () if scenario.kind and EPISODES in names else scenario.nemesis
    if EPISODES in named and not further and not program_openings(options["scope"]):
        raise UserMistake(
            f"nemesis {EPISODES}: none can be made of these faults with so few nodes; "
            "add kill or power, or leave out episodes"
        )
    strikes = {name: strikes_of(name, options) for name in named if name in names}
    pace = INTERVALS_S if scenario.nemesis else _UNNAMED_S
    packages = at_services(random_packages(names, options, pace), system, options, _VERBS)
    if "scope" in options and scenario.kind == EVERYDAY:
        episodes = everyday_episodes(planned_entries(scenario, system), scenario.rate)
        packages = [msgspec.structs.replace(packages[0], generator=episodes)]
    package = with_ending(packages, ending, first=strikes)
    if "scope" in options:
        closing = _closing(scenario, system, options["scope"])
        package = msgspec.structs.replace(package, closing=closing)
    return SystemFaults(names, package, strikes)


def _closing(scenario: Scenario, system: System, scope: Scope) -> Generatorish:
    """Return the episodes that end a run."""
    if scenario.kind == EVERYDAY:  # the other services have entries for their crashes
        return last_episode(scope)
    crashes: Generatorish = last_episodes(system, scope, _VERBS)
    if scenario.rules < EVERYDAY_RULES:
        return crashes
    return [before_closing(scope, all_lead=scenario.drawn.all_lead), crashes]


def everyday_list(scenario: Scenario, system: System) -> list[Entry]:
    """Return the everyday faults of an application or a single server; a cluster has none."""
    if not is_application(system) and len(all_nodes(system, scenario.nodes)) > 1:
        return []
    own = episode_scope(scenario, system)
    stated = {} if "settle_s" in system.options else scenario.options
    scopes = [*further_scopes(system, own, _VERBS), own]
    return list_for(system, scopes, stated.get("settle_s", system.settle_s))


def planned_entries(scenario: Scenario, system: System) -> list[Entry]:
    """Return the entries of a seed. Raises UserMistake for one that it cannot have."""
    possible = {entry.name: entry for entry in everyday_list(scenario, system)}
    for name in scenario.drawn.entries:
        check_word(f"drawn.entries in the world {scenario.world}:", name, possible)
    return [possible[name] for name in scenario.drawn.entries]


def awaits_work(scenario: Scenario) -> bool:
    """Return whether the episodes of a seed wait for the work that its promises leave behind."""
    has_promise = any(name == "jobs" or is_file(name) for name in workloads_in(scenario.workload))
    return has_promise and bool(scenario.kind) and scenario.rules >= EVERYDAY_RULES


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
    kinds = [name for name in faults_with([ALL_NEMESES]) if name in (*_VERBS, "clients")]
    return drawn, [name for name in kinds if name not in drawn]


def episode_scope(scenario: Scenario, system: System) -> Scope:
    """Return what episodes may do: what the nemeses do that are named beside them, or else the
    system's own.
    """
    hooks, further = changes_members(type(system)), further_nodes(system)
    able = abilities(scenario.nodes, world=scenario.world, hooks=hooks, further=further)
    names = check_faults(scenario, system.versions, system.faults, hooks=hooks, further=further)
    allowed = [name for name in names if name != EPISODES] or _of_episodes(scenario, system)
    verbs = [verb for name, verb in _VERBS.items() if name in allowed]
    verbs += ["stop", "remove"] if "kill" in allowed else []  # these end the node's process
    kind, drawn = type(system), scenario.drawn
    verbs += ["kill-process", "crash-at-next-message"] if drawn.kind == EVERYDAY else []
    for name in drawn.episodes:
        check_word("drawn.episodes:", name, OPENINGS)
    # A stored seed may be run again with a time limit beyond the budget of its search.
    end_s = max(drawn.budget_s, scenario.time_limit_s) if drawn.budget_s else 0
    scope = Scope(
        nodes=own_nodes(system, scenario.nodes),
        verbs=("resume", *(verb for verb in [*verbs, *_HELPING] if VERBS[verb].needs in able)),
        maintenance=tuple(system.maintenance),
        tells_leader=kind.leader is not System.leader,
        starts_in_parts=kind.recover is System.recover and not system.in_order,
        among_services=bool(services_of(system)),
        at_messages=drawn.kind == MESSAGES and "message-crashes" in able,
        awaits_work=awaits_work(scenario),
        first=drawn.episodes,
        writes_max=drawn.writes_max,
        end_ns=round(end_s * SECOND_NS),
    )
    return with_old_options(scope, scenario)


def check_faults(
    scenario: Scenario,
    versions: Collection[str] = (),
    usual: Collection[str] = System.faults,
    *,
    hooks: bool = False,
    own: Sequence[str] = (),
    further: Collection[str] = (),
) -> list[str]:
    """Return the random faults of `scenario`, for a system with these `versions`: `usual` unless
    the scenario names some. `own` and `further` are its nodes and those of further services.

    Raises UserMistake if the system cannot have one.
    """
    able = abilities(scenario.nodes, len(versions), scenario.world, hooks=hooks, further=further)
    if scenario.faults:
        for fault in scenario.faults:
            if (version := fault.value.get("version")) and fault.f in UpgradeNemesis.fs:
                check_word(f"{fault.f}: version", version, versions)
        nodes = (*(own or node_names(scenario.nodes)), *further)
        lacking = sorted(exact_package(scenario, nodes).needs - able)
        if lacking == ["member-hooks"]:
            raise UnsupportedByWorld(
                f"the step remove needs three nodes, a system with remove_member, and another "
                f"world than ssh; {scenario.system} lacks one of these"
            )
        if lacking:
            needs = listed_needs(lacking).replace("moments", "a simulation (--world sim)")
            raise UnsupportedByWorld(
                f"{scenario.system} cannot have these faults in the world {scenario.world}: "
                f"they need {needs}"
            )
        return []
    about = {"nodes": node_names(scenario.nodes), "scope": Scope(nodes=(), verbs=())}
    possible = possible_nemeses(able, about, without=REFERENCE_ONLY)
    if not scenario.nemesis:
        usual = nemeses_in(usual)
        for name in usual:
            check_fault_word("faults of the system:", name, NEMESES)
        mixed = {"upgrade"} if FIRST_VERSIONS in scenario.options else set()
        return [name for name in usual if name in possible and name not in mixed]
    named = [name for name in expand_groups(scenario.nemesis, possible) if name != NO_NEMESIS]
    for name in named:
        if name not in possible:
            reason = _why_not(sorted(NEMESES[name](about).needs - able), scenario)
            raise UnsupportedByWorld(
                f"nemesis {fault_name(name)}: {reason}; {scenario.system} with {scenario.nodes} "
                f"{'node' if scenario.nodes == 1 else 'nodes'} can have: {listed_faults(possible)}"
            )
    for name in named if EPISODES in scenario.nemesis else ():
        if name in scenario.nemesis and name not in (EPISODES, *_VERBS):
            raise UserMistake(
                f"nemesis {fault_name(name)}: episodes cannot be made of it; "
                f"they can of: {listed_faults(_VERBS)}"
            )
    return named


def _why_not(lacking: list[str], scenario: Scenario) -> str:
    """Return why a nemesis cannot run, for which these abilities are `lacking`."""
    reason = f"it needs {listed_needs(lacking)}" if lacking else "it is for the reference cluster"
    if scenario.nodes == 1 and {"cut", "link-faults"} & set(lacking):
        reason = "it needs two nodes or more"
    if {"clock-rate", "moments"} & set(lacking):
        reason = "it needs a simulation (--world sim)"
    if "file-faults" in lacking:
        reason = f"it needs another world than {scenario.world}"
    if "minority" in lacking:
        reason = "it needs three nodes or more"
    if "realtime" in lacking:
        reason = "it needs an x86-64 processor"
    if VERSIONS in lacking:
        reason += " (-o versions=old=PROGRAM,new=PROGRAM)"
    return reason
