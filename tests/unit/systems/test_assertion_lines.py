"""From the lines that an SDK writes to findings, and to what a search never met."""

from __future__ import annotations

import json

import pytest
from msgspec.structs import replace

from reprise.cluster.trace import Event, Fault
from reprise.cluster.worlds.assertion_writes import AssertionWrite
from reprise.cluster.worlds.system.assertions import events_of
from reprise.cluster.worlds.system.node import started
from reprise.commands.campaign.judge.fact_sums import sum_facts
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.run.assertions import Assertions, never_met


def line(kind: str, *, condition: bool = False, hit: bool = True, must_hit: bool = True) -> bytes:
    fields = {"message": "m", "assert_type": kind, "location": {"file": "a.go", "begin_line": 7}}
    fields |= {"condition": condition, "hit": hit, "must_hit": must_hit, "details": None}
    return json.dumps({"antithesis_assert": fields}).encode()


def judged(*lines: bytes, faults: tuple[Fault, ...] = ()) -> Verdict:
    return verdict_of(*faults, *written(*[(1, line + b"\n") for line in lines]))


def written(*writes: tuple[int, bytes], at_ns: int = 5, incarnation: int = 1) -> list[Event]:
    """Return the events of `writes`, each a thread and its bytes."""
    return [*events_of([AssertionWrite(at_ns, *write) for write in writes], "n1", incarnation, 0)]


def verdict_of(*trace: Event) -> Verdict:
    return Assertions().check(
        Run(nodes=("n1",), history=[], trace=trace, options={}, final_state={})
    )


@pytest.mark.parametrize(
    ("text", "what"),
    [
        (line("always"), 'n1: always "m" was false at a.go:7'),
        (line("always", must_hit=False), 'n1: always-or-unreachable "m" was false at a.go:7'),
        (line("reachability", must_hit=False), 'n1: unreachable "m" was reached at a.go:7'),
        (line("always", condition=True), ""),
        (line("always", hit=False), ""),
        (line("sometimes"), ""),
        (line("reachability", condition=True), ""),
        (line("reachability", hit=False, must_hit=False), ""),
    ],
)
def test_only_a_false_always_and_a_reached_unreachable_are_findings(text, what) -> None:
    """A declaration has a false condition too."""
    verdict = judged(text)

    assert [found["what"] for found in verdict.evidence] == ([what] if what else [])
    assert verdict.valid is (not what)


FALSE = line("always")


def test_other_lines_are_skipped() -> None:
    """The assertion after them still counts."""
    others = (b'{"antithesis_sdk": {}}', b"[1]", b"")

    assert judged(*others).facts == {}
    assert judged(*others, FALSE).valid is False


@pytest.mark.parametrize(
    ("old", "new"),
    [
        *[(b"false", falsy) for falsy in (b"[]", b"0", b"null", b'""')],
        *[(b"null", odd) for odd in (b"[NaN, 1e999]", rb'"\udcff"', b'"\xff\t"', b"9" * 40)],
        (b'"m"', rb'"\udcff"'),
        (b'"m"', b"404"),
        (b"7", b'"seven"'),
    ],
)
def test_odd_values_hide_no_false_assertion(old, new) -> None:
    """Its finding can be stored."""
    verdict = judged(FALSE.replace(old, new))

    assert verdict.valid is False
    assert b"was false" in verdict.evidence[0]["what"].encode()


@pytest.mark.parametrize("text", [b"\xff\0", FALSE[:40], b'{"antithesis_assert": 1}', line("new")])
def test_a_whole_line_that_cannot_be_read_is_unknown(text) -> None:
    """A false assertion beside it is still a failure."""
    verdict = judged(text, text)

    assert (verdict.valid, verdict.facts["assertion_lines_unreadable"]) == ("unknown", 2)
    assert judged(text, FALSE).valid is False


def test_a_torn_line_is_only_counted() -> None:
    """It does not spoil the line of another process, and counts if it lacks only its newline."""
    verdict = verdict_of(*written((1, FALSE[:40]), (2, line("sometimes") + b"\n")))

    assert (verdict.valid, verdict.facts["assertion_lines_torn"]) == (True, 1)
    assert verdict_of(*written((1, FALSE))).valid is False


@pytest.mark.parametrize("last", [1, 3])
def test_a_line_in_pieces_is_put_together(last) -> None:
    """Another thread may write in between, or end it."""
    [event] = written((1, FALSE[:40]), (2, b"{}\n"), (last, FALSE[40:] + b"\n"))

    assert event.is_violated


@pytest.mark.parametrize("action", ["disk-eio", "disk-flip"])
@pytest.mark.parametrize(("fault_ns", "valid"), [(4, True), (5, False), (6, False)])
def test_a_disk_fault_excuses_only_what_comes_after_it(action, fault_ns, valid) -> None:
    """The assertion is at time 5."""
    fault = Fault(at_ns=fault_ns, node="n1", incarnation=0, action=action, target="n1")

    assert judged(FALSE, faults=(fault,)).valid is valid


def test_a_start_with_a_healed_disk_ends_the_excuse() -> None:
    """That holds also if the start is recorded after the assertion."""
    fault = Fault(at_ns=1, node="n1", incarnation=0, action="disk-eio", target="n1")
    trace = [fault, *written((1, FALSE)), replace(fault, at_ns=6, action="disk-heal")]
    trace += [*written((1, FALSE), at_ns=7, incarnation=2), replace(started("n1", 2), at_ns=8)]

    verdict = verdict_of(*trace)

    assert [finding["time_ns"] for finding in verdict.evidence] == [7]
    assert verdict.facts["assertions_excused"] == 1


def test_a_node_with_damaged_files_may_fail_its_assertions() -> None:
    """That is how it refuses them."""
    flip = Fault(node="n1", incarnation=0, action="disk-flip", target="n1")

    assert judged(line("always"), faults=(flip,)).valid is True


def test_one_seed_that_meets_an_assertion_is_enough() -> None:
    """Until then the search says whether it was reached."""
    total: dict = {}
    said = []
    for more in ({"hit": False}, {}, {"condition": True}, {}):
        sum_facts(total, judged(line("sometimes", **more)).facts)
        said.append(never_met(total))

    assert said == [
        ['the assertion "m" was never reached'],
        ['sometimes "m" was never true'],
        [],
        [],
    ]
