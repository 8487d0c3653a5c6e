"""The report of a seeded bug says what happened, and the comparison that shows this can fail.

``test_planted_catalogue.py`` makes that comparison for every bug.
"""

import json
import re
import tomllib
from functools import cache
from pathlib import Path

import pytest
from msgspec.structs import replace
from page_truth import blames, struck_run, untruths

from reprise.cluster.reference.bugs.catalogue import CATALOGUE
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.search.reference.bug_score import scenario_of
from reprise.harness.scenario import Scenario
from reprise.reports import page as page_module
from reprise.reports.findings import cards
from reprise.reports.page import render

pytestmark = pytest.mark.slow

SHORT_RUNS = tomllib.loads(Path(__file__).with_name("short_bug_runs.toml").read_text())


def short_scenario(bug_id):
    bug = CATALOGUE[bug_id]
    return replace(scenario_of(bug, bug.scenario, 0), **SHORT_RUNS[bug_id])


@cache
def short_run(bug_id):
    return struck_run(short_scenario(bug_id))


def first_card(bug_id):
    return blames(render(short_run(bug_id)[0]))[0]


def another_node(card):
    return replace(card, node="n1" if card.node != "n1" else "n2")


def early_restart(card):
    done = re.sub(r"at ([\d.]+) s; started at [\d.]+", r"at \1 s; started at \1", card.past.done)
    return replace(card, past=card.past._replace(done=done))


def swapped_sides(card):
    rows = [replace(row, expected=row.actual, actual=row.expected) for row in card.rows]
    return replace(card, rows=rows)


LIES = {
    "node": ("B-S1", another_node, "node|time"),
    "node of a replay": ("R-B6", another_node, "node|time"),
    "earlier time": ("B-S1", lambda card: replace(card, at_us=card.at_us - 1), "time"),
    "later time": ("B-S1", lambda card: replace(card, at_us=card.at_us + 1), "time"),
    "entry": ("B-S1", lambda card: replace(card, index=card.index + 1), "entry"),
    "restart": ("B-S1", early_restart, "time: the start"),
    "fault": (
        "B-S1",
        lambda card: replace(card, past=card.past._replace(done="n4: power loss at 0.01 s")),
        "fault",
    ),
    "expected value": ("R-B6", swapped_sides, "value"),
    "key": (
        "R-B6",
        lambda card: replace(card, rows=[replace(row, key="other") for row in card.rows]),
        "key",
    ),
    "step": (
        "K-1",
        lambda card: replace(card, lines=[replace(line, who="n9") for line in card.lines]),
        "line",
    ),
    "no evidence": ("K-1", lambda card: replace(card, lines=[]), "evidence"),
}


@pytest.mark.parametrize("lie", LIES)
def test_a_page_that_lies_is_caught(lie, monkeypatch):
    """The cards are changed on purpose, on their way to the page."""
    bug_id, change, kind = LIES[lie]
    data, struck = short_run(bug_id)
    assert untruths(render(data), data, struck) == []

    monkeypatch.setattr(page_module, "cards", lambda *given: [*map(change, cards(*given))])

    assert any(re.match(kind, untruth) for untruth in untruths(render(data), data, struck))


def test_the_record_of_strikes_changes_nothing():
    """With it, the run and its results are the same."""
    data, struck = short_run("B-S1")

    assert struck
    assert simulate(short_scenario("B-S1")).results == data.results


def test_a_majority_that_has_replayed_an_entry_twice_is_wrong():
    """Most nodes have lost power; the value of the one that has not is the expected one."""
    data, struck = struck_run(Scenario(workload="counter", bug="R-B6", seed=1))
    page = render(data)
    card = blames(page)[0]

    assert untruths(page, data, struck) == []
    assert card.has_expected
    assert any(line.text.startswith("power lost") and line.who in card.nodes for line in card.lines)


def test_both_sides_are_shown_if_neither_is_proved_right():
    """Only the leader applies entries, and no node has restarted: the many are the wrong ones."""
    card = first_card("R-B11")

    assert len(card.nodes) == 5
    assert card.rows
    assert not card.has_expected


@pytest.mark.parametrize(
    ("bug_id", "f"), [("B-S1", "register"), ("B-S1b", "propose_raw"), ("K-1", "read")]
)
def test_a_finding_at_a_node_names_its_operation(bug_id, f):
    """That of its entry, or the read that the node has answered."""
    assert any(line.text.startswith(f"invoke {f}") for line in first_card(bug_id).lines)


def test_the_words_of_a_story_are_in_the_text_of_its_operation():
    """The filter searches these texts."""
    page = render(short_run("B-S1")[0])
    card = blames(page)[0]
    [step] = [line.text for line in card.lines if line.here and line.sign == "applied"]
    epoch = re.search(r"epoch \d+", step)[0]
    charts = json.loads(re.search(r'<script id="data"[^>]*>(.*?)</script>', page)[1])

    [text] = [text for text in charts["operations"]["texts"] if f"entry {card.index}:" in text]
    assert epoch in text


def test_an_entry_that_cannot_be_read_is_not_called_a_replay():
    """It has neither a writer nor an epoch."""
    page = render(short_run("HZ-26")[0])

    assert "RaftUnwrapFailed" in page
    assert "epoch -1" not in page
