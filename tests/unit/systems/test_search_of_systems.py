"""A search runs a system with one seed after the other, and keeps the runs that did not pass."""

from __future__ import annotations

import re
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest
from named_checkers import with_traits

from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.run.executor import idle_share
from reprise.commands.campaign.search import job
from reprise.commands.campaign.search.budget import besides_load_s, budget_from, left_for_load_s
from reprise.commands.campaign.search.many_seeds import SearchState
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.search.sources.fault_rounds import ROUNDS_MAX
from reprise.commands.cli import main
from reprise.commands.cli.output import cause_lines, print_summary
from reprise.harness.checkers.acceptance import MASKED
from reprise.harness.checkers.run.episode_effects import EpisodeFacts
from reprise.harness.checkers.run.shared_data import DISTURBED
from reprise.harness.checkers.signature import Cause
from reprise.harness.errors import RunFailed
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.cause_groups import group_of_one
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store
from reprise.nemesis.episodes.listed_faults import effect_of

SCENARIO = Scenario(workload="set", system="redis", world="local", seed=5)
ALL_FAULTS = {
    "kills": 1,
    "power_losses": 1,
    "faults": {"pause": 1, "cut": 1},
    "faults_struck": {"kill": 1, "power": 1, "pause": 1, "cut": 1},
}
SHARED = {"valid": False, "facts": {DISTURBED: ["register", "set"]}}
CALM = {"valid": True, "facts": {"faults": {"heal": 1}}}


def cut_off(valid: Any = "unknown", waited_s: float = 0.0, **more: Any) -> dict[str, Any]:
    """The results of a run that was cut off."""
    checkers = with_traits({"budget": {"valid": "unknown"}, "set": {"valid": valid}})
    return {"valid": valid, "checkers": checkers, "facts": {"waited_s": waited_s}, **more}


@pytest.fixture
def found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A function that searches a system whose runs end with these verdicts; None: it did
    not start. A dict has the fields of its results, and a function gets the scenario.
    """

    def searched(*verdicts: Any, **options: Any) -> tuple[Summary, list[int]]:
        left = list(verdicts)

        def run(scenario: Scenario, store: Store, start_time: str, **_: Any) -> Summary:
            if (valid := left.pop(0)) is None:
                raise RunFailed("it did not start")
            if valid == "Ctrl-C":
                raise KeyboardInterrupt
            valid = valid(scenario) if callable(valid) else valid
            folder = store.create("set", start_time)
            folder.write_scenario("")
            (folder.path / "seed").write_text(str(scenario.seed))
            fields = valid if isinstance(valid, dict) else {"valid": valid}
            is_unknown = fields["valid"] == "unknown"
            evidence = [{"checker": "set", "what": "no read"}] if is_unknown else []
            verdict = {"valid": fields["valid"], "evidence": evidence}
            results = {**verdict, "checkers": {"set": verdict}, "seed": scenario.seed}
            results |= {"facts": ALL_FAULTS, "first_start_ns": 10**9 // 2, **fields}
            folder.write_results(RunResult.from_json(results))
            return Summary.from_json({**results, "run": str(folder.path)})

        monkeypatch.setattr(job, "run_seed", run)
        usual = {
            "seeds": len(verdicts),
            "budget_s": None,
            "stop_at_first": True,
            "jobs": 1,
            **options,
        }
        summary = job.run_seeds(
            usual.pop("scenario", SCENARIO),
            Store(tmp_path),
            "20260102T030405.678Z",
            progress=lambda *_: None,
            **usual,
        )
        kept = [int(path.read_text()) for path in tmp_path.glob("set/*/seed")]
        return summary, sorted(kept)

    return searched


def test_a_search_ends_with_the_first_failure(found: Any) -> None:
    """The run that failed is kept and shown; an unknown one proved nothing, and is kept as well."""
    summary, kept = found(True, "unknown", "unknown", True, False, True)

    assert (summary.valid, summary.seed, summary.seeds) == (False, 8, 4)
    assert (summary.seeds_not_valid, summary.seeds_unknown) == ([6, 8], 1)
    assert kept == [6, 6, 7, 8]


def test_a_search_can_go_on(found: Any) -> None:
    """The first failure is shown; the newest run that passed is kept too."""
    summary, kept = found(False, True, False, True, stop_at_first=False)

    assert (summary.seed, summary.seeds, kept) == (5, 4, [5, 7, 8])


def test_an_interrupted_search_continues_with_the_next_seed(found: Any) -> None:
    """What was found before the interruption counts, and a search that was over is
    not continued.
    """
    seeds: list[RunRecord] = []
    memory = SearchState(seeds, 3.0, lambda record, _: seeds.append(record))
    how = {"stop_at_first": False, "memory": memory, "seeds": None}
    summary, kept = found("unknown", "unknown", True, "Ctrl-C", **how)
    assert (summary.interrupted, summary.seeds, kept) == (True, 2, [5, 5, 6])

    summary, kept = found(True, False, "Ctrl-C", **how)
    assert (summary.seed, summary.seeds, summary.seeds_not_valid) == (8, 4, [5, 8])
    assert (summary.wall_s >= 3.0, kept) == (True, [5, 5, 7, 8])

    for over in ({"stop_at_first": True}, {"budget_s": 3.0}):
        summary, _ = found(**{**how, **over})
        assert (summary.interrupted, summary.seeds) == (False, 4)


@pytest.mark.parametrize("verdicts", [(None, True), (True, None, True), ("unknown", None)])
def test_any_run_that_does_not_start_ends_the_search(found: Any, verdicts: tuple) -> None:
    """A later seed may have drawn a setting with which the program cannot start."""
    with pytest.raises(job.DidNotStart, match=r"it did not start\n.* 1 not started") as raised:
        found(*verdicts)

    summary = raised.value.summary
    assert (summary.valid, summary.runs["begun"]) == ("unknown", verdicts.index(None) + 1)


def test_a_failure_is_not_hidden_by_a_later_run_that_does_not_start(found: Any) -> None:
    """Both are counted."""
    summary, _ = found(False, None, True, stop_at_first=False)

    assert (summary.valid, summary.runs["invalid"], summary.runs["not_started"]) == (False, 1, 1)


def test_the_runs_of_a_search_add_up(found: Any, capsys) -> None:
    """Of those that are set aside, the first of each kind is kept and named."""
    summary, kept = found("unknown", True, "unknown", True, cut_off(), cut_off(), seeds=4)

    print_summary(summary)

    counts = {"begun": 6, "valid": 2, "invalid": 0, "unknown": 2, "not_started": 0, "cut_off": 2}
    assert (summary.valid, summary.seeds, summary.runs, kept) == (True, 2, counts, [5, 6, 7])
    printed = capsys.readouterr().out
    assert "6 runs in all: 2 valid, 2 unknown, 2 cut off. These do not count as seeds:" in printed
    assert "cut off by the end of the search" in printed
    assert [printed.count(f"kept: {group['run']}\n") for group in summary.set_aside] == [1, 1]


@pytest.mark.parametrize(
    ("last", "valid"),
    [
        (cut_off(waited_s=9.9), True),
        (cut_off(waited_s=10.0), "unknown"),
        (cut_off(waited_s=19.0, first_start_ns=2 * 10**9), True),
        (cut_off(waited_s=10.0, first_start_ns=0), "unknown"),
        (cut_off(valid=False), False),
    ],
)
def test_a_run_that_is_cut_off_is_harmless_unless_it_was_stuck_or_wrong(found, last, valid) -> None:
    """One is enough among two hundred valid seeds."""
    earlier = [RunRecord(5 + number, True, "", {}, 0.0, run="gone") for number in range(200)]
    memory = SearchState(earlier, 0.0, lambda *_: None)

    summary, _ = found(True, last, seeds=202, memory=memory)

    assert (summary.valid, summary.cut_off) == (valid, int(valid is True))


def test_a_search_is_unknown_if_no_run_with_faults_has_ended(found: Any) -> None:
    """The healing with which every run ends is no fault."""
    summary, _ = found(CALM, cut_off(), CALM, *[CALM] * ROUNDS_MAX, seeds=3)

    assert summary.valid == "unknown"
    assert "no run with faults has ended" in summary.evidence[0]["what"]


def test_a_search_that_lacks_a_kind_of_fault_is_unknown(found: Any) -> None:
    """Neither its seed nor its fault rounds have brought the others."""
    lacking = {"valid": True, "facts": {"faults_struck": {"kill": 1, "cut": 1}}}

    summary, _ = found(*[lacking] * (1 + ROUNDS_MAX), seeds=1)

    assert (summary.valid, summary.is_too_short) == ("unknown", True)
    assert re.fullmatch(
        r"no run with these faults has passed: power, pause; search longer \(--budget \d+m\)",
        summary.evidence[0]["what"],
    )
    assert found(True)[0].thin == {}


def test_a_fault_round_brings_what_the_seeds_lack(found: Any) -> None:
    """What more time would mend stands first among the gaps of the pass."""
    fired = [{"kill": 1, "cut": 1}, {"power": 1, "pause": 1}]
    runs = [{"valid": True, "facts": {"faults_struck": kinds}} for kinds in fired]

    summary, _ = found(*runs, seeds=1)

    assert (summary.valid, summary.seeds, summary.thin) == (True, 1, {})
    assert summary.never[: len(summary.never_yet)] == summary.never_yet
    assert not any("upgraded" in words for words in summary.never_yet)


@pytest.mark.parametrize("checker", ["harness", "disks"])
def test_a_second_try_hides_no_error_of_the_client_or_the_setup(found: Any, checker: str) -> None:
    """A busy machine does not explain it."""
    error = {"valid": "unknown", "checkers": with_traits({checker: {"valid": "unknown"}})}

    summary, _ = found(error, True, seeds=1)

    assert (summary.valid, summary.runs["begun"]) == ("unknown", 1)


def test_what_needs_the_simulation_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    """The message names the options."""
    assert main(["search", "set", "--system", "redis", "--wide"]) == 254
    assert "work in simulation, and not with --system" in capsys.readouterr().err


def test_a_seed_that_is_unknown_runs_once_more(found: Any) -> None:
    """The second verdict counts, and the first run that was replaced is kept too."""
    summary, kept = found("unknown", True, "unknown", False, seeds=2)

    assert (summary.valid, summary.seeds, summary.seeds_unknown) == (False, 2, 0)
    assert (summary.seed, kept) == (6, [5, 5, 6])


def test_a_seed_stays_unknown_if_its_second_run_is_cut_off(found: Any) -> None:
    """Both runs are kept."""
    summary, kept = found(True, "unknown", cut_off(), seeds=2)

    assert (summary.valid, summary.cut_off, kept) == ("unknown", 1, [5, 6, 6])


def test_a_load_ends_early_enough_for_its_run_to_be_judged() -> None:
    """But a short load is not made shorter for that, and none for one run that ended slowly."""
    assert [left_for_load_s(left_s, [6, 40]) for left_s in (56, 20, 15, 9)] == [44, 8, 6, 3]


def test_episodes_beyond_the_time_limit_do_not_make_a_run_seem_slow_to_end() -> None:
    """The search would begin no run in the last half of a minute."""
    ran = Scenario(workload="set", time_limit_s=10)
    episode = Operation(time_ns=0, process=NEMESIS, type="info", f="episode", value={})
    history = [
        msgspec.structs.replace(episode, time_ns=at_s * 10**9, value=value)
        for at_s, value in [(1, {}), (33, {"counts": {}}), (34, {}), (37, {"counts": {}})]
    ]
    facts = EpisodeFacts(effect_of).check(SimpleNamespace(history=history)).facts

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
        RunRecord(5 + number, True, "", {}, 0.0, run=str(tmp_path / "gone"))
        for number in range(passed - 1)
    ]
    memory = SearchState(earlier, 0.0, lambda *_: None)

    summary, _ = found("unknown", "unknown", True, seeds=passed + 1, memory=memory)

    assert (summary.valid, summary.seeds, summary.seeds_unknown) == (valid, passed + 1, 1)
    assert [line.strip() for line in cause_lines(summary.causes)] == [
        f"1  unknown (set); first seed {passed + 4}",
        "no read",
        f"kept: {summary.causes[0]['run']}",
    ]


def test_many_failures_do_not_hide_the_causes_of_unknown_seeds() -> None:
    """Each verdict has its own limit of lines."""
    causes = [group_of_one(Cause("set", f"lost {number}"), 0, "") for number in range(12)]
    causes.append(group_of_one(Cause("stimuli", "unknown"), 0, "", valid="unknown"))
    groups = [msgspec.to_builtins(group) for group in causes]

    lines = cause_lines(Summary(causes=groups).causes)

    assert "unknown (stimuli)" in lines[-2]
    assert lines[-1].strip() == "and 2 more causes"


def test_seeds_that_were_cut_off_are_not_run_after_an_interruption(found: Any) -> None:
    """The search continues behind the last seed that has a verdict."""
    seeds: list[RunRecord] = []
    memory = SearchState(seeds, 0.0, lambda record, _: seeds.append(record))

    found(True, cut_off(), True, "Ctrl-C", memory=memory, seeds=None)
    found(True, "Ctrl-C", memory=memory, seeds=None)

    assert [record.seed for record in seeds if not record.state] == [5, 7, 8]


def test_a_search_that_is_interrupted_while_it_deletes_a_run_shows_the_next(
    found: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A run that passed is deleted only after the next one is recorded, also for a night."""
    seeds: list[RunRecord] = []

    def interrupted(path: str, **_: Any) -> None:
        Path(path, "scenario.toml").unlink()
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr("shutil.rmtree", interrupted)
        summary, _ = found(
            True, True, memory=SearchState((), 0.0, lambda record, _: seeds.append(record))
        )

    assert (summary.interrupted, summary.seed, seeds[-1].run) == (True, 6, summary.run)


def test_an_unknown_search_says_what_its_other_seeds_showed(found: Any, capsys) -> None:
    """Only the valid seeds count for that."""
    summary, _ = found(True, "unknown", "unknown", True, seeds=3)

    print_summary(summary)

    assert (summary.valid, summary.passed.seeds) == ("unknown", 2)
    assert "what the 2 valid seeds showed:" in capsys.readouterr().out


@pytest.mark.parametrize(("budget_s", "limit_s"), [(30, 35), (50, 55), (90, 99), (3600, 3960)])
def test_runs_and_their_cleanup_end_within_a_tenth_or_five_seconds(budget_s, limit_s) -> None:
    """At least a second stays for the report, and time that was spent before counts."""
    budget = budget_from(10.0, budget_s, spent_s=10.0)

    assert budget_s <= budget.cut_s + budget.cleanup_s <= limit_s - 1
    assert budget.first_end_s == max(budget_s, 40)


def test_the_short_first_seed_alone_is_no_pass_for_the_workloads_that_it_left_out(found) -> None:
    """One further seed has them all."""
    single = msgspec.structs.replace(SCENARIO, nodes=1)
    how = {"scenario": single, "mode": SearchMode(profiles=True, workloads=("register+set",))}

    alone, _ = found(True, *[cut_off()] * 9, **how)
    both, _ = found(True, True, *[cut_off()] * 8, **how)

    assert (alone.valid, both.valid) == ("unknown", True)
    assert "no seed of register has ended" in alone.evidence[0]["what"]


def test_a_night_needs_a_valid_seed_of_each_workload(found) -> None:
    """Seeds from before an interruption count."""
    mode = SearchMode(workloads=("set", "jobs"), needs_all_guarantees=True)
    earlier = SearchState([RunRecord(5, True, "", ALL_FAULTS, 0.0)], 0.0, lambda *_: None)

    assert found(True, mode=mode)[0].valid == "unknown"
    assert found(True, True, mode=mode)[0].valid is True
    assert found(True, seeds=2, mode=mode, memory=earlier)[0].valid is True


def test_no_workload_makes_up_for_one_that_an_accepted_cause_always_stops(found) -> None:
    """Its data was never read back."""
    masked = {"valid": "unknown", "checkers": {MASKED: {"valid": "unknown"}}}

    summary, _ = found(True, masked, mode=SearchMode(workloads=("set", "jobs")))

    assert summary.valid == "unknown"
    assert "stopped by an accepted cause" in summary.evidence[0]["what"]


def test_a_seed_at_full_speed_does_not_make_up_for_them(found) -> None:
    """It too has only one workload."""
    single = msgspec.structs.replace(SCENARIO, nodes=1)
    mode = SearchMode(profiles=True, workloads=("counter+register+set",))

    def passes_at_full_speed(scenario: Scenario) -> Any:
        return scenario.kind == "full speed" or cut_off()

    runs = [True, *[passes_at_full_speed] * 4, *[cut_off()] * 5]

    summary, _ = found(*runs, scenario=single, mode=mode)

    assert (summary.valid, summary.seeds) == ("unknown", 2)


@pytest.mark.parametrize(
    ("runs", "valid"),
    [((SHARED, True), "unknown"), ((SHARED, True, True), True), (("unknown", True, True), True)],
)
def test_workloads_that_were_invalid_in_a_trial_must_pass_alone(found, runs, valid) -> None:
    """A trial that proved nothing is made once more."""
    system = str(Path(__file__).parents[2] / "support/elusive/system.py")
    own = msgspec.structs.replace(SCENARIO, system=system, nodes=1)
    seeds = runs.count(True) - runs.count("unknown")

    summary, _ = found(
        *runs, scenario=own, seeds=seeds, mode=SearchMode(workloads=("register+set",))
    )

    assert (summary.valid, summary.runs["begun"]) == (valid, len(runs))
