"""The rule that a replica applies every entry once and in order.

A repeated entry is often harmless, because sessions recognise a repeated request. The mistake is
reported where it is made.
"""

from reprise.cluster.trace import Event
from reprise.harness.checkers.raft.violations import Report


class ApplyOrder:
    """The applied index of each node of one group, whose log begins at `first_index`."""

    def __init__(self, report: Report, first_index: int = 1) -> None:
        self._report, self._first_index = report, first_index
        self._applied: dict[str, tuple[int | None, Event]] = {}

    def reached(self, event: Event, index: int | None) -> None:
        """Note the applied index of a node after a start, an install or an apply, if it has one."""
        self._applied[event.node] = index, event

    def forget(self, node: str) -> None:
        """Let a node go on from any index."""
        self._applied.pop(node, None)

    def applies(self, event: Event, index: int, *, may_skip: bool = False) -> bool:
        """Check that this entry follows the one applied before; return whether that is known."""
        known = self._applied.get(event.node)
        if known is None:
            return False
        before, older = known
        expected = self._first_index if before is None else before + 1
        if index < expected or (index > expected and not may_skip):
            when = "it had applied none" if before is None else f"its applied index was {before}"
            what = f"{event.node} applied entry {index} when {when}"
            self._report("apply order", what, event, older, index=index)
        return True
