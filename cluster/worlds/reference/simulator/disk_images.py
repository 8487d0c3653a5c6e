"""Which disk contents a power loss may leave: every legal image of a disk snapshot, up to a limit.

An image is the result of `SimDisk.power_loss` on a copy of the disk with one sequence of answers to
its draws. The POSIX model is in `cluster.power_loss`; images that it cannot draw are not
listed here. Each unsynced sector, each unsynced directory change and each unsynced truncation is
one *choice*, kept or lost. In addition, the last unsynced write of each file may be torn within a
sector (`TEARS`) while everything else is kept. With `zeros`, each image in which a file is cut
short comes again with zeros up to the file's length.

Bounded exhaustive enumeration of crash states is the idea of ALICE (OSDI 2014) and CrashMonkey
(OSDI 2018).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from hashlib import blake2b
from itertools import chain, combinations

import msgspec

from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.reference.storage.sim_tree import Inode

DEVIATIONS_MAX = 2
"""If not all images are generated, those with up to this many choices kept or lost come first."""

TEARS: tuple[tuple[str, Callable[[int], int]], ...] = (
    ("the first byte", lambda _: 1),
    ("half", lambda length: length // 2),
    ("all but the last byte", lambda length: length - 1),
)
"""Where the last write is torn: a description, and how many of its bytes were written."""

_ANY_SECTOR = 2
"""The answer that makes `power_loss` decide for each sector; the two others are special cases."""


class PowerLossImage(msgspec.Struct, frozen=True, kw_only=True):
    """One legal image: the disk after the power loss, and a description of what was kept."""

    disk: SimDisk
    description: str


class ImageSummary(msgspec.Struct, kw_only=True):
    """Summary of the images of one disk. The counts are final when all images were generated.

    `choices`: unsynced sectors and directory entries. `complete`: whether every combination was
    tried. `images`: different disks among the `tried`.
    """

    choices: int
    complete: bool
    tried: int = 0
    images: int = 0


def legal_images(
    photograph: SimDisk, bound: int, below: Callable[[int], int], *, zeros: bool = True
) -> tuple[ImageSummary, Iterator[PowerLossImage]]:
    """Return the summary, and a generator of the images without duplicates.

    `photograph` is a `SimDisk.image()`. Up to `bound` combinations are all generated. If there are
    more, the result has `bound` images: all lost and all kept, those that differ from them in up to
    `DEVIATIONS_MAX` choices, then random ones drawn with `below(n)`. The few torn images, and those
    with `zeros`, come in addition.
    """
    counts = _choice_counts(photograph)
    choices = sum(count for _, count in counts)
    album = ImageSummary(choices=choices, complete=1 << choices <= bound)
    return album, _images(photograph, album, counts, bound, below, zeros=zeros)


_ChoiceCounts = list[tuple[str, int]]
"""Paths with unsynced data, in the order of `power_loss`, each with its number of choices."""


def _images(
    photograph: SimDisk,
    album: ImageSummary,
    counts: _ChoiceCounts,
    bound: int,
    below: Callable[[int], int],
    *,
    zeros: bool,
) -> Iterator[PowerLossImage]:
    seen: dict[bytes, None] = {}
    masks = (
        range(1 << album.choices) if album.complete else _sample_masks(album.choices, bound, below)
    )
    images = _images_of_masks(photograph, counts, masks)
    for image in chain(images, _with_zeros(photograph, counts, masks if zeros else ())):
        album.tried += 1
        digest = _digest(image.disk)
        if digest not in seen:
            seen[digest] = None
            album.images += 1
            yield image


def _images_of_masks(
    photograph: SimDisk, counts: _ChoiceCounts, masks: Sequence[int] | range
) -> Iterator[PowerLossImage]:
    for mask in masks:
        disk = photograph.image()
        disk.power_loss(_Answers(mask).below)
        yield PowerLossImage(disk=disk, description=_description(counts, mask))
    yield from _torn(photograph)


def _with_zeros(
    photograph: SimDisk, counts: _ChoiceCounts, masks: Sequence[int]
) -> Iterator[PowerLossImage]:
    """Generate the images of `masks` again, with each file at its full length."""
    for mask in masks:
        disk = photograph.image()
        sizes = {node: len(node.content) for node in disk.dirty if isinstance(node, Inode)}
        disk.power_loss(_Answers(mask).below)
        short = [node for node, size in sizes.items() if len(node.content) < size]
        for node in short:
            node.content = node.content.ljust(sizes[node], b"\0")
        if short:
            description = f"{_description(counts, mask)}; zeros in place of lost appends"
            yield PowerLossImage(disk=disk, description=description)


def _description(counts: _ChoiceCounts, mask: int) -> str:
    """Describe an image: ``kept (+) or lost (-): g0/wal/00000001.wal +-, g0/snap -``."""
    parts: list[str] = []
    for path, count in counts:
        kept = "".join("+" if mask >> number & 1 else "-" for number in range(count))
        mask >>= count
        parts.append(f"{path} {kept}")
    return f"kept (+) or lost (-): {', '.join(parts)}" if parts else "nothing un-synced"


class _Answers:
    """Answers the draws of one power loss with the bits of a mask."""

    def __init__(self, mask: int) -> None:
        self._mask = mask
        self.asked = 0

    def below(self, bound: int) -> int:
        """Return the next bit for a question with two answers, and `_ANY_SECTOR` for others."""
        if bound > 2:
            return _ANY_SECTOR
        bit = self._mask >> self.asked & 1
        self.asked += 1
        return bit


def _choice_counts(photograph: SimDisk) -> _ChoiceCounts:
    copy = photograph.image()
    paths = [node.called or "." for node in copy.dirty]
    counts: _ChoiceCounts = []
    for path, node in zip(paths, copy.dirty, strict=True):
        answers = _Answers(0)
        node.lose_power(answers.below)
        counts.append((path, answers.asked))
    return counts


def _sample_masks(choices: int, bound: int, below: Callable[[int], int]) -> list[int]:
    """Return up to `bound` masks of `choices` bits: first those that are nearly all 0 or all 1."""
    full = (1 << choices) - 1
    masks: dict[int, None] = {}
    for count in range(DEVIATIONS_MAX + 1):
        for positions in combinations(range(choices), count):
            deviation = sum(1 << position for position in positions)
            for mask in (full ^ deviation, deviation):
                masks[mask] = None
                if len(masks) == bound:
                    return list(masks)
    for _ in range(bound - len(masks)):
        masks[sum(below(2) << position for position in range(choices))] = None
    return list(masks)


def _torn(photograph: SimDisk) -> Iterator[PowerLossImage]:
    """Generate images with everything kept except the end of one file's last write."""
    paths = [node.path() for node in photograph.dirty if isinstance(node, Inode)]
    for path in paths:
        for description, arrived in TEARS:
            disk = photograph.image()
            if path is not None and _tear(disk, path, arrived):
                disk.power_loss(_Answers(-1).below)
                yield PowerLossImage(
                    disk=disk,
                    description=f"all kept; of the last write of {path}, {description} was written",
                )


def _tear(disk: SimDisk, path: str, arrived: Callable[[int], int]) -> bool:
    """Truncate the file to the written part of its last write, if that write extended the file."""
    for node in disk.dirty:
        if isinstance(node, Inode) and node.undo and node.path() == path:
            first, end, length, _ = node.undo[-1]
            size = first + arrived(end - first)
            if end == len(node.content) > length and length <= size < end:
                del node.content[size:]
                return True
    return False


def _digest(disk: SimDisk) -> bytes:
    """Return a hash of everything that can be read."""
    digest = blake2b(digest_size=16)
    directories = [""]
    while directories:
        path = directories.pop()
        for name in disk.list(path):
            child = f"{path}/{name}" if path else name
            try:
                content = _read(disk, child)
            except IsADirectoryError:
                directories.append(child)
                content = b""
            digest.update(b"%d %s %d " % (len(child), child.encode(), len(content)))
            digest.update(content)
    return digest.digest()


def _read(disk: Disk, path: str) -> bytes:
    file = disk.open(path)
    return file.read(0, file.size())
