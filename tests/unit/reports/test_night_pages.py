"""The pages of a nightly run: failed entries first, and the same content in all four forms."""

from __future__ import annotations

import json
import re
import shutil
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest
from msgspec.structs import replace

from reprise.commands.cli import main
from reprise.commands.cli.find_run import find_run_path
from reprise.harness.checkers.checker import Valid
from reprise.harness.migration.runs import with_signature
from reprise.harness.records.night_folder import NightFolder, open_night
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.night_progress import (
    EntryDone,
    EntryOutcome,
    NightEnded,
    RunLine,
    run_line,
)
from reprise.harness.run_result import Summary
from reprise.harness.store import Store
from reprise.reports.index_page import index_rows
from reprise.reports.night_page import write_pages
from reprise.reports.verdicts import badge_of, planted_bug


def step(name: str) -> PlanEntry:
    """An entry that is to be valid."""
    return PlanEntry(
        name=name,
        kind="run",
        budget_s=90.0,
        expect="valid",
        keep_going=False,
        fresh=False,
        scenarios=(),
    )


def done(store: Path, valid: Valid, words: str = "") -> EntryOutcome:
    """An outcome with one run, whose report lies in `store`."""
    line = RunLine(
        world="sim",
        workload="set",
        seed=4,
        seeds=1,
        valid=valid,
        wall_s=2.0,
        words=words,
        report=str(store / "set" / "t" / "report.html"),
        command="./reprise replay store/set/t",
    )
    return EntryOutcome(state="done", wall_s=2.0, runs=(line,))


PLAN = NightPlan(
    name="night", text="plan", steps=(step("fine"), step("<bad>"), step("broken"), step("left"))
)


def pages(store: Path) -> NightFolder:
    """A night in which one entry passed, one failed, one could not be done, and one is left."""
    night = open_night(store, "night", "plan", 100, "20260101T000000Z")
    with night.writing() as journal:
        journal.write(EntryDone(0, done(store, True)))
        journal.write(EntryDone(1, done(store, False, "set: element 3 & more \x00 was lost")))
        journal.write(
            EntryDone(2, EntryOutcome(state="failed", wall_s=1.0, words="no containers here"))
        )
    write_pages(PLAN, night)
    return night


def test_the_index_lists_failures_first_and_links_every_report(tmp_path: Path) -> None:
    """Errors, then failures, then what is left, then what passed; names are escaped, links
    relative.
    """
    page = pages(tmp_path).index.read_text(encoding="utf-8")

    places = [page.index(name) for name in ("broken", "&lt;bad&gt;", ">left ", ">fine ")]
    assert places == sorted(places)
    assert page.count('href="../../../set/t/report.html"') == 2
    assert "http" not in page.replace("http-equiv", "")


def test_junit_counts_what_its_readers_count(tmp_path: Path) -> None:
    """One case an entry; a wrong verdict is a failure, what the harness could not do an error."""
    suite = ET.parse(pages(tmp_path).junit).getroot()[0]

    assert {name: suite.get(name) for name in ("tests", "failures", "errors", "skipped")} == {
        "tests": "4",
        "failures": "1",
        "errors": "1",
        "skipped": "1",
    }
    failure = suite.find("testcase/failure")
    assert failure is not None
    assert "element 3 & more  was lost" in failure.get("message", "")


def test_the_summary_names_what_failed_and_where_its_report_is(tmp_path: Path) -> None:
    """One line an entry, finding, command and report below where something is wrong, the index at
    the end.
    """
    night = pages(tmp_path)
    lines = night.summary.read_text(encoding="utf-8").splitlines()

    assert lines[0].endswith("1 error, 1 failed, 1 unfinished, 1 passed")
    assert "no containers here" in lines[1]
    assert "invalid on sim, expected valid" in lines[2]
    assert "element 3 & more" in lines[3]
    assert lines[4].strip() == "reproduce: ./reprise replay store/set/t"
    assert lines[5].strip() == "report: set/t/report.html"
    assert lines[-1].strip() == "index: nights/night/20260101T000000Z/index.html"


def test_texts_of_a_night_are_true_for_every_copy_of_its_store(tmp_path: Path) -> None:
    """Summary and JUnit name no folder of this machine; results.json also names runs relative to
    the store.
    """
    night = pages(tmp_path)

    assert str(tmp_path) not in night.summary.read_text() + night.junit.read_text()
    [run] = json.loads(night.results.read_bytes())["entries"][1]["runs"]
    assert (run["run"], run["report"]) == ("set/t", f"{tmp_path}/set/t/report.html")


def test_a_night_that_was_copied_alone_has_its_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its page links the reports beside it, its commands find the runs, and files of nodes are left
    out.
    """
    store, copy = tmp_path / "store", tmp_path / "laptop" / "night"
    run = store / "set" / "t"
    (run / "nodes" / "n1").mkdir(parents=True)
    for name in ("report.html", "scenario.toml", "nodes/n1/data"):
        (run / name).write_text(name)
    night = pages(store)
    (night.step(2) / "log.txt").touch()
    (run / "report.html").unlink()
    (run / "report.html").write_text("changed since")
    write_pages(PLAN, night)
    shutil.move(night.path, copy)
    shutil.rmtree(store)
    monkeypatch.chdir(copy.parent)

    page = (copy / "index.html").read_text(encoding="utf-8")
    links = set(re.findall(r'(?:href|src)="([^":#]*)"', page))
    assert links == {"runs/set/t/report.html", "steps/2/log.txt"}
    assert all((copy / link).is_file() for link in links)
    assert (copy / "runs/set/t/report.html").read_text() == "changed since"
    assert not (copy / "runs/set/t/nodes").exists()
    assert find_run_path(Path("set/t"), Path("night")) == Path("night/runs/set/t")


def test_later_nights_show_how_each_entry_did_before(tmp_path: Path) -> None:
    """The next night links the one before, and has its grade beside each entry."""
    earlier = pages(tmp_path)
    with earlier.writing() as journal:
        journal.write(NightEnded())
    night = open_night(tmp_path, "night", "plan", 200, "20260102T000000Z")
    write_pages(PLAN, night)
    page = night.index.read_text(encoding="utf-8")

    assert "<td>2026-01-01 00:00:00 UTC</td>" in page
    assert '<i class="invalid" title="failed">f</i>' in page
    assert json.loads(night.results.read_bytes())["counts"] == {"unfinished": 4}


def night_with(store: Path, day: int, *causes: str) -> NightFolder:
    """A night as earlier releases stored it: only its journal names the causes of its entry."""
    text = f'# {day}\n[[entries]]\nname = "one"\nrun = "set"\n'
    night = open_night(store, "night", text, 100, f"2026010{day}T000000Z")
    outcome = done(store, False)
    run = replace(outcome.runs[0], cause=causes[0], causes=causes)
    with night.writing() as journal:
        journal.write(EntryDone(0, replace(outcome, runs=(run,))))
    write_pages(NightPlan(name="night", text="", steps=(step("one"),)), night)
    return night


@pytest.mark.parametrize(
    ("cause", "new"),
    [("set: lost", False), ("set: stale", True), ("set: lost (with a message)", False)],
)
def test_a_failure_with_another_cause_is_new(tmp_path: Path, cause: str, new: bool) -> None:
    """A known failure does not hide a second one in the same entry."""
    night_with(tmp_path, 1, "set: lost")
    night = night_with(tmp_path, 2, cause)

    assert ("[new]" in night.summary.read_text()) is new
    assert (">not new<" in night.index.read_text()) is not new


@pytest.mark.slow
def test_a_failure_is_told_from_the_entry_that_caused_it_to_the_command(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Its writer has one name, no page calls the rules of elastickv a planted bug, and its command
    prints the finding again.
    """
    plan = tmp_path / "plan.toml"
    entry = (
        '[[entries]]\nname = "{}"\nrun = "registry"\nbudget = "9m"\nscenario = {{ seed = 1{} }}\n'
    )
    entries = entry.format("bad", ', compat = "original"') + entry.format("good", "")
    plan.write_text(f'name = "night"\nshrink = "0s"\n{entries}')
    store = ["--store", str(tmp_path)]

    assert main(["nightly", str(plan), *store, "--quiet"]) == 1
    page = next(tmp_path.glob("nights/*/*/index.html")).read_text()
    failure, _its_entry, passed = page.split("<article")[1:]
    steps = failure.partition('class="steps"')[2].partition("</ol>")[0]
    assert re.search(
        r"row advanced.*kill at the point where.*killed.*halted at entry", steps, re.DOTALL
    )
    assert len(set(re.findall(r"writer \w+", failure))) == 1
    assert not re.search(r"n498|[0-9a-f]{16}", failure)
    assert "synced writes survived" in passed
    assert [bool(row.planted) for row in index_rows(Store(tmp_path))].count(True) == 2
    pages = "".join(page.read_text() for page in tmp_path.rglob("*.html"))
    assert set(re.findall(r'class="mark planted"[^>]*>([^<]*)', pages)) == {"rules of elastickv"}
    assert badge_of(planted_bug("B-S1", "original")) == "planted bug"
    capsys.readouterr()
    assert main([*re.findall(r"<code>\S*/reprise (.*?)</code>", failure)[0].split(), *store]) == 0
    assert "  ! registry: n4 halted at entry" in capsys.readouterr().out


def test_a_new_cause_behind_a_known_one_is_new(tmp_path: Path) -> None:
    """Another seed of the search has found it. A run that proved nothing has no cause."""
    known = [{"cause": "errors: L1 (torn)", "valid": False}]
    further = [
        [],
        [{"cause": "stats: unknown", "valid": "unknown"}],
        [{"cause": "errors: L1 (halt)", "valid": False}],
    ]
    news = []
    for day, more in enumerate(further, 1):
        line = run_line(
            Summary.from_json({"valid": False, "causes": [*map(with_signature, known + more)]})
        )
        night = night_with(tmp_path, day, *line.causes)
        news.append("[new]" in night.summary.read_text())

    assert news == [False, False, True]


def night_of_operations(store: Path, day: int, operations: int) -> NightFolder:
    """A night whose one entry has passed with so many operations."""
    night = open_night(store, "night", f"# {day}", 100, f"2026010{day}T000000Z")
    outcome = done(store, True)
    run = replace(outcome.runs[0], all_operations=operations)
    with night.writing() as journal:
        journal.write(EntryDone(0, replace(outcome, runs=(run,))))
    write_pages(NightPlan(name="night", text="", steps=(step("one"),)), night)
    return night


@pytest.mark.parametrize(("tonight", "is_said"), [(84, True), (0, True), (900, False)])
def test_a_night_that_has_tested_far_less_says_so(tmp_path, tonight, is_said):
    """One odd night among the earlier ones does not move the measure."""
    for day, operations in enumerate([1829, 50_000, 1700], 1):
        night_of_operations(tmp_path, day, operations)

    night = night_of_operations(tmp_path, 4, tonight)

    for file in (night.summary, night.index):
        assert (f"fell from 1,829 to {tonight}" in file.read_text()) is is_said


def test_the_failures_of_an_entry_that_must_fail_are_folded_and_called_expected(tmp_path):
    """The night is green, and nothing is new in it."""
    text = '[[entries]]\nname = "one"\nrun = "set"\nexpect = "invalid"\n'
    night = open_night(tmp_path, "night", text, 100, "20260101T000000Z")
    outcome = done(tmp_path, False)
    run = replace(outcome.runs[0], cause="set: lost", causes=("set: lost",))
    with night.writing() as journal:
        journal.write(EntryDone(0, replace(outcome, runs=(run,))))
    entry = replace(step("one"), expect="invalid")
    write_pages(NightPlan(name="night", text=text, steps=(entry,)), night)

    above, _, folded = night.index.read_text().partition('<details class="excused expected">')
    assert ("set: lost" in above, "set: lost" in folded) == (False, True)
    assert night.summary.read_text().splitlines()[1:3] == ["bugs: 1 expected", "entries:"]


@pytest.mark.slow
def test_a_failed_entry_crosses_its_own_guarantee_and_leaves_those_of_others(tmp_path):
    """Neither is "not decided"."""
    entry = '[[entries]]\nname = "{0}"\nsearch = "{0}"\nbudget = "9m"\nkeep_going = false\n'
    bank = entry.format("bank") + 'scenario = { bug = "K-10", seed = 1 }\n'
    registers = '[[entries]]\nname = "fine"\nrun = "register"\nbudget = "9m"\n'
    registers += "scenario = { seed = 1, time_limit_s = 2.0 }\n"
    (tmp_path / "plan.toml").write_text(f'name = "night"\nshrink = "0s"\n{bank}{registers}')

    assert main(["nightly", str(tmp_path / "plan.toml"), f"--store={tmp_path}", "--quiet"]) == 1

    page = next(tmp_path.glob("nights/*/*/index.html")).read_text()
    marks = {words: mark for mark, words in re.findall(r">(.)</span><b>([^<]*)</b>", page)}
    assert marks["the total of all accounts stayed the same"] == "✗"
    assert marks["the history was linearizable"] == "✓"
    assert "?" not in marks.values()
