"""The Raft log of each replica over time, which ``assets/replica_logs.js`` draws at one moment.

A state holds only what trace events say. They do not say which entries below a snapshot are still
in the log, or what is on the disk of a node that is down: only its next start shows that.

So an entry of such a node is struck through if its next start lacks the entry, and the applied
index on its disk may be lower than the one that is drawn. A pale log shows an earlier moment.
"""

import heapq
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from enum import IntEnum
from typing import Any, Final

import msgspec

from reprise.cluster.trace import (
    Appended,
    Applied,
    Committed,
    Event,
    FalseClaim,
    Fault,
    Halted,
    Installed,
    SnapshotTaken,
    Started,
    Stopped,
    Truncated,
)
from reprise.reports.columns import differences, packed
from reprise.reports.wording import event_phrase

STATES_MAX: Final = 20_000
"""Maximum states of all replicas on one page."""
TERMS_MAX: Final = 32
"""Maximum terms in one state; older entries are drawn without theirs."""
DESCRIBED_MAX: Final = 400
"""Maximum entries that the page describes in words."""

_OTHER_DISK: Final = ("disk-wipe", "disk-swap")
_NUMBERS: Final = (
    "at_us",
    "process",
    "phase",
    "snapshot",
    "applied",
    "committed",
    "durable",
    "last",
)
"""The fields of `LogState` that become columns as they are."""


class Phase(IntEnum):
    """What a replica does. The script has the same numbers."""

    RUNNING = 0
    HALTED = 1
    DOWN = 2
    OTHER_DISK = 3


class LogState(msgspec.Struct, kw_only=True, gc=False):
    """A log after all events up to `at_us`. `process` is a position in `ReplicaLog.processes`."""

    at_us: int = 0
    process: int = 0
    phase: Phase = Phase.RUNNING
    snapshot: int = 0
    applied: int = 0
    committed: int = 0
    durable: int = 0
    last: int = 0
    terms: tuple[tuple[int, int], ...] = ()
    """The first index and the term of each stretch of entries."""


class ReplicaProcess(msgspec.Struct):
    """One start of a replica, which found a log that ended at `found_last`."""

    found_last: int
    replayed: list[tuple[int, int]] = []
    """The first and last index of each stretch of entries that it applied again."""
    halted_at: int = 0
    end: str = ""
    """The `cause` of its `Stopped`."""


class ReplicaLog:
    """The `states` of one replica, in the order of time, from its first start on."""

    def __init__(self) -> None:
        self.states: list[LogState] = []
        self.processes: list[ReplicaProcess] = []
        self._now = LogState()
        self._ever_applied: set[int] = set()
        self._missed_fsync = False

    def take(self, event: Event) -> None:
        """Process the next event of this replica or of its process."""
        self._now = msgspec.structs.replace(self._now, at_us=event.at_ns // 1000)
        _HANDLERS[type(event)](self, event)
        # The page selects microseconds, so the last event of one decides.
        while self.states and self.states[-1].at_us >= self._now.at_us:
            self.states.pop()
        self.states.append(self._now)

    def started(self, event: Started) -> None:
        self._now = LogState(
            at_us=self._now.at_us,
            process=len(self.processes),
            snapshot=event.snapshot_index,
            applied=event.snapshot_index if event.restored else event.have,
            committed=event.commit,
            durable=event.last_index,
            last=event.last_index,
        )
        self.processes.append(ReplicaProcess(event.last_index))
        self._missed_fsync = False

    def appended(self, event: Appended) -> None:
        now = self._now
        for index, term, _ in event.entries:
            if index <= now.last:
                self._remove_from(index)
            if not now.terms or now.terms[-1][1] != term:
                now.terms = (*now.terms, (index, term))[-TERMS_MAX:]
            now.last = index
        if event.durable and not self._missed_fsync:
            now.durable = now.last
        self._missed_fsync = False

    def false_claim(self, event: FalseClaim) -> None:
        # The `Appended` that follows repeats the claim. An early reply says nothing of the fsync.
        if "/wal" in event.path and not event.missing.endswith("before it is written"):
            self._missed_fsync = True

    def truncated(self, event: Truncated) -> None:
        self._remove_from(event.first)

    def committed(self, event: Committed) -> None:
        # A replay reports indexes below the one that the start has found.
        self._now.committed = max(self._now.committed, event.index)

    def applied(self, event: Applied) -> None:
        index = event.index
        # Not `event.replay`, which is also true for what a new disk gets for the first time.
        if index in self._ever_applied:
            replayed = self.processes[-1].replayed
            if replayed and replayed[-1][1] == index - 1:
                replayed[-1] = (replayed[-1][0], index)
            else:
                replayed.append((index, index))
        if event.decision != "halt":
            self._ever_applied.add(index)
            self._now.applied = index

    def halted(self, event: Halted) -> None:
        self.processes[-1].halted_at = event.index
        self._now.phase = Phase.HALTED
        self._now.applied = min(self._now.applied, event.index - 1)

    def snapshot_taken(self, event: SnapshotTaken) -> None:
        self._now.snapshot = event.index

    def installed(self, event: Installed) -> None:
        now = self._now
        now.snapshot = now.applied = now.durable = now.last = event.index
        now.committed = max(now.committed, event.index)
        now.terms = ()

    def stopped(self, event: Stopped) -> None:
        # A later process may end before it has opened the log.
        if self._now.phase is Phase.RUNNING:
            self._now.phase = Phase.DOWN
            self.processes[-1].end = event.cause

    def disk_replaced(self, _event: Fault) -> None:
        self._now = LogState(
            at_us=self._now.at_us, process=self._now.process, phase=Phase.OTHER_DISK
        )
        self._ever_applied.clear()

    def _remove_from(self, index: int) -> None:
        now = self._now
        now.last = min(now.last, index - 1)
        now.durable = min(now.durable, now.last)
        now.terms = tuple(stretch for stretch in now.terms if stretch[0] < index)


_HANDLERS: Final[dict[type, Callable[[ReplicaLog, Any], None]]] = {
    Appended: ReplicaLog.appended,
    Applied: ReplicaLog.applied,
    Committed: ReplicaLog.committed,
    FalseClaim: ReplicaLog.false_claim,
    Fault: ReplicaLog.disk_replaced,
    Halted: ReplicaLog.halted,
    Installed: ReplicaLog.installed,
    SnapshotTaken: ReplicaLog.snapshot_taken,
    Started: ReplicaLog.started,
    Stopped: ReplicaLog.stopped,
    Truncated: ReplicaLog.truncated,
}


def replica_logs(trace: Sequence[Event]) -> dict[tuple[str, int], ReplicaLog]:
    """Return the log of each node and group that has started."""
    logs: defaultdict[tuple[str, int], ReplicaLog] = defaultdict(ReplicaLog)
    for event in trace:
        if type(event) is Stopped or (type(event) is Fault and event.action in _OTHER_DISK):
            for (node, _), log in logs.items():
                if node == event.node:
                    log.take(event)
        elif type(event) in _HANDLERS and type(event) is not Fault:
            replica = (event.node, event.group)
            if replica in logs or type(event) is Started:
                logs[replica].take(event)
    return dict(logs)


def log_picture(trace: Sequence[Event], moments_us: Sequence[int]) -> dict[str, Any]:
    """Return the data for the page. It is exact at `moments_us`; the first matters most."""
    logs = replica_logs(trace)
    replicas = [
        {
            "node": node,
            "group": group,
            "processes": log.processes,
            **_columns(log.states, kept_states(log.states, moments_us, STATES_MAX // len(logs))),
        }
        for (node, group), log in logs.items()
    ]
    return {"replicas": replicas, "entries": _described(trace, moments_us[0] if moments_us else 0)}


def kept_states(states: Sequence[LogState], moments_us: Sequence[int], limit: int) -> list[int]:
    """Return the positions of at most `limit` states, in order."""
    if len(states) <= limit:
        return list(range(len(states)))
    kept: set[int] = set()
    for position in _by_importance(states, moments_us, limit):
        if len(kept) < limit and 0 <= position < len(states):
            kept.add(position)
    return sorted(kept)


def _by_importance(
    states: Sequence[LogState], moments_us: Sequence[int], limit: int
) -> Iterator[int]:
    """Yield both ends, the moments, a sample, the crashes and starts, and what is near these."""
    chosen = [
        bisect_right(states, at_us, key=lambda state: state.at_us) - 1 for at_us in moments_us
    ]
    incarnations = [(state.process, state.phase) for state in states]
    changes = [at for at in range(1, len(states)) if incarnations[at] != incarnations[at - 1]]
    yield from (0, len(states) - 1, *chosen)
    yield from range(0, len(states), 4 * len(states) // limit)
    yield from changes
    centres = dict.fromkeys([*chosen, *changes])
    for distance in range(1, limit // max(1, len(centres))):
        for position in centres:
            yield from (position - distance, position + distance)


def _columns(states: Sequence[LogState], positions: Sequence[int]) -> dict[str, Any]:
    """Return the states at `positions`.

    If the next state is left out, `lasts_us` says how long one was true; else it is 0.
    """
    kept = [states[position] for position in positions]
    columns = {name: [getattr(state, name) for state in kept] for name in _NUMBERS}
    terms: dict[tuple[tuple[int, int], ...], int] = {}
    columns["terms"] = [terms.setdefault(state.terms, len(terms)) for state in kept]
    columns["lasts_us"] = [
        0 if following == position + 1 else states[position + 1].at_us - states[position].at_us
        for position, following in zip(positions, [*positions[1:], len(states)], strict=True)
    ]
    return {
        "terms": list(terms),
        "columns": {name: packed(differences(column)) for name, column in columns.items()},
    }


def _described(trace: Sequence[Event], around_us: int) -> dict[str, str]:
    """Return ``group index term`` -> what the first replica that applied this entry made of it."""
    first: dict[tuple[int, int, int], Applied] = {}
    for event in trace:
        if type(event) is Applied:
            first.setdefault((event.group, event.index, event.term), event)
    nearest = heapq.nsmallest(
        DESCRIBED_MAX, first.values(), key=lambda event: abs(event.at_ns // 1000 - around_us)
    )
    return {
        f"{event.group} {event.index} {event.term}": event_phrase(event).partition(": ")[2]
        for event in nearest
    }
