"""The story of a register has its first wrong answer, and the write of the wrong value."""

import pytest
from checker_traces import only
from msgspec.structs import replace
from system_runs import MS, crash, fault

from reprise.harness.check.durable_registers import DurableRegisters
from reprise.harness.check.run_checker import Linearizability
from reprise.harness.history.operation import Operation
from reprise.reports.element.short_form import short_story
from reprise.reports.finding_operations import SOURCE
from reprise.reports.findings import FindingContext, cards

STALE = [("ok", "read", 5, "n1"), ("ok", "read", 5, "n3")]
TWICE = [("info", "write", 5, "n2"), ("ok", "read", 5, "n1"), ("ok", "write", 6, "n1"), *STALE]
CHAIN = [("ok", "cas", [old, old + 1], "n1") for old in range(5, 40)]
CASES = {
    "applied twice": (TWICE, "info write 5 (timeout) at n2"),
    "repeated values": (
        [("ok", "write", 5, "n2"), *[("ok", "write", 6, "n1")] * 5, *STALE],
        "at n2",
    ),
    "failed": ([("fail", "write", 5, "n2"), *STALE], "fail write"),
    "long chain": (
        [("ok", "write", 5, "n1"), *CHAIN, ("ok", "read", 30, "n1"), ("ok", "read", 30, "n3")],
        "[29,30]",
    ),
}


def card_of(calls, checker, trace=(), *, system=True):
    """Each call begins at a full second, and takes half a second."""
    events = []
    for process, (outcome, f, value, node) in enumerate(calls):
        asked = Operation(process=process, f=f, value=["r0", None if f == "read" else value])
        error = "timeout" if outcome == "info" else ""
        events += [asked, replace(asked, type=outcome, value=["r0", value], node=node, error=error)]
    history = [replace(event, index=at, time_ns=at * 500 * MS) for at, event in enumerate(events)]
    evidence = checker.check(only(history)).evidence
    return cards(evidence, FindingContext(history=history, trace=trace, system=system))[0]


@pytest.mark.parametrize("system", [True, False])
@pytest.mark.parametrize("case", CASES)
def test_page_and_console_have_the_first_stale_read_and_the_write_of_its_value(case, system):
    """Many crashes do not push them out of the short story."""
    calls, words = CASES[case]
    trace = [event for at in range(9) for event in crash(2600 + at, 2600 + at, "n1", number=at + 1)]
    card = card_of(calls, Linearizability(), trace, system=system)
    [source] = [line.text for line in card.lines if line.text.endswith(SOURCE)]
    [wrong] = [line for line in card.lines if line.here]
    short = "\n".join(short_story(card))

    assert words in source
    assert wrong.who == f"client {len(calls) - 2}"
    assert source in short
    assert f"{wrong.who}  {wrong.text}" in short


@pytest.mark.parametrize("case", ["repeated values", "failed", "long chain"])
def test_a_durable_register_has_the_write_of_its_wrong_value(case):
    """It is in the short story too."""
    calls, words = CASES[case]
    told = short_story(card_of(calls, DurableRegisters()))

    assert words in next(line for line in told if line.endswith(SOURCE))


def test_a_partition_stands_after_the_write_that_still_crossed_it():
    """Reprise began to apply it 100 ms before that write was acknowledged."""
    cut = replace(fault(2400, "cut", "n1>n2 n2>n1"), amount=150 * MS)
    card = card_of(TWICE, Linearizability(), [cut, fault(2750, "heal")])

    assert [line.text for line in card.lines if 2_000_000 < line.at_us < 3_000_000] == [
        "ok write 6 at n1",
        "the partition n1 | n2 begins",
        "the partition n1 | n2 ends, after 200 ms",
    ]
