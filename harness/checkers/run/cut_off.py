"""The verdict of a run that was *cut off*: stopped before its end, because its search ran out of
time.

Such a run never passes: the checker `Unfinished` returns unknown. But a violation of safety in its
history counts, whatever would have followed. And a run that had long waited for a node or a key,
without any fault, may be stuck and not merely short of time; `longest_wait` finds that wait in the
history.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import untested
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.recovery import AWAIT_SERVICE
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import COMPARE, NEMESIS, WRITE_AGAIN, Operation

BUDGET: Final = "budget"
"""The checker that the results of such a run name."""
WAITED: Final = "waited_s"
"""Its fact: for how long the run had been waiting, without a fault, when it was cut off. A run
that has come to its end in a search has its longest wait there.
"""
OVERDUE_WORK: Final = "overdue_work"
"""Its fact for acknowledged work that had long been undone then, as text."""

STUCK_MIN_S: Final = 10.0
"""A shorter wait is an ordinary recovery, whatever other runs need."""

_SECOND_NS: Final = 1_000_000_000
AWAITED: Final = {
    AWAIT_SERVICE: "a first answer",
    CATCH_UP: "a node",
    COMPARE: "a node that differs from the others",
    WRITE_AGAIN: "a key that takes no write",
}
"""The operations that do nothing but wait, with what they wait for."""


class OpenWait(NamedTuple):
    """What a run waits for while no fault is in force, and for how long it has done so."""

    what: str
    duration_ns: int


def longest_wait(
    history: Sequence[Operation], now_ns: int, known: OpenWait | None
) -> OpenWait | None:
    """Return the longest wait that goes on at `now_ns`. The world has `known` about one, and says
    better than the history which node that is.
    """
    waits = [*_waiting_operations(history, now_ns), *_failing_last_reads(history, now_ns)]
    longest = max(waits, key=lambda wait: wait.duration_ns, default=None)
    if known and (longest is None or longest.duration_ns < known.duration_ns + _SECOND_NS):
        return known
    return longest


def pending_operations(history: Sequence[Operation]) -> list[Operation]:
    """Return the invocations that have no completion, the oldest first."""
    pending: dict[int, Operation] = {}
    for operation in history:
        # The nemesis has the same type for the beginning and the end of a fault.
        if pending.pop(operation.process, None) is None:
            pending[operation.process] = operation
    return [*pending.values()]


def _waiting_operations(history: Sequence[Operation], now_ns: int) -> Iterator[OpenWait]:
    for operation in pending_operations(history):
        if operation.f in AWAITED:
            yield OpenWait(AWAITED[operation.f], now_ns - operation.time_ns)


def _failing_last_reads(history: Sequence[Operation], now_ns: int) -> Iterator[OpenWait]:
    """Yield a wait for each client that, after the last fault, still tries in vain what once
    succeeded at its node.
    """
    healed = max(
        (at for at, operation in enumerate(history) if operation.f == CATCH_UP),
        default=len(history),
    )
    served = {
        (operation.node, operation.f) for operation in history[:healed] if operation.type == "ok"
    }
    since_ns: dict[int, int] = {}
    failed: dict[int, Operation] = {}
    newest: dict[int, Operation] = {}
    for operation in history[healed:]:
        newest[operation.process] = operation
        if operation.type == "invoke":
            since_ns.setdefault(operation.process, operation.time_ns)
        elif operation.type == "ok":
            since_ns.pop(operation.process, None)
            failed.pop(operation.process, None)
        elif operation.process != NEMESIS:
            failed[operation.process] = operation
    for process, failure in failed.items():
        goes_on = newest[process].type == "invoke" or now_ns - failure.time_ns < _SECOND_NS
        if goes_on and (failure.node, failure.f) in served:
            yield OpenWait(
                f"{failure.f} to succeed at {failure.node} ({failure.error})",
                now_ns - since_ns[process],
            )


class Unfinished:
    """Returns unknown, with a `message` about the cut, its `wait` and its `overdue` work."""

    name = BUDGET
    traits = Traits(promise="none", explains_unknown=True)

    def __init__(self, message: str, wait: OpenWait | None = None, overdue: str = "") -> None:
        self._message, self._wait, self._overdue = message, wait, overdue

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts `WAITED` and `OVERDUE_WORK`."""
        waited_s = round(self._wait.duration_ns / _SECOND_NS, 1) if self._wait else 0.0
        what = self._message
        if self._wait and waited_s >= STUCK_MIN_S:
            what = (
                f"without any fault, the run had waited {waited_s:.0f} s for {self._wait.what}, "
                f"and then {what}"
            )
        if not self._overdue:
            return untested(self.name, {WAITED: waited_s}, what)
        facts = {WAITED: waited_s, OVERDUE_WORK: self._overdue}
        return untested(self.name, facts, f"work was overdue ({self._overdue}), and then {what}")
