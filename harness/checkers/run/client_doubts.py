"""Checks the failures of operations for two things that no fault explains.

To other checkers a failure says nothing. But a client's ``assert`` that fails at a healthy node has
seen a wrong answer, and a kind of operation that is always refused was not tested. Either may also
be a mistake of the client, so the verdict is unknown.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import Final

from cluster.requests import FAILED_ASSERT
from cluster.trace import Fault, Started, Stopped
from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import obstructed
from harness.checkers.run.paired_faults import paired_faults
from harness.checkers.traits import Traits
from harness.history.joint import plain_name
from harness.history.operation import NEMESIS, Operation

REFUSALS_MAX: Final = 12
"""Contention and bad luck explain fewer refusals without a success."""
_NOTICED_NS: Final = 200_000_000
"""A client may see that a node has ended before the trace has that."""


class ClientDoubts:
    """Returns unknown for either; operations in `may_fail` are also refused by correct systems."""

    name = "client"
    traits = Traits(promise="none", scope="the run")

    def __init__(self, may_fail: Collection[str]) -> None:
        self._may_fail = may_fail

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``client_asserts_failed`` is left out if it is 0."""
        ended = [one for one in run.history if one.process != NEMESIS and one.type != "invoke"]
        asserts = sum(one.error_code == FAILED_ASSERT for one in ended)
        facts = {"client_asserts_failed": asserts} if asserts else {}
        for one in _asserts_without_fault(run) if asserts else ():
            what = f"{one.f} at {one.node}, with no fault in force: {one.error}"
            return obstructed(self.name, facts, what)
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
        granted = {one.f for one in ended if one.type == "ok"}
        refusals: defaultdict[str, list[Operation]] = defaultdict(list)
        works: dict[str, bool] = {}
        for one in ended:
            f = plain_name(one.f)
            if f in self._may_fail and one.f not in granted:
                # Few systems can compare with a key that does not exist.
                if works.get(one.node) and not (f == "cas" and one.value[1][0] is None):
                    refusals[one.f].append(one)
            elif f != "read":  # a follower may answer reads and refuse all else
                works[one.node] = one.type == "ok"
        return refusals


def _asserts_without_fault(run: Run) -> Iterator[Operation]:
    """Yield the failed asserts of clients that had got the same done since the last fault.

    Before that, the system may still elect a leader, or the connection may be a dead one.
    """
    faults = paired_faults(run.trace)
    changes_ns = [one.at_ns for one in run.trace if isinstance(one, Fault | Started | Stopped)]
    invoked_ns: dict[int, int] = {}
    connected_ns: dict[int, int] = {}
    worked_ns: dict[tuple[str, str], int] = {}
    for one in run.history:
        if one.type == "invoke":
            invoked_ns[one.process] = one.time_ns
        elif one.type == "ok":
            connected_ns[one.process] = worked_ns[one.node, one.f] = invoked_ns[one.process]
        elif one.error_code == FAILED_ASSERT and (one.node, one.f) in worked_ns:
            since_ns = min(worked_ns[one.node, one.f], connected_ns.get(one.process, one.time_ns))
            until_ns = one.time_ns + _NOTICED_NS
            is_disturbed = any(fault.touches(since_ns, until_ns) for fault in faults)
            if not is_disturbed and not any(since_ns < at <= until_ns for at in changes_ns):
                yield one
