"""Which fault a finding points at, and the scenarios that have only that fault."""

from typing import Any

import pytest
from msgspec.structs import replace

from reprise.commands.campaign.shrink.first_guesses import blamed_scenarios, clue_of
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.failure_cause import Cause
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import After, At, ExactFault, Scenario

IDLE = ["hold-writes", "sleep 500", "power all", "sleep 500"]
BUSY = ["burst 30", "power all"]
EPISODES = [
    (1.0, 3.0, ["kill all", "await-calm"], ["1.00 s: kill n1", "2.90 s: 10 writes acknowledged"]),
    (
        3.0,
        9.0,
        [*IDLE, "await-work", *BUSY, "await-work"],
        ["3.50 s: power n1", "5.00 s: 10 writes acknowledged", "7.00 s: power n1"],
    ),
    (9.0, 11.0, ["pause all", "await-calm"], ["9.00 s: pause n1"]),
]
STRUCK = [("kill", 1.001), ("power", 3.501), ("power", 6.998), ("pause", 9.001)]
HISTORY = [
    Operation(time_ns=500_000_000, process=0, f="add", value=1),
    Operation(time_ns=12_000_000_000, process=1, f="read"),
    *(
        Operation(
            time_ns=round(at_s * 1e9),
            process=NEMESIS,
            f="episode",
            value={"steps": steps, "seen": seen},
        )
        for begin_s, end_s, steps, seen in EPISODES
        for at_s in (begin_s, end_s)
    ),
]
SCENARIO = Scenario(
    workload="set",
    system="redis",
    nodes=1,
    time_limit_s=12,
    options={"settle_s": 7},
    faults=[
        ExactFault(f="episode", when=At(time_s=begin_s), value={"steps": steps})
        for begin_s, _, steps, _ in EPISODES
    ],
)


def stuck_since(at_s: float) -> dict[str, Any]:
    """The fields of a finding whose node waits for a peer that lost power at this time."""
    wait = {"node": "n1", "time_ns": 0, "is_stuck": True, "power_lost_ns": round(at_s * 1e9)}
    return {"waits": [wait], "operations": [1]}


def guessed(fields: dict[str, Any], scenario: Scenario = SCENARIO) -> list[Scenario]:
    """The scenarios with one fault for a finding with these fields."""
    results = RunResult.from_json(
        {
            "checkers": {"set": {"valid": False, "evidence": [{"invariant": "I22", **fields}]}},
            "faults_struck": [{"fault": f, "at_ns": round(at_s * 1e9)} for f, at_s in STRUCK],
        }
    )
    return blamed_scenarios(scenario, HISTORY, clue_of(Cause("set", "I22"), results, HISTORY))


@pytest.mark.parametrize(
    ("fields", "steps"),
    [
        (stuck_since(3.501), IDLE),
        (stuck_since(6.998), BUSY),
        ({"operations": [0, 1]}, ["kill all"]),
        ({"operations": [0, 1], "unsynced": ["log"]}, IDLE),
        ({"operations": [1]}, ["pause all"]),
        ({"time_ns": 8_000_000_000}, BUSY),
    ],
)
def test_the_first_guess_has_only_the_steps_of_the_blamed_fault(fields: dict, steps: list) -> None:
    """A stuck node names it; else it is the first between the operations, or the last before."""
    assert [fault.value["steps"] for fault in guessed(fields)[0].faults] == [steps]


def test_the_second_guess_has_the_whole_episode_and_load() -> None:
    """The first has little load, and both keep the timeouts."""
    least, whole = guessed(stuck_since(3.501))

    assert (least.rate, least.concurrency, least.time_limit_s) == (5, 1, 2)
    assert (whole.rate, whole.faults[0].value) == (SCENARIO.rate, SCENARIO.faults[1].value)
    assert least.options == whole.options == SCENARIO.options


def test_nothing_is_guessed_without_a_fault_that_can_be_moved() -> None:
    """The finding came before all faults, the fault waits for an event, or the load is listed."""
    waiting = [ExactFault(f="kill", when=After(f="add"))]

    assert not guessed({"time_ns": 500_000_000})
    assert not guessed({}, replace(SCENARIO, faults=waiting))
    assert not guessed({}, replace(SCENARIO, options={"exact_operations": []}))
