"""Checks that a replica applies every entry once and in order, and never forgets that it did.

A repeated entry is often harmless, because sessions recognise a repeated request, and so is a lost
applied index as long as the node does not crash. The mistake is reported where it is made.
"""

from collections.abc import Callable

from reprise.cluster.trace import Applied, Event, Installed, SnapshotTaken, Started


class ApplyOrder:
    """The applied index of each node of one group; `report` is called with each violation."""

    def __init__(self, report: Callable[[str, str, Event], None]) -> None:
        self._report = report
        self._applied: dict[str, int] = {}
        """Node -> the index that it applied last, if it reported its start."""
        self._stored: dict[str, int] = {}
        """Node -> the last entry whose effect it stored together with the applied index."""

    def started(self, event: Started) -> None:
        """Take over the applied index that the node found on its disk."""
        found = 0 if event.restored else event.have
        self._applied[event.node] = max(found, event.snapshot_index)
        self._stored[event.node] = 0

    def installed(self, event: Installed) -> None:
        """Continue after a snapshot."""
        self._applied[event.node] = event.index
        self._stored[event.node] = 0

    def applied(self, event: Applied) -> None:
        """Check that this entry follows the one applied before."""
        node, index = event.node, event.index
        before = self._applied.get(node, index - 1)
        if before != index - 1:
            what = f"{node} applied entry {index} when its applied index was {before}"
            self._report("apply order", what, event)
        if event.decision != "halt":
            self._applied[node] = index
        if event.decision == "kv":
            self._stored[node] = index

    def snapshot(self, event: SnapshotTaken) -> None:
        """Check that the applied index on disk covers the entries whose effects are there."""
        stored = self._stored.get(event.node, 0)
        if 0 <= event.durable_applied < stored:
            what = (
                f"{event.node} has applied index {event.durable_applied} on disk after a snapshot, "
                f"but stored the effects of entry {stored}: a restart would apply it again"
            )
            self._report("apply order", what, event)
