"""Checks that the replies come from the nodes: none can while all of them are dead.

A client that talks to a server outside the run, or acknowledges by itself, passes under any fault.
"""

from bisect import bisect_left
from collections.abc import Collection, Sequence

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import obstructed
from reprise.harness.checkers.run.fault_effects import effects_of
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.paired import Paired, paired


class DeadReplies:
    """Returns unknown if one of the operations `fs` began and succeeded while no node ran."""

    name = "replies"
    traits = Traits(promise="none", time_may_settle=False)

    def __init__(self, fs: Collection[str]) -> None:
        self._fs = fs

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        downs = [sorted(effect.down_ns) for effect in effects_of(run).values()]
        if not downs or not all(downs):
            return Verdict(valid=True)
        found = [
            operation
            for operation in paired(run.history)
            # A set that is kept as keys is read without a request until one was written.
            if operation.ok and operation.f in self._fs and operation.result != []
            if all(_lies_within(operation, spans_ns) for spans_ns in downs)
        ]
        if not found:
            return Verdict(valid=True)
        more = f" (and {len(found) - 1:,} more)" if found[1:] else ""
        what = (
            f"{found[0].f} began and succeeded at {found[0].called_ns / 1e9:.2f} s{more}, while "
            "all nodes were dead; the client must talk to node.address, and wait for the reply"
        )
        return obstructed(self.name, {}, what)


def _lies_within(operation: Paired, spans_ns: Sequence[tuple[int, int]]) -> bool:
    begun = bisect_left(spans_ns, (operation.called_ns,))
    return begun > 0 and operation.returned_ns < spans_ns[begun - 1][1]
