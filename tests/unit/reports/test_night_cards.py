"""One bug is one card, and two mistakes are two."""

import pytest

from reprise.harness.records.bisection import Bisection, Cure
from reprise.harness.records.changes import hunk_between
from reprise.reports.night_cards import CardFacts, first_of_cards


def found(commit, line=None):
    if line is None:
        return Bisection(end="found", commit=commit, cure=Cure(end="budget"))
    hunk = hunk_between("f", commit, ([], range(0)), ([""] * 9, range(line, line + 1)))
    return Bisection(end="found", commit=commit, cure=Cure(end="found", hunks=[hunk]))


OLD = Bisection(end="already there")


@pytest.mark.parametrize(
    ("first", "second", "in_one_run", "leaders"),
    [
        (found("c", 1), found("c", 1), False, "aa"),
        (found("c", 1), found("c", 5), True, "ab"),
        (found("c", 1), found("d", 1), True, "ab"),
        (None, None, True, "aa"),
        (None, None, False, "ab"),
        (None, found("c", 1), True, "bb"),
        (found("c"), found("c"), False, "ab"),
        (found("c"), found("c", 1), True, "bb"),
        (found("d"), found("c", 1), True, "ab"),
        (OLD, found("c", 1), True, "ab"),
    ],
)
def test_causes_share_a_card_by_their_hunks_or_else_by_their_run(
    first, second, in_one_run, leaders
):
    """The cause of which most is known leads it."""
    causes = [CardFacts("a", "", first, ()), CardFacts("b", "", second, "a" if in_one_run else "")]

    cards = first_of_cards(causes)

    assert cards["a"] + cards["b"] == leaders


def test_a_fixed_cause_hides_no_open_one_on_its_card():
    """They stand in different parts of the page."""
    causes = [CardFacts("a", "fixed", found("c", 1), ()), CardFacts("b", "", found("c", 1), ())]

    assert first_of_cards(causes) == {"a": "a", "b": "b"}
