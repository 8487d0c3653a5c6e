"""The memory of a plan in the store, and the causes in all that a night writes."""

from __future__ import annotations

import json
import shutil
import subprocess
import xml.etree.ElementTree as ET
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from named_checkers import with_traits

from reprise.commands.campaign.judge.run_record import record_of
from reprise.commands.campaign.nightly import observer
from reprise.commands.campaign.nightly.observer import causes_in
from reprise.commands.campaign.nightly.project import inputs_of
from reprise.commands.campaign.nightly.pruning import prune
from reprise.commands.campaign.nightly.reproducers import (
    for_today,
    with_later_findings,
)
from reprise.commands.cli import main
from reprise.harness.checkers.run.crash_facts import has_fired_alike
from reprise.harness.checkers.signature import Cause
from reprise.harness.errors import UserMistake
from reprise.harness.records.night_evidence import Commit, Observation, SeenCause, TestedProgram
from reprise.harness.records.night_folder import open_night
from reprise.harness.records.night_memory import (
    OWN_RUNS,
    observation_file,
    read_memory,
    restore_reproducers,
    save_memory,
)
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.records.night_progress import EntryDone
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.harness.store import RunFolder, Store
from reprise.reports.night_page import write_pages
from reprise.reports.site.server import make_app
from tests.unit.reports.test_night_pages import done, step

HOSTILE = '<script>alert("x")</script> ]]> & \x1b[2J\x00'
PLAN = NightPlan(name="plan", text="", steps=(step("db"),))
TORN = SeenCause(cause=Cause("errors", "torn"), world="sim")


def begin_night(store, day, *seen):
    """A night whose entry has `seen` causes, and has not ended."""
    text = f'# {day}\n[[entries]]\nname = "db"\nrun = "set"\n'
    night = open_night(store, "plan", text, 100, f"2026010{day}T000000Z")
    commit = Commit("c0ffee1" * 5, HOSTILE, is_dirty=True)
    observation = Observation(
        entry="db", commit=commit, program=TestedProgram({"db": "1"}), seen=seen
    )
    observation_file(night.step(0), OWN_RUNS).write_bytes(msgspec.json.encode(observation))
    return night


def whole_night(store, day, *seen):
    """The same with a valid run, its pages and its checkpoint."""
    night = begin_night(store, day, *seen)
    with night.writing() as journal:
        journal.write(EntryDone(0, done(store, True)))
    save_memory(store, "plan")
    write_pages(PLAN, night)
    return night


def test_a_cause_of_a_killed_night_fails_the_next_although_its_runs_pass(tmp_path):
    """The killed night has written neither an outcome nor a checkpoint."""
    begin_night(tmp_path, 1, TORN)
    night = whole_night(tmp_path, 2)

    assert json.loads(night.results.read_text())["counts"] == {"failed": 1}
    for file in (night.index, night.summary, night.junit, night.results):
        assert "errors: torn" in file.read_text()
        assert "not seen tonight" in file.read_text()
    assert "(in “db” on an earlier night)</a>" in night.index.read_text()
    assert "c0ffee1 (dirty)" in night.index.read_text()


@pytest.mark.parametrize("folder", ["memory", "nights"])
def test_either_the_memory_or_the_nights_may_be_deleted(tmp_path, folder):
    """That holds also for the finished entries of a night that has not ended."""
    whole_night(tmp_path, 1)
    begin_night(tmp_path, 2, TORN)
    save_memory(tmp_path, "plan", has_ended=False)
    before = read_memory(tmp_path, "plan")
    shutil.rmtree(tmp_path / folder)

    assert read_memory(tmp_path, "plan") == before
    begin_night(tmp_path, 3)
    save_memory(tmp_path, "plan", has_ended=False)
    assert [cause.state for cause in read_memory(tmp_path, "plan").causes] == ["open"]


@pytest.mark.parametrize(
    ("change", "goes_on"),
    [
        ({}, True),
        ({"server": "edited"}, False),
        ({"commit": Commit("another")}, False),
        ({"accept": ["errors: torn"]}, False),
        ({"accepts_all": True}, False),
    ],
)
def test_a_night_is_continued_only_for_what_it_has_tested(tmp_path, change, goes_on):
    """Its finished entries would otherwise pass for a program that they have never run."""
    (tmp_path / "db.py").write_text('COMMAND = ["python3", "server.py"]')

    def opened(time, server="first", accept=(), **fields):
        (tmp_path / "server.py").write_text(server)
        scenario = Scenario(workload="set", system=str(tmp_path / "db.py"), accept=[*accept])
        entry = msgspec.structs.replace(step("db"), scenarios=(scenario,), **fields)
        inputs = inputs_of(NightPlan(name="plan", text="", steps=(entry,)), tmp_path / "store")
        return open_night(tmp_path / "store", "plan", "", 100, time, inputs=inputs).path

    assert (opened("1") == opened("2", **change)) is goes_on


def test_the_open_cause_of_a_renamed_entry_is_not_called_closed(tmp_path):
    """It fails no night, but the summary says that it was never fixed."""
    night = whole_night(tmp_path, 1, TORN)
    write_pages(NightPlan(name="plan", text="", steps=(step("renamed"),)), night)

    assert "1 not fixed, but no longer in the plan" in night.summary.read_text()


def test_the_summary_says_why_an_accepted_cause_is_new(tmp_path):
    """Its first sighting is in an earlier night."""
    whole_night(tmp_path, 1, msgspec.structs.replace(TORN, is_accepted=True))

    assert "It was accepted, but" in whole_night(tmp_path, 2, TORN).summary.read_text()


@pytest.mark.parametrize(("checker", "has_tick"), [("errors", True), ("counter", False)])
def test_a_promise_with_an_accepted_cause_has_no_tick(tmp_path, checker, has_tick):
    """Tonight's run has missed the bug, which is still there."""
    run = Store(tmp_path).create("set", "t")
    run.write_scenario('workload = "set"\n')
    checkers = with_traits({"counter": {"valid": True}})
    run.write_results(
        RunResult.from_json({"valid": True, "checkers": checkers, "facts": {"counter_reads": 9}})
    )
    whole_night(tmp_path, 1, SeenCause(cause=Cause(checker, "rule"), is_accepted=True))
    night = whole_night(tmp_path, 2)

    for file in (night.index, night.summary):
        assert ("reads of the counter matched" in file.read_text()) is has_tick


def test_a_damaged_memory_is_refused(tmp_path):
    """Going on without it could turn a night green."""
    whole_night(tmp_path, 1, TORN)
    (tmp_path / "memory/plan/causes.json").write_text("{")

    with pytest.raises(UserMistake, match=r"causes\.json is damaged.*the next night rebuilds it"):
        read_memory(tmp_path, "plan")


def test_pruning_spares_the_reproducer_of_an_accepted_cause(tmp_path):
    """Its older runs go. A reproducer that somebody has deleted comes back from the memory."""
    for day in range(1, 5):
        run = Store(tmp_path).create("set", str(day))
        run.write_scenario('workload = "set"\n')
        run.write_results(RunResult.from_json({"valid": True}))
        night = whole_night(
            tmp_path, day, msgspec.structs.replace(TORN, run=f"set/{day}", is_accepted=True)
        )

    assert prune(night, 1, 2e9).runs == 2
    shutil.rmtree(run.path)
    shutil.rmtree(tmp_path / "nights")
    restore_reproducers(tmp_path, "plan")
    assert run.results.exists()


@pytest.mark.slow
def test_the_messages_of_a_program_stay_text(tmp_path):
    """On the night's page, in ``serve``, in JUnit and in a terminal."""
    night = whole_night(
        tmp_path, 1, SeenCause(cause=Cause("errors", "L1", message=HOSTILE), what=HOSTILE)
    )
    site = make_app(tmp_path).test_client()

    for page in (night.index.read_text(), site.get("/").text, site.get("/causes/plan").text):
        assert "&lt;script&gt;alert" in page
        assert "<script>alert" not in page
    [case] = ET.parse(night.junit).getroot()[1]
    assert case[0].get("message").startswith('new: <script>alert("x")</script> ]]> &')
    assert "\x1b" not in night.summary.read_text()
    assert site.get("/causes/other").status_code == 404


def test_a_reproducer_gets_the_options_that_the_user_has_changed():
    """What its seed has drawn, or shrinking has made smaller, stays."""
    options = {"sync": "no", "cache": 1, "keys": 1, "drawn": 7}
    stored = Scenario(workload="set", system="/old/db.py", options=options, accept=["old"])
    today = Scenario(workload="bank", system="/new/db.py")

    found = for_today(stored, today, {"sync": "no", "cache": 1, "keys": 9}, {"cache": 2, "keys": 9})

    assert found.options == {"cache": 2, "keys": 1, "drawn": 7}
    assert (found.workload, found.system, found.accept) == ("set", "/new/db.py", [])


def test_a_run_that_misses_the_crash_point_of_its_reproducer_is_not_clean():
    """A power loss at another moment does not make up for it."""
    failed = {"faults_struck": {"power": 1}, "disk_crashes": 1}

    assert has_fired_alike({"faults_struck": {"power": 2}, "disk_crashes": 1}, failed)
    assert not has_fired_alike({"faults_struck": {"power": 2}}, failed)
    assert not has_fired_alike({"faults_struck": {"kill": 1}, "disk_crashes": 1}, failed)


def nightly(folder, head, entry, *options):
    """Run a night of one entry; return its exit code and its results."""
    plan = folder / "plan.toml"
    plan.write_text(f'name = "plan"\n{head}\n[[entries]]\nname = "db"\nbudget = "9m"\n{entry}')
    code = main(["nightly", str(plan), "--store", str(folder / "store"), "--quiet", *options])
    return code, json.loads(max(folder.glob("store/nights/*/*/results.json")).read_text())


@pytest.mark.slow
def test_after_a_failed_build_nothing_is_tested(tmp_path):
    """The night is an error, with the compiler's words and the commit."""
    git = ["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    (tmp_path / "plan.toml").touch()
    for words in (["init"], ["add", "."], ["commit", "-m", "Break it"]):
        subprocess.run([*git, *words], check=True, capture_output=True)

    entry = 'run = "set"\nscenario = { system = "redis" }'
    code, results = nightly(tmp_path, 'build = "ls plan.* && echo no $((6*7)); exit 3"', entry)

    assert (code, results["entries"][0]["runs"]) == (255, [])
    assert "no 42" in Path(results["index"]).read_text()
    assert [(commit["subject"], commit["is_dirty"]) for commit in results["commits"]] == [
        ("Break it", True)
    ]


@pytest.mark.long("nights")
@pytest.mark.slow
def test_a_cause_of_the_reference_cluster_is_accepted_fixed_and_back(tmp_path):
    """Its entry repeats one seed, so only the reproducer can show the fix."""
    scenario = Path(__file__).parents[3] / "examples" / "a1-equal-epoch-replay.toml"
    head = 'shrink = "0s"\naccept = "known.txt"'
    found = []
    for bug, options in (("B-S1", ["--accept-all"]), ("", []), ("B-S1", [])):
        entry = f'run = "{scenario}"\nscenario = {{ seed = 1, bug = "{bug}" }}'
        code, results = nightly(tmp_path, head, entry, *options)
        [cause] = results["causes"]
        found.append((code == 1, cause["state"]))
        is_listed = cause["signature"] in (tmp_path / "known.txt").read_text()
        assert is_listed is (cause["state"] != "back")
        assert Path(results["night"], "runs", cause["report"]).exists()
        if cause["state"] == "fixed":
            assert "Remove it from known.txt" in cause["status"]
            (tmp_path / "known.txt").write_text("")

    assert found == [(False, "accepted"), (False, "fixed"), (True, "back")]


@pytest.mark.long("nights")
@pytest.mark.slow
@pytest.mark.real
def test_the_cause_of_an_exploration_is_fixed_by_an_edit_of_its_script(tmp_path):
    """One exploration that comes to its end is enough."""
    entry = """
        explore.prepare = "echo a >{data}/file"
        explore.run = "sh write.sh {data}"
        explore.check = "test -s {data}/file"
        explore.only = "kills"
    """
    found = []
    for write in ("echo $x >$1/file", "echo $x >$1/new; mv $1/new $1/file"):
        (tmp_path / "write.sh").write_text(f"for x in b c; do {write}; echo $x; done")
        code, results = nightly(tmp_path, "", entry)
        found.append((code, [cause["state"] for cause in results["causes"]]))

    assert found == [(1, ["new"]), (0, ["fixed"])]


@pytest.mark.parametrize("thin", [{}, {"missing": ["pause"], "budget": "2m"}])
def test_the_headline_of_a_night_names_a_thin_search(tmp_path, thin):
    """The reader of a green night may look no further."""
    night, outcome = begin_night(tmp_path, 1), done(tmp_path, True)
    runs = tuple(msgspec.structs.replace(run, thin=thin) for run in outcome.runs)
    with night.writing() as journal:
        journal.write(EntryDone(0, msgspec.structs.replace(outcome, runs=runs)))
    write_pages(PLAN, night)

    assert ("The search of “db” was thin" in night.index.read_text()) == bool(thin)
    assert ('(budget = "2m" should do)' in night.summary.read_text()) == bool(thin)


@pytest.mark.parametrize(
    ("faults", "rates"), [([], 1), ([ExactFault(f="kill", when=At(time_s=1))], 2)]
)
def test_an_entry_with_exact_faults_has_a_rate_for_each_release(monkeypatch, faults, rates):
    """After an upgrade its fault may miss the bug every time."""
    step, sources = SimpleNamespace(kind="run", all_workloads=False), set()
    for release in ("old", "new"):
        monkeypatch.setattr(observer, "release", partial(str, release))
        sources.add(observer._settings(step, Scenario(workload="set", faults=faults)))

    assert len(sources) == rates


def test_a_reproducer_shows_a_cause_that_an_earlier_finding_of_its_checker_explains(tmp_path):
    """Its rate was 0, so that no number of clean runs in a night showed the fix."""
    evidence = [{"invariant": "I6", "time_ns": 1}, {"invariant": "I25", "time_ns": 2}]
    checkers = with_traits({"agreement": {"valid": False, "evidence": evidence}})
    results = RunResult(valid=False, seed=1, checkers=checkers)
    RunFolder(tmp_path).write_results(results)
    record = record_of(results, str(tmp_path))
    known = [
        SimpleNamespace(state="new", example=SeenCause(cause=Cause("agreement", invariant)))
        for invariant in ("I25", "I99")
    ]

    seen = causes_in(with_later_findings(record, known), known)

    assert "I25" in {sighting.cause.anomaly for sighting in seen}
    assert "I99" not in {sighting.cause.anomaly for sighting in seen}
