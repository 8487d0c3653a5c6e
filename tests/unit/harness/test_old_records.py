"""Records in the forms of earlier releases are read in today's form."""

import msgspec
import pytest

from reprise.harness.checkers.signature import Cause, cause_in
from reprise.harness.old_traces import upgraded_event
from reprise.harness.records.cause_groups import Group
from reprise.harness.records.crash_causes import CrashCause, StoredCause, read_cause
from reprise.harness.records.night_folder import open_night
from reprise.harness.records.night_progress import Done, Outcome, RunLine
from reprise.harness.records.old_crash_causes import is_same_failure
from reprise.harness.records.old_nights import observations_from_journal
from reprise.harness.run_result import RunResult, Summary


@pytest.mark.parametrize(("cause", "valid"), [("set: lost", False), ("set: unknown", "unknown")])
def test_an_old_group_gets_all_fields_and_its_dict_stays(cause, valid):
    """Its verdict is taken from the end of its cause."""
    group = {"cause": cause, "runs": 2, "seed": 3, "run": ""}
    results = RunResult.of({"search": {"causes": [{**group}]}})

    assert results.search.causes == [msgspec.to_builtins(Group(**group, valid=valid))]
    assert results == {"search": {"causes": [group]}}


def test_a_group_of_today_is_not_changed():
    """A user's rule may be called "unknown"."""
    group = msgspec.to_builtins(Group("mine: unknown", 1, 0, "", entries=["a line"]))

    assert Summary(causes=[group]).causes == [group]


def test_results_without_a_version_are_of_an_earlier_release():
    """A replay says so."""
    assert RunResult().code_version == "an earlier release"
    assert RunResult(environment={"code": "1+abc"}).code_version == "1+abc"


def test_an_unchecked_finding_has_a_signature_of_text():
    """A list could not even be hashed."""
    finding = {"checker": "mine", "invariant": 7, "message": ["lost"], "crash_point": None}

    assert cause_in(finding) == Cause("mine", "7", message="['lost']")


def test_an_old_event_gets_its_added_fields_once():
    """They stand where today's events have them."""
    event = upgraded_event(["fault", *"abcdef"])

    assert event == ["fault", "a", "b", 0, *"cdef"]
    assert upgraded_event(event) == event


@pytest.mark.parametrize(
    ("symptom", "message", "hang_s"),
    [("no end within 12 s", "", 12), ("lost", "", 0), ("no end within 12 s", "its own words", 0)],
)
def test_an_old_hang_gets_its_time_from_its_words(tmp_path, symptom, message, hang_s):
    """A cause with a message has stored that time itself."""
    cause = CrashCause(kind="reordered", symptom=symptom, story=[], advice="", message=message)
    stored = StoredCause(cause=cause, check="", check_is="command", folder="", place="", command="")
    stored.write(tmp_path)

    assert read_cause(tmp_path).cause.hang_s == hang_s


@pytest.mark.parametrize(("now", "is_same"), [("error: row 9 lost", True), ("error: torn", False)])
def test_a_cause_without_a_message_is_matched_by_its_log(now, is_same):
    """Numbers may differ."""
    assert is_same_failure("exit code 1", "error: row 4 lost", now, now) is is_same


def test_a_night_without_observations_gets_them_from_its_journal(tmp_path):
    """Its run is gone, and its line has only the main cause."""
    night = open_night(tmp_path, "night", "", 100, "20260101T000000Z")
    about = {"world": "sim", "workload": "set", "words": "", "command": "", "report": "a/b/c.html"}
    line = RunLine(**about, seed=0, seeds=5, valid=False, wall_s=1.0, cause="set: lost")
    with night.writing() as journal:
        journal.write(Done(0, Outcome(state="done", wall_s=1.0, runs=(line,))))

    [observation] = observations_from_journal(night, {"sets": {"name": "sets", "search": "set"}})

    assert [(seen.signature, seen.is_rough) for seen in observation.seen] == [("set: lost", True)]
    assert (observation.entry, observation.search.runs) == ("sets", 5)
