"""The list below a finding of a system has its operations and its faults, both with both ends."""

from __future__ import annotations

from pathlib import Path

import pytest
from system_runs import LOSS, NODES, crash, fault, stored_run

from reprise.harness.store import RunFolder
from reprise.reports.finding_faults import FAULTS_MAX
from reprise.reports.findings import Card, cards
from reprise.reports.loading import read_run


def card_of(run: RunFolder) -> Card:
    data = read_run(run)
    return cards(data.results.evidence, data.context)[0]


def told(card: Card) -> list[tuple[int, str]]:
    return [(line.at_us // 1000, line.text) for line in card.lines]


def test_operations_and_faults_have_both_ends_and_nothing_else_is_listed(tmp_path: Path) -> None:
    """The faults before the add and after the read, and the add beside it, did not lead to it."""
    events = [
        *(fault(10, "pause", "n3"), fault(20, "resume", "n3")),
        *(fault(90, "cut", "n1>n2 n2>n1"), fault(150, "heal")),
        *crash(300, 600, "n2"),
        *(fault(700, "cut", "n1>n3"), fault(800, "heal")),
    ]
    calls = [*LOSS, (101, 109, "n2", "add", 1)]

    assert told(card_of(stored_run(tmp_path, calls, events))) == [
        (90, "the partition n1 | n2 begins"),
        (100, "invoke add 7 at n1"),
        (110, "ok add 7 at n1"),
        (150, "the partition n1 | n2 ends, after 60 ms"),
        (200, "invoke read at n2"),
        (210, "n2 returned 2 elements; 7 is among them"),
        (300, "process killed"),
        (500, "invoke read at n3"),
        (510, "n3 returned 1 element; 7 is missing"),
        (600, "started (start 2), after 300 ms down"),
    ]


def test_a_fault_ends_when_another_replaces_it_or_says_that_it_lasts(tmp_path: Path) -> None:
    """A kill ends a pause, a cut replaces a cut, and healing one disk leaves the other."""
    events = [
        *(fault(120, "cut", "n1>n2"), fault(130, "cut", "n1>n3")),
        *(fault(140, "pause", "n2"), *crash(150, 160, "n2")),
        *(fault(170, "disk-eio", "n1"), fault(180, "disk-heal", "n2")),
    ]

    lines = dict(told(card_of(stored_run(tmp_path, events=events))))

    assert lines[130] == (
        "the partition n1 → n2 ends, after 10 ms; "
        "the partition n1 → n3 begins, and lasts to the end"
    )
    assert lines[150] == "process killed; the pause of n2 ends, after 10 ms"
    assert lines[170] == "the failing disk of n1 begins, and lasts to the end"


def test_headline_and_list_name_the_same_read(tmp_path: Path) -> None:
    """Of two reads without the element, one begins first and the other ends first."""
    card = card_of(stored_run(tmp_path, [*LOSS, (502, 505, "n1", "read", [1])]))

    assert card.crashes == "read at n2, then read at n3"
    assert told(card)[-1] == (510, "n3 returned 1 element; 7 is missing")


def test_of_many_faults_those_before_the_read_stay_and_the_others_are_counted(tmp_path) -> None:
    """The kill that can have taken the element is the last of all."""
    kills = [
        event for n in range(1, 31) for event in crash(110 + 2 * n, 111 + 2 * n, "n1", number=n)
    ]

    card = card_of(stored_run(tmp_path, events=[*kills, *crash(400, 410, "n2")]))

    assert (400, "process killed") in told(card)
    assert card.left_out == f"{31 - FAULTS_MAX} more faults"


@pytest.mark.parametrize(
    ("world", "ms", "nodes", "files"),
    [
        ("local", 300, NODES, True),
        ("sim", 300, NODES, True),
        ("local", 300, NODES[:1], False),
        ("local", 150, NODES, False),
    ],
    ids=["all", "simulated", "a minority", "read after it"],
)
def test_hints_about_unsynced_files_are_given_where_they_can_explain(
    tmp_path: Path, *, world: str, ms: int, nodes: tuple[str, ...], files: bool
) -> None:
    """A read after a power loss shows what survived it."""
    events = [event for node in nodes for event in crash(ms, ms + 10, node, "power")]

    card = card_of(stored_run(tmp_path, events=events, world=world))

    hints = " ".join([*card.sentences, *(value for _, value in card.more)])
    assert ("log" in hints) == files
    assert any("not fsynced" in text for _, text in told(card)) is (ms == 300)


def test_of_many_operations_the_list_keeps_those_of_the_headline(tmp_path: Path) -> None:
    """It says how many it leaves out."""
    calls = [(10 * n, 10 * n + 5, "n1", "add", n) for n in range(20)]
    found = {"what": "wrong", "contradicts": 17, "operations": [*range(1, 40, 2)]}

    [card] = cards([found], read_run(stored_run(tmp_path, calls)).context)

    assert {(165, "ok add 16 at n1"), (175, "ok add 17 at n1")} <= {*told(card)}
    assert card.left_out == "8 more operations"
