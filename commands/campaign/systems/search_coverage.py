"""Summarise the coverage of a search of a user's system, from the counts of its runs: how often
things such as restarts, failovers and snapshots happened, and which never did. Each `CoverageGap`
says whether more time would close it, or how else to get it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final, NamedTuple

from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import is_only_yaml
from reprise.cluster.systems.system import System, changes_members
from reprise.cluster.worlds.system.abilities import abilities
from reprise.commands.campaign.systems.faults import faults_left_out
from reprise.commands.campaign.systems.new_nodes import why_no_new_nodes
from reprise.commands.campaign.systems.restorable import why_no_restore
from reprise.harness.checkers.run.assertions import never_met
from reprise.harness.checkers.run.crash_facts import fired_kinds, in_vain, kinds_without_effect
from reprise.harness.checkers.run.episode_facts import (
    DOWNGRADED,
    INSTALLED,
    OVERDUE,
    PLANNED_MISSED,
    RESTORES,
    UPGRADED,
)
from reprise.harness.checkers.run.exit_codes import never_ended
from reprise.harness.checkers.run.fault_effects import WRITES_TORN
from reprise.harness.fault_names import (
    listed_faults,
)
from reprise.harness.planned_fault_names import TRANSFER
from reprise.harness.scenario import ALL_NEMESES, SURVIVABLE, Scenario
from reprise.nemesis.episodes.schedule import EPISODES
from reprise.nemesis.episodes.steps import NEW_MEMBERS, RESTORES_TO_NEW_NODES
from reprise.workloads.on_systems import ON_SYSTEMS

_CRASHES: Final = ("kill", "power")
_ANY_FAULT: Final = (*_CRASHES, "pause", "partition")


class CoverageGap(NamedTuple):
    """Something that never happened in a search. More time would bring it about if it `may_come`,
    and the search draws one of `faults` and has `episodes`, as far as it needs these. If it
    `is_listed`, a list of faults that is not done yet says the same.
    """

    message: str
    may_come: bool = False
    faults: tuple[str, ...] = ()
    episodes: bool = False
    is_listed: bool = False

    def comes_with_time(self, drawn: Collection[str], *, episodes: bool) -> bool:
        """Return whether a search that draws these faults only has to go on."""
        has_fault = not self.faults or any(name in drawn for name in self.faults)
        return self.may_come and has_fault and (episodes or not self.episodes)


def _not_yet(message: str, *faults: str, episodes: bool = False) -> CoverageGap:
    return CoverageGap(message, may_come=True, faults=faults, episodes=episodes)


def _on_the_list(message: str, *faults: str, episodes: bool = False) -> CoverageGap:
    return _not_yet(message, *faults, episodes=episodes)._replace(is_listed=True)


def draws_episodes(scenario: Scenario, *, profiles: bool = True) -> bool:
    """Return whether seeds of a search of `scenario` have episodes."""
    as_named = bool({*scenario.nemesis} - {ALL_NEMESES, SURVIVABLE})
    return EPISODES in scenario.nemesis or (profiles and not as_named and not scenario.faults)


def tests_a_database(workloads: Collection[str]) -> bool:
    """Return whether a search ran a workload of databases, and not only jobs or own promises."""
    return any(name in ON_SYSTEMS and name != "jobs" for name in workloads)


def left_out(
    scenario: Scenario,
    system: System,
    facts: Mapping[str, Any],
    workloads: Collection[str],
    *,
    profiles: bool = True,
) -> list[CoverageGap]:
    """Return the kinds of fault that a search of `scenario` with these summed `facts` never made,
    and the workloads beside `workloads`. Each says how to get them.
    """
    if scenario.faults:
        return []
    drawn, not_drawn = faults_left_out(scenario, system, profiles=profiles)
    faults, episodes = facts.get("faults", {}), facts.get("episodes", {})
    counts = {
        "a kill": ("kill", facts.get("kills")),
        "a pause": ("pause", faults.get("pause")),
        "a partition": ("partition", faults.get("cut")),
        "a wrong wall clock": ("realtime", faults.get("clock-set")),
    }
    if draws_episodes(scenario, profiles=profiles):
        counts["a clean stop"] = ("kill", faults.get("clean-stop"))
        counts["a crash in a recovery"] = ("kill", episodes.get("crashes in recovery"))
        counts["an error of its disk"] = ("disk", episodes.get("disk errors"))
    is_blind = bool(episodes.get("messages not watched"))
    if profiles and _draws_messages(scenario) and not is_blind:
        counts["a crash at a message"] = ("kill", episodes.get("crashes at messages"))
    idle = kinds_without_effect(facts)  # `went_through` lists these
    counts = {what: count for what, count in counts.items() if count[0] not in idle}
    soon, never = [], []
    is_yaml = is_only_yaml(type(system))
    if missed := [what for what, (name, count) in counts.items() if name in drawn and not count]:
        soon.append(_on_the_list(f"no node had {_listed(missed)}: search longer"))
    # A nemesis such as ``timed`` makes the kinds of fault of others.
    if not_drawn := [name for name in not_drawn if name not in fired_kinds(facts)]:
        stated = "faults in x-reprise at the top" if is_yaml else "the attribute faults"
        where = "--nemesis" if scenario.nemesis else stated
        # Episodes slow a disk down whether or not this nemesis is drawn.
        if faults.get("disk-slow"):
            not_drawn = ["disk (I/O errors)" if name == "disk" else name for name in not_drawn]
        never.append(
            f"faults not drawn: {listed_faults(not_drawn)} "
            f"(add them to {where}, or give --nemesis all)"
        )
    if is_blind:
        never.append("no node crashed at a message: install iptables, or use --world sim")
    if tests_a_database(workloads):
        never += _left_out_of_a_database(scenario, system, workloads)
    return [*soon, *map(CoverageGap, never)]


def _left_out_of_a_database(
    scenario: Scenario, system: System, workloads: Collection[str]
) -> list[str]:
    """Return the hooks and workloads that the search of a database has not used."""
    never = []
    is_yaml = is_only_yaml(type(system))
    containers = containers_of(system)
    if scenario.nodes > 2 and not changes_members(type(system)):
        reason = "" if is_yaml else ": the system has no method remove_member"
        never.append(f"no member was replaced{reason}")
    why_not_new = why_no_new_nodes(scenario, system)
    if scenario.nodes > 2 and changes_members(type(system)) and why_not_new[NEW_MEMBERS]:
        never.append(f"no member joined under a new name and address: {why_not_new[NEW_MEMBERS]}")
    if len(system.versions) < 2:
        advice = _in_python(type(system), "attribute versions")
        never.append(f"no node was upgraded: the system has one version{advice}")
    else:
        promises = {
            "no node was downgraded": "may_downgrade",
            "no version started on the crash states of another": "upgrades_after_crash",
        }
        missing = {what: name for what, name in promises.items() if not getattr(system, name)}
        never += [f"{what}: that needs {name}" for what, name in missing.items()]
    if scenario.nodes > 2 and not system.on_wiped_disk:
        never.append("no member was wiped: that needs on_wiped_disk")
    if reason := why_no_restore(scenario, system):
        never.append("no backup was restored" + ("" if is_yaml else f": {reason}"))
    elif reason := why_not_new[RESTORES_TO_NEW_NODES]:
        never.append(f"no backup was restored to new nodes: {reason}")
    not_run = [name for name in ON_SYSTEMS if name not in workloads]
    if (
        not_run
        and is_yaml
        and not any("client" in container.settings for container in containers.values())
    ):
        never.append(f"workloads not run: {', '.join(not_run)}")
    elif not_run:
        needs = ", ".join(f"{name} ({', '.join(_fewest_methods(name))})" for name in not_run)
        never.append(
            f"workloads not run: {needs}; name one, if the client has the methods in brackets"
        )
    return never


def _in_python(system: type[System], advice: str) -> str:
    """Return `advice` in brackets, unless the system cannot follow it."""
    return "" if is_only_yaml(system) else f" ({advice})"


def _draws_messages(scenario: Scenario) -> bool:
    has_kinds = {*scenario.nemesis} <= {ALL_NEMESES, SURVIVABLE}
    return has_kinds and "message-crashes" in abilities(scenario.nodes, world=scenario.world)


def _listed(items: Sequence[str]) -> str:
    return " or ".join(filter(None, [", ".join(items[:-1]), items[-1]]))


def _fewest_methods(workload: str) -> tuple[str, ...]:
    return min((variant.methods for variant in ON_SYSTEMS[workload]), key=len)


def _no_call(name: str, episodes: Mapping[str, int]) -> CoverageGap:
    """Return why no call of the maintenance operation `name` has succeeded."""
    failed = episodes.get(f"failed maintenance {name}", 0)
    if failed > 1:
        return CoverageGap(f"{name} was called {failed:,} times and failed each time")
    message = f"{name} was called once and failed" if failed else f"{name} was not called"
    return _not_yet(message, *_CRASHES, episodes=True)._replace(is_listed=not failed)


def went_through(
    facts: Mapping[str, Any], system: type[System], nodes: int, *, is_database: bool = True
) -> tuple[dict[str, int], list[CoverageGap]]:
    """Return how often each thing happened according to the summed `facts`, and those that never
    did. Only a database is expected to have snapshots, maintenance and a leader.
    """
    episodes = facts.get("episodes", {})
    succeeded = sum(outcomes.get("ok", 0) for outcomes in facts.get("operations", {}).values())
    no_step = "no node crashed at a chosen write, sync, rename or log line"
    no_file = (
        "no file was made, renamed or deleted under load: "
        f"perhaps no snapshot was taken{_in_python(system, 'attribute draws')}"
    )
    is_replicated = is_database or system.leader is not System.leader
    rows = [
        ("successful operations", succeeded, CoverageGap("no operation succeeded")),
        *(_of_a_cluster(facts, system) if nodes > 1 and is_replicated else ()),
        *([_installs(facts, system)] if nodes > 2 and is_database else ()),
        ("restarts", facts.get("restarts", 0), _on_the_list("no node was restarted", *_CRASHES)),
        (
            "power losses",
            facts.get("power_losses", 0),
            _on_the_list("no node lost its power", "power"),
        ),
        (
            "crashes at learned steps",
            episodes.get("crash points", 0),
            _on_the_list(no_step, *_CRASHES, episodes=True),
        ),
        (
            "files made, renamed or deleted under load",
            episodes.get("files replaced", 0),
            CoverageGap(no_file if is_database else ""),
        ),
        *[
            (f"calls of {name}", episodes.get(f"maintenance {name}", 0), _no_call(name, episodes))
            for name in system.maintenance
        ],
    ]
    rows += [
        (what, episodes[fact], CoverageGap(""))
        for what, fact in (
            ("crashes at messages",) * 2,
            ("crashes in recovery",) * 2,
            ("messages awaited in vain",) * 2,
            *((name, name) for name in (RESTORES, UPGRADED, DOWNGRADED, OVERDUE)),
            ("disk errors met", "disk errors"),
            ("waits in vain with no fault in force", "waits in vain"),
        )
        if episodes.get(fact)
    ]
    rows += [("", 0, CoverageGap(message)) for message in in_vain(facts)]
    if torn := facts.get(WRITES_TORN):
        rows.append(("torn writes", torn, CoverageGap("")))
    if is_database and not system.maintenance:
        advice = _in_python(system, "attribute maintenance")
        no_names = f"no maintenance ran: the system names none{advice}"
        rows.append(("", 0, CoverageGap(no_names)))
    if changes_members(system) and nodes > 2:
        removed = episodes.get("members removed", 0)
        stayed = _not_yet("no member was removed", "kill", episodes=True)
        rows.append(("members removed and added again", removed, stayed))
    rows += [("", 0, _not_yet(never)) for never in (*never_ended(facts), *never_met(facts))]
    return {what: count for what, count, _ in rows if count}, [
        never for _, count, never in rows if never.message and not count
    ]


def _installs(facts: Mapping[str, Any], system: type[System]) -> tuple[str, int, CoverageGap]:
    """Return the row of `went_through` for the snapshots that nodes have got from their peers."""
    message = "no node was seen to install a snapshot"
    if not (system.snapshot_received or "comparisons" in facts):
        never = CoverageGap(f"{message}: that needs local_state or snapshot_received")
    elif any(entry.endswith(TRANSFER) for entry in facts.get(PLANNED_MISSED, ())):
        never = CoverageGap(f"{message}{_in_python(system, 'attributes draws, snapshot_received')}")
    else:
        never = _on_the_list(message, "partition", episodes=True)
    return INSTALLED, facts.get("episodes", {}).get(INSTALLED, 0), never


def _of_a_cluster(
    facts: Mapping[str, Any], system: type[System]
) -> list[tuple[str, int, CoverageGap]]:
    """Return the rows of `went_through` that need several nodes."""
    same_leader = _not_yet("the leader never changed", *_ANY_FAULT)
    if system.leader is System.leader:
        advice = _in_python(system, "method leader")
        same_leader = CoverageGap(
            f"no fault aimed at the leader: the system does not tell it{advice}"
        )
    none_behind = "no node was left behind while the others took writes"
    return [
        ("leader changes", facts.get("leader_changes", 0), same_leader),
        (
            "stretches of writes that a node missed",
            facts.get("episodes", {}).get("writes without a node", 0),
            _on_the_list(none_behind, *_ANY_FAULT, episodes=True),
        ),
    ]
