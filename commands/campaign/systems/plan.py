"""Plan the test of a user's system, once its nodes run and the methods of its client are known.

From the scenario and the seed, `plan_system` builds what Jepsen calls the test map: the generator
of client operations, the nemeses, the final phases and the checkers. Several workloads may share
one run, each on its own client threads.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import cycle, islice
from math import inf
from typing import Any

import msgspec

from reprise.cluster.node_names import service_of
from reprise.cluster.systems.compose.antithesis import templates_of
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import client_nodes, is_worker, kind_of, methods_at, stores_of
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.linux.machine_speed import processor_slowness
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.run.images import IMAGE_OPTIONS
from reprise.commands.campaign.run.shared_plan import WARM_UP_NS, PlannedTest, make_test
from reprise.commands.campaign.systems.disk_control import control_test, has_control
from reprise.commands.campaign.systems.faults import awaits_work, system_faults
from reprise.commands.campaign.systems.joint_scenarios import PROMISE, with_workloads
from reprise.commands.campaign.systems.options import BURST, OF_RUNS
from reprise.commands.campaign.systems.replication import (
    lists_members,
    replication_checkers,
    with_members,
)
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.commands.campaign.systems.restorable import ready_for_restores
from reprise.commands.campaign.systems.services import (
    excusing_exits,
    port_advice,
    with_port_advice,
)
from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.first_answers import FirstAnswers
from reprise.harness.checkers.run.late_jobs import LateJobs
from reprise.harness.checkers.run.node_agreement import NodeAgreement
from reprise.harness.checkers.run.recovery import AWAIT_SERVICE
from reprise.harness.checkers.run.shared_data import SharedData
from reprise.harness.checkers.run.unused_disks import UnusedDisks
from reprise.harness.checkers.run.wall_clocks import WallClocks
from reprise.harness.checkers.run.wrong_answers import WrongAnswers
from reprise.harness.errors import UserMistake
from reprise.harness.generator import NOTHING, SECOND_NS, Generator, sleep
from reprise.harness.history.joint import JOINABLE
from reprise.harness.history.stores import StoreThreads
from reprise.harness.runner.test import OVERTIME_NS, Workload
from reprise.harness.runner.timeouts import (
    ClientTimeouts,
    RecoveryLimits,
    final_timeout_ns,
    recovery_limits,
)
from reprise.harness.scenario import (
    DISK_CONTROL,
    NO_NEMESIS,
    TRIAL,
    Scenario,
    workloads_in,
)
from reprise.nemesis.episodes.recording_stages import RECORDING_RUN
from reprise.nemesis.episodes.schedule import EPISODES
from reprise.nemesis.episodes.steps import EPISODE
from reprise.nemesis.first_answers import AnswerWatch
from reprise.nemesis.ready import ReadyNemesis
from reprise.workloads.antithesis import TEST_COMMANDS
from reprise.workloads.command_order import listed_load
from reprise.workloads.exact import EXACT, exact_load
from reprise.workloads.joint import JointPart, joined, threads_each
from reprise.workloads.listed_values import check_listed_values
from reprise.workloads.on_systems import (
    ON_SYSTEMS,
    OnSystem,
    RunClients,
    can_run,
    node_checkers,
    on_system,
    variant_for,
)
from reprise.workloads.promise.checker import definition_in
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.rules import longest_wait_ns
from reprise.workloads.stores import StoreLoad, side_by_side

READERS_SLOWER = 3
"""The readers of a joint run pause up to so many times as long in a simulation or a search, where
the processor time of each operation is taken from other seeds.
"""

LAST_READS_SHARE = 4
"""How long the last reads may take, in time limits for each node: a client that can only read
single keys reads as many as were written, twice.
"""

FINAL_OPERATIONS_MAX = 16
"""How many final operations of a client may each take the longest time."""

AFTER_LEASE_NS = 3 * SECOND_NS
"""How long a seed waits for work to go on after its lease has ended."""


class SystemPlan(PlannedTest, frozen=True, kw_only=True):
    """The plan of a run. `aside` are the checkers that need the trace of the reference cluster."""

    settings: RunSettings
    promise: str
    aside: tuple[str, ...]
    stores: tuple[StoreThreads, ...] = ()
    workload: Workload
    timeouts: ClientTimeouts
    """From these two, a crash state makes a test that has only the ending."""


class _Load(msgspec.Struct, frozen=True, kw_only=True):
    """What the clients of a run do, on so many `threads`. `promises` are by workload."""

    workload: Workload
    threads: int
    drawn: dict[str, Any]
    promises: dict[str, str]
    aside: tuple[str, ...]
    may_fail: tuple[str, ...] = ()
    stated: dict[str, Definition] = {}
    """The workloads that are a `reprise.Promise`."""
    of_stores: dict[StoreThreads, _Load] = {}
    """If the system has several stores: the load of each."""
    nodes: tuple[str, ...] = ()
    """If the system has several stores: the node of each thread."""
    replicas: tuple[tuple[str, ...], ...] = ()
    """The nodes of each store that are compared."""

    @property
    def promise(self) -> str:
        """The promises in words."""
        if self.of_stores:
            loads = self.of_stores.items()
            return "; ".join(
                f"{store.name}: {load.promise}" for store, load in loads if load.promise
            )
        if len(self.promises) == 1:
            return "".join(self.promises.values())
        return ", ".join(f"{name} {promise}".strip() for name, promise in self.promises.items())


def plan_system(
    run: ResolvedRun,
    tape: Tape,
    methods: Collection[str],
    first_start_ns: int = 0,
    *,
    signals: RunSignals | None = None,
) -> SystemPlan:
    """Return the plan of `run` for a client that has `methods`, after a first start that took
    `first_start_ns`. Raises UserMistake.
    """
    scenario, system = run.scenario, run.system
    limits = recovery_limits(system, first_start_ns)
    final_ns = final_timeout_ns(system, scenario.time_limit_s)
    timeouts = ClientTimeouts(round(system.timeout_s * SECOND_NS), final_ns)
    clients = _clients(run, methods, limits, signals)
    make_load = partial(_load, run=run, tape=tape, timeouts=timeouts, limits=limits)
    asked = client_nodes(system, scenario.nodes)
    burst = (BURST not in system.options and scenario.options.get(BURST)) or scenario.drawn.burst
    has_commands = scenario.workload == TEST_COMMANDS
    if has_commands:
        load = _command_load(run, tape, timeouts, limits)
    else:
        load = _client_load(run, clients, make_load, burst)
    workload = msgspec.structs.replace(load.workload, burst=burst)
    settings = _settings(run, load, clients, limits)
    answers = _answer_watch(run, load)
    end_load = partial(_end_load, scenario, timeouts, signals if settings.is_drawn else None)
    faults = system_faults(run, ReadyNemesis(end_load, answers))
    package = faults.package
    if scenario.kind == TRIAL:
        package = msgspec.structs.replace(package, outlasts=True)
    if (listed := _listed_load(scenario, system, load)) is not None:
        workload = msgspec.structs.replace(workload, generator=NOTHING, readers=NOTHING)
    test = make_test(
        scenario,
        msgspec.structs.replace(workload, checkers=_checkers(run, load, limits)),
        package,
        nodes=run.nodes,
        strikes=faults.strikes,
        clocks=WallClocks(
            jump_needed=len(faults.names) <= 1 and not faults.package.outlasts, readable=False
        ),
        listed=listed,
        signals=signals,
        before_faults=[] if has_commands else [{"f": AWAIT_SERVICE}],
        warms_up_before=answers is not None,
        after_healing=[{"f": CATCH_UP}, sleep(_pause_ns(load, clients))],
    )
    overtime_ns = _overtime_ns(scenario, system, load, limits.rejoin_ns, timeouts.final_ns)
    test = msgspec.structs.replace(
        ready_for_restores(with_members(test, settings), system),
        overtime_ns=overtime_ns,
        concurrency=load.threads,
        client_nodes=load.nodes or asked,
    )
    return SystemPlan(
        scenario=scenario,
        test=control_test(test, workload, run, timeouts) if clients.is_control else test,
        drawn={"nemesis": faults.names, **load.drawn},
        patience_s=clients.agree_ns / SECOND_NS,
        settings=settings,
        promise=load.promise,
        aside=load.aside,
        stores=(*load.of_stores,),
        workload=workload,
        timeouts=timeouts,
    )


def _settings(
    run: ResolvedRun, load: _Load, clients: RunClients, limits: RecoveryLimits
) -> RunSettings:
    scenario = run.scenario
    has_workers = is_worker(type(run.system))
    has_drawn_faults = bool(scenario.kind) and not scenario.faults
    standstill_ns = max(limits.serve_ns, clients.settle_ns)
    if has_drawn_faults:
        # Too short a wait only ends the faults early: the ending waits for the whole timeout.
        standstill_ns = (clients.settle_ns or limits.serve_ns // 3) + AFTER_LEASE_NS
    must_serve = _is_calm_between_episodes(scenario, load)
    recovery_ns = max(limits.rejoin_ns, clients.settle_ns if load.stated else 0)
    return RunSettings(
        is_drawn=has_drawn_faults,
        standstill_ns=standstill_ns,
        recovery_ns=recovery_ns if must_serve else 0,
        workers=run.own_nodes if has_workers and not containers_of(run.system) else (),
        has_jobs=must_serve and "jobs" in load.stated and not awaits_work(scenario),
        replicas=load.replicas,
        agree_ns=clients.agree_ns,
        members_agree_ns=clients.agree_ns
        if lists_members(run, clients, load.stated.values())
        else 0,
        with_one_log=frozenset(run.own_nodes if run.system.one_log else ()),
        compares_at_calm=all(fault.f == EPISODE for fault in scenario.faults),
        may_write_keys="register" in load.promises and not load.of_stores,
        lasting_exits=scenario.drawn.lasting_exits,
        messages_tried=scenario.drawn.messages_tried,
    )


def _awaits_answers(run: ResolvedRun) -> bool:
    """Return whether `run` draws faults, and has a load that goes on until they may begin."""
    scenario = run.scenario
    is_listed = EXACT in scenario.options or scenario.workload == TEST_COMMANDS
    draws_faults = bool({*run.nemeses} - {NO_NEMESIS}) and not scenario.faults
    return draws_faults and not is_listed


def _answer_watch(run: ResolvedRun, load: _Load) -> AnswerWatch | None:
    if not _awaits_answers(run):
        return None
    actions = [action for promise in load.stated.values() for action in promise.actions.values()]
    limit_ns = run.scenario.time_limit_s * SECOND_NS
    return AnswerWatch(
        [action.name for action in actions if action.weight],
        has_known_kinds=load.promises.keys() <= {*JOINABLE, *load.stated},
        warm_up_ns=WARM_UP_NS,
        load_end_ns=inf if EPISODES in run.nemeses else limit_ns,
    )


def _end_load(
    scenario: Scenario,
    timeouts: ClientTimeouts,
    signals: RunSignals | None,
    is_lost: bool,  # noqa: FBT001 - see `ReadyNemesis`
) -> None:
    """Begin the final operations. A search has other seeds to spend its time on, so a seed that has
    failed already, by its `signals`, leaves out the long waits of its ending.
    """
    would_only_wait = signals and signals.has_failed and (signals.is_stuck or signals.backlogs)
    timeouts.end_load(hopeless=bool(is_lost or would_only_wait) and bool(scenario.kind))


def _checkers(run: ResolvedRun, load: _Load, limits: RecoveryLimits) -> tuple[Checker, ...]:
    """Return the checkers of `load`, and those that the system and the kind of run add."""
    scenario, system = run.scenario, run.system
    is_recorded = scenario.kind == RECORDING_RUN or scenario.drawn.states is not None
    return (
        *excusing_exits(with_port_advice(load.workload.checkers, system), system, scenario.nodes),
        *replication_checkers(
            run, limits.rejoin_ns, load.promises, is_compared=bool(load.replicas)
        ),
        *([FirstAnswers(system.timeout_s, port_advice(system))] if _awaits_answers(run) else []),
        UnusedDisks(has_control=has_control(scenario), is_recorded=is_recorded),
        *([LateJobs()] if containers_of(system) else []),
        *([SharedData()] if scenario.kind == TRIAL else []),
    )


def _clients(
    run: ResolvedRun, methods: Collection[str], limits: RecoveryLimits, signals: RunSignals | None
) -> RunClients:
    settle_ns = round(run.system.settle_s * SECOND_NS)
    return RunClients(
        methods=frozenset(methods),
        threads=run.scenario.concurrency,
        agree_ns=limits.rejoin_ns + settle_ns,
        settle_ns=settle_ns,
        is_joint=len(run.workloads) > 1,
        is_control=run.scenario.kind == DISK_CONTROL,
        signals=signals,
    )


def _pause_ns(load: _Load, clients: RunClients) -> int:
    """Return how long the run waits between the faults and the final operations."""
    # Built-in workloads poll. Nothing tells when the answer of another one has settled.
    return clients.settle_ns if load.promises.keys() - {*JOINABLE, *load.stated} else 0


def _is_calm_between_episodes(scenario: Scenario, load: _Load) -> bool:
    """Return whether the load must succeed once an episode has undone its faults.

    Other faults may then still be in force. A lock may be held, and a user's workload may have
    reasons of its own to fail.
    """
    has_known_load = bool(load.stated or load.promises.keys() & {*JOINABLE} - {"lock"})
    return has_known_load and all(fault.f == EPISODE for fault in scenario.faults)


def all_methods(workload: str) -> frozenset[str]:
    """Return the methods of a client that can do everything that `workload` asks for."""
    variants = [variant for name in workloads_in(workload) for variant in ON_SYSTEMS.get(name, ())]
    return frozenset(method for variant in variants for method in variant.methods)


def _client_load(
    run: ResolvedRun, clients: RunClients, make_load: Callable[..., _Load], burst: int
) -> _Load:
    """Return the load of the clients at the one store of the system, or at each of several."""
    scenario, system = run.scenario, run.system
    if len(stores_of(system)) > 1:
        return _load_of_stores(scenario, system, clients, make_load, burst)
    asked = client_nodes(system, scenario.nodes)
    return _load_at(asked, [*run.workloads], scenario, clients, make_load=make_load, burst=burst)


def _load_of_stores(
    scenario: Scenario,
    system: System,
    clients: RunClients,
    make_load: Callable[..., _Load],
    burst: int,
) -> _Load:
    """Return the load in which each store has the workloads that its client supports. Raises
    UserMistake if one is left over.
    """
    names, stores = workloads_in(scenario.workload), stores_of(system)
    methods = {store: methods_at(store, clients.methods) for store in stores}
    for name in names:
        if not any(can_run(name, own) for own in methods.values()):
            variant_for(name, next(iter(methods.values())))  # says which methods are missing
    loads = {}
    for store, nodes in stores.items():
        if supported := [name for name in names if can_run(name, methods[store])]:
            own = msgspec.structs.replace(clients, methods=methods[store])
            # Each draws from the start, so that a store's options do not depend on the others.
            make_own = partial(make_load, tape=Tape(scenario.seed))
            loads[store] = _load_at(
                nodes, supported, scenario, own, make_load=make_own, burst=burst
            )
    threads = sum(load.threads for load in loads.values())
    parts: list[StoreLoad] = []
    asked: list[str] = []
    for store, load in loads.items():
        own_threads = StoreThreads(store, range(len(asked), len(asked) + load.threads), threads)
        parts.append(StoreLoad(own_threads, stores[store], load.workload))
        asked += islice(cycle(stores[store]), load.threads)
    of_nodes = [checker.name for checker in node_checkers(RecoveryLimits(0, 0))]
    drawn = ChainMap(*(load.drawn for load in loads.values()))
    return _Load(
        workload=side_by_side(parts, burst, [*of_nodes, WrongAnswers.name]),
        threads=threads,
        drawn={
            key: value
            for key, value in drawn.items()
            if all(own.get(key, value) == value for own in drawn.maps)
        },
        promises={**ChainMap(*(load.promises for load in loads.values()))},
        aside=tuple(dict.fromkeys(name for load in loads.values() for name in load.aside)),
        stated={**ChainMap(*(load.stated for load in loads.values()))},
        of_stores={part.store: loads[part.store.name] for part in parts},
        nodes=tuple(asked),
        replicas=tuple(nodes for load in loads.values() for nodes in load.replicas),
    )


def _load_at(
    nodes: Sequence[str],
    names: Sequence[str],
    scenario: Scenario,
    clients: RunClients,
    *,
    make_load: Callable[..., _Load],
    burst: int,
) -> _Load:
    """Return the load of the workloads `names` at the `nodes` of one store. Raises UserMistake."""
    make_load = partial(make_load, nodes=nodes)
    clients = msgspec.structs.replace(clients, nodes=tuple(nodes))
    if clients.is_joint:
        load = _joint_load(scenario, names, clients, make_load, nodes=len(nodes), burst=burst)
    else:
        load = make_load(scenario, clients)
    is_compared = any(isinstance(checker, NodeAgreement) for checker in load.workload.checkers)
    return msgspec.structs.replace(load, replicas=(clients.nodes,) if is_compared else ())


def _load(
    scenario: Scenario,
    clients: RunClients,
    *,
    nodes: Sequence[str],
    run: ResolvedRun,
    tape: Tape,
    timeouts: ClientTimeouts,
    limits: RecoveryLimits,
) -> _Load:
    """Return the load of `scenario`, which has one workload of `run`. Raises UserMistake."""
    system, entry = run.system, run.workloads[scenario.workload]
    variant = variant_for(scenario.workload, clients.methods)
    options = _options(scenario, tape, variant, run, nodes)
    promises = {**system.promises}
    if stores_of(system):
        promises = getattr(kind_of(system, service_of(nodes[0])), "promises", promises)
    promise = options.pop(PROMISE, promises.get(scenario.workload, variant.promise))
    asked = len(nodes)
    workload, aside = on_system(
        entry.make_for_system(options),
        variant,
        promise=promise,
        timeout_ns=timeouts,
        first_start_ns=0,
        nodes=asked,
        limits=limits,
        clients=clients,
    )
    threads = scenario.concurrency + (0 if workload.readers is NOTHING else asked)
    definition = definition_in(workload.checkers)
    reads_at_each_node = definition or variant.checker
    return _Load(
        workload=workload,
        threads=max(threads, asked) if reads_at_each_node else threads,
        drawn={
            name: value
            for name, value in options.items()
            if name != "nodes" and (name in entry.options or not clients.is_joint)
        },
        promises={scenario.workload: promise},
        aside=(*entry.aside, *aside),
        may_fail=variant.may_fail,
        stated={scenario.workload: definition} if definition else {},
    )


def _command_load(
    run: ResolvedRun, tape: Tape, timeouts: ClientTimeouts, limits: RecoveryLimits
) -> _Load:
    """Return the load of test commands. Raises UserMistake."""
    scenario, system = run.scenario, run.system
    entry, threads = run.workloads[TEST_COMMANDS], scenario.concurrency
    given = {"templates": templates_of(system), "timeouts": timeouts, "threads": threads}
    drawn = entry.swarm(tape.stream("plan"), {**scenario.options, **given})
    is_calm = scenario.nemesis == [NO_NEMESIS] and not scenario.faults
    workload = entry.make(drawn | given | {"is_calm": is_calm})
    of_nodes = node_checkers(limits)
    checkers = (*workload.checkers, *of_nodes)
    workload = msgspec.structs.replace(workload, checkers=checkers)
    return _Load(workload=workload, threads=threads + 1, drawn=drawn, promises={}, aside=())


def _joint_load(
    scenario: Scenario,
    names: Sequence[str],
    clients: RunClients,
    make_load: Callable[[Scenario, RunClients], _Load],
    *,
    nodes: int,
    burst: int,
) -> _Load:
    """Return the load of several workloads at so many `nodes`. Raises UserMistake."""
    # The first workload has the spare keys, which a promise cannot.
    names = sorted(names, key=lambda name: name == "jobs" or name not in JOINABLE)
    period = threads_each(scenario.concurrency, nodes)
    slower = min(len(names), READERS_SLOWER) if scenario.simulated or scenario.drawn.kind else 1
    parts: list[JointPart] = []
    drawn: dict[str, Any] = {}
    promises: dict[str, str] = {}
    aside: dict[str, None] = {}
    stated: dict[str, Definition] = {}
    for index, name in enumerate(names):
        own = msgspec.structs.replace(clients, first=index * period, period=period, slower=slower)
        load = make_load(with_workloads(scenario, [name]), own)
        threads = range(own.first, own.first + own.threads)
        if name not in JOINABLE:
            _require_joinable(name, load, parts)
        stated |= load.stated
        workload = msgspec.structs.replace(load.workload, name=name)
        parts.append(JointPart(workload=workload, threads=threads, may_fail=load.may_fail))
        drawn |= {f"{name}.{key}": value for key, value in load.drawn.items()}
        promises |= load.promises
        aside |= dict.fromkeys(load.aside)
    return _Load(
        workload=joined(parts, period, burst, clients.signals),
        threads=len(names) * period,
        drawn=drawn,
        promises=promises,
        aside=tuple(aside),
        stated=stated,
    )


def _require_joinable(file: str, load: _Load, others: Collection[JointPart]) -> None:
    """Raise UserMistake unless the workload in `file` can run beside the `others`."""
    if (own := load.stated.get(file)) is None:
        raise UserMistake(f"{file} cannot be joined with +, because it has no reprise.Promise")
    for other in (part.workload for part in others):
        if shared := own.actions.keys() & all_methods(other.name):
            raise UserMistake(
                f"{file} and {other.name} both call {min(shared)}, and would see each other's "
                "data; run them one after the other"
            )
        if any(checker.name == own.name for checker in other.checkers):
            raise UserMistake(
                f"{file}: {other.name} uses the name {own.name} too; rename the class"
            )


def _listed_load(scenario: Scenario, system: System, load: _Load) -> Generator | None:
    """Return the operations that the scenario lists in place of `load`, None if it lists none.
    Raises UserMistake.
    """
    if EXACT not in scenario.options:
        return None
    check_listed_values(scenario.workload, scenario.options)
    if any(step.get("last") for step in msgspec.to_builtins(scenario.options[EXACT])):
        raise UserMistake(f"option {EXACT}: a system keeps its final reads; leave out `last`")
    if scenario.workload == TEST_COMMANDS:
        names = [*templates_of(system)[load.drawn["template"]]]
        return listed_load(names, scenario.options[EXACT], scenario.concurrency)
    return exact_load(scenario.options[EXACT], load.threads, last=False)


def _overtime_ns(
    scenario: Scenario, system: System, load: _Load, rejoin_ns: int, final_ns: int
) -> int:
    """Return how long after the load a run counts as stuck: longer than all its waits may take."""
    reads_s = LAST_READS_SHARE * scenario.nodes * scenario.time_limit_s
    # A rolling upgrade waits for each node; the first fault, the catch-up and the final reads once;
    # the comparison of the nodes up to twice for each; the last episode and each last write once.
    waits = 3 * scenario.nodes + 6 + len(workloads_in(scenario.workload))
    waits_ns = waits * rejoin_ns + FINAL_OPERATIONS_MAX * final_ns
    # A promise polls before its last write, waits for late effects, and polls again.
    patience_ns = rejoin_ns + round(system.settle_s * SECOND_NS)
    waits_ns += sum(
        2 * longest_wait_ns(promise, patience_ns) + rejoin_ns for promise in load.stated.values()
    )
    waits_ns += len(load.stated) * patience_ns  # it waits once more after a relapse
    slower = 1 if scenario.simulated else processor_slowness()
    return slower * (OVERTIME_NS + waits_ns) + round((reads_s + system.settle_s) * SECOND_NS)


def _options(
    scenario: Scenario, tape: Tape, variant: OnSystem, run: ResolvedRun, nodes: Sequence[str]
) -> dict[str, Any]:
    """Return the options of the workload, drawn where the scenario has none."""
    of_system = run.system.options
    given = {name: value for name, value in scenario.options.items() if name not in of_system}
    for name, value in variant.fixed.items():
        if given.get(name, value) != value:
            needed = ", ".join(variant.methods)
            raise UserMistake(f"option {name} must be {value} for a client that has only {needed}")
    drawn = run.workloads[scenario.workload].swarm(tape.stream("plan"), {**given, "nodes": nodes})
    least = {
        name: max(drawn[name], value) for name, value in variant.least.items() if name not in given
    }
    others = {*OF_RUNS, *IMAGE_OPTIONS, EXACT}
    options = {**drawn, **least, **variant.fixed}
    return {name: value for name, value in options.items() if name not in others}
