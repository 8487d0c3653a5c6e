"""What is said about a run that a search has cut off."""

import pytest

from reprise.harness.check.durable_registers import DurableRegisters
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.objects.total_queue import TotalQueue
from reprise.harness.checkers.run.cut_off import OpenWait, longest_wait
from reprise.harness.history.operation import NEMESIS, Operation

SECOND_NS = 10**9


def done(f, value, result=None, *, kind="ok", at_s=0, process=0):
    invoked = Operation(time_ns=at_s * SECOND_NS, process=process, f=f, value=value)
    result = value if result is None else result
    fields = {"time_ns": invoked.time_ns, "process": process, "f": f, "value": result}
    return [invoked, Operation(type=kind, node="n1", **fields)]


def of_nemesis(f, at_s):
    return Operation(time_ns=at_s * SECOND_NS, process=NEMESIS, type="info", f=f)


def verdicts(checker, history):
    """The verdicts on `history` as that of a whole run, and of one that was cut off."""
    runs = [
        Run(nodes=("n1",), history=history, trace=[], options={}, final_state={}, is_cut_off=cut)
        for cut in (False, True)
    ]
    return [checker.check(run).valid for run in runs]


MISSING = [*done("add", 1), *done("read", None, [])]
STALE = [*done("write", ["k", 1]), *done("read", ["k", None])]


@pytest.mark.parametrize(
    ("checker", "history"),
    [
        (SetFull(linearizable=False), MISSING),
        (TotalQueue(), done("enqueue", 1)),
        (DurableRegisters(), STALE),
    ],
)
def test_what_only_the_last_reads_could_show_is_no_violation(checker, history) -> None:
    """The read may be stale, and the element still in the queue."""
    assert verdicts(checker, history) == [False, "unknown"]


@pytest.mark.parametrize(
    ("checker", "history"),
    [
        (SetFull(), MISSING),
        (SetFull(linearizable=False), done("read", None, [7])),
        (TotalQueue(), done("dequeue", None, 7)),
        (DurableRegisters(), done("read", ["k", None], ["k", 7])),
    ],
)
def test_a_violation_that_nothing_could_mend_counts(checker, history) -> None:
    """A value that nobody wrote, or a stale read where none is allowed."""
    assert verdicts(checker, history) == [False, False]


def test_waits_for_nodes_and_keys_are_seen_in_the_history() -> None:
    """An episode may have faults in force, so only the world knows of a wait in it."""
    now_ns, node = 15 * SECOND_NS, OpenWait("n2", 11 * SECOND_NS)
    key = Operation(time_ns=3 * SECOND_NS, f="write-again")

    assert longest_wait([of_nemesis("episode", 0)], now_ns, None) is None
    assert longest_wait([of_nemesis("episode", 0)], now_ns, node) == node
    assert longest_wait([of_nemesis("catch-up", 2)], now_ns, None) == ("a node", 13 * SECOND_NS)
    assert longest_wait([key], now_ns, None) == ("a key that takes no write", 12 * SECOND_NS)


def test_last_reads_that_keep_failing_are_a_wait() -> None:
    """It ends with a success; one read that is merely slow is none."""
    healed = [*done("read", None, []), of_nemesis("catch-up", 1), of_nemesis("catch-up", 2)]
    failing = [*done("read", None, kind="fail", at_s=3), *done("read", None, kind="fail", at_s=15)]
    slow, now_ns = Operation(time_ns=3 * SECOND_NS, f="read"), 15 * SECOND_NS

    assert longest_wait([*healed, *failing], now_ns, None).duration_ns == 12 * SECOND_NS
    assert longest_wait([*healed, *failing, *done("read", None, [], at_s=15)], now_ns, None) is None
    assert longest_wait([*healed, slow], now_ns, None) is None
