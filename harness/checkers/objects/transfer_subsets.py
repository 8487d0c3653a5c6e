"""Decides whether some of a list of transfers change the balances by given amounts.

This is a subset sum with one dimension for each account, solved by branch and bound. The transfers
between two accounts have a set of possible net amounts. If any amount between the least and the
greatest would do, it would be a problem of flows, which is easy. So a flow is searched; where that
uses an amount that is not in the set, the set is split there and both parts are tried.

Sets of amounts are the bits of an integer, so amounts must be small.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

STEPS_MAX: Final = 20_000
"""So many sets are split before the search gives up."""

Transfer = tuple[str, str, int]
"""Source, target and amount."""
_Pair = tuple[str, str]


class _Amounts(NamedTuple):
    """A set of integers that is not empty: bit n of `bits` stands for `least` + n."""

    least: int = 0
    bits: int = 1

    @property
    def greatest(self) -> int:
        return self.least + self.bits.bit_length() - 1

    def has(self, amount: int) -> bool:
        return amount >= self.least and bool(self.bits >> (amount - self.least) & 1)

    def with_optional(self, amount: int) -> _Amounts:
        """Return the set with each number as it is, and with `amount` added."""
        return _Amounts(self.least + min(0, amount), self.bits | self.bits << abs(amount))

    def split(self, gap: int) -> tuple[_Amounts, _Amounts]:
        """Return the numbers below `gap` and those above; there must be both."""
        above, below = divmod(self.bits, 1 << (gap - self.least))
        skipped = (above & -above).bit_length() - 1
        return _Amounts(self.least, below), _Amounts(gap + skipped, above >> skipped)


def impossible_accounts(transfers: Iterable[Transfer], changes: Mapping[str, int]) -> list[str]:
    """Return the accounts whose change no subset of `transfers` makes, each taken by itself."""
    possible: dict[str, _Amounts] = defaultdict(_Amounts)
    for source, target, amount in transfers:
        possible[source] = possible[source].with_optional(-amount)
        possible[target] = possible[target].with_optional(amount)
    return [account for account, change in changes.items() if not possible[account].has(change)]


def has_subset(
    transfers: Iterable[Transfer], changes: Mapping[str, int], steps_max: int = STEPS_MAX
) -> bool | None:
    """Return whether one subset of `transfers` makes all `changes`, and leaves other accounts as
    they are; None if the search gave up.
    """
    amounts: dict[_Pair, _Amounts] = defaultdict(_Amounts)
    for source, target, amount in transfers:
        if source < target:
            amounts[source, target] = amounts[source, target].with_optional(amount)
        elif target < source:
            amounts[target, source] = amounts[target, source].with_optional(-amount)
    search, steps = _Search(amounts, changes), len(amounts) + 1
    # One wrong choice early on can take very long to undo, so the search begins anew, each time
    # with more steps and with the pairs first that led to most dead ends.
    while steps_max > 0:
        if (found := search.run(min(steps, steps_max))) is not None:
            return found
        steps_max, steps = steps_max - steps, steps + steps // 4 + 1
    return None


class _Search:
    """The net amount that `_flow`s from the first account of each pair to the second, and what
    each account is `_owed` beyond that.
    """

    def __init__(self, amounts: dict[_Pair, _Amounts], changes: Mapping[str, int]) -> None:
        self._amounts = amounts
        self._flow = dict.fromkeys(amounts, 0)
        self._owed = Counter(changes)
        self._dead_ends: Counter[str] = Counter()
        self._links: dict[str, list[tuple[str, _Pair, int]]] = defaultdict(list)
        """Account -> the other account, their pair, and the sign of what flows to the other."""
        for pair in amounts:
            self._links[pair[0]].append((pair[1], pair, 1))
            self._links[pair[1]].append((pair[0], pair, -1))

    def run(self, steps: int) -> bool | None:
        """Search depth first; return None if there is no answer after so many `steps`."""
        waiting: list[tuple[dict[_Pair, _Amounts], tuple[str, ...]]] = [(self._amounts, ())]
        for _ in range(steps):
            amounts, split_last = waiting.pop()
            if not self._settle(amounts):
                if not waiting:
                    return False
                self._dead_ends.update(split_last)
                continue
            gaps = [pair for pair, flow in self._flow.items() if not amounts[pair].has(flow)]
            if not gaps:
                return True
            pair = max(gaps, key=lambda pair: sum(self._dead_ends[account] for account in pair))
            below, above = amounts[pair].split(flow := self._flow[pair])
            is_below_nearer = flow - below.greatest <= above.least - flow
            parts = (above, below) if is_below_nearer else (below, above)
            waiting += [(amounts | {pair: part}, pair) for part in parts]
        return None

    def _settle(self, amounts: Mapping[_Pair, _Amounts]) -> bool:
        """Change the flow until nothing is owed; return whether the bounds allow that."""
        for pair, flow in self._flow.items():
            if change := min(max(flow, amounts[pair].least), amounts[pair].greatest) - flow:
                self._move(pair, change)
        for account in [*self._owed]:
            while self._owed[account] < 0:
                if not self._pay(account, amounts):
                    return False
        return not any(self._owed.values())

    def _pay(self, payer: str, amounts: Mapping[_Pair, _Amounts]) -> bool:
        """Pay the nearest account that is owed something; return whether one can be reached."""
        reached = {payer}
        paths: list[tuple[str, int, list[tuple[_Pair, int]]]] = [(payer, -self._owed[payer], [])]
        for account, most, path in paths:  # it grows meanwhile: breadth first
            if (paid := min(most, self._owed[account])) > 0:
                for pair, sign in path:
                    self._move(pair, sign * paid)
                return True
            for other, pair, sign in self._links[account]:
                if other not in reached:
                    bound = amounts[pair].greatest if sign > 0 else amounts[pair].least
                    if capacity := abs(bound - self._flow[pair]):
                        reached.add(other)
                        paths.append((other, min(most, capacity), [*path, (pair, sign)]))
        return False

    def _move(self, pair: _Pair, amount: int) -> None:
        self._flow[pair] += amount
        self._owed[pair[0]] += amount
        self._owed[pair[1]] -= amount
