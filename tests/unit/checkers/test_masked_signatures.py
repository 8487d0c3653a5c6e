"""Entries and memories still match when a value in their message has become masked."""

import pytest

from reprise.cluster.error_line import signed_message
from reprise.cluster.masking.mask import Mask
from reprise.harness.checkers.accept_entries import is_covered
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.night_causes import CauseMemory, after_night
from reprise.harness.records.night_evidence import Observation, SeenCause, TestedProgram


def cause(line: str) -> Cause:
    return Cause("app", "starts", message=signed_message(line))


OLD, MASKED = cause("no bucket shop.eu.example"), cause("no bucket ***")


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("no bucket '{}' here", "acme-prod-eu1"),
        ("cannot reach {}:5432", "db7.corp.example"),
        ("cannot reach {}:5432", "a1b2c3d4e5"),
        ("cannot open {}/wal", "/srv/shop/data"),
        ("{0} is not {0}", "https://example.test/a?b=1"),
    ],
)
def test_an_entry_and_a_stored_cause_match_their_masked_message(line, value):
    """An entry with stars is no pattern."""
    old, today = cause(line.format(value)), cause(Mask([value]).text(line.format(value)))
    found = Finding.of({"checker": "app", "invariant": "starts", "message": today.message})

    assert is_covered(today.words, [old.words])
    assert old.is_shown_by(found)
    assert not is_covered(old.words, [today.words])


@pytest.mark.parametrize("line", ["no bucket left", "no bucket a.b in use", "no table a.b"])
def test_stars_stand_for_no_other_words(line):
    """These are other errors."""
    assert not is_covered(MASKED.words, [cause(line).words])


def states(*nights, accept=()):
    memory = CauseMemory()
    for number, causes in enumerate(nights):
        seen = tuple(
            SeenCause(
                cause=cause, world="sim", accept_lines=(cause.words,), is_accepted=bool(accept)
            )
            for cause in causes
        )
        tonight = Observation(
            entry="e", program=TestedProgram({"a": "1"}), seen=seen, accept=accept
        )
        memory = after_night(memory, str(number), {"e": "valid"}, [tonight])
    return {cause.example.cause: cause.state for cause in memory.causes}


def test_a_known_cause_keeps_its_state_under_its_masked_signature():
    """Two causes that were known side by side stay apart."""
    assert states([OLD], [MASKED]) == {MASKED: "open"}
    assert states([OLD], [MASKED], [], accept=(OLD.words,)) == {MASKED: "accepted"}
    assert states([OLD, MASKED], [MASKED]) == {OLD: "open", MASKED: "open"}
