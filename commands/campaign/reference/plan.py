"""Plan a run of the reference cluster: turn a scenario and a seed into a `Plan`. Nothing is started
here.

What the scenario leaves open is drawn from the tape (stream ``plan``), so a seed stands for one
exact run and each seed has its own mix of faults, replay mode, snapshot frequency and network
(*swarm testing*, Groce et al. 2012). A seeded bug reaches the run only here, as replaced components
of the nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

import msgspec

from reprise.cluster.reference.bugs.catalogue import node_parts
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.worlds.reference.simulator.network import LinkModel
from reprise.cluster.worlds.reference.simulator.world import SimOptions
from reprise.cluster.worlds.tape import Stream, Tape
from reprise.commands.campaign.reference.world_abilities import named_nemeses
from reprise.commands.campaign.run.options import check_options
from reprise.commands.campaign.run.shared_plan import (
    WARM_UP_NS,
    PlannedTest,
    exact_package,
    make_test,
    node_names,
    random_packages,
    with_ending,
)
from reprise.harness.checkers.reference.run_keys import KEK
from reprise.harness.checkers.run.availability import CATCH_UP, LAST_WRITE
from reprise.harness.checkers.run.wall_clocks import WallClocks
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import (
    fault_name,
    listed_faults,
)
from reprise.harness.generator import NOTHING, SECOND_NS, Generatorish, limit, phases, time_limit
from reprise.harness.runner.client import NO_CLIENT
from reprise.harness.runner.test import Workload, triggers_of
from reprise.harness.scenario import CRASH_REPLAY, PROFILE, REFERENCE, Scenario
from reprise.nemesis.aim import aimed
from reprise.nemesis.catalogue import NEED_NOT_SURVIVE, NEMESES, fault_operations_of
from reprise.nemesis.episodes.schedule import EPISODES
from reprise.nemesis.package import Package
from reprise.nemesis.reference.catch_up import CatchUpNemesis
from reprise.nemesis.reference.episode_schedule import MADE_OF
from reprise.nemesis.reference.exact import ExactNemesis
from reprise.nemesis.reference.exact_run import exact_ending, exact_nemeses
from reprise.nemesis.reference.last_write import LastWriteNemesis
from reprise.nemesis.reference.membership import SPARES, MembershipNemesis
from reprise.nemesis.reference.point_names import points_to_watch
from reprise.nemesis.reference.restart_halted import RestartHaltedNemesis
from reprise.nemesis.reference.snapshot import SnapshotNemesis
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.exact import CLOSING, EXACT, continued, exact_load

_MS = 1_000_000
MODES = ("data", "data", "data", "every", "snapshot")
"""Replay modes, repeated by how often they are drawn; `data` is the default of a node."""


ALWAYS = CRASH_REPLAY
"""Takes part in every run whose candidates include it."""
TIMING_MS = {"sim": (300, 60), "local": (1000, 100), "docker": (1000, 100), "ssh": (1000, 100)}
"""World -> election timeout and heartbeat interval in milliseconds. Real disks have slow fsyncs."""
WAL_SEGMENT_BYTES = 8 * 1024
"""About eighty entries: small enough that runs create and delete segments and restarts
read little.
"""
_SMALL_SEGMENT_BYTES = 512
"""So few entries that one which no snapshot has yet often lies in an older segment."""
INTERVALS_S = (0.3, 0.7, 1.5, 3.0)
"""Seconds between the faults of one nemesis; drawn for each where a scenario names several."""
FREQUENT_S = 0.2
"""With less time between faults, those that a search drew need none before the random schedule."""
_REPLICATION = ("append_bytes_max", "appends_in_flight_max", "snapshot_chunk_bytes", "empty_probes")
_CLUSTER = ("nodes", "groups", "mvcc", "version_retention_ms")
"""What nemeses know of the cluster."""


class Plan(PlannedTest, frozen=True, kw_only=True):
    """A test, and the configuration of its nodes and its world."""

    node: NodeConfig
    parts: Components
    surroundings: SimOptions
    needs: frozenset[str]


def make_plan(scenario: Scenario, tape: Tape) -> Plan:
    """Return the plan of `scenario`, whose names were checked before. Raises ScenarioError for an
    invalid option.
    """
    _refuse_impossible(scenario)
    draw = tape.stream("plan")
    entry = WORKLOADS[scenario.workload]
    check_options(scenario.options, scenario.workload, entry.options)
    nodes = node_names(scenario.nodes)
    given = {name: value for name, value in scenario.options.items() if name != EXACT}
    given = entry.turn(given, scenario.seed)
    options = {**_defaults(draw), **given, "nodes": nodes, "groups": scenario.groups}
    options = entry.swarm(draw, options)
    workload, listed = _as_listed(
        scenario, entry.make({**options, "is_real_time": not scenario.simulated})
    )
    about: dict[str, Any] = {name: options.get(name) for name in _CLUSTER}
    about |= {"opcode": entry.opcode, **given}
    named = named_nemeses(scenario, about)
    asked = [name for name in scenario.nemesis if name in NEMESES]
    if EPISODES in named:
        about["made_of"] = _made_of(scenario, named, asked)
        named = asked = [EPISODES]
    further = ["disk"] if given.get("stress_disks") else []
    usual = (*entry.nemeses, *further)
    names = _swarm(tape.stream("swarm"), named, asked) if named else _enabled(draw, usual)
    spares = _spares(scenario, about.get("made_of") or names)
    all_nodes = (*nodes, *spares)
    intervals_s: dict[str, float] = {}
    if scenario.faults:
        names = []
        faults = exact_package(scenario, all_nodes, exact_nemeses(), exact_ending(scenario.faults))
    else:
        about = {**about, "nodes": all_nodes, "spares": len(spares)}
        if len(named) > 1:
            intervals_s = _intervals(tape.stream("swarm"), names, given)
        faults = _random_faults(scenario, names, about, intervals_s, asked)
    node = _node_config(scenario, options, nodes)
    # With heartbeats rarer than election timeouts the cluster never becomes quiet.
    settles = node.heartbeat_interval_ns < node.election_timeout_ns
    test = make_test(
        scenario,
        workload,
        faults,
        nodes=all_nodes,
        strikes={}
        if PROFILE in given
        else {name: fault_operations_of(name, about) for name in asked},
        clocks=WallClocks(jump_needed=not intervals_s and EPISODES not in names),
        listed=listed,
        after_healing=[{"f": CATCH_UP}] if settles else [],
        ending={"f": LAST_WRITE} if settles else None,
    )
    return Plan(
        scenario=scenario,
        test=test,
        node=node,
        parts=node_parts(scenario.bug, scenario.compat if node.encryption else ""),
        surroundings=_links(draw, options, KEK if node.encryption else b"", zeros=scenario.zeros),
        needs=faults.needs.union(
            *[package.needs for package in random_packages(named or further, about)]
        ),
        drawn={
            "nemesis": list(names),
            **({"nemesis_interval_s": intervals_s} if intervals_s else {}),
            **{key: value for key, value in options.items() if key not in ("nodes", "groups")},
        },
    )


def _refuse_impossible(scenario: Scenario) -> None:
    """Raise UserMistake for the run of a system (`commands.campaign.systems`), and for a workload
    that cannot use all Raft groups of the nodes.
    """
    if scenario.system != REFERENCE:
        raise UserMistake(
            f"{scenario.system} is a system: this works for the reference cluster only"
        )
    one_group = WORKLOADS[scenario.workload].one_group
    if scenario.groups > 1 and one_group:
        raise UserMistake(
            f"groups: {scenario.workload} needs nodes with one group, not {scenario.groups}: "
            f"{one_group}"
        )


def _defaults(draw: Stream) -> dict[str, Any]:
    """Draw the options of the cluster."""
    return {
        "durability": MODES[draw.below(len(MODES))],
        "snapshot_threshold": (8, 16, 32, 64)[draw.below(4)],
        "log_entries_kept": (0, 0, 8)[draw.below(3)],
        "loss_percent": (0, 0, 1, 5)[draw.below(4)],
        "duplication_percent": (0, 1, 5)[draw.below(3)],
    }


def _enabled(draw: Stream, nemeses: tuple[str, ...]) -> list[str]:
    """Draw which of the workload's nemeses take part; `ALWAYS` does."""
    return [name for name in nemeses if name == ALWAYS or draw.below(2)]


def _as_listed(scenario: Scenario, workload: Workload) -> tuple[Workload, Generatorish]:
    """Return the workload, and the load that the scenario lists, if any; it replaces the workload's
    own operations. Raises UserMistake for a workload that only other systems can run.
    """
    if workload.client is NO_CLIENT:
        raise UserMistake(
            f"{scenario.workload} has no client for the reference cluster: "
            "name a system with --system"
        )
    raw = scenario.options.get(EXACT)
    if raw is None:
        if CLOSING in scenario.options:
            raise UserMistake(f"option {CLOSING}: they follow {EXACT}, and there are none")
        return workload, None
    load, last = (exact_load(raw, scenario.concurrency, last=last) for last in (False, True))
    if CLOSING in scenario.options:
        own = limit(scenario.options[CLOSING], continued(workload.generator, raw))
        last = phases(last, own, workload.final_generator)
    workload = msgspec.structs.replace(workload, generator=NOTHING, final_generator=last)
    return workload, load


def _swarm(draw: Stream, named: list[str], asked: Collection[str]) -> list[str]:
    """Draw which nemeses of a group take part: `ALWAYS`, every other with probability 1/2, but at
    least one. Those that the user `asked` for by name all do.
    """
    if len(named) == 1:
        return named
    enabled = [name for name in named if draw.below(2) or name == ALWAYS or name in asked]
    return enabled or [named[draw.below(len(named))]]


def _made_of(scenario: Scenario, named: list[str], asked: list[str]) -> list[str]:
    """Return the nemeses whose faults episodes have: those `named` beside them, or else the usual
    ones. Raises UserMistake.
    """
    for name in asked:
        if name not in (EPISODES, *MADE_OF):
            raise UserMistake(
                f"nemesis {fault_name(name)}: episodes cannot be made of it; "
                f"they can of: {listed_faults(MADE_OF)}"
            )
    usual = [name for name in MADE_OF if name not in NEED_NOT_SURVIVE]
    if not scenario.simulated:
        usual = [*WORKLOADS[scenario.workload].nemeses]
    return [name for name in named if name in MADE_OF] or usual


def _intervals(draw: Stream, names: list[str], given: Mapping[str, Any]) -> dict[str, float]:
    """Draw the seconds between faults for each of several named nemeses, unless the scenario has
    `interval_s`.
    """
    if "interval_s" in given:
        return {}
    return {name: INTERVALS_S[draw.below(len(INTERVALS_S))] for name in names}


def _spares(scenario: Scenario, names: Collection[str]) -> tuple[str, ...]:
    """Return the nodes that are not members at first: none, unless the scenario has spares or
    changes the membership.
    """
    asked = {entry.f for entry in scenario.faults}
    in_steps = any("'change " in str(entry.value.get("steps")) for entry in scenario.faults)
    changes = in_steps or asked & MembershipNemesis.fs if asked else "membership" in names
    count = scenario.options.get("spares", SPARES if changes else 0)
    return node_names(scenario.nodes + count)[scenario.nodes :]


def _random_faults(
    scenario: Scenario,
    names: list[str],
    options: Mapping[str, Any],
    intervals_s: Mapping[str, float],
    asked: Collection[str],
) -> Package:
    """Return the random faults, aimed at the Raft groups. They stop `calm_s` before the end of the
    load. Those in `asked` fire at least once.
    """
    by_user = PROFILE not in options
    rare = options.get("interval_s", FREQUENT_S) >= FREQUENT_S
    package = with_ending(
        random_packages(names, options, intervals_s),
        [CatchUpNemesis(), LastWriteNemesis(), RestartHaltedNemesis(), SnapshotNemesis()],
        first=asked if by_user or rare else (),
        steps=ExactNemesis,
    )
    faults = aimed(package.generator, options["groups"])
    if calm_s := options.get("calm_s"):
        left_ns = round((scenario.time_limit_s - calm_s) * SECOND_NS) - WARM_UP_NS
        faults = time_limit(max(1, left_ns), faults)
    return msgspec.structs.replace(package, generator=faults)


def _node_config(
    scenario: Scenario, options: Mapping[str, Any], nodes: tuple[str, ...]
) -> NodeConfig:
    timing = TIMING_MS[scenario.world]
    return NodeConfig(
        name="",
        peers=nodes,
        groups=scenario.groups,
        election_timeout_ns=int(options.get("election_timeout_ms", timing[0])) * _MS,
        heartbeat_interval_ns=int(options.get("heartbeat_ms", timing[1])) * _MS,
        applied_index_durability=options["durability"],
        row_replay_guard="epoch" if scenario.compat == "original" else "index",
        snapshot_threshold=options["snapshot_threshold"],
        log_entries_kept=options["log_entries_kept"],
        wal_segment_bytes=_SMALL_SEGMENT_BYTES
        if options.get("stress_disks")
        else WAL_SEGMENT_BYTES,
        inspection=True,
        crash_points=True,
        watched_points=points_to_watch(triggers_of(scenario.faults)),
        forward_writes=options.get("forward_writes", False),
        mvcc=options.get("mvcc", False),
        clock_lease_ns=options.get("clock_lease_ms", 10_000) * _MS,
        version_retention_ns=options.get("version_retention_ms", 0) * _MS,
        encryption=WORKLOADS[scenario.workload].has_keys(options),
        **{name: options[name] for name in _REPLICATION if name in options},
    )


def _links(draw: Stream, options: Mapping[str, Any], kek: bytes, *, zeros: bool) -> SimOptions:
    delay_min_ms = 1 + draw.below(5)
    delay_max_ms = delay_min_ms + 1 + draw.below(10)
    delay_min_ms = options.get("delay_min_ms", delay_min_ms)
    delay_max_ms = options.get("delay_max_ms", max(delay_min_ms, delay_max_ms))
    if delay_min_ms > delay_max_ms:
        raise UserMistake(f"delay_min_ms {delay_min_ms} is above delay_max_ms {delay_max_ms}")
    return SimOptions(
        kek=kek,
        zeros=zeros,
        link=LinkModel(
            delay_min_ns=delay_min_ms * _MS,
            delay_max_ns=delay_max_ms * _MS,
            loss=options["loss_percent"] / 100,
            duplication=options["duplication_percent"] / 100,
        ),
    )
