"""A long or structured line is shown, and signed, by its message and its reason."""

import json

import pytest

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.error_line import signed_message
from reprise.commands.campaign.explore.program.accepted import AcceptedCauses, complete_entries
from reprise.commands.campaign.explore.program.stored_causes import fails_alike
from reprise.commands.campaign.explore.program.workplace import StepEnding
from reprise.harness.checkers.accept_entries import escaped
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.signature import cause_in, signed_fields
from reprise.harness.checkers.traits import Traits
from reprise.harness.log_gist import GIST_MAX, gist
from reprise.harness.records.crash_causes import REORDERED, CrashCause

LETTERS = "abcdefghijklmnopqrstuvwxyz"
SETTINGS = ",".join(f"setting_{letter} => undefined" for letter in LETTERS)
PAIRS = ",".join(f"{{setting_{letter},undefined}}" for letter in LETTERS)
STACK = "main.apply\n\t/src/apply.go:638\n" * 80


def erlang(reason, rest=SETTINGS):
    children = "{shutdown,{failed_to_start_child,log_sup," * 5 + reason + "}}" * 5
    return f"Kernel pid terminated ({{application_start_failure,store,{children},#{{{rest}}}}})"


def exit_with(line, crash=None):
    return finding("errors", "no-unexpected-failure", "", **signed_fields(line, crash, ["n1"]))


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        (json.dumps({"msg": "bad txn", "error": "EOF", "stacktrace": STACK}), "bad txn: EOF"),
        (json.dumps({"msg": "bad txn", "stacktrace": STACK})[:300], "bad txn"),
        (
            'level=fatal msg="cannot open" err="disk full" took=3s',
            "cannot open: disk full (took=3s)",
        ),
        ("12:00:01 ERROR a short line, as it is", "12:00:01 ERROR a short line, as it is"),
        ('{"index": 7}', '{"index": 7}'),
    ],
)
def test_a_structured_line_is_shown_by_its_message_and_error(line, shown):
    """One that has no message stays as it is."""
    assert gist(line) == shown


@pytest.mark.parametrize("rest", [SETTINGS, PAIRS])
@pytest.mark.parametrize("reason", ["bad_checksum", "enoent", "{badmatch,eacces}"])
def test_the_reason_in_the_middle_of_a_long_line_is_kept(reason, rest):
    """It need not be an English word of trouble."""
    line = erlang(reason, rest)

    for text in (gist(line), cause_in(exit_with(line)).message):
        assert reason.strip("{}").partition(",")[0] in text
        assert text.startswith("Kernel pid terminated")
        assert len(text) <= GIST_MAX


@pytest.mark.parametrize(
    ("form", "endings"),
    [
        ("engine stopped, " + "option=on, " * 9 + PAIRS + ", {}", ["errno=ENOSPC", "errno=EIO"]),
        (erlang("bad_checksum") + " {}", ["code=DATA_LOSS", "code=ABORTED"]),
        (" ".join(LETTERS * 2) + " the index was {} " + " ".join(LETTERS * 4), ["old", "new"]),
    ],
)
def test_lines_that_differ_near_an_end_have_different_signatures(form, endings):
    """They had in 0.1.0 too."""
    lines = [form.replace("{}", ending) for ending in endings]

    assert len({cause_in(exit_with(line)) for line in lines}) == 2


def test_a_state_in_the_middle_of_a_line_is_no_part_of_its_signature():
    """It differs from seed to seed."""
    lines = [f"stopped: {PAIRS}, state {{role: {role}}}, {PAIRS}" for role in ("leader", "voter")]

    assert {cause_in(exit_with(line)).message for line in lines} == {signed_message(lines[0])}


@pytest.mark.parametrize("line", ["x" * 100_000, "{}" * 5000, "word " * 5000, "a=b," * 5000])
def test_any_line_has_a_short_gist(line):
    """It is never empty."""
    assert 0 < len(gist(line)) <= GIST_MAX


@pytest.mark.parametrize("place", ["", "open_log"])
def test_a_signature_tells_the_reasons_of_two_long_errors_apart(place):
    """Their ends are the same."""
    line, other = erlang("bad_checksum"), erlang("no_space")
    found = [exit_with(text, LoggedCrash(text, place) if place else None) for text in (line, other)]
    cause = cause_in(found[0])
    verdicts = {"errors": Verdict(valid=False, facts={}, evidence=found)}

    sightings = Acceptance([escaped(cause.words)]).mark(
        verdicts,
        {"errors": Traits(promise="nodes")},
        Run(history=[], trace=[], nodes=("n1",), options={}, final_state=None),
    )

    expected = [True, False]
    assert [sighting.is_accepted for sighting in sightings] == expected
    assert [cause.is_shown_by(finding) for finding in found] == expected
    assert sightings[0].rough_entry == ""


def explored(ending):
    symptom = ending.symptom
    cause = CrashCause(
        kind=REORDERED,
        symptom="",
        story=[],
        advice="",
        entry="reordered: log",
        message=symptom.message,
        signature=symptom.cause,
    )
    complete_entries([cause])
    return cause


def test_an_exploration_signs_with_the_reason_too(tmp_path):
    """An entry accepts one of two failures, and a replay tells them apart."""
    endings = [StepEnding(1, erlang(reason), 1.0) for reason in ("bad_checksum", "no_space")]
    causes = [*map(explored, endings)]
    message = causes[0].message
    (file := tmp_path / "known.txt").write_text(
        f"reordered: log; message: {message}\n".replace("#", "?")
    )

    assert AcceptedCauses(file, renewed=False).mark(causes, complete=True) == []
    expected = [True, False]
    assert [cause.accepted for cause in causes] == expected
    assert [fails_alike(causes[0], ending) for ending in endings] == expected
