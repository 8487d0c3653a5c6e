"""Finds the times at which the recorded file operations of a cluster include all that its programs
had written to memory-mapped files. Pure.

A kill keeps such writes, but the FUSE disk sees them only when the kernel writes the pages back. So
only at these times are the files known that a kill would leave. The harness forces writebacks in
*rounds* (`writeback`), and a round brings each page that was changed before it began. So if no disk
gets a page until the round's end, nothing was missing from the last page on, up to the beginning of
that round.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from reprise.cluster.worlds.disks.mounted.messages import HOLD_NS
from reprise.cluster.worlds.disks.mounted.spans import Span, merged
from reprise.cluster.worlds.disks.recorded_operations import FileOperation, FileRecording

_NEVER: Final = 1 << 62
_AROUND_TRUNCATE_NS: Final = 2 * HOLD_NS
"""The kernel keeps the pages of a file back while it is truncated, and may then drop them. That
lasts while the disk holds the truncate, and until its caller runs again.
"""


def mapped_changes(recording: FileRecording) -> list[FileOperation]:
    """Return the writes through memory, and the truncates that may have hidden such writes."""
    changes = [operation for operation in recording.operations if operation.mapped]
    files = {change.file for change in changes if change.kind == "write"}
    return [change for change in changes if change.file in files]


def complete_times(recordings: Iterable[FileRecording], rounds: Iterable[Span]) -> list[Span]:
    """Return the first and the last nanosecond of each such stretch of time, in order."""
    changes = [mapped_changes(recording) for recording in recordings]
    if not any(changes):
        return [(-_NEVER, _NEVER)]
    times_ns = [-_NEVER, *sorted(change.at_ns for own in changes for change in own)]
    blind = merged([span for own in changes for span in _around_truncates(own)])
    ends = {}
    for began_ns, ended_ns in rounds:
        earlier = bisect_left(times_ns, began_ns)
        is_empty = earlier == bisect_right(times_ns, ended_ns)
        if is_empty and latest_within(blind, (began_ns, ended_ns)) is None:
            ends[times_ns[earlier - 1]] = began_ns
    return [*ends.items()]


def latest_within(times: Sequence[Span], span: Span) -> int | None:
    """Return the last nanosecond of `span` that is among the sorted `times`."""
    begun = bisect_right(times, (span[1], _NEVER))
    latest = min(times[begun - 1][1], span[1]) if begun else -_NEVER
    return latest if latest >= span[0] else None


def _around_truncates(changes: Sequence[FileOperation]) -> Iterator[Span]:
    """Yield the times in which a round may have missed pages. A page of the file ends them."""
    pages_ns = defaultdict[int, list[int]](lambda: [-_NEVER])
    for change in changes:
        if change.kind == "write":
            pages_ns[change.file].append(change.at_ns)
    for change in changes:
        if change.kind == "truncate":
            own = pages_ns[change.file]
            later = bisect_left(own, change.at_ns)
            first_ns = max(change.at_ns - _AROUND_TRUNCATE_NS, own[later - 1])
            yield first_ns, min([change.at_ns + _AROUND_TRUNCATE_NS, *own[later : later + 1]])
