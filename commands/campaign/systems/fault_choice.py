"""Choose the random faults (nemeses) for a run of a user's system: those that the scenario names,
or else the usual ones. A fault that the system or its world cannot have is refused before the run.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.system.abilities import abilities
from reprise.commands.campaign.run.shared_plan import (
    exact_package,
    expand_groups,
    node_names,
    possible_nemeses,
)
from reprise.commands.campaign.run.world_errors import UnsupportedByWorld
from reprise.commands.campaign.systems.versions import FIRST_VERSIONS, VERSIONS
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import (
    fault_name,
    listed_faults,
    listed_needs,
)
from reprise.harness.scenario import NO_NEMESIS, Scenario
from reprise.nemesis.catalogue import NEMESES, REFERENCE_ONLY, nemeses_in
from reprise.nemesis.episodes.schedule import EPISODES, Scope
from reprise.nemesis.fault_arguments import check_fault_word, check_word
from reprise.nemesis.upgrade import UpgradeNemesis

VERB_OF_NEMESIS = {
    **{name: name for name in ("kill", "power", "pause", "damage")},
    "partition": "cut",
    "disk": "arm-error",
    "packet": "slow-links",
    "realtime": "jump-clock",
    "clock": "slow-clock",
}
"""Nemesis -> the verb of episodes that makes its kind of fault."""
_HOW_TO_GIVE_VERSIONS = " (-o versions=old=PROGRAM,new=PROGRAM)"


def check_faults(
    scenario: Scenario,
    versions: Collection[str] = (),
    usual: Collection[str] = System.faults,
    *,
    hooks: bool = False,
    why_no_restore: str = "",
    why_no_new_nodes: Mapping[str, str] = {},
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
        needed = exact_package(scenario, nodes).needs
        _check_new_nodes(scenario, needed, why_no_new_nodes)
        lacking = sorted(needed - able - why_no_new_nodes.keys())
        if "backups" in lacking:
            if why_no_restore:
                raise UnsupportedByWorld(
                    f"{scenario.system} cannot save or restore a backup here: {why_no_restore}"
                )
            lacking.remove("backups")
        if lacking == ["member-hooks"]:
            raise UnsupportedByWorld(
                f"the step remove needs three nodes, a system with remove_member, and another "
                f"world than ssh; {scenario.system} lacks one of these"
            )
        if lacking:
            needs = listed_needs(lacking).replace("moments", "a simulation (--world sim)")
            needs += _HOW_TO_GIVE_VERSIONS if VERSIONS in lacking else ""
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
        if name in scenario.nemesis and name not in (EPISODES, *VERB_OF_NEMESIS):
            raise UserMistake(
                f"nemesis {fault_name(name)}: episodes cannot be made of it; "
                f"they can of: {listed_faults(VERB_OF_NEMESIS)}"
            )
    return named


def _check_new_nodes(
    scenario: Scenario, needed: Collection[str], why_not: Mapping[str, str]
) -> None:
    for ability, reason in why_not.items():
        if reason and ability in needed:
            raise UnsupportedByWorld(
                f"no node of {scenario.system} can get a new name and address here: {reason}"
            )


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
        reason += _HOW_TO_GIVE_VERSIONS
    return reason
