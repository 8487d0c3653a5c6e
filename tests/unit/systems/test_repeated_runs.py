"""How often a failing run of a system fails again, and the smallest scenario that still does."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest

from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.shrink.smaller_scenarios import smaller_scenarios, with_fewer_nodes
from reprise.commands.campaign.shrink.statistical import describe_shrunk, shrink_system
from reprise.commands.campaign.shrink.trials import PROOF, Tally, is_proved
from reprise.commands.campaign.systems import repeats
from reprise.commands.campaign.systems.repeats import Failure, recorded_failure, repeat_failure
from reprise.commands.campaign.systems.validation import check_system
from reprise.commands.cli import main
from reprise.commands.cli.options import known
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.history.operation import Operation
from reprise.harness.records.failure_cause import Cause
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import At, ExactFault, Scenario, dump_scenario
from reprise.harness.store import RunFolder

LOST = {"checker": "set", "invariant": "I22", "what": "element 1 was added and then lost"}


def results(*, fails: bool) -> RunResult:
    """The results of a run that lost an element, or did not."""
    return RunResult.from_json(
        {
            "valid": not fails,
            "checkers": {"set": {"valid": not fails, "evidence": [LOST] * fails}},
            "evidence": [LOST] * fails,
            "program": "db 1.0",
            "plan": {},
            "facts": {},
        }
    )


def scenario_with(*faults: str) -> Scenario:
    """One fault a second."""
    entries = [
        ExactFault(f=f, when=At(time_s=1.0 + number), targets=["n1"])
        for number, f in enumerate(faults)
    ]
    return Scenario(
        workload="set",
        system="redis",
        world="local",
        nodes=1,
        rate=200.0,
        time_limit_s=len(faults) + 2.0,
        faults=entries,
    )


@pytest.fixture
def failed_run(tmp_path: Path) -> RunFolder:
    """A stored run with twelve faults, four of them power losses."""
    folder = RunFolder(tmp_path / "set-redis" / "20260102T030405.678Z")
    folder.path.mkdir(parents=True)
    folder.write_scenario(dump_scenario(scenario_with(*["kill", "power-loss", "pause"] * 4)))
    folder.history.touch()
    folder.write_trace([])
    folder.write_results(results(fails=True))
    return folder


@pytest.fixture
def system(
    monkeypatch: pytest.MonkeyPatch,
) -> Callable[[Callable[[Scenario], bool]], list[Scenario]]:
    """Let runs fail as a function of their scenario says; return the list of all runs."""

    def behave(fails: Callable[[Scenario], bool]) -> list[Scenario]:
        runs: list[Scenario] = []

        def execute(scenario: Scenario, _folder: RunFolder, _reach: Any) -> Finished:
            runs.append(scenario)
            found = results(fails=fails(scenario)).replace(
                facts={"faults_struck": {"kill": len(scenario.faults)}}
            )
            history = [
                Operation(index=index, time_ns=index, process=index, type="invoke", f="read")
                for index in range(round(scenario.rate * scenario.time_limit_s))
            ]
            return Finished(scenario=scenario, results=found, history=history, trace=[], draws={})

        monkeypatch.setattr(repeats, "execute_scenario", execute)
        return runs

    return behave


def again(run: RunFolder, times: int | None = None) -> tuple[int, int]:
    """How often a run failed again, and in how many repeats."""
    failure = recorded_failure(run, known())
    summary = repeat_failure(failure, times=times, progress=lambda _runs, _failed: None)
    assert (
        results(fails=summary["again"]).valid
        is RunFolder(Path(summary["run"])).read_results().valid
    )
    assert not (run.path / "trial").exists()
    return summary["failed"], summary["runs"]


@pytest.mark.parametrize(
    ("outcomes", "times", "expected"),
    [
        ([True] * 5, None, (5, 5)),
        ([True, False] * 5, None, (5, 10)),
        ([False] * 10, None, (0, 10)),
        ([True] * 7, 7, (7, 7)),
    ],
)
def test_a_run_is_repeated_until_the_answer_is_clear(
    failed_run: RunFolder, system: Any, outcomes: list[bool], times: int | None, expected: Any
) -> None:
    """Five failures in a row are enough, unless the user wants a number; a failed repeat
    is kept.
    """
    outcome = iter(outcomes)
    system(lambda _scenario: next(outcome))

    assert again(failed_run, times) == expected


def test_a_repeat_without_a_verdict_is_counted_and_kept(failed_run: RunFolder, monkeypatch) -> None:
    """It may hide the failure, so it replaces the repeat that has passed."""
    passed = results(fails=False)
    doubt = {"valid": "unknown", "evidence": [{"checker": "harness", "what": "it was disturbed"}]}
    outcomes = iter([passed, passed.replace(**doubt), passed])

    def execute(scenario: Scenario, _folder: RunFolder, _reach: Any) -> Finished:
        return Finished(scenario=scenario, results=next(outcomes), history=[], trace=[], draws={})

    monkeypatch.setattr(repeats, "execute_scenario", execute)

    failure = recorded_failure(failed_run, known())
    summary = repeat_failure(failure, times=3, progress=lambda _runs, _failed: None)

    assert "  1 proved nothing: it was disturbed" in repeats.describe_repeats(summary)
    assert "may hide this failure" in repeats.fix_line(summary)
    assert RunFolder(Path(summary["run"])).read_results().valid == "unknown"


def test_an_interrupt_keeps_the_repeats_so_far(failed_run: RunFolder, system: Any) -> None:
    """The third is under way, and does not count."""

    def fails(_scenario: Scenario) -> bool:
        if len(runs) == 3:
            raise KeyboardInterrupt
        return True

    runs = system(fails)

    assert again(failed_run) == (2, 2)


def test_a_system_that_does_not_start_is_no_repeat(
    failed_run: RunFolder, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is started again, but not for ever. The message names the logs of the last try."""

    def execute(_scenario: Scenario, folder: RunFolder, _reach: Any) -> Finished:
        (folder.node("n1") / "node.log").write_text("no such option")
        raise RunFailed("n1 was not ready")

    monkeypatch.setattr(repeats, "execute_scenario", execute)
    with pytest.raises(RunFailed, match="was not ready") as raised:
        again(failed_run)

    assert str(failed_run.path / "trial") in str(raised.value)
    assert (failed_run.path / "trial/nodes/n1/node.log").read_text() == "no such option"


def test_a_valid_run_has_nothing_to_repeat(failed_run: RunFolder) -> None:
    """The message names the verdict."""
    failed_run.write_results(results(fails=False))

    with pytest.raises(UserMistake, match="the run is valid; there is no failure to repeat"):
        recorded_failure(failed_run, known())


@pytest.mark.parametrize(
    ("outcomes", "reliable"),
    [("-", False), ("xxx", True), ("x-xxxx", True), ("xx-xxx", True), ("x-x-", False)],
)
def test_a_smaller_scenario_must_fail_several_times(outcomes: str, reliable: bool) -> None:
    """Three failures in a row, or five of six; a miss at first is enough to refuse it."""
    tally = Tally(scenario_with("kill"))

    for outcome in outcomes:
        assert (tally.is_reliable, tally.is_refused) == (False, False)
        tally.failed += outcome == "x"
        tally.missed += outcome == "-"

    assert (tally.is_reliable, tally.is_refused) == (reliable, not reliable)


@pytest.mark.parametrize(
    ("failed", "runs", "proved"),
    [(10, 10, True), (9, 10, True), (8, 10, False), (5, 5, True), (6, 7, False), (4, 4, False)],
)
def test_fewer_runs_prove_a_result_only_if_all_of_them_fail(
    failed: int, runs: int, proved: bool
) -> None:
    """One of ten may pass, and fewer than five are never enough."""
    assert is_proved(failed, runs) is proved


def shrunk(
    run: RunFolder, budget_s: float = 600.0, runs: Sequence[Scenario] = ()
) -> dict[str, Any]:
    """Shrink a run; each of `runs` took three seconds more than its load."""
    return shrink_system(
        recorded_failure(run, known()),
        known(),
        budget_s=budget_s,
        progress=lambda _tried, _words: None,
        clock=lambda: sum(scenario.time_limit_s + 3 for scenario in runs),
    )


def test_shrinking_leaves_the_fault_that_matters(failed_run: RunFolder, system: Any) -> None:
    """Of twelve faults one power loss is left, with one client and few operations."""
    system(lambda scenario: any(fault.f == "power-loss" for fault in scenario.faults))

    summary = shrunk(failed_run)

    scenario = RunFolder(failed_run.path / "shrunk").read_scenario()
    assert summary["after"] == {"faults": 1, "seconds": 2.0, "clients": 1, "operations": 13}
    assert (summary["failed"], summary["complete"]) == (PROOF, True)
    assert 'f = "power"' in scenario
    assert 'system = "redis"' in scenario


@pytest.mark.parametrize(
    ("every", "count", "words"),
    [(1, 6, "6 of 6 other seeds failed"), (15, 30, "the failure is too rare")],
)
def test_other_seeds_decide_how_many_the_test_gets(failed_run, system, every, count, words) -> None:
    """The proof says nothing about them, since all its runs have one seed."""
    system(lambda scenario: scenario.seed % every == 0)

    summary = shrunk(failed_run)

    assert (summary["failed"], summary["runs"]) == (PROOF, PROOF)
    assert f"SEEDS = range(0, 0 + {count})" in Path(summary["test"]).read_text()
    assert words in describe_shrunk(summary)


@pytest.mark.parametrize("kept", [[0], [1], [2], [0, 1], [0, 2], [1, 2]])
def test_each_of_three_faults_is_tried_alone_and_left_out_alone(kept: list[int]) -> None:
    """Whichever of them a failure needs, one step leads there."""
    names = ["kill", "pause", "power-loss"]

    tried = [
        [fault.f for fault in candidate.faults]
        for candidate in smaller_scenarios(scenario_with(*names))
    ]

    assert [names[place] for place in kept] in tried


def test_the_first_repeat_ends_soon_after_the_finding(failed_run: RunFolder, system: Any) -> None:
    """Later faults cannot have caused it."""
    found = results(fails=True)
    found.checkers["set"].evidence[:] = [{**LOST, "time_ns": 2_500_000_000}]
    failed_run.write_results(found)
    runs = system(lambda _scenario: True)

    shrunk(failed_run)

    assert [fault.f for fault in runs[0].faults] == ["kill", "power-loss"]
    assert runs[0].time_limit_s == 3.6


def test_a_partition_is_aimed_at_the_leader_first() -> None:
    """Who leads differs from run to run, and many failures need a leader that is cut off."""
    cut = {"grudge": "halves", "around_leader": False, "order": ["n1"]}
    partition = ExactFault(f="start-partition", when=At(time_s=1.0), value=cut)
    scenario = Scenario(workload="register", faults=[partition, *scenario_with("kill").faults])

    half, _, aimed, *_ = smaller_scenarios(scenario)

    assert [fault.value.get("around_leader") for fault in half.faults] == [True]
    assert [fault.value.get("around_leader") for fault in aimed.faults] == [True, None]


def test_a_scenario_that_fails_by_luck_is_given_up(failed_run: RunFolder, system: Any) -> None:
    """Fewer than nine faults fail a few times, which is enough to be tried further but not as a
    result.
    """
    lucky = [True] * 9

    def fails(scenario: Scenario) -> bool:
        return len(scenario.faults) >= 9 or bool(lucky and lucky.pop())

    system(fails)

    summary = shrunk(failed_run)

    assert summary["faults"] >= 9
    assert summary["proved"]


def test_a_failure_that_never_comes_again_is_not_shrunk(failed_run: RunFolder, system: Any) -> None:
    """The message says so, and no result is left."""
    system(lambda _scenario: False)

    with pytest.raises(
        UserMistake, match=r"nothing smaller fails reliably: 0 of .* reprise replay"
    ):
        shrunk(failed_run)
    assert not (failed_run.path / "shrunk").exists()


@pytest.fixture
def long_run(failed_run: RunFolder) -> RunFolder:
    """A stored run of 20 s with five pauses."""
    scenario = scenario_with(*["pause"] * 5)
    faults = [
        msgspec.structs.replace(fault, when=At(time_s=1.0 + 4 * number))
        for number, fault in enumerate(scenario.faults)
    ]
    scenario = msgspec.structs.replace(scenario, faults=faults, time_limit_s=20.0)
    failed_run.write_scenario(dump_scenario(scenario))
    return failed_run


@pytest.mark.parametrize("budget_s", [120.0, 240.0, 300.0])
def test_long_runs_are_shrunk_within_a_short_budget(
    long_run: RunFolder, system: Any, budget_s: float
) -> None:
    """Half the faults in half the time come first, and fewer runs prove the result."""
    runs = system(lambda scenario: len(scenario.faults) >= 2)

    summary = shrunk(long_run, budget_s, runs)

    assert summary["faults"] <= 3
    assert summary["proved"]
    assert 5 <= summary["runs"] <= PROOF
    assert summary["wall_s"] <= budget_s


def test_a_budget_that_is_too_short_is_reported_with_one_that_is_enough(
    long_run: RunFolder, system: Any
) -> None:
    """The message has the time that was used; with the budget that it names, nothing is
    left out.
    """
    runs = system(lambda _scenario: False)

    with pytest.raises(UserMistake, match=r"0 of \d+ runs .* one run takes 23 s") as short:
        shrunk(long_run, 120.0, runs)

    assert f"in {sum(run.time_limit_s + 3 for run in runs):.0f} s;" in str(short.value)
    minutes = int(str(short.value).rpartition("--budget ")[2].removesuffix("m"))
    runs.clear()
    with pytest.raises(UserMistake, match="reprise replay shows how often"):
        shrunk(long_run, minutes * 60.0, runs)


def test_an_earlier_result_is_kept_until_a_smaller_one_is_proved(
    long_run: RunFolder, system: Any
) -> None:
    """A second call has too little time to prove the earlier result again, and says what it is
    smaller than.
    """
    runs = system(lambda scenario: len(scenario.faults) >= 3)
    shrunk(long_run, 150.0, runs)
    scenario = RunFolder(long_run.path / "shrunk").scenario
    before = scenario.read_text()
    runs.clear()
    outcomes = iter([True] * 3 + [False] * 100)
    system(lambda _scenario: next(outcomes))

    with pytest.raises(UserMistake, match="/shrunk: nothing smaller fails reliably"):
        shrunk(long_run, 100.0, runs)

    assert scenario.read_text() == before


def test_the_original_is_not_proved_if_a_smaller_scenario_fails_too_rarely(
    long_run: RunFolder, system: Any
) -> None:
    """The result is then the smaller scenario, with the number of its failures."""
    outcomes = iter([True] * 3 + [False, True] * 20)
    original = recorded_failure(long_run, known()).scenario
    rare = next(
        candidate for candidate in smaller_scenarios(original) if len(candidate.faults) == 3
    )
    runs = system(lambda scenario: scenario == rare and next(outcomes))

    summary = shrunk(long_run, 240.0, runs)

    assert (summary["faults"], summary["proved"]) == (3, False)
    assert 0 < summary["failed"] < summary["runs"]
    assert original not in runs
    assert summary["wall_s"] <= 240.0


def test_the_blamed_fault_is_tried_first_and_kept_without_a_proof(
    failed_run: RunFolder, system: Any
) -> None:
    """Two runs fit into the budget. The output does not claim that the rest was tried."""
    found = results(fails=True).replace(faults_struck=[{"fault": "power", "at_ns": 5_100_000_000}])
    failed_run.write_results(found)
    runs = system(lambda _scenario: True)

    summary = shrunk(failed_run, 12.0, runs)

    assert [([fault.f for fault in run.faults], run.rate) for run in runs] == [
        (["power-loss"], 5)
    ] * 2
    assert (summary["failed"], summary["runs"], summary["proved"]) == (2, 2, False)
    assert "budget used up before a proof" in describe_shrunk(summary)
    assert "the load has 10 operations; the other 0 check" in describe_shrunk(summary)


def test_a_short_budget_is_used_and_proves_nothing(long_run: RunFolder, system: Any) -> None:
    """There is no time for a proof, and yet smaller scenarios are tried."""
    runs = system(lambda _scenario: False)

    with pytest.raises(UserMistake, match=r"the budget is too short: .* still to try") as short:
        shrunk(long_run, 45.0, runs)

    assert "nothing smaller" not in str(short.value)
    assert 0.75 * 45 < sum(run.time_limit_s + 3 for run in runs) <= 45


def test_interrupted_shrinking_keeps_its_best_run_and_no_other(
    failed_run: RunFolder, system: Any
) -> None:
    """The run under way does not count, and the one that is kept names its own folder."""

    def fails(_scenario: Scenario) -> bool:
        if len(runs) == 3:
            raise KeyboardInterrupt
        return True

    runs = system(fails)

    summary = shrunk(failed_run)

    assert (summary["interrupted"], summary["failed"], summary["runs"]) == (True, 2, 2)
    assert not (failed_run.path / "trial").exists()
    kept = RunFolder(failed_run.path / "shrunk")
    assert kept.read_results().command.endswith(f"replay {kept.path}")


def test_shrinking_keeps_the_logs_of_a_system_that_does_not_start(
    failed_run: RunFolder, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They are where the message says."""

    def execute(_scenario: Scenario, folder: RunFolder, _reach: Any) -> Finished:
        (folder.node("n1") / "node.log").write_text("no such option")
        raise RunFailed("n1 was not ready")

    monkeypatch.setattr(repeats, "execute_scenario", execute)
    with pytest.raises(RunFailed, match="was not ready") as raised:
        shrunk(failed_run)

    assert Path(str(raised.value).rpartition(": ")[2], "n1/node.log").exists()


def test_other_commands_name_the_world_and_the_option(
    failed_run: RunFolder, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A run in real time cannot be stopped at a time; the reference cluster needs no repeats."""
    assert main(["replay", str(failed_run.path), "--until", "1s"]) == 254
    assert "are for runs with --world sim" in capsys.readouterr().err
    failed_run.write_scenario(dump_scenario(Scenario(workload="set")))
    assert main(["replay", str(failed_run.path), "--times", "3"]) == 254
    assert "--times is for runs of systems" in capsys.readouterr().err


def test_a_cause_is_more_than_a_verdict(failed_run: RunFolder, system: Any) -> None:
    """A repeat that fails for another reason does not count."""
    system(lambda _scenario: True)
    failure = recorded_failure(failed_run, known())
    other = Failure(
        run=failure.run,
        scenario=failure.scenario,
        cause=Cause("linearizable", "I1"),
        message="",
        program="",
    )

    assert not repeat_failure(other, times=1, progress=lambda _runs, _failed: None)["again"]


def test_a_scenario_with_fewer_nodes_no_longer_names_the_others() -> None:
    """A fault that hit only those is gone; roles stay."""
    faults = [
        ExactFault(f="kill", when=At(time_s=1), targets=["n5"]),
        ExactFault(f="kill", when=At(time_s=2), targets=["n4", "n2", "leader"]),
        ExactFault(f="episode", when=At(time_s=3), value={"order": ["n4", "n1", "n3"]}),
    ]
    scenario = Scenario(workload="set", system="etcd", nodes=5, faults=faults)

    one, three = with_fewer_nodes(scenario, (5, 3, 1, 3, 7))

    assert (one.nodes, three.nodes) == (1, 3)
    assert [(fault.targets, fault.value) for fault in three.faults] == [
        (["n2", "leader"], {}),
        ([], {"order": ["n1", "n3"]}),
    ]


@pytest.mark.parametrize(
    ("step", "says"),
    [
        ({"f": "add", "value": 1, "last": True}, "a system keeps its final reads"),
        ({"f": "add", "value": 1, "client": 99}, "there is no client 99"),
        ({"f": "add", "at_s": "soon"}, "exact_operations"),
    ],
)
def test_a_wrong_listed_operation_of_a_system_is_refused(step: dict, says: str) -> None:
    """That shows before a node starts."""
    options = {"exact_operations": [step]}
    scenario = Scenario(workload="set", system="redis", world="local", nodes=1, options=options)

    with pytest.raises(UserMistake, match=says):
        check_system(scenario)


def test_repeats_that_fail_in_another_way_are_named_and_kept(failed_run, monkeypatch) -> None:
    """They neither reproduce the failure nor pass."""
    panic = {"checker": "log", "invariant": "L1", "what": "panic", "message": "panic: nil map"}
    found = results(fails=True).replace(
        checkers={"log": CheckerResult(valid=False, evidence=[panic])}
    )

    def execute(scenario, *_):
        return Finished(scenario=scenario, results=found, history=[], trace=[], draws={})

    monkeypatch.setattr(repeats, "execute_scenario", execute)
    failure = recorded_failure(failed_run, known())

    summary = repeat_failure(failure, times=3, progress=lambda _runs, _failed: None)

    assert (summary["again"], Path(summary["run"]).name) == (False, "failed-otherwise")
    assert RunFolder(Path(summary["other_run"])).read_results().valid is False
    assert "3 failed in another way" in repeats.describe_repeats(summary)
    assert "panic: nil map" in repeats.describe_repeats(summary)
