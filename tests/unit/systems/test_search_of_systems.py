"""A search runs a system with one seed after the other, and keeps the runs that did not pass."""

from __future__ import annotations

import itertools
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from commands.campaign.run import jobs
from commands.campaign.search import real_time_runs
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.budget import budget_from
from commands.campaign.search.many_seeds import SearchState
from commands.campaign.search.parallel_runs import AttemptResult, RunBrief
from commands.campaign.search.real_time_runs import besides_load_s, carry_out, fitted
from commands.campaign.search.seed_hosts import idle_share
from commands.cli import main
from commands.cli.output import cause_lines, print_summary
from harness.checkers.run.episode_facts import EpisodeFacts
from harness.errors import RunFailed
from harness.history.operation import NEMESIS, Operation
from harness.run_result import Summary
from harness.scenario import Scenario
from harness.store import Store

SCENARIO = Scenario(workload="set", system="redis", world="local", seed=5)


@pytest.fixture
def found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A function that searches a system whose runs end with these verdicts; None: it did
    not start.
    """

    def searched(*verdicts: Any, **options: Any) -> tuple[dict[str, Any], list[int]]:
        left = list(verdicts)

        def run(scenario: Scenario, store: Store, start_time: str) -> Summary:
            if (valid := left.pop(0)) is None:
                raise RunFailed("it did not start")
            if valid == "Ctrl-C":
                raise KeyboardInterrupt
            folder = store.create("set", start_time)
            folder.write_scenario("")
            (folder.path / "seed").write_text(str(scenario.seed))
            evidence = [{"checker": "set", "what": "no read"}] if valid == "unknown" else []
            verdict = {"valid": valid, "evidence": evidence}
            results = {**verdict, "checkers": {"set": verdict}, "seed": scenario.seed}
            folder.write_results(results)
            return Summary.of({**results, "run": str(folder.path)})

        monkeypatch.setattr(jobs, "run_seed", run)
        usual = {
            "seeds": len(verdicts),
            "budget_s": None,
            "stop_at_first": True,
            "jobs": 1,
            **options,
        }
        summary = jobs.run_seeds(
            SCENARIO, Store(tmp_path), "20260102T030405.678Z", progress=lambda *_: None, **usual
        )
        kept = [int(path.read_text()) for path in tmp_path.glob("set/*/seed")]
        return summary, sorted(kept)

    return searched


def test_a_search_ends_with_the_first_failure(found: Any) -> None:
    """The run that failed is kept and shown; an unknown one proved nothing, and is kept as well."""
    summary, kept = found(True, "unknown", "unknown", True, False, True)

    assert (summary["valid"], summary["seed"], summary["seeds"]) == (False, 8, 4)
    assert (summary["seeds_not_valid"], summary["seeds_unknown"]) == ([6, 8], 1)
    assert kept == [6, 7, 8]


def test_a_search_can_go_on(found: Any) -> None:
    """The first failure is shown; the newest run that passed is kept too."""
    summary, kept = found(False, True, False, True, stop_at_first=False)

    assert (summary["seed"], summary["seeds"], kept) == (5, 4, [5, 7, 8])


def test_an_interrupted_search_continues_with_the_next_seed(found: Any) -> None:
    """What was found before the interruption counts, and a search that was over is
    not continued.
    """
    seeds: list[RunBrief] = []
    memory = SearchState(seeds, 3.0, lambda brief, _: seeds.append(brief))
    how = {"stop_at_first": False, "memory": memory, "seeds": None}
    summary, kept = found("unknown", "unknown", True, "Ctrl-C", **how)
    assert (summary["interrupted"], summary["seeds"], kept) == (True, 2, [5, 6])

    summary, kept = found(True, False, "Ctrl-C", **how)
    assert (summary["seed"], summary["seeds"], summary["seeds_not_valid"]) == (8, 4, [5, 8])
    assert (summary["wall_s"] >= 3.0, kept) == (True, [5, 7, 8])

    for over in ({"stop_at_first": True}, {"budget_s": 3.0}):
        summary, _ = found(**{**how, **over})
        assert (summary["interrupted"], summary["seeds"]) == (False, 4)


def test_a_system_that_does_not_start_once_is_started_again(found: Any) -> None:
    """It may happen on a busy machine; but if the first run does not start, the user must know."""
    summary, _ = found(True, None, True)

    assert (summary["valid"], summary["seeds"]) == (True, 2)
    with pytest.raises(RunFailed):
        found(None, True)


def test_what_needs_the_simulation_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    """The message names the options."""
    assert main(["search", "set", "--system", "redis", "--wide"]) == 254
    assert "work in simulation, and not with --system" in capsys.readouterr().err


def test_a_seed_that_is_unknown_runs_once_more(found: Any) -> None:
    """The second verdict counts, and only the second run of a seed is kept."""
    summary, kept = found("unknown", True, "unknown", False, seeds=2)

    assert (summary["valid"], summary["seeds"], summary["seeds_unknown"]) == (False, 2, 0)
    assert (summary["seed"], kept) == (6, [5, 6])


def test_a_seed_stays_unknown_if_its_second_run_does_not_start(found: Any) -> None:
    """The first run is kept."""
    summary, kept = found("unknown", None, seeds=1)

    assert (summary["valid"], kept) == ("unknown", [5])


def test_no_seed_runs_again_after_the_budget() -> None:
    """A night would otherwise have to end the search by force."""
    verdicts: list[Any] = [True, "unknown"]

    def run(_: Scenario) -> Summary:
        return Summary.of({"valid": verdicts.pop(), "checkers": {}})

    assert carry_out(run, Attempt(1, SCENARIO), 0.0).brief.valid == "unknown"


def test_only_a_drawn_kind_of_run_is_shortened_to_fit_the_budget() -> None:
    """Faults that the user named or listed need the time that the scenario gives them."""
    drawn = Scenario(workload="set", time_limit_s=15, options={"profile": "episodes"})

    assert [
        fitted(drawn, left_s) and fitted(drawn, left_s).time_limit_s for left_s in (20, 7, 1)
    ] == [15, 7, None]
    assert fitted(SCENARIO, 7) is None


def test_episodes_near_the_end_of_the_budget_are_told_when_to_end() -> None:
    """They outlast the time limit."""
    drawn = Scenario(
        workload="set", nemesis=["episodes"], time_limit_s=10, options={"profile": "x"}
    )

    assert [fitted(drawn, left_s).options.get("episodes_end_s") for left_s in (600, 20, 7)] == [
        None,
        20,
        7,
    ]


def test_episodes_end_early_enough_for_their_run_to_be_judged() -> None:
    """But a short load is not made shorter for that."""
    drawn = Scenario(
        workload="set", nemesis=["episodes"], time_limit_s=10, options={"profile": "x"}
    )

    fits = [fitted(drawn, left_s, besides_s=6) for left_s in (50, 14, 9, 3)]

    assert [(one.options["episodes_end_s"], one.time_limit_s) for one in fits] == [
        (44, 10),
        (8, 8),
        (6, 6),
        (3, 3),
    ]
    assert fitted(drawn, 2.5, besides_s=1).time_limit_s == 2


def test_episodes_beyond_the_time_limit_do_not_make_a_run_seem_slow_to_end() -> None:
    """The search would begin no run in the last half of a minute."""
    ran = Scenario(workload="set", time_limit_s=10)
    episode = Operation(time_ns=0, process=NEMESIS, type="info", f="episode", value={})
    history = [
        msgspec.structs.replace(episode, time_ns=at_s * 10**9, value=value)
        for at_s, value in [(1, {}), (33, {"counts": {}}), (34, {}), (37, {"counts": {}})]
    ]
    facts = EpisodeFacts().check(SimpleNamespace(history=history)).facts

    assert besides_load_s(ran, facts, took_s=40) == 6
    assert besides_load_s(ran, {}, took_s=14) == 4
    assert besides_load_s(Scenario(workload="set", time_limit_s=60), facts, took_s=65) == 5


def test_the_idle_share_leaves_out_what_others_use_and_the_wait_for_disks() -> None:
    """The columns are user, nice, system, idle, iowait, irq, softirq and steal."""
    assert idle_share("cpu 5 0 0 5 0 0 0 0 0 0", "cpu 25 20 10 35 10 0 0 10 7 0") == 0.3


@pytest.mark.parametrize(("passed", "valid"), [(98, "unknown"), (99, True)])
def test_a_search_is_unknown_beyond_one_seed_in_a_hundred(
    found: Any, tmp_path: Path, passed: int, valid: Any
) -> None:
    """The rule is that of simulated searches, and either way the output says why the seed is
    unknown.
    """
    earlier = [
        RunBrief(5 + number, True, "", {}, 0.0, run=str(tmp_path / "gone"))
        for number in range(passed - 1)
    ]
    memory = SearchState(earlier, 0.0, lambda *_: None)

    summary, _ = found("unknown", "unknown", True, seeds=passed + 1, memory=memory)

    assert (summary["valid"], summary["seeds"], summary["seeds_unknown"]) == (valid, passed + 1, 1)
    assert [line.strip() for line in cause_lines(summary["causes"])] == [
        f"1  unknown (set); first seed {passed + 4}",
        "no read",
    ]


def test_many_failures_do_not_hide_the_causes_of_unknown_seeds() -> None:
    """Each verdict has its own limit of lines."""
    causes = [*(f"set: lost {number}" for number in range(12)), "stimuli: unknown"]

    lines = cause_lines([{"cause": cause, "runs": 1, "seed": 0, "run": ""} for cause in causes])

    assert "unknown (stimuli)" in lines[-2]
    assert lines[-1].strip() == "and 2 more causes"


def test_seeds_that_did_not_start_are_not_run_after_an_interruption(found: Any) -> None:
    """The search continues behind the last seed that has a verdict."""
    seeds: list[RunBrief] = []
    memory = SearchState(seeds, 0.0, lambda brief, _: seeds.append(brief))

    found(True, None, True, "Ctrl-C", memory=memory, seeds=None)
    found(True, "Ctrl-C", memory=memory, seeds=None)

    assert [brief.seed for brief in seeds] == [5, 7, 8]


def test_a_search_that_is_interrupted_while_it_deletes_a_run_shows_the_next(
    found: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A run that passed is deleted only after the next one is recorded, also for a night."""
    seeds: list[RunBrief] = []

    def interrupted(path: str, **_: Any) -> None:
        Path(path, "scenario.toml").unlink()
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr("shutil.rmtree", interrupted)
        summary, _ = found(
            True, True, memory=SearchState((), 0.0, lambda one, _: seeds.append(one))
        )

    assert (summary["interrupted"], summary["seed"], seeds[-1].run) == (True, 6, summary["run"])


def test_runs_that_outlast_the_budget_are_cut_off_and_counted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A run that hangs must not pass in silence. The first run of the search has ended before."""
    closed: list[bool] = []
    clock = itertools.count(100.0)
    hosts = SimpleNamespace(running=0, ended=list, close=lambda: closed.append(True))
    hosts.has_room = lambda: not hosts.running
    hosts.start = lambda *_: setattr(hosts, "running", 1)
    monkeypatch.setattr(real_time_runs, "seed_hosts", lambda *_: hosts)
    monkeypatch.setattr(real_time_runs, "time", SimpleNamespace(time=lambda: next(clock)))
    runner = real_time_runs.RealTimeRuns(jobs.run_seed, Store(tmp_path))

    results = [*runner.results(lambda: Attempt(1, SCENARIO), 0, budget_from(100.0, 100.0), None)]

    assert (results, runner.cut_off, closed) == ([], 1, [True])
    assert 200 < next(clock) < 210


@pytest.mark.parametrize(
    ("failure", "unfinished", "cut_off"), [("", [], 1), ("it did not start", [0], 0)]
)
def test_a_long_first_seed_is_cut_off_like_any_other_once_another_is_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failure: str, unfinished: list, cut_off: int
) -> None:
    """It does not make the search unknown then. A seed that did not start is not over."""
    attempts = [Attempt(0, SCENARIO), Attempt(1, SCENARIO)]
    second = AttemptResult(attempts[1], RunBrief(6, True, "", {}, 0.0), [], {}, failure=failure)
    clock, endings = itertools.count(100.0), iter([[], [second]])
    hosts = SimpleNamespace(running=1, has_room=lambda: True, ended=lambda: next(endings, []))
    hosts.start = hosts.close = lambda *_: None
    hosts.cut_off_first = lambda: ("", "")
    monkeypatch.setattr(real_time_runs, "seed_hosts", lambda *_: hosts)
    monkeypatch.setattr(real_time_runs, "time", SimpleNamespace(time=lambda: next(clock)))
    monkeypatch.setattr(real_time_runs, "stored_unfinished", lambda result, *_: result)
    runner = real_time_runs.RealTimeRuns(jobs.run_seed, Store(tmp_path))
    decide = iter([*attempts, None]).__next__

    over, *late = runner.results(decide, 0, budget_from(100.0, 100.0), None)

    assert over is second
    assert ([one.attempt.number for one in late], runner.cut_off) == (unfinished, cut_off)


def test_an_unknown_search_says_what_its_other_seeds_showed(found: Any, capsys) -> None:
    """Only the valid seeds count for that."""
    summary, _ = found(True, "unknown", "unknown", True, seeds=3)

    print_summary(summary)

    assert (summary["valid"], summary["passed"]["seeds"]) == ("unknown", 2)
    assert "what the 2 valid seeds showed:" in capsys.readouterr().out


@pytest.mark.parametrize(("budget_s", "limit_s"), [(30, 35), (50, 55), (90, 99), (3600, 3960)])
def test_runs_and_their_cleanup_end_within_a_tenth_or_five_seconds(budget_s, limit_s) -> None:
    """At least a second stays for the report, and time that was spent before counts."""
    budget = budget_from(10.0, budget_s, spent_s=10.0)

    assert budget_s <= budget.cut_s + budget.cleanup_s <= limit_s - 1
    assert budget.first_end_s == max(budget_s, 40)
