"""The leader's view of one follower: its match index and what to send (etcd-io/raft `tracker/`).

A follower is in one of three states:

=============  ==================================================================================
``probe``      its match index is unknown: one append at a time (`paused` until the reply)
``replicate``  its log matches: appends are pipelined, up to a limit of unacknowledged ones
``snapshot``   it needs compacted entries: one chunk of a snapshot at a time
=============  ==================================================================================

Heartbeats detect lost messages without a clock. If a message is unanswered when a heartbeat is
sent, `overdue_round` stores the round of the heartbeat; an acknowledgement clears it. If it is
still set when the reply to that heartbeat or a later one arrives, the follower is alive and the
message was lost.
"""

from collections import deque
from typing import Literal

from reprise.cluster.reference.raft.messages import SnapshotMeta

FollowerState = Literal["probe", "replicate", "snapshot"]


class Progress:
    """One follower. Always ``match < next``; `match` never decreases within a term."""

    __slots__ = (
        "heard_ns",
        "match",
        "name",
        "next",
        "overdue_round",
        "paused",
        "round",
        "snapshot",
        "snapshot_offset",
        "snapshot_total",
        "state",
        "window",
    )

    def __init__(self, name: str, next_index: int, heard_ns: int) -> None:
        self.name = name
        self.match = 0
        """The follower's log durably matches the leader's up to this index."""
        self.next = next_index
        """The first index of the next append."""
        self.state: FollowerState = "probe"
        self.paused = False
        """In state probe: an append is unanswered."""
        self.window: deque[int] = deque()
        """In state replicate: the last index of each unacknowledged append, oldest first."""
        self.heard_ns = heard_ns
        """When the follower last replied."""
        self.round = 0
        """The newest heartbeat round that the follower has answered."""
        self.overdue_round = 0
        self.snapshot = SnapshotMeta(0, 0, ())
        """In state snapshot: the snapshot being sent; `snapshot_offset` is its next byte."""
        self.snapshot_offset = 0
        self.snapshot_total = 0

    def acknowledge(self, index: int) -> bool:
        """Record a match up to `index`; return whether `match` increased."""
        if index <= self.match:
            return False
        self.match = index
        if index >= self.next:
            self.next = index + 1
        self.overdue_round = 0
        window = self.window
        while window and window[0] <= index:
            window.popleft()
        return True

    def reject(self, index: int, agreement: int) -> bool:
        """Handle the rejection of an append after `index`; at most, the logs match to `agreement`.

        Return whether to send again. A late rejection, sent before newer replies, changes nothing.
        """
        if self.state == "replicate":
            if index <= self.match:
                return False
            self.probe()
            return True
        if self.state == "snapshot" or index != self.next - 1:
            return False
        self.next = max(self.match + 1, min(index, agreement + 1))
        self.paused = False
        return True

    def retry(self) -> None:
        """Prepare to send again after a loss; in state replicate, start over from `match`."""
        if self.state == "replicate":
            self.probe()
        else:
            self.paused = False

    def probe(self) -> None:
        """Send one append at a time, starting after `match`."""
        self._enter("probe")

    def replicate(self) -> None:
        """Pipeline appends, starting after `match`."""
        self._enter("replicate")

    def send_snapshot(self, meta: SnapshotMeta, total: int) -> None:
        """Send the snapshot `meta` of `total` bytes, starting at its first byte."""
        self._enter("snapshot")
        self.snapshot = meta
        self.snapshot_offset = 0
        self.snapshot_total = total

    def note_heartbeat(self, round_number: int) -> None:
        """Record that heartbeat `round_number` is sent while a message may be unanswered."""
        if self.overdue_round == 0 and self._has_unanswered():
            self.overdue_round = round_number

    def take_overdue(self, round_number: int) -> bool:
        """Return, once, whether a reply to this heartbeat proves that a message was lost."""
        if 0 < self.overdue_round <= round_number:
            self.overdue_round = 0
            return True
        return False

    def _has_unanswered(self) -> bool:
        if self.state == "replicate":
            return self.match + 1 < self.next
        return self.paused or self.state == "snapshot"

    def _enter(self, state: FollowerState) -> None:
        self.state = state
        self.next = self.match + 1
        self.paused = False
        self.overdue_round = 0
        self.window.clear()
