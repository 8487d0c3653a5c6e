"""Plan the run of a system: the load and the faults of a scenario, with the client of the system."""

from __future__ import annotations

from collections.abc import Collection
from typing import Annotated, Any

import msgspec

from cluster.systems.system import System
from cluster.worlds.host.power_disk.power_disk import NameRule
from cluster.worlds.system.world import abilities
from cluster.worlds.tape import Tape
from commands.campaign.run.options import CLUSTER_OPTIONS, check_options
from commands.campaign.run.plan import EXACT, WARM_UP_NS, Planned, exact_package
from commands.campaign.run.requirements import UnsupportedByWorld
from commands.campaign.systems.catalogue import with_options
from commands.campaign.systems.places import IMAGE_OPTIONS
from commands.campaign.systems.versions import FIRST_VERSIONS, VERSIONS, set_versions
from harness.checkers.run.availability import CATCH_UP
from harness.checkers.run.exact_faults import ExactFaults
from harness.checkers.run.named_faults import NamedFaults
from harness.checkers.run.unused_disks import UnusedDisks
from harness.errors import UserMistake
from harness.generator import SECOND_NS, sleep
from harness.runner.test import OVERTIME_NS, Test, arrange, exact_faults, triggers_of
from harness.runner.timeouts import ClientTimeouts, final_timeout_ns, recovery_limits
from harness.scenario import ALL_NEMESES, NO_NEMESIS, SECONDS_MAX, SURVIVABLE, Scenario
from nemesis.catalogue import NEED_NOT_SURVIVE, NEMESES, REFERENCE_ONLY, strikes_of
from nemesis.disk_crash import REJOIN
from nemesis.exact import ExactNemesis
from nemesis.fault_arguments import check_word
from nemesis.package import Composed, Package, compose
from nemesis.process import ProcessNemesis
from nemesis.ready import AWAIT_SERVICE, ReadyNemesis
from nemesis.upgrade import UpgradeNemesis
from workloads.catalogue import WORKLOADS
from workloads.on_systems import OnSystem, on_system, way_for

__all__ = ["SystemPlan", "check_faults", "needs_of", "plan_system", "system_with_options"]

PROMISE = "promise"
"""The option that checks something else than what the system promises."""

NAME_RULE = "names"
"""The option for how disks keep file names, see `PowerDisk`."""

LAST_READS_SHARE = 4
"""How long the last reads may take, in time limits for each node: a client that can only read single
keys reads as many as were written, twice.
"""

FINAL_OPERATIONS_MAX = 16
"""How many final operations of a client may each take the longest time."""

_Timeout = Annotated[float, msgspec.Meta(gt=0, le=SECONDS_MAX)]
TIMES: dict[str, Any] = {
    **dict.fromkeys(
        ("timeout_s", "final_timeout_s", "ready_timeout_s", "recovery_timeout_s"), _Timeout
    ),
    "settle_s": Annotated[float, msgspec.Meta(ge=0, le=SECONDS_MAX)],
}
"""Attributes of a system that an option changes for one run, with their types."""

OPTIONS = ("interval_s",)
"""Options of the cluster that other systems have as well."""


class SystemPlan(Planned, frozen=True, kw_only=True):
    """The plan of a run. `aside` are the checkers that need the trace of our own cluster."""

    promise: str
    aside: tuple[str, ...]


def system_with_options(kind: type[System], scenario: Scenario) -> System:
    """Return the system of `scenario` with its options. Raises UserMistake."""
    own = {name: value for name, value in scenario.options.items() if name in kind.options}
    rest = {name: value for name, value in scenario.options.items() if name not in kind.options}
    offer = WORKLOADS[scenario.workload]
    for name in rest:
        if name in CLUSTER_OPTIONS and name not in OPTIONS:
            raise UserMistake(f"option {name} is one of our own cluster, not of other systems")
        if name in IMAGE_OPTIONS and scenario.world != "docker":
            raise UserMistake(f"option {name} needs --world docker")
    allowed = {
        **offer.options,
        PROMISE: str,
        NAME_RULE: NameRule,
        **dict.fromkeys(IMAGE_OPTIONS if scenario.world == "docker" else (), str),
        **TIMES,
        VERSIONS: Any,
        FIRST_VERSIONS: Any,
        **dict.fromkeys(kind.options, Any),
    }
    check_options(rest, scenario.workload, allowed)
    system = with_options(kind, own)
    for name in TIMES.keys() & rest.keys():
        setattr(system, name, rest[name])
    set_versions(system, scenario)
    return system


def check_faults(
    scenario: Scenario, versions: Collection[str] = (), usual: Collection[str] = System.faults
) -> list[str]:
    """Return the random faults of `scenario`, for a system with these `versions`: `usual` unless
    the scenario names some.

    Raises UserMistake if the system cannot have one.
    """
    able = abilities(scenario.nodes, len(versions), scenario.world)
    if scenario.faults:
        for fault in scenario.faults:
            if (version := fault.value.get("version")) and fault.f in UpgradeNemesis.fs:
                check_word(f"{fault.f}: version", version, versions)
        lacking = sorted(exact_package(scenario, _names(scenario.nodes)).needs - able)
        if lacking:
            raise UnsupportedByWorld(
                f"{scenario.system} cannot have these faults in the world {scenario.world}: "
                f"they need {', '.join(lacking)}"
            )
        return []
    about = {"nodes": _names(scenario.nodes), "opcode": 0}
    possible = [
        name
        for name, make in NEMESES.items()
        if name not in REFERENCE_ONLY and make(about).needs <= able
    ]
    groups = {
        ALL_NEMESES: possible,
        SURVIVABLE: [name for name in possible if name not in NEED_NOT_SURVIVE],
        NO_NEMESIS: [],
    }
    if not scenario.nemesis:
        for name in usual:
            check_word("faults of the system:", name, NEMESES)
        mixed = {"upgrade"} if FIRST_VERSIONS in scenario.options else set()
        return [name for name in usual if name in possible and name not in mixed]
    named = [one for name in scenario.nemesis for one in groups.get(name, [name])]
    for name in named:
        if name not in possible:
            lacking = sorted(NEMESES[name](about).needs - able)
            reason = f"it needs {', '.join(lacking)}" if lacking else "it is for our own cluster"
            if VERSIONS in lacking:
                reason += " (-o versions=old=PROGRAM,new=PROGRAM)"
            raise UnsupportedByWorld(
                f"nemesis {name}: {reason}; {scenario.system} with {scenario.nodes} "
                f"node{'s'[: scenario.nodes != 1]} can have: {', '.join(possible)}"
            )
    return list(dict.fromkeys(named))


def needs_of(scenario: Scenario, versions: Collection[str] = ()) -> frozenset[str]:
    """Return what the faults of `scenario` need of the world. Raises UserMistake."""
    nodes = _names(scenario.nodes)
    names = check_faults(scenario, versions)
    if scenario.faults:
        return exact_package(scenario, nodes).needs
    about = {"nodes": nodes, "opcode": 0}
    return frozenset().union(*(NEMESES[name](about).needs for name in names))


def plan_system(
    scenario: Scenario,
    tape: Tape,
    system: System,
    methods: Collection[str],
    first_start_ns: int = 0,
) -> SystemPlan:
    """Return the plan of `scenario` for a system whose client has `methods`, and whose first start took
    `first_start_ns`. Raises UserMistake.
    """
    way = way_for(scenario.workload, methods)
    options = _options(scenario, tape, way, system)
    promise = options.pop(PROMISE, system.promises.get(scenario.workload, way.promise))
    limits = recovery_limits(system, first_start_ns)
    final_ns = final_timeout_ns(system, scenario.time_limit_s)
    timeouts = ClientTimeouts(round(system.timeout_s * SECOND_NS), final_ns)
    workload, aside = on_system(
        WORKLOADS[scenario.workload].make(options),
        way,
        promise=promise,
        may_exit=system.may_exit,
        timeout_ns=timeouts,
        first_start_ns=first_start_ns,
        nodes=scenario.nodes,
        limits=limits,
    )
    names = check_faults(scenario, system.versions, system.faults)
    asked = [name for name in scenario.nemesis if name in names]
    about = _about(scenario, system)
    faults = _faults(scenario, names, asked, about, timeouts)
    limit_ns = round(scenario.time_limit_s * SECOND_NS)
    test = Test(
        name=scenario.name or scenario.workload,
        workload=scenario.workload,
        nodes=_names(scenario.nodes),
        concurrency=scenario.concurrency,
        client=workload.client,
        nemesis=faults.nemesis,
        generator=arrange(
            workload,
            rate_hz=scenario.rate,
            time_limit_ns=limit_ns,
            faults=None
            if scenario.faults
            else [{"f": AWAIT_SERVICE}, sleep(WARM_UP_NS), faults.generator],
            exact=exact_faults(scenario.faults) if scenario.faults else None,
            # Others must serve while a node is down, so somebody has to ask them.
            outlasts=any(fault.value.get(REJOIN) for fault in scenario.faults),
            healing=_healing(faults, system, promise),
        ),
        checkers=(
            *workload.checkers,
            UnusedDisks(),
            *([ExactFaults(scenario.faults)] if scenario.faults else ()),
            *([NamedFaults({name: strikes_of(name, about) for name in asked})] if asked else ()),
        ),
        options=workload.options,
        stimuli={**workload.stimuli, **scenario.stimuli},
        time_limit_ns=limit_ns,
        overtime_ns=_overtime_ns(scenario, system, limits.rejoin_ns, timeouts.final_ns),
        triggers=triggers_of(scenario.faults),
    )
    drawn = {"nemesis": names, **{key: value for key, value in options.items() if key != "nodes"}}
    return SystemPlan(scenario=scenario, test=test, drawn=drawn, promise=promise, aside=aside)


def _healing(faults: Package, system: System, promise: str) -> list[Any]:
    """Return what the nemesis does between the load and the final operations."""
    # A stronger promise leaves no time to agree.
    settle = sleep(round(system.settle_s * SECOND_NS) if promise == "durable" else 0)
    return [{"f": "resume"}, faults.final_generator, {"f": "start"}, {"f": CATCH_UP}, settle]


def _overtime_ns(scenario: Scenario, system: System, rejoin_ns: int, final_ns: int) -> int:
    """Return how long after the load a run counts as stuck: longer than all its waits may take."""
    reads_s = LAST_READS_SHARE * scenario.nodes * scenario.time_limit_s
    # A rolling upgrade waits for each node; the first fault, the catch-up and the final reads once.
    waits_ns = (scenario.nodes + 3) * rejoin_ns + FINAL_OPERATIONS_MAX * final_ns
    return OVERTIME_NS + waits_ns + round((reads_s + system.settle_s) * SECOND_NS)


def _options(scenario: Scenario, tape: Tape, way: OnSystem, system: System) -> dict[str, Any]:
    """Return the options of the workload, drawn where the scenario has none."""
    given = {name: value for name, value in scenario.options.items() if name not in system.options}
    for name, value in way.fixed.items():
        if given.get(name, value) != value:
            needed = ", ".join(way.methods)
            raise UserMistake(f"option {name} must be {value} for a client that has only {needed}")
    if EXACT in given:
        raise UserMistake(f"option {EXACT} is one of our own cluster, not of other systems")
    nodes = _names(scenario.nodes)
    drawn = WORKLOADS[scenario.workload].swarm(tape.stream("plan"), {**given, "nodes": nodes})
    least = {
        name: max(drawn[name], value) for name, value in way.least.items() if name not in given
    }
    others = {NAME_RULE, VERSIONS, FIRST_VERSIONS, *IMAGE_OPTIONS, *TIMES}
    options = {**drawn, **least, **way.fixed}
    return {name: value for name, value in options.items() if name not in others}


def _faults(
    scenario: Scenario,
    names: list[str],
    asked: list[str],
    about: dict[str, Any],
    timeouts: ClientTimeouts,
) -> Package:
    """Return all faults of the run, with the operations that end every run. Those in `asked` strike
    at least once.
    """
    nodes = _names(scenario.nodes)
    ending = Package(
        name="ending",
        nemesis=Composed([ExactNemesis(), ProcessNemesis(), ReadyNemesis(timeouts.end_load)]),
        generator=None,
    )
    if scenario.faults:
        return compose([exact_package(scenario, nodes), ending])
    return compose([*[NEMESES[name](about) for name in names], ending], first=asked)


def _about(scenario: Scenario, system: System) -> dict[str, Any]:
    """Return the options that nemeses get."""
    own = {"nodes": _names(scenario.nodes), "versions": tuple(system.versions)}
    return {"opcode": 0, "disk_paths": ("",), **scenario.options, **own}


def _names(nodes: int) -> tuple[str, ...]:
    return tuple(f"n{number}" for number in range(1, nodes + 1))
