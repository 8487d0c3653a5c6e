"""Turn one seed of a search of a user's system into a scenario, from the tables of
`commands.campaign.seeds.kinds_of_run`.

The seed's position in the search decides its kind of run, its length and its first *episodes*
(short scripts of faults and waits). Some seeds take *planned faults*, the episodes that the search
wants to have tried; a scenario stores their names as ``drawn.entries``. Load and the system's safe
settings are drawn from the seed itself. What the user chose stays.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from math import ceil, inf
from typing import Any, Final, Literal, NamedTuple, TypeVar

from msgspec.structs import replace

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.services import all_nodes, tells_leader
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.system.abilities import abilities
from reprise.cluster.worlds.tape import Stream, Tape
from reprise.commands.campaign.seeds import kinds_of_run as kinds
from reprise.commands.campaign.seeds.settings import pick
from reprise.commands.campaign.systems.fault_list import is_application
from reprise.commands.campaign.systems.faults import episode_scope, everyday_list, planned_faults_of
from reprise.commands.campaign.systems.joint_scenarios import with_workloads
from reprise.commands.campaign.systems.options import VALUE_BYTES
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.restorable import why_no_restore
from reprise.harness.planned_fault_names import planned_fault_name
from reprise.harness.scenario import (
    ALL_NEMESES,
    NO_NEMESIS,
    SECONDS_MAX,
    SURVIVABLE,
    TRIAL,
    Drawn,
    Scenario,
    workloads_in,
)
from reprise.nemesis.catalogue import nemeses_in
from reprise.nemesis.episodes.lasting_faults import MIXED_VERSIONS
from reprise.nemesis.episodes.listed_faults import (
    FIRST_POWER_LOSS,
    LARGE_STATE,
    RESTORE,
    RESTORE_ELSEWHERE,
    UPGRADE,
    fault_of,
    is_at_event,
    needs_transfer,
)
from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS, SeenSites
from reprise.nemesis.episodes.program_schedule import MESSAGES, possible_openings
from reprise.nemesis.episodes.schedule import EPISODES
from reprise.nemesis.timed import TIMED
from reprise.workloads.antithesis import TEST_COMMANDS

Item = TypeVar("Item")
ListRank = Literal["first", "early", "usual"]

_RESTORES: Final = (RESTORE, RESTORE_ELSEWHERE)

LOAD_MIN_S: Final = 2.0
"""No seed is made shorter than this to fit the budget."""
SPARE_MIN_S: Final = 10.0
"""With less time left, the first seed may be the only one, so it is no `kinds.CRASH`."""
FIXED_TURNS: Final = 5
"""So many kinds of run, and of episode, begin every long search. Its first seed decides how it goes
on, so that searches with time for few seeds do not all leave out the same.
"""
SECOND_RUN_MIN_S: Final = 8.0
SIMULATED_SECOND_RUN: Final = 5
"""A simulation would only repeat itself, so its second run is so many times as long."""
PLANNED_QUARTERS: Final = (0, 2, 1, 3)
"""How far ahead in the order of episodes those of one seed are. Most seeds have time for two."""
OVERRUN_S: Final = 5.0
"""How long after its time limit the episode of an application, or one at messages, still makes
faults. Those of a cluster build on each other, so they go on as far as the budget allows.
"""
PLANNED_FAULTS_SLOWER, BESIDE_EPISODES_SLOWER = 3.0, 1.5
"""The planned faults of a seed may take so many times as long as estimated, because an unfinished
planned fault needs another seed. The second factor is for a database in real time, whose random
episodes need that time too.
"""
FIRST_FAULTS_SHARE: Final = 0.45
"""The first planned faults get at most this share of the time, since no ending was measured yet."""

WAITING_HZ: Final = 50.0
SIMULATED_WAITING_HZ: Final = 20.0
"""See `Drawn.waiting_rate`."""
BACKLOG_WAITING_HZ: Final = 4.0
"""The same for jobs whose worker spends most of the run starting. Bursts would leave long gaps."""
LARGE_VALUES_HZ: Final = 100.0
"""The highest rate with large values."""
LARGE_STATE_VALUE_BYTES: Final = 16384
BURSTS: Final = (1, 1, 3, 6)
"""Without bursts most operations are over before the next begins, so that transactions, for one,
would hardly ever meet at a key.
"""
CONTENDED_KEYS: Final = (2, 2, 3)
"""The lists of transactions at full speed. Most anomalies of isolation need two."""
JOINT_HZ_MIN: Final = 10.0
"""The least rate for each workload of a joint run: with less, one of them may prove nothing."""
JOINT_CLIENTS: Final = (1, 1, 2)
"""Its clients at each node. Every one is a connection, and perhaps a process. Slow operations
get one, or their queue would outlast the timeouts.
"""
TRIAL_HZ, TRIAL_S = 50.0, 2.0
"""The rate of each workload in a trial, and the time in which most systems begin to serve."""


class SeedPosition(NamedTuple):
    """Where a seed stands in its search: its `number` from 0, and the time that is left for its
    load. A search that `is_long` can spare its first seed for a `kinds.CRASH`. `due` are the
    planned faults that it may take, with the seconds of each, and `listed` earlier seeds have taken
    planned faults, or were recorded. A planned fault that needs a snapshot gets the draws of
    `transfer_turn`, see `drawn_together`. `events` are the kinds of Raft event that the nodes have
    printed so far.
    """

    number: int
    left_s: float = inf
    is_long: bool = False
    due: Mapping[str, float] = {}
    listed: int = 0
    transfer_turn: int = 0
    events: AbstractSet[str] = frozenset()


def plan_seed(
    given: Scenario, system: System, chosen: AbstractSet[str], position: SeedPosition
) -> Scenario:
    """Return the plan of one seed; its `time_limit_s` is its deadline.

    `given` has the seed and its workloads. Its options and its `chosen` fields stay. So do faults
    that are listed or named one by one.
    """
    if given.faults:
        return given
    draw = Tape(given.seed).stream("kind of run")
    plan = given
    if draws_its_kind(given):
        if why_no_restore(given, system):  # the list may have one for the other workloads
            due = {
                fault: cost_s
                for fault, cost_s in position.due.items()
                if fault_of(fault) not in _RESTORES
            }
            position = position._replace(due=due)
        kind, turn = _kind_at(position, given, system, chosen)
        plan = _with_faults(given, system, position, kind, turn)
        plan = _with_deadline(plan, system, position, is_chosen="time_limit_s" in chosen)
        plan = _with_pace(plan, system, draw, position)
    plan = _with_clients(_with_settings(plan, system, draw, position), draw)
    if "rate" in chosen:
        plan = replace(plan, rate=given.rate, drawn=replace(plan.drawn, waiting_rate=0.0))
    return replace(plan, concurrency=given.concurrency) if "concurrency" in chosen else plan


def listed_faults(given: Scenario, system: System, seen: SeenSites) -> dict[str, float]:
    """Return the list of faults of a search in its order, with the seconds that each costs."""
    if given.faults or not draws_its_kind(given):
        return {}
    plan = replace(given, nemesis=[EPISODES, *given.nemesis], drawn=Drawn(kind=PLANNED_FAULTS))
    planned_faults = everyday_list(resolve(plan, system), seen)
    return {planned.name: planned.cost_s for planned in planned_faults}


def list_rank(given: Scenario, system: System) -> ListRank:
    """Return how much the list of faults promises beside random episodes. Those of a cluster find
    more in its first minute, but only the list has the rollback that a system may ask for.
    """
    if is_application(system):
        return "first"
    return "early" if _is_single(given, system) or system.on_old_disk else "usual"


def draws_its_kind(given: Scenario) -> bool:
    """Return whether the user has left the faults to the search."""
    return {*given.nemesis} <= {ALL_NEMESES, SURVIVABLE}


def plan_trial(given: Scenario) -> Scenario:
    """Return a short run without faults that shows whether the workloads of `given` collide."""
    return replace(
        given,
        nemesis=[NO_NEMESIS],
        concurrency=max(2, given.nodes),
        rate=TRIAL_HZ * len(workloads_in(given.workload)),
        time_limit_s=TRIAL_S,
        drawn=Drawn(kind=TRIAL, waiting_rate=WAITING_HZ),
    )


def plan_second_run(first: Scenario) -> Scenario:
    """Return the run that replaces one which proved nothing, and whose length was drawn."""
    factor = SIMULATED_SECOND_RUN if first.simulated else 1
    least_s = SECOND_RUN_MIN_S if first.drawn.kind else 0.0
    return replace(first, time_limit_s=max(least_s, factor * first.time_limit_s))


def in_turns(shares: Mapping[str, int]) -> list[str]:
    """Return each name as often as its share says, spread evenly; earlier names come sooner."""
    slots = [
        ((turn + row / (len(shares) + 1)) / share, name)
        for row, (name, share) in enumerate(shares.items(), 1)
        for turn in range(share)
    ]
    return [name for _, name in sorted(slots)]


def turn_of(items: Sequence[Item], number: int, name: str) -> Item:
    """Return the item with turn `number`. Each round has all `items`. Later rounds begin anywhere,
    so that they meet all items of turns with another `name`.
    """
    rounds, position = divmod(number, len(items))
    start = Stream(name, rounds).below(len(items)) if rounds else 0
    return items[(start + position) % len(items)]


def by_weight(values: Sequence[Item]) -> list[Item]:
    """Return each value of a draw once, the most frequent first."""
    distinct = [value for at, value in enumerate(values) if value not in values[:at]]
    return sorted(distinct, key=values.count, reverse=True)


def drawn_together(draws: Mapping[str, Sequence[Any]], turn: int) -> dict[str, Any]:
    """Return a value of each draw. Any of them may bring snapshots, so each turn varies all."""
    ranked = {name: by_weight(values) for name, values in draws.items()}
    return {name: values[turn % len(values)] for name, values in ranked.items()}


def _sizes(scenario: Scenario) -> dict[str, kinds.Size]:
    return {
        kind.name: kind.simulated if scenario.simulated else kind.real_time for kind in kinds.KINDS
    }


def _is_single(scenario: Scenario, system: System) -> bool:
    return len(all_nodes(system, scenario.nodes)) == 1


def _leaves_backlog(scenario: Scenario) -> bool:
    """Return whether clients can hand in work faster than it is done. The run then waits for it."""
    return "jobs" in workloads_in(scenario.workload)


def _is_at_events(plan: Scenario) -> bool:
    return bool(plan.drawn.entries) and all(map(is_at_event, plan.drawn.entries))


def _kind_at(
    position: SeedPosition, given: Scenario, system: System, chosen: AbstractSet[str]
) -> tuple[str, int]:
    """Return the kind of run at `position`, and how many seeds of that kind come before it."""
    number = position.number - position.listed
    may_crash = not given.nemesis and not {"kill", "power"}.isdisjoint(nemeses_in(system.faults))
    may_be_short = given.workload != TEST_COMMANDS and not chosen & {"rate", "time_limit_s"}
    # Starts and elections make a simulated cluster's crash cost almost as much as a whole seed.
    is_cheap = _is_single(given, system) or not (given.simulated or _leaves_backlog(given))
    if position.is_long and may_crash and may_be_short and is_cheap:
        if not position.number and position.left_s >= SPARE_MIN_S:
            return kinds.CRASH, 0
        number = max(0, number - 1)
    if position.due:
        return PLANNED_FAULTS, position.listed
    order = _rotated(in_turns(_shares(given, system, chosen)), given, position)
    rounds, index = divmod(number, len(order))
    kind = order[index]
    return kind, rounds * order.count(kind) + order[:index].count(kind)


def _rotated(order: Sequence[str], given: Scenario, position: SeedPosition) -> list[str]:
    """Return `order` as this search has it, see `FIXED_TURNS`."""
    fixed = FIXED_TURNS if position.is_long else 1
    rest = deque(order[fixed:])
    rest.rotate(position.number - given.seed)
    return [*order[:fixed], *rest]


def _shares(given: Scenario, system: System, chosen: AbstractSet[str]) -> dict[str, int]:
    """Return the shares of the kinds of run that the system and the user's choices allow."""
    sizes = () if "nodes" in chosen else system.sizes
    is_possible = {
        kinds.ONE_NODE: 1 in sizes and given.nodes > 1,
        kinds.MORE_NODES: max(sizes, default=0) > given.nodes,
        kinds.DAMAGE: ALL_NEMESES in given.nemesis and given.nodes > 2,
        kinds.FULL_SPEED: not given.nemesis and given.workload != TEST_COMMANDS,
        TIMED: not given.nemesis,
        MESSAGES: not (is_application(system) or tells_leader(type(system)))
        and "message-crashes" in abilities(given.nodes, world=given.world)
        and not {"kill", "power"}.isdisjoint(nemeses_in(system.faults)),
    }
    shares = {
        name: (size.single_share if _is_single(given, system) else size.cluster_share)
        * is_possible.get(name, True)
        for name, size in _sizes(given).items()
    }
    if _is_single(given, system) and given.workload == "append":
        shares[kinds.FULL_SPEED] *= kinds.TRANSACTIONS_AT_FULL_SPEED
    return shares


def _with_faults(
    given: Scenario, system: System, position: SeedPosition, kind: str, turn: int
) -> Scenario:
    """Return the nodes and the faults of a seed that has this `turn` among those of its `kind`."""
    nodes = {kinds.ONE_NODE: 1, kinds.MORE_NODES: max(system.sizes, default=given.nodes)}
    nemesis = {
        kinds.DENSE: given.nemesis,
        kinds.FULL_SPEED: [NO_NEMESIS],
        kinds.DAMAGE: [EPISODES, kinds.DAMAGE],
        TIMED: [TIMED],
    }
    plan = replace(
        given,
        nodes=nodes.get(kind, given.nodes),
        nemesis=nemesis.get(kind, [EPISODES, *given.nemesis]),
        drawn=Drawn(kind=kind),
    )
    if kind == PLANNED_FAULTS:
        planned_faults = _faults_that_fit(position.due, _planned_faults_s(plan, system, position))
        return replace(plan, drawn=replace(plan.drawn, entries=planned_faults))
    first_power_loss = planned_fault_name(OWN, FIRST_POWER_LOSS.name)
    if kind == kinds.CRASH and first_power_loss in listed_faults(given, system, {}):
        return replace(plan, drawn=replace(plan.drawn, entries=(first_power_loss,)))
    if kind not in (EPISODES, kinds.ONE_NODE):
        return plan
    scope = episode_scope(resolve(plan, system))
    order = kinds.CLUSTER_EPISODES if scope.fails_over else kinds.SINGLE_EPISODES
    possible = possible_openings(scope)
    names = _rotated([name for name in order if name in possible], given, position)
    first = _first_episodes(names, turn)
    if kind == kinds.ONE_NODE:
        first = (*(name for name in kinds.FIRST_ON_ONE_NODE if name in possible), *first)
    if "acknowledged" in position.events and scope.fails_over:
        earliest = tuple(name for name in kinds.FIRST_WITH_EVENTS if name in possible)
        first = _first_episodes(names, turn - 1) if turn else earliest
    all_lead = scope.fails_over and scope.tells_leader and not (turn + 1) % kinds.ALL_LEAD_EVERY
    return replace(plan, drawn=replace(plan.drawn, episodes=first, all_lead=all_lead))


def _faults_that_fit(due: Mapping[str, float], seconds: float) -> tuple[str, ...]:
    """Return the first planned fault that is `due`, and each further one that still fits into
    `seconds`.

    None follows an upgrade, since the old version is to get the faults. A restore comes early,
    since it may take back the evidence of what earlier planned faults have lost.
    """
    taken: list[str] = []
    for planned, cost_s in due.items():
        if cost_s <= seconds or not taken:
            taken.append(planned)
            seconds -= cost_s
            if fault_of(planned) in (UPGRADE, MIXED_VERSIONS):
                break
    first = (FIRST_POWER_LOSS, *_RESTORES)
    return tuple(
        sorted(taken, key=lambda planned: [fault_of(planned) is not fault for fault in first])
    )


def _planned_faults_s(plan: Scenario, system: System, position: SeedPosition) -> float:
    """Return what the planned faults of one seed may cost."""
    if is_application(system) and position.listed >= kinds.SHORT_LISTED_SEEDS:
        return kinds.LATER_FAULTS_S
    is_cluster = not is_application(system) and not _is_single(plan, system)
    return _sizes(plan)[PLANNED_FAULTS].seconds * (kinds.CLUSTER_LIST_LENGTH if is_cluster else 1)


def _planned_faults_slower(plan: Scenario, system: System) -> float:
    return (
        PLANNED_FAULTS_SLOWER
        if plan.simulated or is_application(system)
        else BESIDE_EPISODES_SLOWER
    )


def _first_episodes(order: Sequence[str], turn: int) -> tuple[str, ...]:
    """Return the episodes of a `turn`. They lie far apart in `order`, so that seeds with time for
    all of them repeat none of each other's. Every second round is left to chance.
    """
    if not order or turn // len(order) % 2:
        return ()
    steps = [quarters * ceil(len(order) / 4) for quarters in PLANNED_QUARTERS]
    return tuple(order[(turn + ahead) % len(order)] for ahead in steps if ahead < len(order))


def _with_deadline(
    plan: Scenario, system: System, position: SeedPosition, *, is_chosen: bool
) -> Scenario:
    """Return `plan` with its time limit. This is the one place that decides how long a seed is."""
    length_s, left_s = plan.time_limit_s, max(position.left_s, LOAD_MIN_S)
    if not is_chosen and plan.kind == PLANNED_FAULTS:
        length_s = _time_for_planned_faults(plan, system, position, left_s)
    elif not is_chosen:
        length_s = _sizes(plan)[plan.kind].seconds
        length_s *= min(kinds.GROWTH_MAX, 1 + position.number / kinds.GROWTH_SEEDS)
        if _is_single(plan, system) and plan.kind in (EPISODES, kinds.ONE_NODE):
            length_s *= kinds.SINGLE_NODE_LENGTH
        length_s = min(round(length_s, 1), left_s)
    budget_s = max(length_s, left_s) if left_s < SECONDS_MAX else 0.0
    if plan.kind in (PLANNED_FAULTS, MESSAGES) or is_application(system):
        # With a lower limit of the user's, no seed would ever complete a long pause.
        first_s = sum(_costs_s(plan, system)[:1]) * _planned_faults_slower(plan, system)
        budget_s = min(max(length_s, first_s * is_chosen) + OVERRUN_S, budget_s or SECONDS_MAX)
    ends_early = plan.simulated and plan.kind != kinds.CRASH
    drawn = replace(plan.drawn, budget_s=budget_s, ends_early=ends_early)
    return replace(plan, time_limit_s=length_s, drawn=drawn)


def _costs_s(plan: Scenario, system: System) -> list[float]:
    planned_faults = planned_faults_of(resolve(plan, system)) if plan.drawn.entries else []
    return [planned.cost_s for planned in planned_faults]


def _time_for_planned_faults(
    plan: Scenario, system: System, position: SeedPosition, left_s: float
) -> float:
    """Return the time limit of a seed that ends sooner if its planned faults are done."""
    cost_s = sum(_costs_s(plan, system))
    length_s = max(cost_s, _planned_faults_s(plan, system, position)) * _planned_faults_slower(
        plan, system
    )
    if not position.listed:
        left_s = max(LOAD_MIN_S, FIRST_FAULTS_SHARE * left_s)
    return round(min(length_s, left_s, SECONDS_MAX), 1)


def _with_pace(plan: Scenario, system: System, draw: Stream, position: SeedPosition) -> Scenario:
    """Return `plan` with the rates and the workloads of its kind."""
    is_light = plan.simulated or _leaves_backlog(plan)
    # A database comes to its rare crash sites, such as a snapshot, only under the load of episodes.
    is_of_database = plan.kind == PLANNED_FAULTS and not (
        is_application(system) or _leaves_backlog(plan)
    )
    name = EPISODES if is_of_database else plan.kind
    kind = next(kind for kind in kinds.KINDS if kind.name == name)
    load = (kind.simulated if is_light else kind.real_time).load
    if "applied" in position.events and name == EPISODES and not is_light:
        load = kinds.WITH_EVENTS
    drawn = replace(
        plan.drawn,
        writes_max=pick(draw, *load.writes_max),
        burst=pick(draw, *BURSTS),
        waiting_rate=SIMULATED_WAITING_HZ if is_light else WAITING_HZ,
    )
    if name == PLANNED_FAULTS or (name == MESSAGES and _leaves_backlog(plan)):
        drawn = replace(drawn, burst=1, waiting_rate=BACKLOG_WAITING_HZ)
    plan = replace(plan, rate=pick(draw, *load.rates_hz), drawn=drawn)
    names = workloads_in(plan.workload)
    if plan.kind == kinds.CRASH and "set" in names and not plan.simulated:
        names = ("set",)  # shows any lost write, and need not wait for the trial
    elif plan.kind == kinds.FULL_SPEED and "append" in names and draw.below(3):
        names = ("append",)
    elif plan.kind in (kinds.FULL_SPEED, kinds.QUIET):
        names = (pick(draw, *names),)
    return with_workloads(plan, names)


def _with_settings(
    plan: Scenario, system: System, draw: Stream, position: SeedPosition
) -> Scenario:
    """Return `plan` with safe settings of the system, and perhaps large values or slow
    operations.
    """
    options = {name: turn_of(values, plan.seed, name) for name, values in system.draws.items()}
    if any(map(needs_transfer, plan.drawn.entries)):
        options = drawn_together(system.draws, position.transfer_turn)
    is_plain = plan.kind == kinds.CRASH or _is_at_events(plan)
    habit = "" if is_plain else pick(draw, "", "", "large", "slow")
    if LARGE_STATE in map(fault_of, plan.drawn.entries):
        options["value_bytes"] = LARGE_STATE_VALUE_BYTES
        plan = replace(plan, rate=min(plan.rate, LARGE_VALUES_HZ))
    elif plan.kind == kinds.DAMAGE or (habit == "large" and plan.kind != kinds.FULL_SPEED):
        options["value_bytes"] = pick(draw, *VALUE_BYTES)
        plan = replace(plan, rate=min(plan.rate, LARGE_VALUES_HZ))
    elif habit == "slow":
        options["slow"] = True
    contends = plan.kind == kinds.FULL_SPEED and plan.workload == "append"
    if contends and "keys" not in system.options:
        options["keys"] = pick(draw, *CONTENDED_KEYS)
    return replace(plan, options={**options, **plan.options})


def _with_clients(plan: Scenario, draw: Stream) -> Scenario:
    workloads = len(workloads_in(plan.workload))
    if plan.kind == kinds.FULL_SPEED:
        return replace(plan, concurrency=pick(draw, 10, 20))
    if workloads == 1:
        return replace(plan, concurrency=max(3, plan.nodes) * pick(draw, 2, 3, 4))
    at_each = 1 if plan.options.get("slow") else pick(draw, *JOINT_CLIENTS)
    if _is_at_events(plan):  # a leader that is cut off gets about one entry from each client
        at_each = max(JOINT_CLIENTS)
    rate = max(plan.rate, JOINT_HZ_MIN * workloads)
    return replace(plan, concurrency=max(2, plan.nodes) * at_each, rate=rate)
