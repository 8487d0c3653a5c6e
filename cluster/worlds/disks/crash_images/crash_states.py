"""Enumerates the *crash states* of a program's recorded file operations, in the order in which they
are tried. Pure. A crash state is a point in the recording, with the unsynced operations that are
lost there: none for a kill, some or all for a power loss.

`basic_states` must all be tried for a pass; `further_states` use what is left of the budget.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from itertools import chain, combinations, islice, zip_longest
from random import Random
from typing import TypeVar

from msgspec.structs import replace

from reprise.cluster.power_loss import PAGE_BYTES, SECTOR_BYTES
from reprise.cluster.worlds.disks.crash_images.losses import CrashState
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk, made_by
from reprise.cluster.worlds.disks.recorded_operations import (
    SYNCS,
    UNSEEN,
    FileOperation,
    FileRecording,
)

Candidate = tuple[str, CrashState]
"""A key of `STATE_KINDS`, and a state of that kind."""
Item = TypeVar("Item")

_PARTS_MAX, _PAIRS_MAX, _DRAWN = 8, 28, 8
"""At each point of `further_states`: parts of one write, pairs of losses, and drawn sets."""
_AFTER_ERROR = 12
"""The points just after a failed call at which the power is cut."""
_EARLY_OUTPUTS = 3
"""A second run gets all basic states until so many outputs, since recovery is at its start."""


def crash_points(recording: FileRecording) -> list[int]:
    """Return the numbers of operations after which a crash leaves something new."""
    operations, end = recording.operations, len(recording.operations)
    inner = [
        point
        for point in range(recording.first_point + 1, end)
        if operations[point - 1].kind not in UNSEEN
        and not (operations[point - 1].mapped and operations[point].mapped)
    ]
    return [*dict.fromkeys([recording.first_point, *inner, end])]


def basic_states(disk: ReplayedDisk, points: Sequence[int] | None = None) -> Iterator[Candidate]:
    """Yield at each point a kill, a loss of everything, torn writes and each single loss."""
    points = crash_points(disk.recording) if points is None else points
    return chain(all_or_nothing(disk, points, power=True), partial_losses(disk, points))


def all_or_nothing(
    disk: ReplayedDisk, points: Sequence[int], *, power: bool
) -> Iterator[Candidate]:
    """Yield a kill at each point, and with `power` a loss of everything."""
    for point in points:
        yield "kill", CrashState(point)
        if power:
            yield from _nothing_kept(disk, point)


def partial_losses(disk: ReplayedDisk, points: Sequence[int]) -> Iterator[Candidate]:
    """Yield torn writes and each single loss, also with zeros in place of what is lost.

    Single losses come first where most is at stake: before a sync and after an output. What has
    outlasted both a sync and an output is lost only there; else a file that is never synced, such
    as an index that recovery rebuilds, would multiply all states.
    """
    for point in points:
        yield from _also_with_zeros(disk, _torn(disk, point))
        if _is_critical(disk.recording, point):
            yield from _also_with_zeros(disk, _single_losses(disk, point))
            yield from _only_lengths_kept(disk, point)
    syncs = [at for at, operation in enumerate(disk.operations) if operation.kind in SYNCS]
    outputs = _after_outputs(disk.recording, disk.recording.start)
    for point in points:
        if not _is_critical(disk.recording, point):
            since = min(_last_before(syncs, point), _last_before(outputs, point))
            yield from _single_losses(disk, point, since)


def kills_among(candidates: Iterable[Candidate]) -> Iterator[Candidate]:
    """Yield a kill for each of the `candidates` that loses nothing."""
    return ((kind, CrashState(state.point)) for kind, state in candidates if not state.lost)


def torn_writes(disk: ReplayedDisk) -> list[Candidate]:
    """Return only these of the basic states."""
    return [state for point in crash_points(disk.recording) for state in _torn(disk, point)]


def further_states(disk: ReplayedDisk, points: Sequence[int] | None = None) -> Iterator[Candidate]:
    """Yield losses of whole files, of parts of writes, of pairs and of drawn sets; then the
    single losses that are left.
    """
    points = crash_points(disk.recording) if points is None else points
    critical = [point for point in points if _is_critical(disk.recording, point)]
    for losses in (_whole_files, _parts, _sets, _new_blocks):
        for point in critical:
            disk.seek(point)
            more = [("more", state) for state in losses(disk, point, disk.unsynced())]
            yield from _also_with_zeros(disk, more)
    for point in points:
        yield from _also_with_zeros(disk, _single_losses(disk, point))


def second_states(disk: ReplayedDisk) -> Iterator[Candidate]:
    """Yield the states of a run that began on an image."""
    outputs = _after_outputs(disk.recording, disk.recording.first_point)
    last = [*outputs[_EARLY_OUTPUTS - 1 :], len(disk.operations)]
    early = [point for point in crash_points(disk.recording) if point <= last[0]]
    yield from (("second", state) for _, state in basic_states(disk, early))
    for point in last[1 :: max(1, len(last) // _EARLY_OUTPUTS)] + last[-1:]:
        yield "second", CrashState(point)
        yield from (("second", state) for _, state in _nothing_kept(disk, point))


def states_after_error(disk: ReplayedDisk, failed: int) -> Iterator[Candidate]:
    """Yield power losses in the work that follows the operation `failed`, at the next outputs,
    and at the end.
    """
    outputs, end = _after_outputs(disk.recording, failed), len(disk.operations)
    until = min([*outputs, end])
    soon = [point for point in crash_points(disk.recording) if failed + 1 < point < until]
    for point in dict.fromkeys([*soon[:_AFTER_ERROR], *outputs[:2], *outputs[-1:], end]):
        disk.seek(point)
        yield "error", CrashState(point, tuple(disk.unsynced()), power=True)
        yield "error", CrashState(point, power=True)
    yield "error", CrashState(end)


def by_need_of_repair(
    recording: FileRecording, states: Iterable[Candidate], kind_of: Callable[[int], Hashable]
) -> list[CrashState]:
    """Order images for a second run: torn writes, losses, crashes in the middle of some work, and
    last those after an output. Within that, each `kind_of` operation has its turn.
    """
    ranks: list[list[CrashState]] = [[], [], [], []]
    for kind, state in states:
        at_rest = state.point == recording.start or (
            recording.operations[state.point - 1].kind == "output"
        )
        is_torn = state.part or state.zeroed
        ranks[0 if is_torn else 3 if at_rest else 1 if kind == "single" else 2].append(state)
    turns = [
        in_turns(rank, lambda state: kind_of(max(state.lost, default=state.point - 1)))
        for rank in ranks
    ]
    return [*(state for row in zip_longest(*turns[:3]) for state in row if state), *turns[3]]


def in_turns(items: Iterable[Item], kind_of: Callable[[Item], Hashable]) -> list[Item]:
    """Return one item of each kind before any second one, drawn from all over the recording."""
    kinds: dict[Hashable, list[Item]] = {}
    for item in items:
        kinds.setdefault(kind_of(item), []).append(item)
    for alike in kinds.values():
        Random(len(alike)).shuffle(alike)  # noqa: S311 - it must repeat
    return [state for row in zip_longest(*kinds.values()) for state in row if state is not None]


def _is_critical(recording: FileRecording, point: int) -> bool:
    operations = recording.operations
    return (
        point == len(operations)
        or operations[point].kind in SYNCS
        or operations[point - 1].kind == "output"
    )


def _last_before(indexes: list[int], point: int) -> int:
    at = bisect_left(indexes, point)
    return indexes[at - 1] if at else 0


def _after_outputs(recording: FileRecording, since: int) -> list[int]:
    """Return the points after the last of each row of outputs."""
    printing = [operation.kind == "output" for operation in recording.operations] + [False]
    return [at + 1 for at in range(since, len(printing)) if printing[at] and not printing[at + 1]]


def _nothing_kept(disk: ReplayedDisk, point: int) -> list[Candidate]:
    disk.seek(point)
    return [("nothing", CrashState(point, tuple(lost))) for lost in [disk.unsynced()] if lost]


def _only_lengths_kept(disk: ReplayedDisk, point: int) -> list[Candidate]:
    """Return the state with all names and lengths, and zeros in place of all appends."""
    disk.seek(point)
    lost = tuple(sorted(disk.unsynced_growth())) if disk.zeros else ()
    return [("zeros", CrashState(point, lost, zeroed=lost))] if lost else []


def _also_with_zeros(disk: ReplayedDisk, candidates: list[Candidate]) -> list[Candidate]:
    """Return the `candidates`, which are at the point of `disk`. Those that lose appends come again
    with zeros in place of all of these, of all but the last, and only to the end of a page.
    """
    growth = disk.unsynced_growth() if disk.zeros and candidates else set()
    again = []
    for _, state in candidates:
        appends = tuple(index for index in state.lost if index in growth)
        again += [
            ("zeros", replace(state, zeroed=zeroed)) for zeroed in (appends, appends[:-1]) if zeroed
        ]
        if (
            appends
            and (state.part is None or appends[1:])
            and _leaves_its_page(disk.operations[appends[-1]])
        ):
            again.append(("zeros", replace(state, zeroed=appends, within_page=True)))
    return [*candidates, *again]


def _leaves_its_page(write: FileOperation) -> bool:
    """Return whether a write begins inside a page, and goes on in the next."""
    return 0 < -write.offset % PAGE_BYTES < write.length


def _torn(disk: ReplayedDisk, point: int) -> list[Candidate]:
    """Return the last write cut after its first piece, in its middle, and before its last."""
    write = disk.operations[point - 1]
    if write.kind != "write" or point == disk.recording.first_point:
        return []
    disk.seek(point)
    edges, end = _edges(disk, point - 1), write.offset + write.length
    cuts = dict.fromkeys([edges[len(edges) // 2], edges[0], edges[-1]] if edges else [])
    return [("torn", CrashState(point, (point - 1,), (cut, end))) for cut in cuts]


def _edges(disk: ReplayedDisk, index: int) -> range:
    """Return where an un-synced write can tear: at sectors; new blocks of ext4 at pages."""
    write = disk.operations[index]
    records = disk.bytes.files().get(write.file, ([], []))[0]
    own = [record for record in records if made_by(record) == index]
    new_blocks = disk.ext4 and any(first + len(old) < end for first, end, _, old in own)
    unit = PAGE_BYTES if new_blocks else SECTOR_BYTES
    return range((write.offset // unit + 1) * unit, write.offset + write.length if own else 0, unit)


def _single_losses(disk: ReplayedDisk, point: int, since: int = 0) -> list[Candidate]:
    """Return each loss of one operation from `since` on.

    Of the appends to a file, and of writes to the same pages, only the first and the last count:
    a log that is never synced would otherwise add all its lines at every point.
    """
    disk.seek(point)
    chosen = dict.fromkeys(disk.unsynced_names())
    for records, _ in disk.bytes.files().values():
        firsts: dict[object, int] = {}
        lasts: dict[object, int] = {}
        for record in records:
            index = made_by(record)
            operation = disk.operations[index]
            end = operation.offset + operation.length
            pages = (operation.offset // PAGE_BYTES, (end - 1) // PAGE_BYTES)
            key = index if operation.kind != "write" else "append" if end > record[2] else pages
            firsts.setdefault(key, index)
            lasts[key] = index
        chosen |= dict.fromkeys([*firsts.values(), *lasts.values()])
    return [("single", CrashState(point, (index,))) for index in sorted(chosen) if index >= since]


def _whole_files(disk: ReplayedDisk, point: int, unsynced: list[int]) -> Iterator[CrashState]:
    """Yield the loss of all writes, of those of one file, and of all but the last operation."""
    writes = [index for index in unsynced if disk.operations[index].kind == "write"]
    files = dict.fromkeys(disk.operations[index].file for index in writes)
    of_files = [
        [write for write in writes if disk.operations[write].file == file] for file in files
    ]
    for lost in (writes, *of_files, unsynced[:-1]):
        yield CrashState(point, tuple(lost))


def _parts(disk: ReplayedDisk, point: int, unsynced: list[int]) -> Iterator[CrashState]:
    """Yield the loss of one page of a recent write, and of its first sector."""
    for index in unsynced[-_PARTS_MAX:]:
        write = disk.operations[index]
        if write.kind == "write" and (edges := _edges(disk, index)):
            pages = [edge for edge in edges[: _PARTS_MAX << 3] if not edge % PAGE_BYTES]
            starts, end = [write.offset, *pages], write.offset + write.length
            spans = [(write.offset, edges[0]), *zip(starts, [*pages, end], strict=True)]
            yield from (CrashState(point, (index,), span) for span in spans[:_PARTS_MAX])


def _new_blocks(disk: ReplayedDisk, point: int, _: list[int]) -> Iterator[CrashState]:
    """Yield the loss of all that was appended to a file beyond its last page.

    ext4 often leaves zeros just there: that page needs no commit to be stored, but new blocks do.
    """
    for file, (records, _dropped) in disk.bytes.files().items() if disk.zeros else ():
        size = records[0][2] if records else 0
        edge = size + -size % PAGE_BYTES
        beyond = dict.fromkeys(made_by(record) for record in records if record[1] > edge)
        if beyond and size < edge and file not in disk.bytes.resized():
            yield CrashState(point, tuple(beyond), (edge, disk.contents[file].size))


def _sets(_: ReplayedDisk, point: int, unsynced: list[int]) -> Iterator[CrashState]:
    """Yield the single losses and pairs among recent operations, and drawn sets of all."""
    yield from (CrashState(point, (index,)) for index in unsynced[-_PAIRS_MAX:])
    for second, first in islice(combinations(unsynced[: -_PARTS_MAX - 1 : -1], 2), _PAIRS_MAX):
        yield CrashState(point, (first, second))
    draws = Random(point)  # noqa: S311 - it must repeat
    for _number in range(_DRAWN if len(unsynced) > 2 else 0):
        yield CrashState(point, tuple(index for index in unsynced if draws.random() < 0.5))
