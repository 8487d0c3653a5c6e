"""Causes are joined into bugs only by evidence, and a bug is fixed as a whole."""

import pytest
from msgspec.structs import replace
from remembered_nights import Nights, cause

from reprise.harness.checkers.signature import Cause
from reprise.harness.records.bug_names import NAME, name_for, title_of
from reprise.harness.records.night_blame import Blame, Origin
from reprise.harness.records.night_bugs import with_bugs
from reprise.harness.records.night_evidence import (
    SeenCause,
)

FIRST = Blame(commit="c1", hunks=("log.py:7",))
SECOND = Blame(commit="c2", hunks=("vote.py:9",))


def bisected(blame, **more):
    return Origin(blame=blame, is_bisected=True, **more)


def one_bug_in_two_entries():
    night = Nights()
    night("good")
    origins = {"one:lost": bisected(FIRST), "two:stale": Origin(blame=FIRST)}
    assert night("bad", "one:lost", "two:stale", origins=origins) == ["new one:lost two:stale"]
    return night


@pytest.mark.parametrize(
    ("runs", "first", "second", "count"),
    [
        (["one:a", "one:b"], None, None, 2),
        (["one:a", "two:a"], None, None, 2),
        (["one:a one:b"], None, None, 1),
        (["one:a", "one:b one:a"], None, None, 1),
        (["one:a", "one:b"], bisected(FIRST), Origin(blame=FIRST), 1),
        (["one:a one:b"], bisected(FIRST), None, 1),
        (["one:a one:b"], bisected(FIRST), Origin(not_cured_by=(FIRST.cure,)), 2),
        (["one:a one:b"], bisected(FIRST), bisected(SECOND), 2),
        (["one:a one:b"], bisected(FIRST), bisected(replace(FIRST, hunks=("log.py:70",))), 2),
        (["one:a", "one:b"], bisected(Blame(commit="c")), bisected(Blame(commit="c")), 2),
    ],
)
def test_symptoms_are_joined_by_their_hunks_or_else_by_a_run(runs, first, second, count):
    """One signature or one commit is no evidence, and a bisection overrules a run."""
    origins = {name: origin for name, origin in (("one:a", first), ("one:b", second)) if origin}

    assert len(Nights()("bad", *runs, origins=origins)) == count


def test_a_new_symptom_does_not_hide_in_the_runs_of_an_old_bug():
    """A frequent bug shows in almost every run."""
    night = Nights()
    night("a", "one:old")

    assert night("b", "one:old one:young") == ["open one:old", "new one:young"]


@pytest.mark.parametrize(
    ("runs", "passes_without", "count"),
    [
        (["one:old one:young"], FIRST, 1),
        (["one:old one:young"], SECOND, 2),
        (["one:old", "one:young"], FIRST, 2),
    ],
)
def test_it_joins_the_old_bug_if_their_run_passes_without_that(runs, passes_without, count):
    """A few runs that pass are too little without a run that shows both."""
    night = Nights()
    night("a", "one:old", origins={"one:old": bisected(FIRST)})
    origins = {"one:young": Origin(passes_without=(passes_without.cure,))}

    assert len(night("b", *runs, origins=origins)) == count


def test_a_run_that_has_passed_without_its_bug_says_nothing_of_a_later_program():
    """A new bug may have the same symptom."""
    night = Nights()
    origins = {"one:a": bisected(FIRST), "one:b": Origin(passes_without=(FIRST.cure,))}
    night("bad", "one:a one:b", origins=origins)

    kept = []
    for commit in ("bad", "later"):
        night(commit, "one:a one:b")
        kept.append(night.memory.causes[1].origin.passes_without)

    assert kept == [(FIRST.cure,), ()]


def test_a_further_symptom_with_the_same_cure_is_no_new_bug():
    """The bug keeps its name and its lead."""
    night = one_bug_in_two_entries()
    names = night.names()

    bugs = night("later", "one:lost", "one:torn", origins={"one:torn": Origin(blame=FIRST)})

    assert (bugs, night.names()) == (["open one:lost one:torn two:stale"], names)


def test_the_clean_runs_of_its_lead_fix_a_whole_bug_and_it_comes_back_as_one():
    """No other symptom has a rate of its own."""
    night = one_bug_in_two_entries()
    names = night.names()

    assert night("mended", clean=["one:lost"]) == ["fixed one:lost two:stale"]
    assert {known.state for known in night.memory.causes} == {"fixed"}
    assert night("later") == ["fixed one:lost two:stale"]
    assert night.memory.bugs[0].fixed.commit.id == "mended"
    assert night("again", "one:lost", "two:stale") == ["back one:lost two:stale"]
    assert (night.names(), night.memory.bugs[0].blame) == (names, None)


def test_the_clean_runs_of_another_symptom_fix_no_bug():
    """A change of timing can end one symptom."""
    night = one_bug_in_two_entries()

    assert night("later", clean=["two:stale"]) == ["open one:lost two:stale"]


@pytest.mark.parametrize("nights_later", [0, 2])
def test_a_symptom_that_outlives_the_fix_becomes_a_bug_of_its_own(nights_later):
    """That holds although the old revert has cured it."""
    night = one_bug_in_two_entries()
    for _ in range(nights_later):
        night("mended", clean=["one:lost"])

    assert night("mended", "two:stale", clean=["one:lost"]) == ["fixed one:lost", "new two:stale"]
    assert night("mended", "two:stale") == ["fixed one:lost", "open two:stale"]


def test_a_symptom_that_outlives_the_fix_joins_a_new_one_in_its_run():
    """Both are of the bug that the fixed one has hidden, so it is bisected only once."""
    night = one_bug_in_two_entries()

    bugs = night("mended", "two:stale two:torn", clean=["one:lost"])

    assert bugs == ["fixed one:lost", "new two:stale two:torn"]


def test_a_symptom_that_stays_without_its_guilty_hunks_is_a_new_bug():
    """The old bug ends with its other symptoms, and the reverted commit is not blamed."""
    night = one_bug_in_two_entries()
    origins = {"one:lost": bisected(SECOND, hidden_by=(FIRST,))}

    bugs = night("reverted", "one:lost", origins=origins, lost=["one:lost"])

    assert bugs == ["fixed two:stale", "new one:lost"]
    assert [(bug.blame, bug.is_replaced) for bug in night.memory.bugs] == [
        (FIRST, True),
        (SECOND, False),
    ]
    assert night("reverted", "one:lost") == ["fixed two:stale", "open one:lost"]


def test_guilty_lines_that_are_only_rewritten_fix_nothing():
    """The bug keeps its name, its symptoms and its commit."""
    night = one_bug_in_two_entries()
    names = night.names()
    origins = {"one:lost": bisected(replace(FIRST, rewritten_by="tidied"), hidden_by=(FIRST,))}

    bugs = night("tidied", "one:lost", origins=origins, lost=["one:lost"])

    assert (bugs, night.names()) == (["open one:lost two:stale"], names)


@pytest.mark.parametrize("others", [["two:stale"], []])
def test_a_rewrite_that_is_recognised_a_night_later_gives_the_bug_its_cause_back(others):
    """The name that it had meanwhile still leads to it, and no fix is announced."""
    night = Nights()
    origins = {"one:lost": bisected(FIRST)} | dict.fromkeys(others, Origin(blame=FIRST))
    night("bad", "one:lost", *others, origins=origins)
    night("tidied", "one:lost", origins={"one:lost": Origin(hidden_by=(FIRST,))}, lost=["one:lost"])
    first, between = night.names()
    origins = {"one:lost": bisected(replace(FIRST, rewritten_by="tidied"), hidden_by=(FIRST,))}

    bugs = night("tidied", "one:lost", origins=origins)

    assert bugs == [" ".join(["open one:lost", *others])] == night("tidied", "one:lost", *others)
    assert [(bug.name, bug.other_names) for bug in night.memory.bugs] == [(first, (between,))]


def test_a_symptom_outlives_a_fix_without_git_too():
    """It has shown in a program in which the lead did not, so the lead's runs say nothing of it."""
    night = Nights()
    night.has_git = False
    night("a", "one:lost one:torn")
    night("b", "one:torn")

    assert night("c", clean=["one:lost"]) == ["fixed one:lost", "open one:torn"]


def test_a_symptom_that_has_ended_does_not_fix_a_bug_that_is_accepted():
    """It must not become the lead."""
    night = one_bug_in_two_entries()
    night("later", "one:lost", clean=["two:stale"])

    for _ in range(2):
        assert night("later", "one:lost", accepted=["one:lost"]) == ["accepted one:lost two:stale"]


def test_a_bug_that_returns_by_another_symptom_first_is_back_under_its_name():
    """Until its lead shows, that symptom counts as a bug of its own."""
    night = one_bug_in_two_entries()
    names = night.names()
    night("mended", clean=["one:lost"])
    night("again", "two:stale", origins={"two:stale": bisected(SECOND)})

    bugs = night("again", "one:lost", "two:stale", origins={"one:lost": Origin(blame=SECOND)})

    assert ([bug.split()[0] for bug in bugs], night.names()) == (["back"], names)


def test_two_bugs_that_turn_out_to_be_one_keep_both_names():
    """Either may stand in a ticket."""
    night = Nights()
    night("a", "one:lost")
    night("a", "one:lost", "two:stale")
    older, younger = night.names()

    night("a", origins={"one:lost": bisected(FIRST), "two:stale": Origin(blame=FIRST)})

    assert [(bug.name, bug.other_names) for bug in night.memory.bugs] == [(older, (younger,))]


def test_a_memory_that_was_stored_without_bugs_gets_them():
    """Its causes keep their states."""
    night = Nights()
    night("a", "one:lost one:torn", "two:stale")
    night("a")
    causes = [replace(known, bug="", is_lead=False) for known in night.memory.causes]
    expected = night.bugs(), night.names()

    night.memory = with_bugs(replace(night.memory, causes=tuple(causes), bugs=()))

    assert (night.bugs(), night.names()) == expected


def test_no_name_is_given_twice():
    """Even one origin gets another each time."""
    names = []
    for _ in range(3):
        names.append(name_for("the same", names))

    assert len({*names}) == 3
    assert all(map(NAME.fullmatch, names))


@pytest.mark.parametrize(
    ("seen", "title"),
    [
        (
            SeenCause(cause=cause("I12"), world="sim", what="Writes must survive: n2 has lost 7"),
            "Writes must survive",
        ),
        (
            SeenCause(cause=Cause("errors", "L1", message="torn record"), what="n1 has ended"),
            "A node fails: torn record",
        ),
        (
            SeenCause(cause=cause("torn"), world="sim", what="a b c d e f g h i j, k"),
            "Set: torn",
        ),
        (SeenCause(cause=cause("torn"), world="sim", what="torn: n1 has half of 7"), "Set: torn"),
        (SeenCause(cause=cause("x"), what="a b c d e f g h i j, k"), "A b c d e f g h i j…"),
        (SeenCause(cause=cause("torn")), "set: torn"),
    ],
)
def test_a_title_has_at_most_ten_words(seen, title):
    """It leaves out what differs from run to run, where the finding allows that."""
    assert title_of(seen) == title
