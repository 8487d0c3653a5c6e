"""Accepted causes: their file, what an entry covers, and the verdicts of runs and searches."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from reprise.cluster.trace import Repaired, Stopped, WorkLost
from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import judge as judge_attempts
from reprise.harness.checkers.accept_entries import (
    AcceptEntry,
    escaped,
    is_covered,
    mistake_in,
    parse_entry,
)
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.composition import compose_checkers
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.run.rejoin import Rejoin
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import Operation
from reprise.harness.records.accept_file import add_accepted, entry_in, read_accepted
from reprise.harness.records.failure_cause import findings_of, main_cause
from reprise.harness.verdict import fails_so_far, judge, results
from reprise.reports.guarantees import guarantees

LOST = "set: acknowledged-survives (lost)"
AFTER_POWER = f"{LOST}; after: a power loss"
TORN = "errors: no-unexpected-failure (error: torn récord N)"
REFUSAL = Stopped(
    node="n1", incarnation=2, cause="error", exit_code=1, message="error: torn récord 7"
)


def losing(*crashes, trace=()):
    """A run in which each crash, given with a count, takes that many new elements."""
    history, trace = [], [*trace]

    def call(f, value):
        for kind in ("invoke", "ok"):
            at = len(history)
            history.append(Operation(index=at, time_ns=at, process=0, type=kind, f=f, value=value))

    call("add", 0)
    for cause, count in crashes:
        for _ in range(count):
            call("add", len(history))
        trace.append(
            Stopped(at_ns=len(history), node="n1", incarnation=1, cause=cause, exit_code=9)
        )
        call("read", [0])
    call("read", [0])
    return Run(nodes=("n1",), history=history, trace=trace, options={}, final_state={})


class Says:
    """A checker with a fixed verdict."""

    name = "other"

    def __init__(self, **verdict):
        self.verdict = verdict

    def check(self, run):
        return Verdict(**self.verdict)


def judged(run, entries, *more):
    acceptance = Acceptance(entries)
    return results(
        judge([SetFull(), *more], run, stimuli={}, harness_facts={}, acceptance=acceptance)
    )


def test_the_printed_entry_accepts_its_loss_and_takes_the_tick():
    """The run then passes, but does not claim that elements survived."""
    run = losing(("power", 1))

    assert [sighting.entry for sighting in judged(run, []).sightings] == [AFTER_POWER]
    assert judged(run, [AFTER_POWER]).valid is True
    assert guarantees([judged(run, [AFTER_POWER])]) == []
    assert guarantees([judged(losing(), [AFTER_POWER])]) != []


@pytest.mark.parametrize("accepted", [1, 150])
def test_a_loss_after_a_kill_fails_beside_accepted_ones(accepted):
    """It leads the evidence and is all that shrinking keeps, also beyond the cap of findings."""
    result = judged(losing(("power", accepted), ("kill", 1)), [AFTER_POWER])

    assert result.valid is False
    assert [sighting.entry for sighting in result.sightings if not sighting.is_accepted] == [
        f"{LOST}; after: a kill"
    ]
    assert findings_of(main_cause(result), result) == result.evidence[:1]


def test_the_entry_of_an_accepted_loss_is_one_that_the_file_covers():
    """Otherwise the first night that misses the cause would open it."""
    after_kill = [f"{LOST}; after: a kill"]
    run = losing(
        ("kill", 1), trace=[WorkLost(at_ns=4, node="n1", incarnation=1, files=(), names=())]
    )

    [sighting] = judged(run, after_kill).sightings

    assert [sighting.entry for sighting in judged(run, []).sightings] == [AFTER_POWER]
    assert sighting.is_accepted
    assert is_covered(sighting.entry, after_kill)


@pytest.mark.parametrize("entry", [LOST, AFTER_POWER])
def test_a_loss_after_a_repair_needs_an_entry_that_says_so(entry):
    """The run names that entry."""
    run = losing(("power", 1), trace=[Repaired(at_ns=4, node="n1", incarnation=2)])

    [sighting] = judged(run, [entry]).sightings

    assert (sighting.is_accepted, sighting.entry) == (False, f"{AFTER_POWER}, a repair")
    assert judged(run, [sighting.entry]).valid is True


@pytest.mark.parametrize("field", ["is_accepted", "is_consequence"])
def test_a_field_of_a_user_excuses_nothing(field):
    """It is kept under another name."""
    own = compose_checkers([Says(valid=False, evidence=[{"what": "paid twice", field: True}])])

    result = judged(losing(("power", 1)), [AFTER_POWER], *own)

    assert result.valid is False
    assert result.evidence[0][f"given_{field}"] is True


def test_accepted_data_does_not_lead_before_another_cause():
    """Lost data would otherwise be the main cause."""
    result = judged(losing(("power", 1), trace=[REFUSAL]), [AFTER_POWER], UnexpectedExits())

    assert main_cause(result).words == TORN


def test_only_another_cause_ends_a_run_early():
    """The faults go on after an accepted one."""
    acceptance = Acceptance([AFTER_POWER])

    assert not fails_so_far([SetFull()], losing(("power", 1)), acceptance)
    assert fails_so_far([SetFull()], losing(("power", 1), ("kill", 1)), acceptance)


@pytest.mark.parametrize(
    ("other", "is_masked", "blocks_pass"),
    [
        (Says(valid="unknown"), False, False),
        (Says(valid="raises"), False, True),
        (Says(valid=True, facts={"recovered_after_ns": -1}), True, False),
    ],
)
def test_an_accepted_cause_earns_no_pass(other, is_masked, blocks_pass):
    """An undecided or broken checker, and a system that never served again, make it unknown."""
    result = judged(losing(("power", 1)), [AFTER_POWER], other)

    assert (result.valid, result.is_complete) == ("unknown", False)
    assert (result.is_masked, result.blocks_pass) == (is_masked, blocks_pass)


@pytest.mark.parametrize(("error", "valid"), [("", True), ("no such tool", "unknown")])
def test_a_repair_is_listed_also_where_programs_may_exit(error, valid):
    """No checker of exits runs here. A repair that fails keeps the search from passing."""
    run = losing(trace=[REFUSAL, Repaired(node="n1", incarnation=2, error=error)])

    result = judged(run, [TORN], Rejoin(1))

    assert [sighting.is_accepted for sighting in result.sightings] == [True]
    assert (result.valid, result.blocks_pass) == (valid, bool(error))


@pytest.mark.parametrize(
    ("facts", "valid"), [({}, "unknown"), ({"faults_struck": {"kill": 1}}, True)]
)
def test_a_search_needs_data_that_was_read_back_after_faults(facts, valid):
    """A valid seed without faults does not make up for masked ones, whose faults do not count."""
    masked = RunRecord(1, "unknown", "", {"faults_struck": {"power": 1}}, 0.0, is_masked=True)
    records = [masked, RunRecord(2, True, "", facts, 0.0)]

    assert judge_attempts(Goals(), records, 1.0).valid == valid
    assert Tally(records).facts == facts


def test_an_accepted_line_in_the_log_does_not_accept_an_exit():
    """The other way round it does."""
    logged = TORN.replace("errors:", "log:")

    assert is_covered(logged, [TORN])
    assert not is_covered(TORN, [logged])


@pytest.mark.slow
@given(st.lists(st.sampled_from([*"#\\\n\r\0\x1b\u2028\ud800 ();*é", "; after: a kill"])))
def test_any_message_stays_one_entry(parts):
    """It begins no comment and no further line, and adds no fault."""
    line = escaped(f"errors: rule ({''.join(parts)})")

    assert mistake_in(line) == ""
    assert parse_entry(entry_in(f"{line} # why")) == AcceptEntry(line)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
def test_a_file_from_windows_reads_the_same_and_keeps_its_comments(encoding, tmp_path):
    """Only entries that nothing covers are added."""
    file = tmp_path / "known.txt"
    file.write_bytes(f"{TORN}  # why\r\n".encode(encoding))

    assert read_accepted(file) == [TORN]
    assert add_accepted(file, [TORN, f"{AFTER_POWER}, a kill", AFTER_POWER]) == [AFTER_POWER]
    assert file.read_bytes().decode() == f"{TORN}  # why\r\n{AFTER_POWER}\r\n"


@pytest.mark.parametrize(
    "line",
    ["*", "fix this", "a: b (#3)", f"{LOST}; afer: a kill", f"{LOST}; after:", "a: \0", "a: \xff"],
)
def test_a_line_that_cannot_be_read_is_refused_with_its_number(line, tmp_path):
    """A form feed in a comment does not count as a line."""
    file = tmp_path / "known.txt"
    file.write_bytes(f"# a \f comment\n\n{line}\n".encode("latin-1"))

    with pytest.raises(UserMistake, match=r"known.txt(:3 is no cause|: line 3 is not)"):
        read_accepted(file)
