"""The user's bug stands before accepted causes, and a pass says what it is worth."""

from __future__ import annotations

import io
import re
import sys
from pathlib import Path
from typing import Any

import msgspec
import pytest
from named_checkers import with_traits

from reprise.cluster.systems.etcd import Etcd
from reprise.cluster.systems.weaknesses import REDIS_LOG
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems import search_coverage
from reprise.commands.cli.output import print_summary, print_worlds
from reprise.commands.cli.progress import progress
from reprise.commands.cli.terminal import guarded_streams
from reprise.harness.checkers.run.rejoin import REPAIRS
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.records.cause_groups import group_of_one
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.scenario import Scenario
from reprise.reports.findings import CardLine, FindingContext, cards
from reprise.reports.guarantees import guarantees
from reprise.reports.page import ReportData, render
from reprise.reports.story_chart import story_chart
from reprise.reports.worlds_page import write_worlds_page
from reprise.workloads.jobs import ExactlyOnce
from reprise.workloads.promise.checker import PromiseChecker
from reprise.workloads.promise.definition import define


class Terminal(io.StringIO):
    """Text that a program takes for a terminal."""

    def isatty(self) -> bool:
        return True


def group(checker: str, rule: str) -> dict[str, Any]:
    return msgspec.to_builtins(group_of_one(Cause(checker, rule), 1, ""))


def billed_twice(*, is_known: bool, down: str = "broker") -> Summary:
    """A job is doubled and two nodes crash. The broker also logs that, and one node stays down."""
    broker = {"node": "broker", "invariant": "crash", "message": "bad AOF", "time_ns": 5}
    evidence = {
        "jobs": [{"what": "job 7 ran twice", "invariant": "twice", "time_ns": 9}],
        "errors": [
            {**broker, "what": "broker ended", "is_accepted": is_known},
            {**broker, "what": "worker ended", "node": "worker", "message": "KeyError"},
        ],
        "log": [{**broker, "what": "broker logged", "is_consequence": True}],
        "rejoin": [
            {"what": "it stays down", "node": down, "is_consequence": True, "stays_down": True}
        ],
        "availability": [{"what": "nothing is served", "is_consequence": True}],
    }
    checkers = {name: {"valid": False, "evidence": found} for name, found in evidence.items()}
    checkers["jobs"]["traits"] = {"promise": "data"}
    accepted = [group("errors", "crash")] if is_known else []
    return Summary.from_json(
        {"valid": False, "checkers": with_traits(checkers), "accepted": accepted}
    )


def cards_of(page: str) -> list[str]:
    return re.findall(r'<article class="card".*?</article>', page, re.DOTALL)


def test_one_crash_is_one_card_and_the_headline_is_not_repeated() -> None:
    """The crash of another node has its own."""
    page = render(ReportData(results=billed_twice(is_known=False)))
    first, broker, worker = cards_of(page)

    assert '<p class="headline">job 7 ran twice' in page
    assert 'class="what"' not in first
    assert "broker ended" in broker
    assert "3 consequences" in broker
    assert "consequence" not in worker


@pytest.mark.parametrize("down", ["broker", "worker"])
def test_a_known_weakness_is_folded_with_its_own_consequences_only(down: str) -> None:
    """The outage belongs to the node that stayed down."""
    page = render(ReportData(results=billed_twice(is_known=True, down=down)))
    folded = page.partition('<details class="excused" id="accepted">')[2].partition("</details>")[0]
    _, worker = cards_of(page)

    assert "1 known weakness of a dependency" in folded
    assert "broker logged" in folded
    assert 'log</td><td><span class="word excused">' in page
    assert 'errors</td><td><span class="word invalid">' in page
    assert "nothing is served" in (folded if down == "broker" else worker)


def test_a_known_weakness_is_one_grey_line_on_a_terminal(monkeypatch) -> None:
    """Somebody who has accepted nothing does not read that word."""
    monkeypatch.setattr(sys, "stdout", terminal := Terminal())
    with guarded_streams():
        print_summary(billed_twice(is_known=True))
    printed = terminal.getvalue()

    assert "\x1b[2m  excused:   1 known weakness of a dependency" in printed
    assert re.findall("! (.*)", printed) == ["jobs: job 7 ran twice", "errors: worker ended"]
    assert "accepted" not in printed


def test_an_excused_weakness_names_its_dependency_and_its_repair(capsys) -> None:
    """Nobody runs that repair in production unless they are told."""
    accepted = [group("errors", "crash") | {"known": REDIS_LOG.explanation}]
    print_summary(billed_twice(is_known=True).replace(accepted=accepted, facts={REPAIRS: 1}))
    excused = capsys.readouterr().out.partition("excused:")[2]

    assert "with 1 repair that production would need too" in excused
    assert "Redis" in excused


@pytest.mark.parametrize(("rule", "ticks"), [("no-job-takes-effect-twice", 2), ("another", 0)])
def test_an_accepted_cause_takes_only_the_tick_of_its_rule(rule: str, ticks: int) -> None:
    """A cause that names no rule of the checker takes all its ticks."""
    traits = as_stored(PromiseChecker(define(ExactlyOnce)).traits)
    checkers = {"jobs": {"valid": True, "traits": traits}}

    found = guarantees(
        [
            RunResult.from_json(
                {
                    "valid": True,
                    "checkers": with_traits(checkers),
                    "accepted": [group("jobs", rule)],
                }
            )
        ]
    )

    assert len(found) == ticks
    assert not any("twice" in item.words for item in found)


@pytest.mark.parametrize(("read_s", "is_in_view"), [(14, True), (60, False)])
def test_a_long_wait_for_the_last_read_does_not_squeeze_a_story(
    read_s: int, is_in_view: bool
) -> None:
    """The charts open on what happened before it."""
    [card] = cards(
        [{"what": "lost", "time_ns": read_s * 10**9}], FindingContext(history=[], trace=[])
    )
    signs = {10: "invoke", 11: "ok", 12: "stopped", read_s - 1: "invoke", read_s: "ok"}
    lines = [
        CardLine(at_us=at_s * 10**6, offset="", who="n1", sign=sign, text="", here=at_s == read_s)
        for at_s, sign in signs.items()
    ]

    story = story_chart(msgspec.structs.replace(card, lines=lines))

    assert 9e6 < story.left_us < 10e6
    assert story.right_us > 12e6
    assert (story.at_us < story.right_us) is is_in_view


def test_the_page_of_a_system_has_no_idle_counters_of_raft() -> None:
    """A system that has a leader keeps that count."""
    facts = {"kills": 0, "joins_by_snapshot": 0, "leader_changes": 2}
    checkers = {"crashes": {"valid": True, "facts": facts}}
    results = {"valid": True, "facts": facts, "checkers": checkers}
    page = render(ReportData(results=RunResult.from_json({**results, "system": "shop"})))

    assert "kills 0, leader changes 2" in page
    assert "joins by snapshot" not in page
    assert "joins by snapshot" in render(ReportData(results=RunResult.from_json(results)))


def test_the_page_of_a_thin_pass_says_so_first() -> None:
    """Its table of faults calls the main nodes by the name of their system."""
    thin, everyday = {"missing": ["pause"], "budget": "2m"}, {"system": {"kill": "tried"}}
    search = {"valid": True, "thin": thin, "everyday": everyday}
    page = render(
        ReportData(results=RunResult.from_json({"valid": True, "system": "shop", "search": search}))
    )

    assert ">Valid but thin</h1>" in page
    assert '<p class="headline">No pause yet (--budget 2m should do).' in page
    assert '<td class="name">shop</td>' in page


@pytest.mark.parametrize(("workload", "is_database"), [("set", True), ("jobs", False)])
def test_only_a_database_is_told_of_other_workloads(workload: str, is_database: bool) -> None:
    """Both are told which faults they lack."""
    scenario = Scenario(workload=workload, system="etcd", nodes=3, nemesis=["kill"])
    facts = {"faults": {"disk-slow": 1}, "faults_struck": {"disk-slow": 1}}
    never = search_coverage.left_out(scenario, Etcd(), facts, {workload})
    words = " ".join(gap.message for gap in never)

    assert ("workloads not run" in words) is is_database
    assert "disk (I/O errors)" in words


@pytest.mark.parametrize(
    ("verdicts", "word"), [([True, True], "Valid"), ([True, False], "Invalid"), ([True], "Unknown")]
)
def test_the_page_of_two_worlds_has_the_sums_of_the_terminal(
    verdicts: list[bool], word: str, tmp_path: Path, capsys
) -> None:
    """It is a pass only if both parts have passed."""
    run = {
        "checkers": with_traits({"registry": {"valid": True}}),
        "facts": {"rollbacks_halted": 104},
    }
    run |= {"run": str(tmp_path), "report": str(tmp_path / "report.html")}
    parts, places = (
        [Summary.from_json({**run, "valid": verdict}) for verdict in verdicts],
        ["seeds", "processes"],
    )

    path = write_worlds_page(parts, places)
    print_worlds(parts, places, path)

    page, printed = Path(path).read_text(), capsys.readouterr().out
    assert f">{word}</h1>" in page
    assert ("208 starts" in page) is ("208 starts" in printed) is (len(verdicts) == 2)
    assert page.count('href="report.html"') == len(verdicts)
    assert path in printed


@pytest.mark.parametrize("columns", [50, 80])
def test_a_narrow_terminal_keeps_the_numbers_of_the_progress(columns: int, monkeypatch) -> None:
    """The words wrap instead."""
    monkeypatch.setenv("COLUMNS", str(columns))
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(sys, "stderr", terminal := Terminal())

    with progress("registry on 5 simulated nodes", 100, quiet=False, unit="seed") as bar:
        bar.at(42, "3 not valid, 17 s of 120 s")

    assert re.search(r"42/100.*seeds.*0:00:\d\d", terminal.getvalue())
    assert "…" not in terminal.getvalue()


def test_the_folder_of_a_run_has_the_name_of_its_system() -> None:
    """The name of the file ``system.py`` would say nothing."""
    file = str(Path(__file__).parents[3] / "examples/applications/outbox/system.py")

    assert subject_of(file).run_name(Scenario(workload="jobs", system=file)) == "jobs-shop"


def test_the_page_of_two_worlds_has_links_that_hold_from_latest(tmp_path: Path) -> None:
    """They stay within its folder, which has the other part too."""
    runs = [tmp_path / "registry" / start for start in ("1", "2")]
    for run in runs:
        run.mkdir(parents=True)
        (run / "report.html").write_text(run.name)
    parts = [Summary(valid=True).replace(run=str(run)) for run in runs]

    page = Path(write_worlds_page(parts, ["seeds", "processes"])).read_text()

    links = re.findall(r'href="(.*report.html)"', page)
    assert links == ["runs/registry/1/report.html", "report.html"]
    assert [(runs[1] / link).read_text() for link in links] == ["1", "2"]
