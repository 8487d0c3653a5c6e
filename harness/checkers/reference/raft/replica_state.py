"""State of each replica over time: how far it applied, and which faults hit it.

Several checkers of applied entries need this: where an incarnation started, how far its store may
be ahead of the log, whether an entry is a replay, and which injected fault excuses a halt.
"""

from collections.abc import Sequence

from reprise.cluster.trace import (
    Applied,
    Event,
    Fault,
    Halted,
    HitPoint,
    Installed,
    Started,
    Stopped,
)
from reprise.harness.checkers.disk_faults import (
    DISK_HEALED,
    ROW_CORRUPT,
    is_disk_fault,
    is_file_damage,
)
from reprise.harness.checkers.trace_views import once_per_trace, rare_events

EFFECT_POINTS = frozenset(
    {
        "reg.mid_set",
        "reg.after_set",
        "reg.after_return",
        "eng.after_apply_before_set_applied",
        "eng.after_set_applied_before_resolve",
        "eng.after_resolve",
    }
)
"""Crash points after which the current entry may have had effects, although no `Applied` event
reports it."""

_STORE_ERRORS = frozenset({"reg.get_error", "reg.close_error", "reg.set_error"})

_ENTRY_ERRORS = frozenset(
    {
        "FsmWireMalformed",
        "FsmWireSubtagError",
        "FsmWireVersionError",
        "KekNotConfigured",
        "LocalEpochRollback",
        "UnknownEncryptionOpcode",
        "WriterUint16Collision",
    }
)
"""Halts that no disk fault excuses, because the entry itself is wrong."""


@once_per_trace
def corrupt_replicas(trace: Sequence[Event]) -> dict[tuple[str, int], None]:
    """Return the (node, group) whose store still has a row that was corrupted on purpose at the end
    of the run.
    """
    found: dict[tuple[str, int], None] = {}
    for event in rare_events(trace):
        if isinstance(event, HitPoint) and event.point == ROW_CORRUPT:
            found[event.node, event.group] = None
        elif isinstance(event, Installed) or (isinstance(event, Started) and event.restored):
            found.pop((event.node, event.group), None)
    return found


class ReplicaState:
    """State of one group on one node. Pass it the events of that node in order, each *after*
    checking it.
    """

    __slots__ = (
        "applied",
        "disk_broken",
        "disk_damaged",
        "disk_fault",
        "follows_halt",
        "halted_at",
        "horizon",
        "in_hand",
        "incarnation",
        "judged_halt",
        "last_halt",
        "must_halt",
        "poisoned_at",
        "reached",
        "row_corrupt",
        "start",
        "stop_cause",
        "store_error",
    )

    def __init__(self) -> None:
        self.incarnation = 0
        self.applied = -1
        """Highest index applied in this incarnation; -1 before the first start."""
        self.start = 0
        """Applied index at the start of this incarnation. The store must hold the effects of all
        entries up to it."""
        self.horizon = 0
        """Highest log index whose effect a row in the store may have, beyond `applied`."""
        self.reached = 0
        """Highest index that this data directory ever applied, or was applying when an earlier
        incarnation crashed."""
        self.in_hand = 0
        """Highest index at which this incarnation reached a crash point; no event may report the
        effects of that entry."""
        self.halted_at = 0
        """Index at which this incarnation halted; 0 if it did not."""
        self.follows_halt = False
        """Whether the incarnation before this one halted."""
        self.last_halt = 0
        """Index of the newest halt of an earlier incarnation; 0 if none."""
        self.judged_halt = False
        """Whether the halt was checked already; it is reported twice, as `Applied` and
        as `Halted`.
        """
        self.poisoned_at = 0
        """Index at which every later incarnation must halt too; 0 if none."""
        self.must_halt = False
        """Whether this incarnation started with a commit index that includes `poisoned_at`."""
        self.store_error: HitPoint | None = None
        """The failure of the store that was injected in this incarnation."""
        self.row_corrupt = False
        self.disk_broken = False
        self.disk_damaged = False
        self.disk_fault = False
        """Whether the disk was broken at any time in this incarnation."""
        self.stop_cause = ""

    def is_replay(self, event: Applied) -> bool:
        """Return whether this data directory has applied the entry before, or crashed while
        applying it.
        """
        return event.replay or event.index <= self.reached

    def meets_own_write(self, event: Applied) -> bool:
        """Return whether the entry finds the row that it wrote before it halted: a write whose
        fsync has failed stays visible.
        """
        return event.index == self.last_halt and event.decision == "noop"

    def started(self, event: Started) -> None:
        """Start a new incarnation. Its applied index is that of the snapshot if the store was
        rebuilt, otherwise that of the store.
        """
        self.incarnation = event.incarnation
        self.reached = max(self.reached, self.in_hand)
        self.in_hand = 0
        restored = event.snapshot_index
        self.start = restored if event.restored else max(event.have, restored)
        self.row_corrupt = self.row_corrupt and not event.restored
        self.applied = self.start
        self.horizon = max(event.row_horizon, 0 if event.restored else self.reached)
        self.follows_halt = self.halted_at > 0
        self.last_halt = self.halted_at or self.last_halt
        self.halted_at = 0
        self.disk_fault = self.disk_broken
        self.judged_halt = False
        self.must_halt = 0 < self.poisoned_at <= event.commit
        self.store_error = None

    def installed(self, event: Installed) -> None:
        """Replace the store by the snapshot of the leader."""
        self.applied = self.start = event.index
        self.row_corrupt = False
        self.reached = max(self.reached, event.index)
        self.horizon = event.index

    def fault(self, event: Fault) -> None:
        """Record a fault of the disk; other faults do not matter here."""
        if is_disk_fault(event):
            self.disk_broken = self.disk_fault = True
            self.disk_damaged |= is_file_damage(event)
        elif event.action == DISK_HEALED:
            self.disk_broken = self.disk_damaged

    def hit(self, event: HitPoint) -> None:
        """Record a crash point or an injected failure of the store."""
        if event.action == "error":
            if event.point == ROW_CORRUPT:
                self.row_corrupt = True
            elif event.point in _STORE_ERRORS:
                self.store_error = event
        elif event.point in EFFECT_POINTS:
            self.in_hand = max(self.in_hand, event.index)

    def took(self, event: Applied) -> None:
        """Record an applied entry."""
        self.applied = max(self.applied, event.index)
        self.reached = max(self.reached, event.index)

    def halted(self, event: Applied | Halted) -> None:
        """Record that this incarnation halted at an entry."""
        self.halted_at = event.index

    def stopped(self, event: Stopped) -> None:
        """Record why the process ended."""
        self.stop_cause = event.cause

    def local_cause(self, index: int, error_class: str) -> str:
        """Return the injected fault that excuses a halt at `index` with `error_class`,
        or ``""``.
        """
        if self.store_error is not None and self.store_error.index == index:
            return self.store_error.point
        if self.row_corrupt and error_class == "RegistryValueMalformed":
            return ROW_CORRUPT
        if self.disk_fault and error_class not in _ENTRY_ERRORS:
            return "a disk fault"
        return ""
