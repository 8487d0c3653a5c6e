"""A search loses nothing, whatever its runs find and whenever they end.

Loop, recorder, verdict, store and output are the real ones. A script stands in for the runs, the
workers and the clock.
"""

from __future__ import annotations

import errno
import json
import signal
from contextlib import redirect_stdout
from io import StringIO
from math import inf
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.executor import CallEnd, Executor
from reprise.commands.campaign.run.full_disk import DiskFull
from reprise.commands.campaign.run.worker_process import WorkerDied
from reprise.commands.campaign.search import job, loop, many_seeds, runner
from reprise.commands.campaign.search.attempt_result import result_of
from reprise.commands.campaign.search.determinism_check import NotDeterministic
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.cli import search as command
from reprise.harness.checkers.run.shared_data import DISTURBED
from reprise.harness.checkers.run.unused_disks import NEEDS_CONTROL
from reprise.harness.errors import RunFailed
from reprise.harness.records.cause_groups import signatures_in
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store, open_run

OWN = str(Path(__file__).parents[2] / "support/elusive/system.py")
SUBJECTS = {
    "reference": {},
    "simulated": {"system": "redis"},
    "real": {"system": "redis", "world": "local"},
    "joint": {"system": OWN, "world": "local"},
    "joint simulated": {"system": OWN},
}
UNKNOWN_BY = {"idle": "stimuli", "blocked": "harness"}


class Run(NamedTuple):
    """A run `ends` as valid, idle, blocked, invalid, shared (invalid, with shared data shown),
    not started, lost (its worker has crashed), killed (its worker), full (the disk) or differs
    (invalid, and its second run is another).
    """

    ends: str = "valid"
    takes_s: float = 1.0
    anomalies: tuple[str, ...] = ("lost",)
    is_cut_off: bool = False
    needs_control: bool = False

    def results(self, scenario: Scenario) -> RunResult:
        valid, checkers, evidence = True, {}, []
        if self.is_cut_off:
            valid, checkers["budget"] = "unknown", {"valid": "unknown", "evidence": []}
        if self.ends in UNKNOWN_BY:
            valid, checkers[UNKNOWN_BY[self.ends]] = "unknown", {"valid": "unknown", "evidence": []}
        if self.ends in ("invalid", "shared", "differs"):
            about = {"checker": "set", "workload": "set"}
            evidence = [
                {**about, "invariant": anomaly, "what": anomaly} for anomaly in self.anomalies
            ]
            valid, checkers["set"] = False, {"valid": False, "evidence": evidence}
        fired = dict.fromkeys(("kill", "power", "pause", "cut"), 1)
        facts = {"faults_struck": fired, DISTURBED: ["set"] if self.ends == "shared" else []}
        facts |= {NEEDS_CONTROL: 1} if self.needs_control else {}
        about = {"seed": scenario.seed, "fingerprint": self.ends if scenario.simulated else ""}
        return RunResult.from_json(
            {"valid": valid, "checkers": checkers, "evidence": evidence, "facts": facts, **about}
        )


class Script(Executor):
    """Workers and clock for `runs`, in the order of their starts; further runs are valid."""

    def __init__(self, runs, store: Store, jobs: int, interrupt_s: float) -> None:
        super().__init__(jobs)
        self._under_way = {}
        self._runs, self._interrupt_s, self.store = iter(runs), interrupt_s, store
        self.now_s, self.begun, self.started, self.said, self.confirmed = 0.0, 0, [], [], []
        self.judged, self.findings = {}, []
        self.summary = self.error = None

    def start(self, task, call) -> None:
        is_run = isinstance(call.args[0], runner.AttemptOrder)
        self.started += [task.attempt.number] if is_run else []
        run = next(self._runs, Run()) if is_run else Run("again", 0.5)
        self.running[call], self._under_way[call] = task, (run, self.now_s)

    def wait(self):
        self.require_announcements()
        self.now_s += 1
        if self.now_s == self._interrupt_s:
            signal.raise_signal(signal.SIGTERM)
        return self._ended(self.now_s)

    def stop(self, wait_s):
        outcomes = self._ended(self.now_s + wait_s)
        while self.running:
            call, task = self.running.popitem()
            run, _ = self._under_way[call]
            self.begun += run.ends != "again"
            outcomes.append(CallEnd(task, error=OutOfTime()))
        return outcomes

    def _ended(self, until_s):
        outcomes, now_s = [], self.now_s
        for call, task in [*self.running.items()]:
            run, began_s = self._under_way[call]
            if began_s + run.takes_s <= until_s:
                del self.running[call]
                self.now_s, self._run = began_s, run
                try:
                    if run.ends in ("lost", "killed"):
                        self.begun += 1
                        died = WorkerDied("a worker died")
                        died.exit_code = -(signal.SIGSEGV if run.ends == "lost" else signal.SIGKILL)
                        outcomes.append(CallEnd(task, error=died))
                    else:
                        outcomes.append(CallEnd(task, call()))
                except (NotDeterministic, DiskFull) as error:
                    outcomes.append(CallEnd(task, error=error))
        self.now_s = now_s
        return outcomes

    def run(self, order):
        attempt, run = order.attempt, self._run
        self.begun += 1
        self.now_s += run.takes_s
        if run.ends == "full":
            raise OSError(errno.ENOSPC, "No space left on device")
        if run.ends == "not started":
            raise RunFailed("it did not start")
        results = self.judged[attempt.number, attempt.is_second_try] = run.results(attempt.scenario)
        # To read foreign values explains too many values, but not too few.
        lacks_values = bool({"lost", "stale"} & {*run.anomalies})
        is_excused = attempt.is_trial and run.ends == "shared" and not lacks_values
        if run.ends not in ("valid", "idle") and not is_excused:
            self.findings.append(results)
        is_stored = attempt.scenario.system in ("redis", OWN) or run.is_cut_off
        return result_of(attempt, results, self.keep(attempt) if is_stored else "")

    def keep(self, attempt):
        return self._write(self.judged[attempt.number, attempt.is_second_try])

    def keep_unchecked(self, result):
        return self._write(Run(is_cut_off=True).results(result.attempt.scenario))

    def _write(self, results):
        folder = self.store.create("set", "now")
        folder.write_scenario("")
        folder.write_results(results)
        return str(folder.path)

    def confirm(self, failure, _until_s):
        assert open_run(Path(failure.record.run)).read_results().valid is False
        self.confirmed.append(failure.record.seed)
        if failure.record.fingerprint == "differs":
            raise NotDeterministic("its second run differs")

    def require_announcements(self):
        """Fail unless each failure so far was announced, with a run that is still stored."""
        for cause in {
            c for finding in self.findings if not finding.valid for c in cause_texts(finding)
        }:
            runs = [line.rpartition("kept: ")[2] for line in self.said if cause in line]
            if not runs or not all(cause in causes_at(run) for run in runs):
                pytest.fail(f"{cause} was not announced")  # the loop would catch an assertion


def cause_texts(found):
    return [signature.stored for signature in signatures_in(found)]


def causes_at(run: str) -> list[str]:
    return cause_texts(open_run(Path(run)).read_results())


def searched(folder, subject, runs, *, jobs=2, interrupt_s=inf, **options) -> Script:
    """Return the script after its search, with the `summary`, `text` and `code`, or the `error`."""
    script = Script(runs, Store(Path(folder)), jobs, interrupt_s)
    clock = SimpleNamespace(time=lambda: script.now_s, monotonic=lambda: script.now_s)
    scenario = Scenario(workload="set", nodes=1, time_limit_s=1.0, **SUBJECTS[subject])
    workloads = ("register+set",) if "joint" in subject else ()
    mode = SearchMode(workloads=workloads, profiles=subject == "simulated")
    options = {"seeds": len(runs), "mode": mode, "jobs": jobs, "say": script.said.append, **options}
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    with pytest.MonkeyPatch.context() as patch:
        for module in (job, loop, many_seeds, runner):
            patch.setattr(module, "time", clock)
        patch.setattr(many_seeds, "executor_for", lambda *_, **__: script)
        patch.setattr(runner.AttemptRunner, "_simulate", script.run)
        patch.setattr(runner.AttemptRunner, "_run_in_real_time", script.run)
        patch.setattr(runner.AttemptRunner, "store_again", script.keep)
        patch.setattr(runner.AttemptRunner, "store_unchecked", script.keep_unchecked)
        patch.setattr(loop, "confirm", script.confirm)
        patch.setattr(loop, "losses_that_matter", lambda *_: "")
        patch.setattr("reprise.reports.loading.write_report", lambda _: None)
        try:
            found = job.run_seeds(scenario, script.store, "now", progress=job.ignore, **options)
        except job.DidNotStart as error:
            found = error.summary
        except (WorkerDied, DiskFull, KeyboardInterrupt) as error:
            script.error = error
            return script
        finally:
            signal.signal(signal.SIGTERM, before)
        with redirect_stdout(StringIO()) as output:
            request = SimpleNamespace(json=True, quiet=False, verbose=False, accept=None)
            script.code = command._conclude(found, request)
    script.text, _, data = output.getvalue().rstrip().rpartition("\n")
    script.summary = job.Summary.from_json(json.loads(data))
    return script


RUNS = st.builds(
    Run,
    st.sampled_from(
        [
            *["valid", "idle", "invalid"] * 3,
            *["blocked", "shared", "differs", "not started", "lost", "killed"],
        ]
    ),
    st.sampled_from([1.0, 1.0, 2.0, 3.0, 7.0, 15.0, 50.0]),
    st.lists(st.sampled_from(["lost", "stale", "twice", "torn"]), min_size=1, unique=True),
    st.sampled_from([False, False, False, True]),
    st.just(False),
)


@pytest.mark.slow
@settings(max_examples=300)
@given(
    subject=st.sampled_from([*SUBJECTS]),
    runs=st.lists(RUNS, min_size=1, max_size=10),
    options=st.fixed_dictionaries(
        {
            "jobs": st.integers(1, 4),
            "stop_at_first": st.booleans(),
            "budget_s": st.none() | st.integers(1, 40),
            "interrupt_s": st.just(inf) | st.integers(1, 12),
        }
    ),
)
def test_nothing_that_a_run_has_found_is_lost(subject, runs, options) -> None:
    """Each of its causes stands in text and JSON with a kept run, and the search does not pass."""
    with TemporaryDirectory() as folder:
        script = searched(folder, subject, runs, **options)

        script.require_announcements()
        summary = script.summary
        if summary is None or not summary.run:
            assert not script.findings
            assert summary is None or script.code != 0
            return
        assert (summary.valid is False) == any(
            finding.valid is False for finding in script.findings
        )
        assert summary.valid is not True or not script.findings
        kept = {group["cause"]: group["run"] for group in summary.causes}
        for cause in {cause for finding in script.findings for cause in cause_texts(finding)} | {
            *kept
        }:
            assert cause in causes_at(kept[cause]) or cause == "budget: unknown"
            assert cause.removesuffix(": unknown") in script.text
            assert f"{kept[cause]}\n" in script.text or kept[cause] == summary.run
        word, code = {True: ("VALID", 0), False: ("INVALID", 1)}.get(summary.valid, ("UNKNOWN", 2))
        assert (script.text.split()[0], script.code) == (word, 130 if summary.interrupted else code)
        assert script.store.latest().read_results().search.valid == summary.valid
        assert summary.runs["begun"] == script.begun
        assert summary.error == "" or summary.error.startswith(("a worker died", "its second run"))
        tries_max = 3 if any(run.ends == "killed" for run in runs) else 2
        assert max(map(script.started.count, script.started)) <= tries_max


def others(script: Script) -> list[tuple[str, int]]:
    return [(group["why"], group["seed"]) for group in script.summary.set_aside]


def test_the_first_failing_seed_is_shown_although_a_later_one_was_announced_first(tmp_path) -> None:
    """No further seed begins meanwhile, and both are confirmed."""
    runs = [Run("invalid", 50, ("stale",)), Run("invalid"), Run()]

    script = searched(tmp_path, "reference", runs)

    assert [line.split()[1] for line in script.said] == ["1", "0"]
    assert (script.summary.seed, script.summary.seeds, others(script)) == (0, 1, [("late", 1)])
    assert (script.started, script.confirmed, script.summary.confirmed) == ([0, 1], [0, 1], True)


def test_a_search_that_goes_on_confirms_each_cause_once(tmp_path) -> None:
    """At the end of its budget there would be no time for that."""
    runs = [Run("invalid"), Run("invalid"), Run("invalid", anomalies=("lost", "stale"))]

    script = searched(tmp_path, "reference", runs, stop_at_first=False, seeds=None, budget_s=8)

    stored = [run.read_results() for run in script.store.runs()]
    assert (
        script.confirmed
        == sorted(results.seed for results in stored if not results.valid)
        == [0, 2]
    )


@pytest.mark.parametrize(
    ("runs", "error", "confirmed"),
    [
        ([Run("lost", 2), Run("invalid")], "a worker died while it ran seed 0", True),
        ([Run("differs")], "its second run differs", False),
    ],
)
def test_an_error_is_printed_beside_a_failure(tmp_path, runs, error, confirmed) -> None:
    """The exit code is that of the failure."""
    script = searched(tmp_path, "reference", runs)

    assert (script.code, script.summary.confirmed) == (1, confirmed)
    assert f"error:     {error}" in script.text


@pytest.mark.parametrize("subject", ["reference", "simulated", "real"])
@pytest.mark.parametrize(("loss", "why"), [("killed", "was killed"), ("full", "disk was full")])
def test_a_seed_that_the_machine_has_ended_is_tried_again(tmp_path, subject, loss, why) -> None:
    """The search goes on, and its account names the loss."""
    script = searched(tmp_path, subject, [Run(), Run(loss), Run()], jobs=1)

    assert (script.started, script.code, script.summary.seeds) == ([0, 1, 1, 2], 0, 3)
    assert others(script) == [("replaced", 1)]
    assert why in script.text


def test_a_seed_whose_worker_is_killed_twice_is_an_error(tmp_path) -> None:
    """It may be what uses up the memory."""
    script = searched(tmp_path, "real", [Run(), Run("killed"), Run("killed")], jobs=1)

    assert isinstance(script.error, WorkerDied)


def test_a_lost_worker_among_valid_seeds_is_an_error(tmp_path) -> None:
    """The program may have killed it."""
    assert isinstance(searched(tmp_path, "real", [Run(), Run("lost")]).error, WorkerDied)


@pytest.mark.parametrize(
    ("run", "valid"),
    [
        (Run("idle"), True),
        (Run("blocked"), "unknown"),
        (Run("blocked", is_cut_off=True), "unknown"),
    ],
)
def test_no_number_of_seeds_makes_up_for_a_reason_that_the_program_gave(tmp_path, run, valid):
    """They do for one in which too little happened."""
    assert searched(tmp_path, "reference", [run], seeds=100).summary.valid == valid


def test_a_failure_behind_a_seed_that_ran_out_of_time_is_reported(tmp_path) -> None:
    """Seeds count in order, so the slow seed would otherwise hide it. It is counted too."""
    runs = [Run(), Run(takes_s=inf), Run(), Run("invalid")]

    script = searched(tmp_path, "reference", runs, budget_s=10)

    assert (script.code, script.summary.seeds, others(script)) == (1, 3, [("unchecked", 1)])


def test_the_results_of_a_system_do_not_wait_long_for_a_slow_seed(tmp_path) -> None:
    """The first seed never ends; far more than were started with it get their turn."""
    runs = [Run(takes_s=inf), *[Run()] * 20, Run("invalid")]

    # With a list of faults, its last entries would wait for the one that the first seed has.
    script = searched(tmp_path, "simulated", runs, mode=SearchMode())

    assert (script.summary.seeds, others(script)) == (21, [("unchecked", 0)])


def test_the_next_seed_is_planned_with_the_result_of_the_one_that_has_ended(tmp_path, monkeypatch):
    """Or what that one has left of the list of faults would lose its place to a random seed."""
    planned, known, next_attempt = [], [], Planner.next_attempt

    def plan(planner, *arguments):
        attempt = next_attempt(planner, *arguments)
        planned.extend([len(known)] if attempt else [])
        return attempt

    monkeypatch.setattr(Planner, "next_attempt", plan)
    monkeypatch.setattr(Planner, "learn_from_seed", lambda _, result: known.append(result) or ())

    searched(tmp_path, "real", [Run()] * 3, jobs=1)

    assert planned[:3] == [0, 1, 2]


def test_runs_that_outlast_the_budget_are_cut_off_and_counted(tmp_path) -> None:
    """A run that hangs must not pass in silence."""
    script = searched(tmp_path, "real", [Run(), Run(takes_s=inf)], budget_s=100)

    assert others(script) == [("unchecked", 1)]
    assert 100 < script.now_s < 103


def test_a_seed_that_passes_just_after_the_budget_gets_its_disk_control(tmp_path) -> None:
    """Without it, a store whose seeds take most of the budget could never pass."""
    runs = [Run(takes_s=102, needs_control=True), Run(takes_s=10)]
    options = {"seeds": 1, "budget_s": 100, "mode": SearchMode()}

    script = searched(tmp_path, "joint", runs, **options)

    assert (len(script.started), script.code) == (2, 0)


@pytest.mark.parametrize(("is_cut_off", "end_s"), [(False, 20), (True, 30)])
def test_a_long_first_seed_is_cut_off_like_any_other_once_another_is_over(
    tmp_path, is_cut_off, end_s
) -> None:
    """Until then it has more time. A seed that was cut off is not over."""
    script = searched(tmp_path, "real", [Run(takes_s=inf), Run(is_cut_off=is_cut_off)], budget_s=20)

    assert script.summary.runs["begun"] == 2
    assert end_s < script.now_s < end_s + 2


@pytest.mark.parametrize("subject", ["real", "simulated"])
@pytest.mark.parametrize(
    ("run", "tries"), [(Run("idle"), 2), (Run("idle", 60), 1), (Run("blocked"), 1)]
)
def test_a_second_try_needs_time_and_a_run_in_which_too_little_happened(
    tmp_path, subject, run, tries
) -> None:
    """Without one the seed stays unknown."""
    script = searched(tmp_path, subject, [run], budget_s=100)

    assert (len(script.started), script.summary.seeds_unknown) == (tries, 2 - tries)


def test_a_trial_whose_second_try_is_cut_off_leaves_the_search_unknown(tmp_path) -> None:
    """Only the try that was judged decides which workloads run alone."""
    script = searched(tmp_path, "joint", [Run("idle"), Run(takes_s=inf)], budget_s=2)

    assert (script.code, others(script)) == (2, [("trial", 0)])
