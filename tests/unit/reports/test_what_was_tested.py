"""One table says what a search has tested. The terminal has its short form."""

from functools import partial
from pathlib import Path

import pytest

from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.nightly.list_progress import list_progress
from reprise.commands.campaign.search.sources.checklist import Checklist
from reprise.commands.cli.output import print_summary
from reprise.commands.cli.tested_lines import PASS_LINES, with_fewer_ticks
from reprise.commands.cli.wrapping import WIDTH
from reprise.harness.errors import UserMistake
from reprise.harness.run_result import Summary
from reprise.reports.tested import gap_phrases, progress_phrase, table_of

SERVICES = ("system", "worker", "mailer", "db", "broker")
FAULTS = {
    "kill": "tried",
    "clean stop": "tried earlier",
    "long pause": "not yet",
    "kill of one process": "nothing to strike",
    "kill at rename of state while starting": "tried",
    "power loss at rename of state while starting": "not yet",
    "kill of child 2 while idle": "in part",
    "full disk at write of log while serving": "no effect",
}


def search_of(*targets, **more):
    return Summary(
        valid=True,
        workload="jobs",
        system="shop",
        seeds=9,
        seeds_not_valid=[],
        wall_s=120.0,
        everyday=dict.fromkeys(targets, FAULTS),
        thin={"missing": [], "budget": "5m", "untried": ["worker: long pause"]},
        **more,
    )


def test_the_table_has_a_row_for_each_place():
    """The main nodes have the name of their system."""
    search = search_of("system leader")

    table = table_of(search, search)

    assert {row.target for row in table.rows} == {"shop leader"}
    assert {row.place: row.faults for row in table.rows if row.place} == {
        "rename of state while starting": {"tried": ["kill"], "not yet": ["power loss"]},
        "child 2 while idle": {"in part": ["kill"]},
        "write of log while serving": {"no effect": ["full disk"]},
    }


def test_the_short_form_says_how_much_is_done_and_what_is_not():
    """What does not apply is not counted, and what the list says is not said twice."""
    search = search_of("worker", never=["no node had a pause", "no upgrade"], gaps=["no upgrade"])

    assert progress_phrase(search) == (
        "3 of 7 faults on the list, 1 of them on earlier nights, which is thin "
        "(--budget 5m should do)"
    )
    assert gap_phrases(search) == [
        "no effect: worker (full disk: write of log while serving)",
        "in part: worker (kill: child 2 while idle)",
        "not yet: worker (long pause, power loss: rename of state while starting)",
        "no upgrade",
    ]


@pytest.mark.parametrize("verbose", [False, True])
def test_the_pass_of_five_services_takes_few_lines_and_counts_what_it_leaves_out(verbose, capsys):
    """Only --verbose prints every gap."""
    gaps = [f"gap {number} {'with many words ' * 9}" for number in range(7)]
    cut = {"why": "cut off", "outcome": "cut_off", "what": "", "cause": "", "runs": 1, "run": "a"}
    search = search_of(
        *SERVICES,
        gaps=gaps,
        services=dict.fromkeys(SERVICES[1:], "1.0"),
        facts={"faults_struck": dict.fromkeys(("kill", "power", "pause", "cut", "clean-stop"), 20)},
        runs={"begun": 10, "valid": 9, "cut_off": 1},
        set_aside=[cut],
        disk_rule="ext4",
        promise="exactly-once",
        report="report.html",
    )

    print_summary(search, verbose=verbose)

    out = capsys.readouterr().out
    lines = out.splitlines()
    assert (len(lines) <= PASS_LINES, "gap 6" in out) == (not verbose, verbose)
    assert verbose or "and 8 more gaps in the report" in out
    assert "1 cut off" in out
    assert max(map(len, lines)) <= WIDTH


def test_a_guarantee_that_was_not_exercised_keeps_its_line():
    """Those that hold make room."""
    lines = [*(f"  ✓ rule {number}" for number in range(6)), "  – rule 6"]

    assert with_fewer_ticks(lines, 7) == lines
    assert with_fewer_ticks(lines, 4) == [
        *lines[:2],
        lines[-1],
        "  ✓ and 4 more guarantees in the report",
    ]


def step_of(store: Path, night: str) -> Path:
    folder = store / "nights" / "plan" / night / "steps" / "1"
    folder.mkdir(parents=True)
    return folder


def test_a_night_gets_the_progress_of_the_one_before_also_when_it_is_continued(tmp_path):
    """Each entry of the plan has its own."""
    first, second = (step_of(tmp_path, night) for night in ("1", "2"))
    list_progress(first, "a/b", 0)[1]({"tries": {"kill": 1}})
    list_progress(second, "a/b", 0)[1]({"tries": {"kill": 2}})

    assert list_progress(first, "a/b", 0)[0] == {}
    assert list_progress(second, "a/b", 0)[0] == {"tries": {"kill": 1}}
    assert list_progress(step_of(tmp_path, "3"), "a/b", 0)[0] == {"tries": {"kill": 2}}
    assert list_progress(step_of(tmp_path, "4"), "other", 0)[0] == {}


def test_damaged_progress_is_refused_with_what_to_do(tmp_path):
    """The line names the file."""
    list_progress(step_of(tmp_path, "1"), "a", 0)[1]({"tries": {}})
    [file] = (tmp_path / "memory" / "plan" / "lists").iterdir()
    file.write_text("[")

    with pytest.raises(UserMistake, match=f"{file.name} is damaged: .*; the next night sets it"):
        list_progress(step_of(tmp_path, "2"), "a", 0)


def test_the_next_night_knows_which_draws_have_brought_a_snapshot_transfer(tmp_path):
    """A recorded life has found that out."""
    make = partial(Checklist, lambda _: {"system: kill": 1}, is_repeatable=False)
    tonight, facts = make(), {"everyday_faults_done": {"system follower: snapshot transfer": 1}}
    tonight.learn_from_recording(1, RunRecord(0, True, "", facts, 0.0))

    list_progress(step_of(tmp_path, "1"), "a", 0)[1](tonight.for_next_search())

    assert make(earlier=list_progress(step_of(tmp_path, "2"), "a", 0)[0]).transfer_turn == 1
