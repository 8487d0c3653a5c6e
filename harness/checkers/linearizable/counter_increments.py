"""Fills the gaps of `counter` if the increments differ; all are positive.

The increments in a gap must add up to the difference of the reads around it. Increments whose last
possible gap this is must take effect. The rest of the amount comes from those that may still wait,
in every combination that their times allow. Of equal increments the one that returns first goes
first, and crashed ones, which need not take effect, go last in order of their calls; any other
choice can be exchanged for this one. So a configuration consists of the definite increments that
wait and the number of crashed ones used of each amount.

If all configurations were examined, a failure is a proof. If there are too many, those with the
fewest crashed increments are kept: an order that is found is still valid, but a failure means
unknown.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from typing import NamedTuple

from reprise.harness.checkers.linearizable.calls import INFINITY

_CONFIGURATIONS_MAX = 128
_TRIES_MAX = 2048
"""Maximum number of configurations kept, and of combinations tried in one gap for each of them."""

Waiting = tuple["Add", ...]
Used = tuple[int, ...]
Taken = tuple["Add", ...]


class Add(NamedTuple):
    """An increment, with the first and the last gap in which it can take effect."""

    returned: int
    row: int
    called: int
    amount: int
    opens: int
    closes: int


class GapFilling(NamedTuple):
    """The result: rows in order (those of each gap, then the rest), or the gap that could not be
    filled and the increments that were available.

    `known` is false if configurations were dropped, so that a failure proves nothing.
    """

    gaps: list[list[int]]
    failed: int = -1
    waiting: tuple[int, ...] = ()
    known: bool = True


class _Path(NamedTuple):
    before: _Path | None
    taken: Taken


def fill_gaps(adds: list[Add], room: list[int]) -> GapFilling:
    """Fill each gap with increments that add up to its amount in `room`."""
    definite = sorted((add for add in adds if add.returned < INFINITY), key=lambda add: add.opens)
    crashed: dict[int, list[Add]] = {}
    for add in sorted(adds, key=lambda add: add.called):
        if add.returned >= INFINITY:
            crashed.setdefault(add.amount, []).append(add)
    kinds = list(crashed.values())
    configurations: dict[tuple[Waiting, Used], _Path | None] = {((), (0,) * len(kinds)): None}
    next_add = 0
    known = True
    for gap, needed in enumerate(room):
        begin = next_add
        while next_add < len(definite) and definite[next_add].opens <= gap:
            next_add += 1
        found: dict[tuple[Waiting, Used], _Path | None] = {}
        for (waiting, used), path in configurations.items():
            together = tuple(sorted((*waiting, *definite[begin:next_add])))
            forced_count = bisect_left(together, gap + 1, key=lambda add: add.closes)
            forced, rest = together[:forced_count], together[forced_count:]
            remaining = needed - sum(add.amount for add in forced)
            combinations = _Combinations(kinds, gap)
            for configuration, taken in combinations.found(rest, used, remaining):
                found.setdefault(configuration, _Path(path, forced + taken))
            known = known and not combinations.cut
        if not found:
            waiting_lists = (configuration[0] for configuration in configurations)
            return GapFilling(
                [], gap, _rows((*next(waiting_lists), *definite[begin:next_add])), known
            )
        if len(found) > _CONFIGURATIONS_MAX:
            fewest = sorted(found, key=lambda configuration: sum(configuration[1]))[
                :_CONFIGURATIONS_MAX
            ]
            found, known = {configuration: found[configuration] for configuration in fewest}, False
        configurations = found
    (waiting, _), path = next(iter(configurations.items()))
    gaps = [[*_rows((*waiting, *definite[next_add:]))]]
    while path is not None:
        gaps.append([*_rows(path.taken)])
        path = path.before
    return GapFilling(gaps[::-1])


def _rows(adds: Taken) -> tuple[int, ...]:
    return tuple(sorted(add.row for add in adds))


class _Combinations:
    """All ways to reach an amount in one gap with increments that may wait."""

    def __init__(self, kinds: list[list[Add]], gap: int) -> None:
        self._kinds = kinds
        self._gap = gap
        self.cut = False
        """Whether combinations were skipped."""

    def found(
        self, waiting: Waiting, used: Used, remaining: int
    ) -> Iterator[tuple[tuple[Waiting, Used], Taken]]:
        """Yield each configuration after the gap once, with the increments taken."""
        if remaining < 0:
            return
        stack: list[tuple[Waiting, Used, int, Taken]] = [(waiting, used, remaining, ())]
        seen = {(waiting, used)}
        while stack:
            waiting, used, remaining, taken = stack.pop()
            if not remaining:
                yield (waiting, used), taken
                continue
            for rest, count, add in self._choices(waiting, used, remaining):
                if (rest, count) not in seen:
                    if len(seen) > _TRIES_MAX:
                        self.cut = True
                        return
                    seen.add((rest, count))
                    stack.append((rest, count, remaining - add.amount, (*taken, add)))

    def _choices(
        self, waiting: Waiting, used: Used, remaining: int
    ) -> Iterator[tuple[Waiting, Used, Add]]:
        """Yield the possible next increments. The last one is tried first, so crashed ones come
        first.
        """
        bound = waiting[0].returned if waiting else INFINITY
        first_of_amount: dict[int, int] = {}
        for position, add in enumerate(waiting):
            if add.called < bound and add.amount <= remaining:
                first_of_amount.setdefault(add.amount, position)
        for kind, adds in enumerate(self._kinds):
            if used[kind] < len(adds):
                add = adds[used[kind]]
                fits = add.amount <= remaining and add.opens <= self._gap and add.called < bound
                if fits and add.amount not in first_of_amount:
                    yield waiting, (*used[:kind], used[kind] + 1, *used[kind + 1 :]), add
        for position in reversed(first_of_amount.values()):
            yield waiting[:position] + waiting[position + 1 :], used, waiting[position]
