"""Shrink a list by leaving out halves, quarters ... and single items. Pure.

This is delta debugging (Zeller & Hildebrandt 2002). Later items go first, because what comes after
a failure cannot have caused it.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import TypeVar

Item = TypeVar("Item")
Whole = TypeVar("Whole")


def shrink_parts(
    whole: Whole,
    count: Callable[[Whole], int],
    leave_out: Callable[[Whole, list[slice]], tuple[slice, Whole] | None],
) -> Whole:
    """Return what is left of `whole`, which fails, when none of its `count` parts can be left out.

    `leave_out` returns the first of some ranges without which it still fails, and what is then
    left; None if there is none. It may try several at once.
    """
    before = None
    while before != count(whole):  # a part may have been needed only by one that is gone now
        before = count(whole)
        for size in _sizes(before):
            end = count(whole)
            while end and (taken := leave_out(whole, _ranges(end, size))):
                gone, whole = taken
                end = min(gone.start, count(whole))
    return whole


def shrink_list(items: Sequence[Item], fails: Callable[[list[Item]], bool]) -> list[Item]:
    """Return some of `items` that still fail, but not without any one of them (1-minimal)."""

    def leave_out(kept: list[Item], ranges: list[slice]) -> tuple[slice, list[Item]] | None:
        return next(((gone, rest) for gone in ranges if fails(rest := without(kept, gone))), None)

    return shrink_parts(list(items), len, leave_out)


def shorter_lists(items: Sequence[Item]) -> Iterator[list[Item]]:
    """Yield the lists that `shrink_list` tries until one fails, for a caller that has other
    candidates too.
    """
    for size in _sizes(len(items)):
        for gone in _ranges(len(items), size):
            yield without(items, gone)


def without(items: Sequence[Item], gone: slice) -> list[Item]:
    """Return `items` without a range of them."""
    return [*items[: gone.start], *items[gone.stop :]]


def _sizes(count: int) -> Iterator[int]:
    size = count
    while (size := (size + 1) // 2) > 1:
        yield size
    yield 1


def _ranges(end: int, size: int) -> list[slice]:
    return [slice(max(0, stop - size), stop) for stop in range(end, 0, -size)]
