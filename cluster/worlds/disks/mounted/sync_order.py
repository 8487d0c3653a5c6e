"""Orders the syncs of a file against the writes that overlap them, on the disks that simulate power
losses. A sync takes effect at its end, but covers only what came before its beginning. Pure; a file
is its inode number.

While a sync of a file runs, the changes of that file are applied to `UnsyncedBytes` and also noted.
When the sync ends, they are applied again from the state before them, with the sync in its place.
So what was written meanwhile stays un-synced, however syncs, ranges and truncates overlap.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from reprise.cluster.worlds.disks.mounted.unsynced_bytes import FileState, UnsyncedBytes

_STEPS_MAX = 1 << 14
"""With more noted changes of one file, its waiting syncs count as written back."""


class PendingChange:
    """A change of the un-synced bytes of `file`. One that `waits` has its position in the order,
    but no effect yet.
    """

    __slots__ = ("action", "file", "waits")

    def __init__(self, file: int, action: Callable[[], object] | None, *, waits: bool) -> None:
        self.file, self.action, self.waits = file, action, waits


class SyncOrder:
    """The order of the changes of each file. Change `content` only through this."""

    def __init__(self, content: UnsyncedBytes) -> None:
        self._content = content
        self._changes: dict[int, list[PendingChange]] = {}
        """File -> its changes from the oldest that waits."""
        self._before: dict[int, FileState] = {}
        """File -> its state before these changes, once one of them has changed it."""

    def now(self, file: int, action: Callable[[], object]) -> None:
        """Carry out `action`, which changes the un-synced bytes of `file`."""
        if file not in self._changes:
            action()
            return
        written_back = self._content.written_back
        self._add(PendingChange(file, action, waits=False))
        if len(self._changes[file]) > _STEPS_MAX or self._content.written_back > written_back:
            self.finish(self._changes[file])

    def later(self, file: int, action: Callable[[], object]) -> PendingChange:
        """Reserve the present position for `action`, until `finish` or `cancel`."""
        self._add(change := PendingChange(file, action, waits=True))
        return change

    def finish(self, changes: Iterable[PendingChange]) -> None:
        """Carry out those of `changes` that still wait, each at its position."""
        files: dict[int, None] = {}
        for change in changes:
            if change.waits:
                change.waits, files[change.file] = False, None
        written_back = self._content.written_back
        for file in files:
            if file in self._before:
                self._content.restore(file, self._before.pop(file))
            for change in self._changes.pop(file):
                self._add(change)
        self._content.written_back = written_back  # it was counted the first time

    def cancel(self, changes: list[PendingChange]) -> None:
        """Give up the positions of `changes`."""
        for change in changes:
            change.action = None if change.waits else change.action
        self.finish(changes)

    def forget(self, only: int | None = None) -> None:
        """Drop the changes of `only` a deleted file, or after a power loss those of all."""
        for file in [inode for inode in self._changes if only in (None, inode)]:
            self._before.pop(file, None)
            for change in self._changes.pop(file):
                change.waits = False

    def _add(self, change: PendingChange) -> None:
        if change.waits:
            self._changes.setdefault(change.file, []).append(change)
        elif change.action is not None:
            if change.file in self._changes:
                if change.file not in self._before:
                    self._before[change.file] = self._content.state(change.file)
                self._changes[change.file].append(change)
            change.action()
