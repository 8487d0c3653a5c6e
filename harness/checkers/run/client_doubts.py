"""Checks the failed operations of a history for two things that no fault explains, and that other
checkers ignore.

A client that fails an ``assert`` at a healthy node, or cannot decode its reply, has seen a wrong
answer. And a kind of operation that is always refused was not tested. Either may also be a mistake
of the user's client, so the verdict is unknown.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import Final

from reprise.cluster.requests import FAILED_ASSERT, MISSING, UNCAUGHT
from reprise.cluster.trace import LIMIT_LIFTED, Event, Fault, RoleChanged, Started, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import obstructed
from reprise.harness.checkers.run.paired_faults import paired_faults
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.joint import plain_name
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.writes import is_acknowledged_write, only_reads

REFUSALS_MAX: Final = 12
"""Contention and bad luck explain fewer refusals without a success."""
_NOTICED_NS: Final = 200_000_000
"""A client may see that a node has ended before the trace has that."""
_ELECTION_NS: Final = 3_000_000_000
"""So long after a leader has stepped down, the trace may name the next."""
_ADVICE: Final = (
    "the reply may be corrupt. If this error is expected, let the client raise Fail or an OSError"
)


class ClientDoubts:
    """Returns unknown for either; operations in `may_fail` are also refused by correct systems."""

    name = "client"
    traits = Traits(promise="none", scope="the run")

    def __init__(self, may_fail: Collection[str]) -> None:
        self._may_fail = may_fail

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``client_asserts_failed`` is left out if it is 0."""
        ended = [
            operation
            for operation in run.history
            if operation.process != NEMESIS and operation.type != "invoke"
        ]
        asserts = sum(operation.error_code == FAILED_ASSERT for operation in ended)
        facts = {"client_asserts_failed": asserts} if asserts else {}
        for failure in _doubts_without_fault(run) if any(map(_is_doubt, ended)) else ():
            what = f"{failure.f} at {failure.node}, with no fault in force: {failure.error}"
            is_assert = failure.error_code == FAILED_ASSERT
            return obstructed(self.name, facts, what if is_assert else f"{what}; {_ADVICE}")
        for f, refusals in self._never_granted(ended).items():
            if len(refusals) >= REFUSALS_MAX:
                what = (
                    f"{f} never succeeded, and failed {len(refusals):,} times while other "
                    f"operations worked; the last error: {refusals[-1].error}"
                )
                return obstructed(self.name, facts, what)
        return Verdict(valid=True, facts=facts)

    def _never_granted(self, ended: Sequence[Operation]) -> dict[str, list[Operation]]:
        """Return the failures of each such kind that came right after a success at their node."""
        granted = {operation.f for operation in ended if operation.type == "ok"}
        refusals: defaultdict[str, list[Operation]] = defaultdict(list)
        works: dict[str, bool] = {}
        for operation in ended:
            f = plain_name(operation.f)
            if f in self._may_fail and operation.f not in granted:
                # Few systems can compare with a key that does not exist.
                if works.get(operation.node) and not (f == "cas" and operation.value[1][0] is None):
                    refusals[operation.f].append(operation)
            elif f != "read":  # a follower may answer reads and refuse all else
                works[operation.node] = operation.type == "ok"
        return refusals


def _is_doubt(event: Operation) -> bool:
    """An operation of many calls may put a code of its own before that of the failed call."""
    codes = event.error.split(": ", 2)[:-1]
    return any(code == FAILED_ASSERT or code.startswith(UNCAUGHT) for code in codes)


def _doubts_without_fault(run: Run) -> Iterator[Operation]:
    """Yield the failed asserts and uncaught errors of clients that had got the same done since the
    last fault.

    Before that, the system may still elect a leader, or the connection may be a dead one.
    """
    faults = paired_faults(run.trace)
    changes = [event for event in run.trace if isinstance(event, Fault | Started | Stopped)]
    elections_ns = [event.at_ns for event in run.trace if isinstance(event, RoleChanged)]
    for failure, since_ns in _doubts_after_success(run.history):
        until_ns = failure.time_ns + _NOTICED_NS
        if any(fault.touches(since_ns, until_ns) for fault in faults):
            continue
        if any(since_ns < change.at_ns <= until_ns for change in changes):
            continue
        # A library may raise anything for what a server reports in such times.
        is_unsettled = _is_limited_or_removing(changes, failure.time_ns) or any(
            since_ns < at_ns <= until_ns + _ELECTION_NS for at_ns in elections_ns
        )
        if failure.error_code == FAILED_ASSERT or not is_unsettled:
            yield failure


def _doubts_after_success(history: Sequence[Operation]) -> Iterator[tuple[Operation, int]]:
    """Yield each with the time since which both its operation and its connection have worked.

    A node that takes writes is ready for reads too, unless it answers none at all.
    """
    ever_worked = {(event.node, event.f) for event in history if event.type == "ok"}
    wrote_ns: dict[str, int] = {}
    invoked_ns: dict[int, int] = {}
    connected_ns: dict[int, int] = {}
    worked_ns: dict[tuple[str, str], int] = {}
    for event in history:
        process, kind = event.process, (event.node, event.f)
        if event.type == "invoke":
            invoked_ns[process] = event.time_ns
            connected_ns.setdefault(process, event.time_ns)
        elif event.type == "ok":
            connected_ns[process] = worked_ns[kind] = invoked_ns[process]
            if is_acknowledged_write(event):
                wrote_ns[event.node] = invoked_ns[process]
        elif event.error_code not in ("failed", MISSING):  # these leave the client connected
            connection_ns = connected_ns.pop(process, event.time_ns)
            if _is_doubt(event):
                ready_ns = worked_ns.get(kind, -1)
                if only_reads(event) and kind in ever_worked:
                    ready_ns = max(ready_ns, wrote_ns.get(event.node, -1))
                if ready_ns >= 0:
                    yield event, min(ready_ns, connection_ns)


def _is_limited_or_removing(changes: Sequence[Event], time_ns: int) -> bool:
    """Return whether a node lacks resources at this time, or is being removed: the trace has a
    removal only once that is done.
    """
    faults = [change for change in changes if isinstance(change, Fault)]
    limits = {
        fault.node: fault.action
        for fault in faults
        if fault.at_ns <= time_ns and fault.action in ("limit", LIMIT_LIFTED)
    }
    following = next((fault.action for fault in faults if fault.at_ns > time_ns), "")
    return "limit" in limits.values() or following == "remove"
