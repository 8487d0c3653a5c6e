"""Checks lists against weak models: did a transaction miss an append that was visible to it?

A read of a list shows the transactions of all its elements, not only of the last one, as appends do
not overwrite. A transaction must not miss other appends of the transactions visible to it. Which
are visible depends on the model (Cerone, Bernardi & Gotsman 2015, Biswas & Enea 2019):

* ``monotonic-atomic-view-cycle``: those that one of its earlier reads shows;
* ``read-atomic-cycle``: those that any of its reads shows; ``-process``: also those that its
  process ran before;
* ``causal-cycle``: those that precede it by chains of reads; ``-process``: by chains of reads and
  process order.

The version order is known, so a missed append follows the version read, and each anomaly is a cycle
of dependencies: only transactions that are cycle candidates need a check. Each one is reported for
the weakest model that it violates.
"""

from collections import deque
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.anomalies import NAMED_MAX, Anomaly, CycleEdge
from reprise.harness.checkers.transactions.graph import PROCESS, RW, WR
from reprise.harness.checkers.transactions.history import INFO, OK, WRITE, Integers, Transactions
from reprise.harness.checkers.transactions.list_versions import ListReads, VersionOrder
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION

_ROWS_MAX = 20_000
"""Transactions whose predecessors are kept, with one bit for each pair (50 megabytes)."""

_NAMES = (
    "monotonic-atomic-view-cycle",
    "read-atomic-cycle",
    "read-atomic-cycle-process",
    "causal-cycle",
    "causal-cycle-process",
)
"""Weakest model first."""


class _Shown(msgspec.Struct, frozen=True, gc=False):
    """A transaction that a read shows: its first append among the elements, and the read."""

    append: int
    read: int


class _Candidates(msgspec.Struct, frozen=True):
    """The cycle candidates; lists and dictionaries refer to them by number, from 0.

    For each, `shown` has the transactions that it sees, `before` the previous one of its process
    (or `NO_MICRO_OPERATION`), and `reads` its reads as (read, key, length).
    """

    rows: list[int]
    shown: list[dict[int, _Shown]]
    before: list[int]
    reads: list[list[tuple[int, int, int]]]


def find_weak(
    transactions: Transactions,
    order: VersionOrder,
    reads: ListReads,
    suspected: Integers,
    *,
    sessions: bool,
) -> tuple[list[Anomaly], bool]:
    """Return the cycles, and whether all `suspected` transactions were checked.

    With `sessions`, process order counts.
    """
    rows = suspected[:_ROWS_MAX]
    if not len(rows):
        return [], True
    candidates = _candidates(transactions, order, reads, rows)
    later_appends = _LaterAppends(transactions, order, candidates.rows)
    visible = [_precedence(candidates, with_process=False)]
    if sessions:
        visible.append(_precedence(candidates, with_process=True))
    found: dict[str, list[Anomaly]] = {name: [] for name in _NAMES}
    for number in range(len(candidates.rows)):
        violation = _weakest_violation(candidates, number, later_appends, visible)
        if violation is None:
            continue
        name, read, missed, append = violation
        if len(found[name]) < NAMED_MAX:
            steps = _shortest_path(candidates, missed, number, name)
            last = CycleEdge(RW, candidates.rows[number], candidates.rows[missed], read, append)
            members = tuple(step.source for step in (*steps, last))
            found[name].append(Anomaly(name=name, transactions=members, steps=(*steps, last)))
    anomalies = [anomaly for name in _NAMES for anomaly in found[name]]
    return anomalies, len(rows) == len(suspected)


def _candidates(
    transactions: Transactions, order: VersionOrder, reads: ListReads, rows: Integers
) -> _Candidates:
    number_of = np.full(len(transactions.process), NO_MICRO_OPERATION, np.int64)
    number_of[rows] = np.arange(len(rows))
    number = number_of[transactions.transaction[reads.position]]
    chosen = np.flatnonzero(reads.fits & (number >= 0))
    shown: list[dict[int, _Shown]] = [{} for _ in rows]
    of_each: list[list[tuple[int, int, int]]] = [[] for _ in rows]
    for at in chosen.tolist():
        read, key, length = (
            int(column[at]) for column in (reads.position, reads.key, reads.length)
        )
        reader = int(number[at])
        of_each[reader].append((read, key, length))
        start = int(order.start[key])
        writers = order.writer[start : start + length]
        for append in writers[writers >= 0].tolist():
            writer = int(number_of[transactions.transaction[append]])
            if writer not in (NO_MICRO_OPERATION, reader):
                shown[reader].setdefault(writer, _Shown(append, read))
    last: dict[int, int] = {}
    before = []
    for at, process in enumerate(transactions.process[rows].tolist()):
        before.append(last.get(process, NO_MICRO_OPERATION))
        last[process] = at
    return _Candidates(rows.tolist(), shown, before, of_each)


class _LaterAppends:
    """The appends to each key, to find those that a read missed."""

    def __init__(self, transactions: Transactions, order: VersionOrder, rows: list[int]) -> None:
        numbers = {row: number for number, row in enumerate(rows)}
        self._appends: dict[int, list[tuple[int, int, int]]] = {}
        exists = transactions.status == OK
        seen = transactions.transaction[order.place >= 0]
        exists[seen[transactions.status[seen] == INFO]] = True
        for row in rows:
            begin, end = transactions.begin[row : row + 2].tolist()
            for position in range(begin, end):
                if transactions.f[position] == WRITE and exists[row]:
                    index = int(order.place[position])
                    key = int(transactions.key[position])
                    rank = index if index != NO_MICRO_OPERATION else 1 << 60
                    self._appends.setdefault(key, []).append((rank, numbers[row], position))
        for appends in self._appends.values():
            appends.sort(reverse=True)

    def missed(self, key: int, length: int) -> Iterator[tuple[int, int]]:
        """Yield (number, append) of the appends after the first `length` elements."""
        for index, number, position in self._appends.get(key, ()):
            if index < length:
                break
            yield number, position


def _precedence(candidates: _Candidates, *, with_process: bool) -> list[int]:
    """Return the predecessors of each candidate as a bit set; empty sets if the order is cyclic."""
    earlier = {
        number: [*shown, before] if with_process and before != NO_MICRO_OPERATION else [*shown]
        for number, (shown, before) in enumerate(
            zip(candidates.shown, candidates.before, strict=True)
        )
    }
    sets = [0] * len(candidates.rows)
    try:
        order = list(TopologicalSorter(earlier).static_order())
    except CycleError:
        return sets  # a G1c, which `cycles` reports
    for number in order:
        predecessors = 0
        for predecessor in earlier[number]:
            predecessors |= sets[predecessor] | 1 << predecessor
        sets[number] = predecessors
    return sets


def _weakest_violation(
    candidates: _Candidates, number: int, later_appends: _LaterAppends, visible: list[list[int]]
) -> tuple[str, int, int, int] | None:
    """Return (name, read, missed transaction, append) for the weakest violated model."""
    shown = candidates.shown[number]
    sessions = len(visible) > 1
    ran_before = _run_before(candidates, number) if sessions else frozenset()
    weakest: tuple[int, int, int, int] | None = None
    for read, key, length in candidates.reads[number]:
        for missed, append in later_appends.missed(key, length):
            if missed == number:
                continue
            if missed in shown:
                level = 0 if shown[missed].read < read else 1
            elif missed in ran_before:
                level = 2
            elif visible[0][number] >> missed & 1:
                level = 3
            elif sessions and visible[1][number] >> missed & 1:
                level = 4
            else:
                continue
            if weakest is None or level < weakest[0]:
                weakest = level, read, missed, append
    return weakest and (_NAMES[weakest[0]], *weakest[1:])


def _run_before(candidates: _Candidates, number: int) -> frozenset[int]:
    """Return the transactions that its process ran before."""
    earlier = []
    while (number := candidates.before[number]) != NO_MICRO_OPERATION:
        earlier.append(number)
    return frozenset(earlier)


def _shortest_path(
    candidates: _Candidates, source: int, target: int, name: str
) -> tuple[CycleEdge, ...]:
    """Return the shortest path from `source` to `target` by reads, for ``-process`` also by
    process.
    """
    next_step: dict[int, tuple[int, CycleEdge]] = {}
    waiting = deque([target])
    while source not in next_step:
        number = waiting.popleft()
        steps = {
            earlier: CycleEdge(
                WR, candidates.rows[earlier], candidates.rows[number], shown.append, shown.read
            )
            for earlier, shown in candidates.shown[number].items()
        }
        if name.endswith("-process"):
            for earlier in _run_before(candidates, number):
                steps.setdefault(
                    earlier,
                    CycleEdge(
                        PROCESS,
                        candidates.rows[earlier],
                        candidates.rows[number],
                        NO_MICRO_OPERATION,
                        NO_MICRO_OPERATION,
                    ),
                )
        for earlier in sorted(steps):
            if earlier not in next_step:
                next_step[earlier] = (number, steps[earlier])
                waiting.append(earlier)
    path = []
    while source != target:
        source, step = next_step[source]
        path.append(step)
    return tuple(path)
