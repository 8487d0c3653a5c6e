"""The model of a power loss, for simulated and real disks: which un-synced data survives.

Pure functions on bytes and names. The disks track what is un-synced. The caller passes `below(n)`,
which draws a number in [0, n), or None to lose everything un-synced without a draw.

The model is the worst case of POSIX (compare LazyFS): each un-synced sector of 512 bytes survives
or is lost independently, and so does each un-synced change of a directory, in the order of the
changes. The length of a file can also survive without its bytes, which then read as zeros.
"""

from collections.abc import Callable, Sequence
from typing import TypeVar

PAGE_BYTES = 4096
SECTOR_BYTES = 512

UNDO_DIRECTORY = ".undo"
"""Where a plain folder keeps what a power loss brings back."""

Below = Callable[[int], int]

Undo = tuple[int, int, int, bytes | bytearray]
"""An un-synced write: first byte, end, size of the file before, the replaced bytes.

Where the replaced bytes stop short of the end, the file had a hole or had ended.
"""

Target = TypeVar("Target")

EntryChange = tuple[str, str, Target | None]
"""A change of a directory: removed name (or ""), added name (or ""), target of the added name."""


def surviving_content(
    written: bytearray, undo: Sequence[Undo], below: Below | None, dropped: Sequence[Undo] = ()
) -> bytearray:
    """Return the content of a file after a power loss.

    `written` is the visible content, `undo` has its un-synced writes and truncates, oldest first.
    `dropped` are earlier ones that a failed fsync did not store; they are always lost.
    """
    content = bytearray(written)
    shortest = min([len(written), *[length for _, _, length, _ in undo]])
    for first, end, length, old in reversed([*dropped, *undo]):
        if len(content) < length:
            content.extend(bytes(length - len(content)))
        replaced = old.ljust(min(end, length) - first, b"\0")
        content[first : first + len(replaced)] = replaced
        del content[length:]
    if below is not None and undo:
        _keep_some(content, written, shortest, _written_sectors(undo, len(written)), below)
    return content


def drawn_zeros(left: int, size: int, undo: Sequence[Undo], below: Below) -> bytes:
    """Return the zeros that follow the `left` bytes which have survived of a file of `size` bytes.

    There are none (draw 0), or they reach to a length that the file has had, the longest first.
    """
    lengths = sorted({end for _, end, _, _ in undo if left < end <= size}, reverse=True)
    if not lengths or not below(2):
        return b""
    return bytes(lengths[below(len(lengths))] - left)


def left_unsynced(
    written: bytearray, dropped: Sequence[Undo], undo: Sequence[Undo], page_bytes: int = 1
) -> list[Undo]:
    """Return what is still not stored when an fsync succeeds after one that failed.

    Linux marks the pages of a failed fsync as clean: of these, only what was written again since
    (`undo`) reaches the disk, in whole pages of `page_bytes`. The worst case is 1.
    """
    stored = surviving_content(written, [*dropped, *undo], None)
    for changed, end, _, _ in undo:
        first = changed - changed % page_bytes
        piece = written[first : end + -end % page_bytes]
        stored.extend(bytes(max(0, first - len(stored))))
        stored[first : first + len(piece)] = piece
        if end > len(written):
            del stored[len(written) :]
    return [(0, len(written), len(stored), stored)] if stored != written else []


def drawn_sectors(sectors: list[int], below: Below) -> list[int]:
    """Return which of the un-synced `sectors`, given in the order of writing, survive.

    One of three outcomes is drawn: none (draw 0), the first ones (a torn tail), or any subset.
    """
    outcome = below(3)
    if outcome == 0:
        return []
    if outcome == 1:
        return sectors[: below(len(sectors) + 1)]
    return [sector for sector in sectors if below(2)]


def _keep_some(
    content: bytearray, written: bytearray, shortest: int, sectors: list[int], below: Below
) -> None:
    """Copy drawn sectors of `written` to the durable `content`."""
    if shortest < len(content) and below(2):
        del content[shortest:]
    for sector in drawn_sectors(sectors, below):
        first = sector * SECTOR_BYTES
        piece = written[first : first + SECTOR_BYTES]
        if len(content) < first:
            content.extend(bytes(first - len(content)))
        content[first : first + len(piece)] = piece


def _written_sectors(undo: Sequence[Undo], size: int) -> list[int]:
    """Return the un-synced sectors below `size`, each once, in the order of writing."""
    order: dict[int, None] = {}
    for first, end, length, _ in undo:
        start = min(first, length)
        for sector in range(start // SECTOR_BYTES, -(-min(end, size) // SECTOR_BYTES)):
            order[sector] = None
    return list(order)


def change_entries(entries: dict[str, Target], change: EntryChange[Target]) -> None:
    """Apply `change` to `entries`; the target loses any other name."""
    removed, added, target = change
    if removed:
        entries.pop(removed, None)
    if added and target is not None:
        for name in [name for name, other in entries.items() if other == target]:
            del entries[name]
        entries[added] = target


def surviving_entries(
    durable: dict[str, Target], changes: Sequence[EntryChange[Target]], below: Below | None
) -> dict[str, Target]:
    """Return the entries of a directory after a power loss."""
    entries = dict(durable)
    if below is not None:
        for change in changes:
            if below(2):
                change_entries(entries, change)
    return entries
