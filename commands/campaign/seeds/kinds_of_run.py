"""The kind of run that each seed of a system's search is. Nothing is run here.

Kinds follow each other in a fixed round, so that a search of few seeds has the important ones.
Rate, clients, values and the system's own safe settings are drawn. What the user chose stays.
A seed that has several workloads keeps them all, unless its kind is for one at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, Final, TypeVar

import msgspec

from cluster.systems.system import System
from cluster.worlds.tape import Stream
from commands.campaign.systems.joint_scenarios import with_workloads
from commands.campaign.systems.plan import BURST, TRIAL
from harness.scenario import ALL_NEMESES, NO_NEMESIS, PROFILE, SURVIVABLE, Scenario, workloads_in
from nemesis.episodes.schedule import EPISODES, WRITES_MAX
from nemesis.timed import TIMED

Item = TypeVar("Item")

CLUSTER_ROUND: Final = (
    EPISODES,
    "one node",
    EPISODES,
    "full speed",
    EPISODES,
    "dense",
    EPISODES,
    "more nodes",
    EPISODES,
    "one node",
    EPISODES,
    "quiet",
    EPISODES,
)
SINGLE_ROUND: Final = (EPISODES, "full speed", EPISODES, "dense", "full speed", EPISODES, "quiet")
"""For programs that are no cluster. The lengths are primes, so that each workload meets
each kind.
"""
TRANSACTION_ROUND: Final = (
    EPISODES,
    "full speed",
    "full speed",
    "dense",
    "full speed",
    EPISODES,
    "full speed",
)
"""For their transactions: isolation fails under contention, and other workloads show what crashes
lose.
"""
SIMULATED_ROUND: Final = (
    EPISODES,
    TIMED,
    EPISODES,
    "one node",
    TIMED,
    EPISODES,
    "dense",
    EPISODES,
    EPISODES,
    "more nodes",
    EPISODES,
    "full speed",
    "quiet",
)
SIMULATED_SINGLE_ROUND: Final = (
    EPISODES,
    "full speed",
    EPISODES,
    "dense",
    TIMED,
    EPISODES,
    "quiet",
)
SIMULATED_SHARE, SIMULATED_HZ_MAX = 0.3, 1000.0
"""Of the drawn rates: a simulation costs processor time for each operation, and none
for waiting.
"""
BRIEF_HZ, BRIEF_WRITES = (20.0, 40.0, 40.0, 100.0), (10, 30, 100)
"""For the same reason most simulated seeds are *brief*: they have at most one of these rates under
faults, and their episodes go on after so many writes. A fault then costs fewer operations.
"""
BRIEF_S = {"full speed": 1.0, "quiet": 10.0, "dense": 6.0, TIMED: 6.0}
BRIEF_CLUSTER_S, BRIEF_SINGLE_S = 6.0, 3.0
"""The load of a brief seed, by its kind; of the other kinds, which have episodes, by its nodes."""
LONG_AMONG = 8
"""One simulated seed among so many is not brief, for bugs that need much data or time."""
FIRST_LOOK: Final = "first look"
"""A simulated search begins with the cheapest run that can show a plain mistake: a moment of load,
and the crash of all nodes that ends every run with episodes.
"""
FIRST_LOOK_FIELDS: Final = {"rate": 200.0, "time_limit_s": 0.5}
DAMAGE: Final = "damage"
"""With ``--nemesis all`` every third seed of a cluster has nothing but damaged files. Its values
are large, because damage matters most to data that has left the log.
"""

RATES_HZ: Final = (100.0, 300.0, 300.0, 1000.0)
FULL_SPEED_HZ: Final = 5000.0
LARGE_VALUES_HZ: Final = 100.0
"""The highest rate with large values."""
VALUE_BYTES: Final = (4096, 32768, 32768)
BURSTS: Final = (1, 1, 3, 6)
"""How many operations begin at once. At these rates most others are over before the next begins,
so that transactions, for one, would hardly ever meet at a key.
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
TRIAL_TIMEOUTS: Final = {"recovery_timeout_s": 8.0, "final_timeout_s": 8.0}
"""It has no fault to recover from, and a workload that never works must not use up the budget."""


def _round_of(scenario: Scenario) -> Sequence[str]:
    if scenario.simulated and not scenario.nemesis:
        return SIMULATED_ROUND if scenario.nodes > 1 else SIMULATED_SINGLE_ROUND
    if scenario.nodes > 1:
        return CLUSTER_ROUND
    return TRANSACTION_ROUND if scenario.workload == "append" else SINGLE_ROUND


def _kind_and_size(
    scenario: Scenario, system: type[System], chosen: AbstractSet[str]
) -> tuple[str, int]:
    """Return the kind of run that the seed of `scenario` stands for, and its number of nodes."""
    kinds = _round_of(scenario)
    kind = kinds[scenario.seed % len(kinds)]
    upgrades = len(system.versions) > 1 or "versions" in scenario.options
    if upgrades or {*scenario.nemesis} - {ALL_NEMESES, SURVIVABLE}:
        kind = "as named"
    elif ALL_NEMESES in scenario.nemesis and scenario.nodes > 2 and scenario.seed % 3 == 0:
        kind = DAMAGE
    sizes = {"one node": 1, "more nodes": max([scenario.nodes, *system.sizes])}
    nodes = sizes.get(kind, scenario.nodes)
    wrong_size = "nodes" in chosen or nodes not in system.sizes or nodes == scenario.nodes
    if (kind in sizes and wrong_size) or (kind == "full speed" and scenario.nemesis):
        return EPISODES, scenario.nodes
    return kind, nodes


def draw_kind(
    scenario: Scenario, system: type[System], chosen: AbstractSet[str], draw: Stream
) -> Scenario:
    """Return `scenario` as the kind of run that its seed stands for; the fields `chosen` and its
    options stay.

    Nemeses that are named one by one strike in every seed, as they are; so do those of an upgrade.
    """
    if scenario.faults:
        return scenario

    def pick(choices: Sequence[Item]) -> Item:
        return choices[draw.below(len(choices))]

    kind, nodes = _kind_and_size(scenario, system, chosen)
    fields: dict[str, Any] = {
        "nodes": nodes,
        "concurrency": max(3, nodes) * pick((2, 3, 4)),
        "rate": pick(RATES_HZ),
        "time_limit_s": 10.0 if nodes > 1 else 8.0,
        **{
            "as named": {"rate": scenario.rate, "time_limit_s": scenario.time_limit_s},
            "dense": {"rate": scenario.rate, "time_limit_s": scenario.time_limit_s},
            "full speed": {
                "rate": FULL_SPEED_HZ,
                "time_limit_s": 3.0 if scenario.simulated else 6.0,
                "concurrency": pick((10, 20)),
            },
            "quiet": {"rate": pick((5.0, 20.0)), "time_limit_s": 40.0},
        }.get(kind, {}),
    }
    options: dict[str, Any] = {name: pick(values) for name, values in system.draws.items()}
    if kind == "quiet" and not scenario.simulated:  # or its episodes would outlast the budget
        options[WRITES_MAX] = min(BRIEF_WRITES)
    load = pick(("", "", "large values", "slow operations"))
    if kind == DAMAGE or (load == "large values" and kind != "full speed"):
        options["value_bytes"] = pick(VALUE_BYTES)
        fields["rate"] = min(fields["rate"], LARGE_VALUES_HZ)
    elif load == "slow operations":
        options["slow"] = True
    if scenario.simulated and kind not in ("as named", "dense", "quiet"):
        fields["rate"] = min(SIMULATED_SHARE * fields["rate"], SIMULATED_HZ_MAX)
    may_be_brief = kind not in ("as named", DAMAGE) and "time_limit_s" not in chosen
    if scenario.simulated and may_be_brief and draw.below(LONG_AMONG):
        _make_brief(kind, fields, options, pick(BRIEF_HZ), pick(BRIEF_WRITES))
    of_load: dict[str, Any] = {}
    scenario = _with_workloads_of(kind, scenario, fields, of_load, pick)
    # An option of the system may have the same name.
    options |= {name: value for name, value in of_load.items() if name not in system.options}
    fields = {name: value for name, value in fields.items() if name not in chosen}
    if kind != "as named":
        options[PROFILE] = kind
        nemesis = {
            "dense": scenario.nemesis,
            "full speed": [NO_NEMESIS],
            TIMED: [TIMED],
            DAMAGE: [EPISODES, DAMAGE],
        }
        fields["nemesis"] = nemesis.get(kind, [EPISODES, *scenario.nemesis])
    return msgspec.structs.replace(scenario, **fields, options={**options, **scenario.options})


def _with_workloads_of(
    kind: str,
    scenario: Scenario,
    fields: dict[str, Any],
    options: dict[str, Any],
    pick: Callable[[Sequence[Any]], Any],
) -> Scenario:
    """Return `scenario` with the workloads that its `kind` runs; change its `fields` and `options`
    so that they contend.

    Full speed is for one workload, in two of three seeds for transactions. A quiet run has too few
    operations for several.
    """
    names = workloads_in(scenario.workload)
    if kind != "as named":
        options[BURST] = pick(BURSTS)
    if kind not in ("full speed", "quiet"):
        if len(names) > 1:
            fields["rate"] = max(fields["rate"], JOINT_HZ_MIN * len(names))
            at_each = 1 if "slow" in options else pick(JOINT_CLIENTS)
            fields["concurrency"] = max(2, fields["nodes"]) * at_each
        return scenario
    contends = kind == "full speed" and "append" in names and pick((True, True, False))
    if contends:
        options["keys"] = pick(CONTENDED_KEYS)
    return with_workloads(scenario, ["append" if contends else pick(names)])


def as_trial(scenario: Scenario) -> Scenario:
    """Return a short run without faults that shows whether the workloads of `scenario` collide."""
    return msgspec.structs.replace(
        scenario,
        nemesis=[NO_NEMESIS],
        concurrency=max(2, scenario.nodes),
        rate=TRIAL_HZ * len(workloads_in(scenario.workload)),
        time_limit_s=TRIAL_S,
        options={**scenario.options, **TRIAL_TIMEOUTS, PROFILE: TRIAL},
    )


def first_look(drawn: Scenario, given: Scenario, chosen: AbstractSet[str]) -> Scenario:
    """Return the seed that was `drawn` for the scenario `given` as a `FIRST_LOOK`, unless the user
    has chosen its faults, rate or length.
    """
    if given.nemesis or PROFILE not in drawn.options or chosen & FIRST_LOOK_FIELDS.keys():
        return drawn
    left_out = ("value_bytes", BURST, "keys")
    small = {name: value for name, value in drawn.options.items() if name not in left_out}
    options = {**small, PROFILE: FIRST_LOOK, WRITES_MAX: min(BRIEF_WRITES), **given.options}
    return msgspec.structs.replace(
        drawn,
        workload=given.workload,
        nodes=given.nodes,
        nemesis=[EPISODES],
        options=options,
        **FIRST_LOOK_FIELDS,
    )


def _make_brief(
    kind: str, fields: dict[str, Any], options: dict[str, Any], rate_hz: float, writes: int
) -> None:
    """Change the `fields` and `options` of a scenario, see `BRIEF_HZ`."""
    with_episodes_s = BRIEF_CLUSTER_S if fields["nodes"] > 1 else BRIEF_SINGLE_S
    fields["time_limit_s"] = BRIEF_S.get(kind, with_episodes_s)
    if kind != "full speed":
        fields["rate"] = min(fields["rate"], rate_hz)
    if kind not in ("full speed", "dense", TIMED):
        options[WRITES_MAX] = writes
