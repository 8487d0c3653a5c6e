"""What shrinking takes from a finding before it runs anything."""

import pytest

from reprise.commands.campaign.shrink.first_guesses import clue_of, guesses_of_system
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule, scenario_of
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.threads import threads_of
from reprise.harness.records.failure_cause import Cause
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import After, At, ExactFault, Scenario
from reprise.nemesis.episodes.fixed_waits import at_recorded_times


def event(at_s: float, process: int, f: str, value=None, kind="invoke") -> Operation:
    """One event of a history."""
    return Operation(time_ns=round(at_s * 1e9), process=process, f=f, value=value, type=kind)


HISTORY = [
    event(4.2, 7, "register/write", ["r3", 0]),
    event(4.5, 7, "register/write", ["r3", 1]),
    event(5.1, 0, "append/txn", [["r", 100_000, None]]),
    event(5.2, 7, "register/write", ["r3", 2]),
    event(5.3, 6, "register/write", ["r3", 3]),
    event(5.4, 7, "register/write", ["r1", 4]),
    event(5.5, 8, "register/read", ["r3", None]),
    event(7.0, 7, "register/write", ["r3", 5]),
    event(9.0, NEMESIS, "resume", kind="info"),
    event(9.5, 6, "register/read", ["r3", None]),
]
KILLS = [ExactFault(f="kill", when=At(time_s=at_s)) for at_s in (1, 5, 8)]


def guessed(named: list[int], faults: list[ExactFault] = KILLS) -> list[RecordedSchedule]:
    """The guesses for a finding that names these events."""
    found = {"invariant": "I32", "operations": named, "workload": "register"}
    results = RunResult.from_json(
        {"checkers": {"linearizable": {"valid": False, "evidence": [found]}}}
    )
    scenario = Scenario(workload="append+register", system="etcd", faults=faults, time_limit_s=9)
    clue = clue_of(Cause("linearizable", "I32"), results, HISTORY)
    return [*guesses_of_system(scenario, HISTORY, clue)]


def test_guesses_widen_from_the_finding_to_its_clients_keys_and_workload() -> None:
    """Only the last one, the whole run, has anything that came after the finding."""
    *cut, whole = guessed([3, 6])

    written = [[step.value[1] for step in guess.steps if step.f == "write"] for guess in cut]
    assert written == 2 * [[1, 2], [0, 1, 2], [0, 1, 2, 3], [0, 1, 2, 3], [0, 1, 2, 3, 4]]
    assert [[fault.when.time_s for fault in guess.faults] for guess in cut[4:6]] == [[1], [1, 5]]
    assert [(step.at_s, step.client) for step in cut[0].steps] == [(0.5, 1), (1.2, 1), (1.5, 2)]
    assert {guess.scenario.workload for guess in cut} == {"register"}
    assert (whole.scenario.workload, whole.size[:2]) == ("append+register", (3, 8))


def test_a_key_that_a_final_read_has_missed_becomes_the_only_one() -> None:
    """The next guess keeps its name, on which the failure may depend."""
    renamed, same, *_ = guessed([3, 9])

    assert (renamed.steps[0].value, renamed.scenario.options["keys"]) == (["r0", 1], 1)
    assert same.steps[0].value == ["r3", 1]


def test_a_fault_that_waits_for_an_event_stays_as_it_is() -> None:
    """So does the time that it has."""
    faults = [ExactFault(f="kill", when=After(f="write", type="ok", nth=2))]

    for scenario in map(scenario_of, guessed([3, 6], faults)):
        assert (scenario.faults, scenario.time_limit_s) == (faults, 9)


@pytest.mark.parametrize(
    ("end_s", "rest"),
    [(9.0, ["sleep 500", "kill all", "restore all", "sleep 1500"]), (2.2, ["sleep 200"])],
)
def test_an_episode_sleeps_as_long_as_it_has_waited_for_clients(end_s: float, rest: list) -> None:
    """It ends with the finding."""
    steps = ["cut leader", "await-leader", "await-writes 20", "kill all", "await-calm"]
    seen = [
        "1.00 s: cut n1",
        "2.00 s: n2 leads",
        "2.50 s: 20 writes acknowledged without n1",
        "2.50 s: kill n1,n2,n3",
        "4.00 s: 10 writes acknowledged",
    ]
    history = [event(at_s, NEMESIS, "episode", {"steps": steps, "seen": seen}) for at_s in (1, 4)]
    late = ExactFault(f="episode", when=At(time_s=0.5), value={"steps": steps})

    [fixed] = at_recorded_times([late], history, end_s)

    assert (fixed.when.time_s, fixed.value["steps"]) == (1, [*steps[:2], *rest])


def test_a_process_that_replaces_another_is_no_further_thread() -> None:
    """Process 4 continues process 1."""
    history = [event(0, process, "read") for process in range(3)]

    assert threads_of([*history, event(1, 1, "read", kind="info"), event(2, 4, "read")]) == 3
    assert threads_of([*history, event(2, 4, "read")]) == 5
