"""The states of causes, on examples and on random sequences of nights."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.nightly.observer import causes_in
from reprise.harness.checkers.acceptance import Sighting
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.confidence import clean_runs_needed
from reprise.harness.records.night_causes import CauseMemory, after_night
from reprise.harness.records.night_evidence import (
    Commit,
    Observation,
    Sample,
    SeenCause,
    TestedProgram,
)

LOST = "set: acknowledged-survives (lost)"
AFTER_POWER = f"{LOST}; after: a power loss"
SEEN = SeenCause(
    cause=Cause("set", "acknowledged-survives", message="lost"),
    run="set/1",
    world="sim",
    accept_lines=(LOST,),
)


def searched(day, version, *, hits=0, clean=0, masked=0, accept=(), source="usual", budget_s=60):
    """The search of one night, whose seeds depend on its `day`."""
    runs, first = hits + clean + masked, 1000 * day
    return Observation(
        entry="db",
        commit=Commit(version),
        program=TestedProgram({"server": version}),
        accept=accept,
        seen=(replace(SEEN, hits=hits, is_accepted=bool(accept)),) if hits else (),
        search=Sample(
            source=source,
            runs=runs,
            clean=clean,
            first_seed=first,
            last_seed=first + runs - 1,
            budget_s=budget_s,
        ),
    )


def reproduced(day, version, *, hits=0, clean=0, source=SEEN.run):
    """The runs of the reproducer in one night."""
    like = searched(day, version, hits=hits, clean=clean, source=source)
    seen = (replace(SEEN, run=""),) if hits else ()
    return replace(like, search=None, seen=seen, reproduced={LOST: replace(like.search, hits=hits)})


def memories(*nights):
    """Yield the memory after each night, which is an observation or a list of them."""
    memory = CauseMemory()
    for day, night in enumerate(nights):
        observations = night if isinstance(night, list) else [night]
        memory = after_night(memory, f"{day:03}", {"db": "valid"}, observations)
        yield memory


def states(*nights):
    return " ".join(cause.state for memory in memories(*nights) for cause in memory.causes)


FOUND = searched(0, "a", hits=2, clean=8)
NEEDED = clean_runs_needed(2, 10)


def test_clean_runs_add_up_over_nights_and_commits():
    """One run fewer than the rate demands is not enough. A cause that returns is back, once."""
    almost, enough = searched(1, "b", clean=NEEDED - 1), searched(2, "c", clean=1, budget_s=600)
    again = [searched(3, "d", hits=1), searched(4, "d", hits=1)]

    assert states(FOUND, almost, enough, *again) == "new open fixed back open"
    assert [*memories(FOUND, almost, enough, *again)][-1].causes[0].good_commit == "c"


def test_one_lucky_seed_of_a_short_night_does_not_replace_the_rate():
    """With a rate of 1 in 1, five clean runs would fix a rare cause."""
    rare = searched(0, "a", hits=2, clean=98)
    lucky = searched(1, "a", hits=1, budget_s=1)

    assert states(rare, lucky, searched(2, "b", clean=20)) == "new open open"


@pytest.mark.parametrize(
    "night",
    [
        pytest.param(searched(1, "a", clean=900), id="the same program"),
        pytest.param(searched(1, "b", masked=900), id="masked runs"),
        pytest.param(searched(0, "b", clean=900), id="the same seeds"),
        pytest.param(searched(1, "b", clean=900, source="no faults"), id="another search"),
        pytest.param(searched(1, "b", clean=900, budget_s=1), id="a shorter search"),
        pytest.param(reproduced(1, "b", clean=900, source="set/2"), id="another reproducer"),
        pytest.param(
            replace(searched(1, "b", clean=900), program=TestedProgram()), id="no program"
        ),
        pytest.param([reproduced(1, "b", clean=900), searched(1, "b", hits=1)], id="seen later"),
        pytest.param(
            replace(searched(1, "b", clean=900), without_evidence={LOST: 900}),
            id="without its faults or its rule",
        ),
        pytest.param([], id="the entry could not run"),
    ],
)
def test_these_nights_prove_no_fix(night):
    """The cause stays open."""
    assert states(FOUND, night) == "new open"


def test_a_reproducer_has_a_rate_of_its_own():
    """If it always failed, few of its runs will do, but as few seeds of the search will not."""
    measured, few = [FOUND, reproduced(0, "a", hits=5)], clean_runs_needed(5, 5)

    assert states(measured, reproduced(1, "b", clean=few)) == "new fixed"
    assert states(measured, reproduced(1, "b", clean=few - 1)) == "new open"
    assert states(measured, searched(1, "b", clean=few)) == "new open"
    assert states(FOUND, reproduced(1, "b", clean=few)) == "new open"


def upgraded(observation):
    return replace(observation, release="next")


MEASURED = [FOUND, reproduced(0, "a", hits=5)]


@pytest.mark.parametrize(
    ("before_the_edit", "state"),
    [
        pytest.param([], "open", id="not run"),
        pytest.param(upgraded(reproduced(1, "a", clean=9)), "open", id="it misses now"),
        pytest.param(upgraded(reproduced(1, "a", hits=5)), "fixed", id="measured again"),
        pytest.param(upgraded(searched(1, "a", hits=1)), "fixed", id="replaced"),
        pytest.param(
            [reproduced(1, "a", hits=5), upgraded(searched(1, "a", clean=1))],
            "open",
            id="upgraded during the night",
        ),
    ],
)
def test_after_an_upgrade_a_reproducer_counts_only_once_it_has_failed_again(before_the_edit, state):
    """The new release may miss the bug, and the edit may have nothing to do with it."""
    edited = upgraded(reproduced(2, "b", clean=900))

    assert states(MEASURED, before_the_edit, edited) == f"new open {state}"


def test_after_an_upgrade_the_search_can_still_prove_a_fix():
    """That is the evidence of a cause without a reproducer."""
    assert states(MEASURED, upgraded(searched(1, "b", clean=NEEDED))) == "new fixed"
    assert states(MEASURED, upgraded(searched(1, "b", clean=NEEDED - 1))) == "new open"


def test_an_upgrade_keeps_a_fix_and_its_evidence():
    """The page still shows the runs that have proved it."""
    fixed, later = reproduced(1, "b", clean=9), upgraded(reproduced(2, "b", clean=2))

    [cause] = [*memories(MEASURED, fixed, later)][-1].causes

    assert (cause.state, cause.reproducer.hits, cause.reproducer.clean) == ("fixed", 5, 11)


def test_a_reverted_fix_brings_the_cause_back_without_a_sighting():
    """The program is one that had it."""
    assert states(FOUND, searched(1, "b", clean=900), searched(2, "a", clean=9)) == "new fixed back"


def test_todays_file_decides_whether_a_cause_is_accepted():
    """That holds also in a night that does not see it."""
    accepted = searched(1, "a", clean=1, accept=(LOST,))

    assert states(FOUND, accepted, searched(2, "a", clean=1)) == "new accepted open"


def test_an_accepted_loss_after_a_power_loss_hides_no_other_loss():
    """The other is new, and stays open while only the accepted one is seen."""
    narrow = replace(SEEN, is_accepted=True, accept_lines=(AFTER_POWER,), hits=900)
    nights = [
        replace(searched(day, version, clean=900), accept=(AFTER_POWER,), seen=seen)
        for day, (version, seen) in enumerate(
            [("a", (narrow,)), ("b", (narrow, replace(SEEN, hits=450))), ("c", (narrow,))]
        )
    ]

    assert states(*nights) == "accepted new open"


@pytest.mark.parametrize(
    ("expects", "fails"), [({"db": "valid"}, True), ({"db": "invalid"}, False), ({}, False)]
)
def test_an_open_cause_fails_the_night_unless_it_is_expected_or_its_entry_is_gone(expects, fails):
    """It is remembered in any case."""
    memory = after_night(next(memories(FOUND)), "001", expects, [])

    assert memory.fails_night(memory.causes[0]) is fails


@pytest.mark.parametrize(
    ("parts", "options", "differs"),
    [
        ({"image db": "2"}, {"conf": "/a/db.conf"}, True),
        ({"image db": "1"}, {"conf": "/a/db.conf", "sync": True}, True),
        ({"image db": "1"}, {"conf": "/another/checkout/db.conf"}, False),
        ({"image db": "1", "opened by this seed only": "3"}, {"conf": "/a/db.conf"}, False),
    ],
)
def test_what_counts_as_a_changed_program(parts, options, differs):
    """Another folder does not, nor a file that one run happened to open."""
    before = TestedProgram({"image db": "1"}, {"conf": "/a/db.conf"})

    assert TestedProgram(parts, options).differs_from(before) is differs


NIGHTS = st.lists(
    st.fixed_dictionaries(
        {
            "day": st.integers(1, 8),
            "version": st.sampled_from("abcd"),
            "hits": st.sampled_from([0, 0, 0, 1, 5]),
            "clean": st.sampled_from([0, 1, 7, 500]),
            "masked": st.sampled_from([0, 400]),
            "accept": st.sampled_from([(), (), (LOST,)]),
        }
    ),
    max_size=10,
)


@pytest.mark.slow
@given(NIGHTS)
def test_a_night_is_green_only_if_the_cause_is_accepted_or_shown_to_be_fixed(nights):
    """A fix needs a program that never had it, and enough clean seeds that are all different."""
    bad_versions, clean_seeds = {"a"}, set()
    _, *later = memories(FOUND, *(searched(**night) for night in nights))
    for night, memory in zip(nights, later, strict=True):
        [cause] = memory.causes
        if night["hits"]:
            bad_versions.add(night["version"])
        clean_seeds |= {(night["day"], seed) for seed in range(night["clean"])}
        if night["version"] in bad_versions:
            clean_seeds.clear()

        if cause.state == "fixed":
            assert night["version"] not in bad_versions
            assert len(clean_seeds) >= clean_runs_needed(cause.search.hits, cause.search.runs)
        else:
            assert memory.fails_night(cause) is not bool(night["accept"])


def test_a_cause_is_open_again_when_one_of_its_lines_is_removed():
    """A sighting that the remaining line accepts must not turn the night green."""
    both = (AFTER_POWER, f"{LOST}; after: a kill")
    nights = [
        replace(
            searched(day, "a", clean=9, accept=lines),
            seen=(replace(SEEN, is_accepted=True, accept_lines=lines),),
        )
        for day, lines in enumerate([both, both[:1]])
    ]

    assert states(*nights) == "accepted open"


def test_the_weakness_of_a_dependency_stays_accepted_in_a_night_that_misses_it():
    """No file has a line for it."""
    weakness = Sighting(
        cause="errors: torn",
        entry="errors: torn",
        is_accepted=True,
        of_dependency=True,
        signature=Cause("errors", "torn"),
    )
    seen = causes_in(RunRecord(1, True, "", {}, 0.0, sightings=(weakness,)))
    first = replace(searched(0, "a", clean=9), seen=tuple(seen))

    assert states(first, searched(1, "a", clean=9)) == "accepted accepted"
