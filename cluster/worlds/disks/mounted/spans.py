"""Computes what a sync or a simulated power loss leaves of a file's un-synced writes, as ranges of
bytes (*spans*). Pure.

The cost depends on what was written, not on the size of the file. A *tear* draws what survives a
power loss: `any_sectors` is the worst case of `cluster.power_loss`, and `in_order` and
`with_zeros` stay within what ext4 leaves.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import pairwise

from reprise.cluster.power_loss import PAGE_BYTES, SECTOR_BYTES, Below, Undo, drawn_sectors

_DRAWS_MAX = 1 << 16
"""A file with more un-synced sectors is torn in larger pieces."""

Span = tuple[int, int]
"""First byte and end."""


def whole_pages(span: Span, page_bytes: int) -> Span:
    """Return the pages that `span` touches."""
    first, end = span
    return first - first % page_bytes, end + -end % page_bytes


def stored_by_cut(size: int, on_disk: int, page_bytes: int) -> int:
    """Return from which byte on a file is durable once its truncate to `size` is.

    ext4 clears the rest of the last page, and so writes that page with the commit. It does not if
    the page has no block yet, because the file had only `on_disk` bytes there.
    """
    page = size - size % page_bytes
    return page if page < on_disk else size


def outside(undo: Iterable[Undo], stored: Iterable[Span], length: int) -> list[Undo]:
    """Return what is left to undo once the spans `stored` and the file's `length` are durable."""
    spans = merged(stored)
    ends = [end for _, end in spans]
    left: list[Undo] = []
    for first, end, _, old in undo:
        at, index = first, bisect_right(ends, first)
        while at < end:
            until, resume = spans[index] if index < len(spans) else (end, end)
            until = min(until, end)
            if at < until:
                left.append((at, until, length, old[at - first : until - first]))
            at, index = resume, index + 1
    return left


def any_sectors(
    undo: Sequence[Undo], dropped: Sequence[Undo], size: int, below: Below
) -> list[Undo]:
    """Return what a power loss undoes in a file of `size` bytes if any sector may survive."""
    lost = [*dropped, *undo]
    length = lost[0][2]
    shortest = min(size, *(before for _, _, before, _ in undo))
    if shortest < length and below(2):
        lost.insert(0, (shortest, length, length, b""))
        length = shortest
    unit, sectors = _sectors(undo, size)
    kept = [
        (sector * unit, min(size, (sector + 1) * unit)) for sector in drawn_sectors(sectors, below)
    ]
    length = max([length, *(end for _, end in kept)])
    return [(length, length, length, b""), *outside(lost, kept, length)]


def in_order(undo: Sequence[Undo], size: int, below: Below) -> list[Undo]:
    """Return what a power loss undoes in a file of `size` bytes that has not shrunk.

    The first sectors in the order of writing survive, or any pages do. The file grows only as far
    as all appended sectors have survived, so an append is cut short but has no gap.
    """
    unit, sectors = _sectors(undo, size)
    if len(sectors) > 1 and below(4):  # all or nothing is what a kill or an untorn loss leaves
        kept = dict.fromkeys(sectors[: 1 + below(len(sectors) - 1)])
    else:
        pages = dict.fromkeys(sector * unit // PAGE_BYTES for sector in sectors)
        written = {page for page in pages if below(2)}
        kept = dict.fromkeys(sector for sector in sectors if sector * unit // PAGE_BYTES in written)
    before = undo[0][2]
    gaps = [
        sector * unit for sector in sectors if sector not in kept and (sector + 1) * unit > before
    ]
    length = max(before, min(gaps, default=size))
    spans = [(sector * unit, (sector + 1) * unit) for sector in kept]
    return [(length, length, length, b""), *outside(undo, spans, length)]


def cutting_short(outcomes: int) -> int:
    """The draws of a power loss that tears `in_order`, keeps the first sectors and leaves no zeros:
    "no" at each toss of a coin, and otherwise the last outcome.
    """
    return 0 if outcomes == 2 else outcomes - 1


def with_zeros(undo: Sequence[Undo], size: int, below: Below) -> list[Undo]:
    """Like `in_order`, if the length of the file has reached the disk before its bytes.

    The length is one that the file has had, or ends at a page. Nothing else survives; or the oldest
    writes do, and any pages of the next ones. What was appended and is lost reads as zeros.
    """
    before, length = undo[0][2], size
    if size > before and not below(3):
        ends = [before, *(end for _, end, _, _ in undo if before < end < size)]
        pages = range(before - before % PAGE_BYTES + PAGE_BYTES, size, PAGE_BYTES)
        lengths = pages if pages and below(2) else ends
        length = lengths[below(len(lengths))]
    lost = [*undo]
    if below(2):
        moments = _between_writes(undo)
        whole, partly = sorted(moments[below(len(moments))] for _ in range(2))
        unit, sectors = _sectors(undo[whole:partly], size)
        page = max(unit, PAGE_BYTES)
        firsts = dict.fromkeys(sector * unit // page * page for sector in sectors)
        kept = [(first, first + page) for first in firsts if below(2)]
        lost = [*outside(undo[whole:partly], kept, length), *undo[partly:]]
    return [(length, length, length, b""), *lost]


def leaves_zeros(lost: Sequence[Undo], since: int) -> bool:
    """Return whether undoing `lost` leaves zeros in place of a write, from the byte `since` on."""
    length = lost[0][2]
    return any(max(first + len(old), since) < min(end, length) for first, end, _, old in lost)


def _between_writes(undo: Sequence[Undo]) -> list[int]:
    """Return the places in `undo` at which a page can be stored.

    A write across the end of the file has two records, and nothing comes between them.
    """
    inner = [
        index
        for index, ((_, end, _, replaced), (first, _, _, old)) in enumerate(pairwise(undo), 1)
        if old or not replaced or first != end
    ]
    return [0, *inner, len(undo)]


def _sectors(undo: Sequence[Undo], size: int) -> tuple[int, list[int]]:
    """Return the size of a piece, and the un-synced pieces below `size` in the order of writing."""
    total = sum(end - first for first, end, _, _ in undo)
    unit = SECTOR_BYTES << (total // (SECTOR_BYTES * _DRAWS_MAX)).bit_length()
    order = (
        sector
        for first, end, _, _ in undo
        for sector in range(first // unit, -(-min(end, size) // unit))
    )
    return unit, list(dict.fromkeys(order))


def merged(spans: Iterable[Span]) -> list[Span]:
    """Return the same bytes as sorted spans that do not touch each other."""
    merged: list[Span] = []
    for first, end in sorted(spans):
        if merged and first <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        else:
            merged.append((first, end))
    return merged
