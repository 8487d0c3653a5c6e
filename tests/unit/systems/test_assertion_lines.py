"""From the lines that an SDK writes to findings, and to what a search never met."""

from __future__ import annotations

import json

import pytest

from cluster.trace import Fault
from cluster.worlds.system.assertions import asserted
from commands.campaign.search.many_seeds import sum_facts
from harness.checkers.checker import Run, Verdict
from harness.checkers.run.assertions import Assertions, never_met


def line(kind: str, *, condition: bool = False, hit: bool = True, must_hit: bool = True) -> bytes:
    fields = {"message": "m", "assert_type": kind, "location": {"file": "a.go", "begin_line": 7}}
    fields |= {"condition": condition, "hit": hit, "must_hit": must_hit, "details": None}
    return json.dumps({"antithesis_assert": fields}).encode()


def judged(*lines: bytes, faults: tuple[Fault, ...] = ()) -> Verdict:
    trace = [*faults, *asserted(lines, "n1", 1, 5)]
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


def test_other_and_torn_lines_are_skipped() -> None:
    """The assertion after them still counts."""
    others = (b'{"antithesis_sdk": {}}', b"[1]", b"\xff\0", line("always")[:40])

    assert judged(*others).facts == {}
    assert judged(*others, line("always")).valid is False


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
