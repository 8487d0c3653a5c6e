"""In the reference cluster, the first thing that went wrong on a replica is the cause."""

import re

import pytest

from reprise.cluster.reference.encryption.registry import StateStoreRegistry
from reprise.cluster.trace import FalseClaim, Installed, Started, Stopped
from reprise.commands.campaign.nightly.observer import causes_in
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import result_of
from reprise.commands.cli import main
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.invariant_names import NAMES
from reprise.harness.checkers.reference import meanings
from reprise.harness.checkers.reference.first_cause import explain_findings
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.traits import Traits
from reprise.harness.records.failure_cause import fails_for, signatures_of
from reprise.harness.records.finding_summaries import finding_summaries
from reprise.harness.records.night_causes import CauseMemory, after_night
from reprise.harness.records.night_evidence import Observation, SeenCause
from reprise.harness.scenario import Scenario
from reprise.harness.verdict import judge, results


class Reports:
    """A checker with the one finding of the rule `name`; only ``data`` is about data."""

    def __init__(self, name, event=None, rule="rule", **fields):
        self.name = name
        self.traits = Traits(promise="data" if name == "data" else "nodes")
        self._found = finding(name, rule, "it broke", event, **fields)

    def check(self, _run):
        return Verdict(valid=False, evidence=[dict(self._found)])


def step(node, at_ns):
    fields = ("have", "snapshot_index", "last_index", "commit", "row_horizon", "torn_bytes")
    return Started(
        node=node, incarnation=1, at_ns=at_ns, restored=False, **dict.fromkeys(fields, 0)
    )


CLAIM = FalseClaim(node="n1", incarnation=1, at_ns=1, durable_id="D5", path="", missing="", index=0)
POWER_LOSS = Stopped(node="n1", incarnation=1, at_ns=3, cause="power", exit_code=-9)
INSTALL = Installed(node="n2", incarnation=1, at_ns=3, index=1, state_hash=0, sender="n1")


def judged(checkers, trace=(), accept=()):
    run = Run(nodes=("n1", "n2"), history=[], trace=[*trace], options={}, final_state={})
    how = {"acceptance": Acceptance(accept), "explain": explain_findings}
    return results(judge(checkers, run, stimuli={}, harness_facts={}, **how))


@pytest.mark.parametrize(
    ("first", "second", "trace", "causes"),
    [
        (step("n1", 1), step("n1", 5), [], ["a"]),
        (step("n1", 5), step("n1", 1), [], ["b"]),
        (step("n1", 1), step("n1", 1), [], ["a"]),
        (step("n1", 1), step("n2", 5), [], ["a", "b"]),
        (step("n1", 1), step("n2", 5), [INSTALL], ["a"]),
        (step("n1", 4), step("n2", 5), [INSTALL], ["a", "b"]),
        (step("n1", 1), step("n2", 2), [INSTALL], ["a", "b"]),
        (CLAIM, step("n1", 5), [], ["a", "b"]),
        (CLAIM, step("n1", 5), [POWER_LOSS], ["a"]),
        (CLAIM, step("n1", 2), [POWER_LOSS], ["a", "b"]),
        (CLAIM, None, [], ["a", "b"]),
        (CLAIM, None, [POWER_LOSS], ["a"]),
    ],
)
def test_a_finding_follows_only_from_what_has_reached_its_node_before(first, second, trace, causes):
    """Two bugs on two replicas stay two."""
    run = judged([Reports("a", first), Reports("b", second)], trace)

    assert [signature.partition(":")[0] for signature in signatures_of(run)] == causes
    assert [seen.checker for seen in run.sightings] == causes
    assert run.valid is False


@pytest.mark.parametrize(
    ("rule", "cause"), [("persistence", "raft: persistence"), ("log matching", "errors: rule")]
)
def test_only_a_loss_of_synced_entries_comes_before_the_exit_that_it_follows(rule, cause):
    """The next start shows what the disk had lost by then."""
    failure = Stopped(node="n1", incarnation=1, at_ns=3, cause="error", exit_code=1)
    checkers = [Reports("errors", failure), Reports("raft", step("n1", 5), rule=rule)]

    assert signatures_of(judged(checkers, [failure])) == [cause]


def test_a_node_that_lags_at_the_end_follows_from_a_failure_at_another():
    """Its leader may have been the node that failed."""
    run = judged([Reports("a", step("n1", 1)), Reports("b", node="n2")])

    assert signatures_of(run) == ["a: rule"]


def test_a_run_tells_a_night_where_its_findings_began():
    """A missing fsync without a power loss has done no harm."""
    checkers = [Reports("a", CLAIM), Reports("b", step("n2", 5)), Reports("c", step("n2", 5))]

    signs = {sign.signature.checker: sign for sign in finding_summaries(judged(checkers))}

    assert [name for name, sign in signs.items() if sign.is_latent] == ["a"]
    assert signs["b"].places == signs["c"].places == {"step 5 of n2"}
    assert signs["b"].origin == signs["c"].origin != signs["a"].origin


def test_a_lost_write_follows_from_the_later_step_that_lost_it():
    """Its finding has the time of the write. It still counts where a replay looks for it."""
    run = judged([Reports("data", time_ns=1), Reports("a", step("n1", 5))])

    assert signatures_of(run) == ["a: rule"]
    assert fails_for(Cause("data", "rule"), run, [])


@pytest.mark.parametrize(
    ("other", "at_ns", "causes"), [("b", 1, []), ("b", 5, ["b: rule"]), ("data", 1, ["data: rule"])]
)
def test_an_accepted_cause_hides_nothing_but_other_reports_of_its_event(other, at_ns, causes):
    """Wrong data is never among them."""
    run = judged(
        [Reports("a", step("n1", 1)), Reports(other, step("n1", at_ns))], accept=["a: rule"]
    )

    assert [seen.cause for seen in run.sightings if not seen.is_accepted] == causes
    assert (run.valid is False) is bool(causes)


def test_a_night_still_sees_a_known_cause_that_now_follows_from_another():
    """Otherwise the causes of an earlier release would be fixed without a fix."""
    run = judged([Reports("a", step("n1", 1)), Reports("b", step("n1", 5))])
    record = result_of(Attempt(0, Scenario(workload="set")), run).record
    earlier = Observation(entry="e", seen=(SeenCause(cause=Cause("b", "rule")),))
    known = after_night(CauseMemory(), "first", {}, [earlier]).causes

    assert [seen.signature for seen in causes_in(record)] == ["a: rule"]
    assert [seen.signature for seen in causes_in(record, known)] == ["a: rule", "b: rule"]


def test_every_invariant_has_a_meaning():
    """A failure begins with it."""
    assert meanings._OF_INVARIANTS.keys() == {*NAMES.values()}


@pytest.mark.slow
def test_a_failure_begins_with_its_meaning_and_planned_halts_come_after_it(tmp_path, capsys):
    """So it is in the terminal and on the page."""
    options = ["-o", "poison=rollback", "--store", str(tmp_path)]
    assert main(["run", "registry", "--bug", "B-S1c", "--seed", "1", *options]) == 1

    page = (tmp_path / "latest" / "report.html").read_text()
    meaning = capsys.readouterr().out.splitlines()[1].removeprefix("  broken:    ")
    assert meaning in meanings._OF_INVARIANTS.values()
    assert f'class="headline">{meaning.capitalize()}: ' in page
    assert page.index('id="findings"') < page.index("Planned halt.")


@pytest.mark.slow
def test_a_wrong_row_is_told_in_words(monkeypatch):
    """No finding has bytes, a list or None."""
    monkeypatch.setattr(StateStoreRegistry, "set_rows", lambda *_: None)

    evidence = simulate(Scenario(workload="registry", nodes=3, time_limit_s=2.0)).results.evidence

    assert {"I7", "I22"} <= {found["invariant"] for found in evidence}
    assert [
        finding["what"]
        for finding in evidence
        if re.search(r"[0-9a-f]{12}|\[|None", finding["what"])
    ] == []
