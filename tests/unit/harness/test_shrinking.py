"""Shrinking without runs: causes, passes, and remembered results."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec
import pytest
from named_checkers import with_traits

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.recorded_run import schedule_of
from reprise.commands.campaign.reference.shrink.known_answers import KnownResults
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.shrink.minimiser import TryCandidates, minimise
from reprise.commands.campaign.shrink.passes import fewer_nodes, plainer_faults
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule, scenario_of
from reprise.harness.history.operation import Operation
from reprise.harness.records.failure_cause import Cause, causes_of, fails_for, main_cause
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.workloads.exact import ExactStep

EASY = {"loss_percent": 0, "delay_min_ms": 1, "delay_max_ms": 1}


def step(number: int, **fields: Any) -> ExactStep:
    return ExactStep(
        **{
            "f": "write",
            "at_s": 0.05 + number / 10,
            "client": number % 3,
            "value": [["w", number], ["r", number]],
            **fields,
        }
    )


def fault(number: int, **value: Any) -> ExactFault:
    return ExactFault(
        f="kill",
        when=At(time_s=number / 5 + 0.123456789),
        value={"order": ["n2", "n1", "n3"], **value},
    )


def schedule(steps: int, faults: int, **fields: Any) -> RecordedSchedule:
    scenario = Scenario(
        workload="wr", seed=7, nodes=3, concurrency=3, options={**EASY, "loss_percent": 5}, **fields
    )
    return RecordedSchedule(
        scenario=scenario,
        steps=tuple([step(number) for number in range(steps)]),
        faults=tuple([fault(number, duration_ns=3_000_000_000) for number in range(faults)]),
    )


def asking(
    fails: Callable[[RecordedSchedule], bool], tried: list[RecordedSchedule]
) -> TryCandidates:
    def ask(candidates: Iterable[RecordedSchedule]) -> RecordedSchedule | None:
        for candidate in candidates:
            tried.append(candidate)
            if fails(candidate):
                return candidate
        return None

    return ask


def values(one: RecordedSchedule) -> set[int]:
    return {part[1] for step in one.steps for part in step.value}


def test_what_is_needed_is_all_that_is_left() -> None:
    """Of forty operations and ten faults the two and the one that a failure needs, on one node, at
    round moments.
    """
    tried: list[RecordedSchedule] = []
    begun = schedule(40, 10)

    def fails(one: RecordedSchedule) -> bool:
        return {11, 29} <= values(one) and any(f.value.get("duration_ns") for f in one.faults)

    small = minimise(begun, asking(fails, tried), lambda _: None)

    assert small.size == (1, 2, 1)
    assert [len(step.value) for step in small.steps] == [1, 1]
    assert small.scenario.concurrency == 1
    assert small.scenario.options["loss_percent"] == 0
    assert small.scenario.seed == 0
    assert small.faults[0].value == {"order": ["n1"], "duration_ns": 100_000_000}
    assert all(round(step.at_s, 1) == step.at_s for step in small.steps)
    assert len(tried) < 400


def test_nothing_is_kept_that_did_not_fail() -> None:
    """A failure that needs everything stays as it is."""
    begun = schedule(5, 2)

    assert (
        minimise(begun, asking(lambda candidate: candidate == begun, []), lambda _: None) == begun
    )


def test_what_is_lost_by_luck_is_found_under_another_seed() -> None:
    """Leaving something out shifts every later draw; a few other seeds are tried before it
    is kept.
    """

    def fails(one: RecordedSchedule) -> bool:
        return one.size[1] == 6 or (bool(one.steps) and one.scenario.seed == 3)

    small = minimise(schedule(6, 0), asking(fails, []), lambda _: None)

    assert (small.size[1], small.scenario.seed) == (1, 3)


def test_the_same_results_shrink_to_the_same_schedule() -> None:
    """So what was answered before need not be asked again."""

    def fails(one: RecordedSchedule) -> bool:
        return len(one.steps) * 7 % 5 != 3 and 4 in values(one)

    first: list[RecordedSchedule] = []
    second: list[RecordedSchedule] = []

    assert minimise(schedule(20, 4), asking(fails, first), lambda _: None) == minimise(
        schedule(20, 4), asking(fails, second), lambda _: None
    )
    assert first == second


def test_a_node_that_is_gone_is_named_nowhere() -> None:
    """Faults that meant it alone go with it, orders are without it."""
    begun = schedule(1, 1)
    aimed = ExactFault(f="pause", when=At(time_s=1.0), targets=["n3"])
    both = ExactFault(f="pause", when=At(time_s=1.0), targets=["n1", "n3", "leader"])
    begun = msgspec.structs.replace(begun, faults=(*begun.faults, aimed, both))
    one, two = fewer_nodes(begun)

    assert [one.scenario.nodes, two.scenario.nodes] == [1, 2]
    assert [entry.targets for entry in two.faults] == [[], ["n1", "leader"]]
    assert two.faults[0].value["order"] == ["n2", "n1"]


def test_shrinking_only_simplifies_a_fault() -> None:
    """A short fault is not made longer, one that strikes once not again."""
    begun = msgspec.structs.replace(
        schedule(0, 0), faults=(fault(0, duration_ns=400_000_000, again=False, nth=1),)
    )

    assert [candidate.faults[0].value["duration_ns"] for candidate in plainer_faults(begun)] == [
        100_000_000
    ]


def results(**checkers: Any) -> RunResult:
    return RunResult.from_json(
        {
            "valid": False,
            "checkers": {
                name: {"valid": valid, "evidence": evidence}
                for name, (valid, evidence) in checkers.items()
            },
        }
    )


def test_the_cause_is_the_earliest_finding_of_what_is_invalid() -> None:
    """Checker, anomaly and code point; what only says that too little happened is none."""
    found = results(
        stats=("unknown", [{"invariant": "L9", "time_ns": 1}]),
        model=(
            False,
            [
                {"invariant": "stimulus", "time_ns": 0},
                {"invariant": "I2", "time_ns": 9, "crash_point": "kill"},
            ],
        ),
        linear=(
            False,
            [
                {
                    "invariant": "I32",
                    "operations": [{"f": "w", "time_ns": 3}, {"f": "r", "time_ns": 5}],
                }
            ],
        ),
    )

    assert causes_of(found) == [Cause("linear", "I32"), Cause("model", "I2", "kill")]
    assert main_cause(results(stats=(True, []))) is None


def test_what_was_never_asked_for_is_not_lost() -> None:
    """An element is missing only when a dequeue behind every enqueue found nothing; without that a
    smaller run proves nothing.
    """
    lost = {"valid": False, "evidence": [{"invariant": "lost"}]}
    found = RunResult(valid=False, checkers=with_traits({"total-queue": lost}))
    cause = Cause("total-queue", "lost")
    put = Operation(process=0, f="enqueue", value=1)
    ask = Operation(process=1, f="dequeue")
    done, empty = put.completed("ok"), ask.completed("ok")

    assert fails_for(cause, found, [put, done, ask, empty])
    assert not fails_for(cause, found, [put, done])
    for not_empty in (ask.completed("fail"), ask.completed("ok", 2)):
        assert not fails_for(cause, found, [put, done, ask, not_empty])
    assert not fails_for(cause, found, [put, ask, done, empty])
    assert not fails_for(cause, results(), [put, done, ask, empty])


def test_known_results_survive_a_restart(tmp_path: Path) -> None:
    """A line that was torn is dropped; answers about something else are none."""
    path = tmp_path / "answers.txt"
    small, big, unseen = (Scenario(workload="set", nodes=nodes) for nodes in (1, 9, 2))
    with closing(KnownResults(path, "cause and code")) as first:
        first.note(small, alike=True)
        first.note(big, alike=False)
    with path.open("a") as file:
        file.write("0123 torn")

    with closing(KnownResults(path, "cause and code")) as again:
        assert [again.of(candidate) for candidate in (small, big, unseen)] == [True, False, None]
    with closing(KnownResults(path, "other code")) as other:
        assert other.of(small) is None


@pytest.mark.slow
@pytest.mark.parametrize("workload", ["append", "registry", "lock", "session"])
def test_a_run_written_down_exactly_is_the_same_run(workload: str) -> None:
    """Every operation of its clients comes at the same nanosecond to the same end, until what ends
    a run begins.
    """
    scenario = Scenario(workload=workload, seed=3, time_limit_s=1.5)
    run = simulate(scenario)
    exact = scenario_of(schedule_of(make_plan(scenario, Tape(3)), run.history))
    again = simulate(exact).history
    load = [
        operation
        for operation in run.history
        if operation.process >= 0 and operation.time_ns < 1_500_000_000
    ]

    assert len(load) > 20
    assert [
        (operation.time_ns, operation.process, operation.type, operation.f, operation.value)
        for operation in again
        if operation.process >= 0
    ][: len(load)] == [
        (operation.time_ns, operation.process, operation.type, operation.f, operation.value)
        for operation in load
    ]


def test_a_mix_of_random_faults_is_written_down_as_a_scenario_that_can_run() -> None:
    """What the plan tells of their paces is no option of the exact scenario."""
    scenario = Scenario(workload="set", nemesis=["kill", "pause", "clock"], time_limit_s=1.0)
    plan = make_plan(scenario, Tape(0))
    assert "nemesis_interval_s" in plan.drawn

    exact = scenario_of(schedule_of(plan, ()))

    assert "nemesis_interval_s" not in make_plan(exact, Tape(0)).drawn
