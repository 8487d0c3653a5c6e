"""A night makes one cause of the signatures with which one bug shows first in different seeds."""

from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_families import consequences_by_cause
from reprise.harness.records.finding_summaries import FindingSummary
from reprise.harness.records.night_causes import CauseMemory, after_night
from reprise.harness.records.night_evidence import Observation, SeenCause

A, B, C = (Cause(name, "rule") for name in "abc")


def sign(cause, place="", follows=None, *, is_latent=False):
    return FindingSummary(
        cause, follows.stored if follows else "", frozenset(place.split()), is_latent
    )


ONLY_A, ONLY_B = [sign(A)], [sign(B)]
APART = [sign(A, "entry-1"), sign(B, "entry-2")]
AT_ONE_ENTRY = [sign(A, "entry-1"), sign(B, "entry-1")]
B_AFTER_A = [sign(A, "entry-1"), sign(B, "entry-2", follows=A)]


def test_causes_that_begin_at_one_place_are_one():
    """The more frequent signature names it, even if the other has shown alone. Once is chance."""
    once = [ONLY_B, AT_ONE_ENTRY, ONLY_A, ONLY_A]

    assert consequences_by_cause(once) == {A: [], B: []}
    assert consequences_by_cause([*once, AT_ONE_ENTRY]) == {A: [B]}


def test_two_frequent_bugs_stay_two_although_they_meet_by_chance():
    """Each has shown alone. One follows the other in most runs, and twice they share an entry."""
    runs = [ONLY_A, ONLY_B, AT_ONE_ENTRY, AT_ONE_ENTRY, *[B_AFTER_A] * 20]

    assert consequences_by_cause(runs) == {A: [], B: []}


def test_a_cause_that_never_shows_without_another_must_also_have_followed_it():
    """A rare bug beside a frequent one is almost never alone."""
    assert consequences_by_cause([ONLY_A, APART]) == {A: [], B: []}
    assert consequences_by_cause([ONLY_A, APART, B_AFTER_A]) == {A: [B]}


def test_a_missing_fsync_explains_no_run_without_a_power_loss():
    """It shows in every run, so no other bug is ever alone."""
    harmless = [sign(A, is_latent=True), sign(B)]

    assert consequences_by_cause([harmless, B_AFTER_A]) == {A: [], B: []}


def test_a_consequence_of_two_bugs_does_not_join_them():
    """Lost writes follow from almost any bug."""
    runs = [[sign(cause, "entry-1"), sign(C, "entry-1", follows=cause)] for cause in (A, B)]

    assert consequences_by_cause(runs) == {A: [C], B: [C]}


def test_a_cause_of_an_earlier_night_stays_and_keeps_its_name():
    """Otherwise the bug would be new whenever another signature is the most frequent."""
    runs = [ONLY_A, AT_ONE_ENTRY, AT_ONE_ENTRY]

    assert consequences_by_cause(runs, known=[B]) == {B: [A]}
    assert consequences_by_cause(runs, known=[A, B]) == {A: [], B: []}


def test_a_night_opens_no_consequence_until_it_shows_without_its_cause():
    """That also holds for the runs of reproducers, which are too few to compare."""
    search = Observation(
        entry="e", seen=(SeenCause(cause=A, consequences=(B,)), SeenCause(cause=B))
    )
    reproducers = Observation(entry="e", seen=(SeenCause(cause=B),))

    first = after_night(CauseMemory(), "1", {}, [search, reproducers])
    second = after_night(first, "2", {}, [reproducers])

    assert [(cause.example.cause, cause.example.consequences) for cause in first.causes] == [
        (A, (B,))
    ]
    assert {cause.example.cause: cause.state for cause in second.causes} == {A: "open", B: "new"}


def test_two_worlds_do_not_explain_each_others_causes_away():
    """Each has shown the other's cause as a consequence."""
    worlds = [
        Observation(entry="e", seen=(SeenCause(cause=cause, consequences=(other,)),))
        for cause, other in ((A, B), (B, A))
    ]

    assert [
        cause.example.cause for cause in after_night(CauseMemory(), "1", {}, worlds).causes
    ] == [
        A,
        B,
    ]
