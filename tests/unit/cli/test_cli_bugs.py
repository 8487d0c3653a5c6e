"""``reprise bugs``: the list of bugs, and the score."""

from __future__ import annotations

import json

import msgspec
import pytest

from reprise.cluster.reference.bugs.catalogue import CATALOGUE, PENDING
from reprise.commands.campaign.search.reference.bug_score import BugScore, search_bug
from reprise.commands.cli.error_handling import run_command
from reprise.commands.cli.reference import bugs as bugs_command


def score_of(**found):
    """A stand-in for the search: bug id -> whether it is found, in one seed."""

    def look(bug_id, _budget_s):
        return BugScore(
            id=bug_id, found=found[bug_id.replace("-", "_")], seeds=1, seed=0, cpu_s=0.5
        )

    return look


def test_the_list_names_every_bug(capsys):
    """Each with what is broken, and what is not planted with what it waits for."""
    assert run_command(["bugs", "list"]) == 0
    shown = capsys.readouterr().out
    for bug in CATALOGUE.values():
        assert f"{bug.title} ({bug.source})" in shown
    assert all(bug.waits_for in shown for bug in PENDING)


def test_the_list_as_json_holds_the_scenarios(capsys):
    """A program gets the rows of the catalogue as they are, without code."""
    assert run_command(["bugs", "list", "--json"]) == 0
    listed = json.loads(capsys.readouterr().out)
    rows = {row["id"]: row for row in listed["bugs"]}
    assert rows.keys() == CATALOGUE.keys()
    assert rows["K-9"]["way"]["workload"] == "set"
    assert "parts" not in rows["K-9"]


@pytest.mark.parametrize(("second", "status"), [(True, 0), (False, 1)])
def test_a_missed_bug_is_an_exit_of_one(second, status, capsys, monkeypatch, tmp_path):
    """The sum goes to standard output as JSON and into a file of the store."""
    monkeypatch.setattr(
        "reprise.commands.campaign.search.reference.bug_score.search_bug",
        score_of(K_9=True, K_13=second),
    )
    asked = ["bugs", "score", "--only", "K-9,K-13", "--jobs", "1", "--store", str(tmp_path)]
    assert run_command([*asked, "--json", "--quiet"]) == status
    reported = json.loads(capsys.readouterr().out)
    assert (reported["total"], reported["found"], reported["median_seeds"]) == (2, 1 + second, 1)
    assert reported["cpu_s"] == 1.0
    [kept] = (tmp_path / "scores").iterdir()
    assert json.loads(kept.read_text()) == reported


def test_an_unknown_bug_is_a_mistake(capsys):
    """With the nearest name."""
    assert run_command(["bugs", "score", "--only", "K-99"]) == 254
    assert "no bug 'K-99'" in capsys.readouterr().err


@pytest.mark.slow
def test_a_finding_of_another_checker_does_not_count(monkeypatch):
    """A bug is found when one of the checkers that must catch it says so, not by any other."""
    bug = CATALOGUE["K-9"]
    assert search_bug("K-9", None).found
    way = msgspec.structs.replace(bug.scenario, seeds=1)
    other = msgspec.structs.replace(bug, caught_by=("clocks",), scenario=way)
    monkeypatch.setitem(CATALOGUE, "K-9", other)
    missed = search_bug("K-9", None)
    assert (missed.found, missed.seeds, missed.checkers) == (False, 1, ())


def test_the_score_is_kept_under_the_version_of_the_code():
    """The name says which commit it is of, or which version."""
    assert bugs_command._code_version()


def test_a_score_is_printed_as_a_table(capsys, monkeypatch, tmp_path):
    """One row for each family of bugs, and the sum."""
    monkeypatch.setattr(
        "reprise.commands.campaign.search.reference.bug_score.search_bug",
        score_of(R_A1=True, R_A3=False, P42=True),
    )
    asked = ["bugs", "score", "--only", "R-A1,R-A3,P42", "--jobs", "1", "--store", str(tmp_path)]
    assert run_command([*asked, "--markdown", "--quiet"]) == 1
    assert capsys.readouterr().out.splitlines()[2:] == [
        "| P | 1 of 1 | P42 1 | 0.5 |",
        "| R-A | 1 of 2 | R-A1 1, R-A3 missed | 1.0 |",
        "| all | 2 of 3 | | 1.5 |",
    ]
