"""How the findings of one run explain, excuse and order each other."""

import pytest

from reprise.cluster.trace import Stopped
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.composition import is_user_defined
from reprise.harness.checkers.consequences import mark_consequences
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import moment
from reprise.harness.checkers.run.first_answers import FirstAnswers
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.traits import Traits
from reprise.harness.records.failure_cause import causes_of
from reprise.harness.user_files import load_module
from reprise.harness.verdict import judge, results

RUN = Run(nodes=("n1",), history=[], trace=[], options={}, final_state={})
EXIT = Stopped(at_ns=0, node="n1", incarnation=1, cause="error", exit_code=1)
ACCEPTS_THE_EXIT = Acceptance(["exits: broken"])


class Says:
    """A checker with a given verdict, and one finding unless that is a pass."""

    def __init__(self, name, valid, promise="data", **fields):
        self.name, self.traits = name, Traits(promise=promise)
        found = Finding(checker=name, invariant="broken", what=name, **fields)
        self._verdict = Verdict(valid=valid, evidence=[] if valid is True else [found])

    def check(self, _run):
        return self._verdict


def judged(*checkers, **more):
    return judge(checkers, RUN, stimuli={}, harness_facts={}, **more)


@pytest.mark.parametrize(("has_answered", "recovered"), [(True, False), ("unknown", "unknown")])
def test_only_a_system_that_has_answered_must_recover(has_answered, recovered):
    """Wrong data is a finding either way."""
    verdicts = judged(
        Says(FirstAnswers.name, has_answered, "none"),
        Says("rejoin", valid=False, promise="recovery"),
        Says("set", valid=False),
    ).verdicts

    assert (verdicts["rejoin"].valid, verdicts["set"].valid) == (recovered, False)


def test_a_consequence_fails_the_run_unless_a_cause_is_accepted():
    """Nothing else explains it."""
    assert judged(Says("rejoin", valid=False, is_consequence=True)).valid is False


def test_an_accepted_cause_is_no_pass_if_no_data_was_read_back():
    """The reason for that comes before the accepted finding."""
    judgement = judged(Says("exits", valid=False, promise="nodes"), acceptance=ACCEPTS_THE_EXIT)

    assert (judgement.valid, judgement.is_read_back) == ("unknown", False)
    assert [found.is_accepted for found in results(judgement).evidence] == [False, True]


def test_a_cause_that_nothing_explains_stays_a_sighting():
    """A night learns its causes from these."""
    judgement = judged(Says("set", valid=False), explain=lambda *_: None)

    assert [seen.signature for seen in judgement.sightings] == [Cause("set", "broken")]


def test_a_run_without_a_cause_needs_no_explanation_and_hides_nothing():
    """It has no checker of data here, which would matter only beside a cause."""
    calls = []

    judgement = judged(
        Says("exits", valid=True, promise="nodes"), explain=lambda *_: calls.append(1)
    )

    assert (calls, judgement.is_read_back) == ([], True)


@pytest.mark.parametrize(("node", "follows"), [("n1", True), ("", True), ("n2", False)])
def test_a_lack_of_progress_follows_from_the_exit_of_its_own_node(node, follows):
    """A finding without a node is about all nodes."""
    stalled = Finding(node=node)

    mark_consequences(
        {"nodes": [Finding(node="n1")], "recovery": [], "progress": [stalled]}, [EXIT]
    )

    assert stalled.is_consequence is follows


def test_a_finding_without_a_time_has_that_of_its_last_operation():
    """Only then was the anomaly complete."""
    assert moment(Finding(operations=[{"time_ns": 9}, {"time_ns": 2}]))[0] == 9


def test_a_finding_without_a_place_does_not_show_a_cause_that_has_one():
    """The same error in another function is another bug."""
    found = Finding(checker="errors", invariant="L1", message="boom")

    assert Cause("errors", "L1", message="boom").is_shown_by(found)
    assert not Cause("errors", "L1", message="boom", place="commit").is_shown_by(found)


def test_a_checker_without_traits_is_the_users_whatever_its_package_is_called():
    """A project may have a package ``workloads`` too."""
    assert is_user_defined(type("Own", (), {"__module__": "workloads.own"})())


def test_a_checker_that_raises_is_quoted_with_the_line_of_its_file(tmp_path):
    """Its author needs that line."""
    file = tmp_path / "own_checker.py"
    file.write_text("class Own:\n    name = 'own'\n    def check(self, run):\n        {}['port']\n")

    [found] = judged(load_module(file).Own()).verdicts["own"].evidence

    assert f"{file}:4: KeyError" in found["what"]


@pytest.mark.parametrize(("accepted", "causes"), [([], 1), ([{"signature": "set: broken"}], 0)])
def test_a_failed_checker_of_an_unknown_run_is_a_cause_unless_one_was_accepted(accepted, causes):
    """The verdict of the run alone does not decide that."""
    stored = results(judged(Says("set", valid=False))).replace(valid="unknown", accepted=accepted)

    assert len(causes_of(stored)) == causes
