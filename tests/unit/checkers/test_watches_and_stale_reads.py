"""The checkers of watches and of registers with stale reads, on histories made by hand."""

from __future__ import annotations

from typing import Any

import pytest

from reprise import Checker, DurableRegisters, Operation, Run, Watch
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.history.operation import NEMESIS

Call = tuple[str, str, Any, Any]
"""f, outcome, argument and result."""


def invariants(checker: Checker, *calls: Call) -> list[str]:
    """Return what the calls violate one after the other; ``stimulus``: too little happened."""
    ends = [
        {"process": NEMESIS, "type": "info", "f": f, "value": value}
        if f in (CATCH_UP, "episode")
        else {"process": process, "type": kind, "f": f, "value": value, "node": "n1"}
        for process, (f, outcome, argument, result) in enumerate(calls)
        for kind, value in (("invoke", argument), (outcome, result))
    ]
    history = [Operation(index=at, time_ns=at, **end) for at, end in enumerate(ends)]
    run = Run(nodes=("n1",), history=history, trace=[], options={}, final_state={})
    verdict = checker.check(run)
    assert (verdict.valid is True) == (not verdict.evidence)
    return [found.get("invariant", "") for found in verdict.evidence]


def watch(after: int, *events: list[Any], **more: int) -> Call:
    return ("watch", "ok", None, {"after": after, "events": [*events], **more})


A, GONE, B, UNSURE = [2, "k", 1], [3, "k", None], [5, "k", 2], [4, "k", 7]
CHANGES: list[Call] = [
    ("write", "ok", ["k", 1], ["k", 1, 2]),
    ("delete", "ok", ["k", None], ["k", None, 3]),
    ("delete", "ok", ["k", None], ["k", None, None]),
    ("write", "info", ["k", 7], ["k", 7]),
    ("write", "fail", ["k", 8], ["k", 8]),
    ("write", "ok", ["k", 2], ["k", 2, 5]),
    ("delete", "info", ["k", None], ["k", None]),
]
WATCHES = {
    "all": ([watch(0, A, GONE, B, until=5)], []),
    "in parts": ([watch(0, A), watch(2), watch(2, GONE, B)], []),
    "after a compaction": ([watch(3, compacted=3), watch(3, B)], []),
    "of unknown outcome": ([watch(3, UNSURE, B, [6, "k", None])], []),
    "no event": ([watch(0)], ["stimulus"]),
    "a gap": ([watch(0, A, B)], ["event-missing"]),
    "a gap at a reconnect": ([watch(0, A), watch(2, B)], ["event-missing"]),
    "a gap that a later watch shows": ([watch(3, B), watch(3, UNSURE)], ["event-missing"]),
    "the last never comes": ([watch(0, A, GONE, until=5)], ["event-missing"]),
    "swapped": ([watch(0, GONE, A)], ["events-in-order"]),
    "twice": ([watch(0, A, A)], ["event-repeated"]),
    "again after a reconnect": ([watch(0, A), watch(2, A, GONE)], ["event-repeated"]),
    "at two revisions": ([watch(3, [4, "k", 1])], ["event-repeated"]),
    "a refused write": ([watch(3, [4, "k", 8])], ["event-invented"]),
    "another change": ([watch(0, [2, "k", 7])], ["event-invented"]),
    "one delete too many": ([watch(5, [6, "k", None], [7, "k", None])], ["event-invented"]),
    "before its write": (
        [watch(5, [6, "k", 9]), ("write", "info", ["k", 9], ["k", 9])],
        ["event-invented"],
    ),
}


@pytest.mark.parametrize("case", WATCHES)
def test_a_watch_has_each_change_once_and_in_order(case) -> None:
    """A change of unknown outcome may be missing, until one watcher has it."""
    watches, violated = WATCHES[case]

    assert invariants(Watch(), *CHANGES, *watches) == violated


def wrote(key: str, value: int, revision: int) -> Call:
    return ("write", "ok", [key, value], [key, value, revision])


def compact(outcome: str) -> Call:
    return ("compact", outcome, None, None)


def episode(step: str) -> Call:
    return ("episode", "info", {"steps": [step]}, None)


GONE_UP_TO_3, INVENTED = watch(3, compacted=3), ["compaction-invented"]
AFTER_A_CHANGE = {
    "two keys in a revision": (
        [wrote("k", 2, 3), wrote("j", 3, 3), watch(2, [3, "j", 3], [3, "k", 2])],
        [],
    ),
    "half a revision": ([wrote("j", 2, 2)], ["event-missing"]),
    "a revision twice": ([wrote("k", 2, 2)], ["revisions-rise"]),
    "a revision goes back": ([wrote("k", 2, 0)], ["revisions-rise"]),
    "compacted": ([wrote("k", 2, 3), compact("ok"), GONE_UP_TO_3], []),
    "perhaps compacted": ([compact("info"), wrote("k", 2, 3), GONE_UP_TO_3], []),
    "maintained": ([episode("maintain all snapshot"), wrote("k", 2, 3), GONE_UP_TO_3], []),
    "only killed": ([episode("kill all"), GONE_UP_TO_3], INVENTED),
    "refused to compact": ([compact("fail"), GONE_UP_TO_3], INVENTED),
    "compacted later": ([GONE_UP_TO_3, compact("ok")], INVENTED),
    "beyond the compaction": ([compact("ok"), wrote("k", 2, 3), GONE_UP_TO_3], INVENTED),
    "into the future": ([compact("info"), GONE_UP_TO_3, wrote("k", 2, 3)], INVENTED),
}


@pytest.mark.parametrize("case", AFTER_A_CHANGE)
def test_no_change_hides_behind_a_revision_or_a_compaction(case) -> None:
    """Different keys may share a revision, and somebody must have asked for a compaction."""
    calls, violated = AFTER_A_CHANGE[case]

    assert invariants(Watch(compactions="asked"), wrote("k", 1, 2), watch(0, A), *calls) == violated


def read(value: int | None) -> Call:
    return ("read", "ok", ["k", None], ["k", value])


WRITES = [("write", "ok", ["k", value], ["k", value]) for value in (1, 2)]
HEALED = (CATCH_UP, "info", None, None)
READS = {
    "stale": ([read(1), read(None), HEALED, read(1), read(2)], []),
    "lost": ([read(2), HEALED, read(1)], ["I32"]),
    "lost before a cas": (
        [("cas", "ok", ["k", [1, 3]], ["k", [1, 3]]), HEALED, read(3)],
        ["I32"],
    ),
    "never written": ([read(9), HEALED, read(2)], ["value-invented"]),
    "no final read": ([read(2), HEALED], ["stimulus"]),
}


@pytest.mark.parametrize("case", READS)
def test_reads_may_be_stale_but_no_write_may_be_lost(case) -> None:
    """Only the last read after the faults must be fresh."""
    calls, violated = READS[case]

    assert invariants(DurableRegisters(), *WRITES, *calls) == violated
