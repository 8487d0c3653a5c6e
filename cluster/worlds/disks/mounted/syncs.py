"""The rules of what an fsync makes durable on the disks that simulate power losses: what was
un-synced when it began, and nothing before it has ended.

Pure; files and directories are inode numbers. Under the rules of ext4 a sync may also commit the
`Ext4Journal`, and so store names and lengths, also those of files that ext4 has flushed by itself.
The commit waits for the bytes of these only on a disk without `zeros` (``dioread_lock``).
"""

from __future__ import annotations

from functools import partial

import msgspec

from reprise.cluster.worlds.disks.mounted.journal import Ext4Journal
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.disks.mounted.sync_order import PendingChange, SyncOrder
from reprise.cluster.worlds.disks.mounted.unsynced_bytes import UnsyncedBytes
from reprise.cluster.worlds.disks.mounted.unsynced_names import FileLink, UnsyncedNames


class Sync(msgspec.Struct):
    """A sync that has begun, of the file or directory `inode`."""

    inode: int
    is_directory: bool
    names_until: int
    """The newest change of a name when it began."""
    steps: list[PendingChange] = []
    """What it stores of the content of files."""
    transaction: int | None = None
    """That of the journal, if it commits."""
    flushes: list[PendingChange] = []
    """What it stores by its commit, as any other commit would."""


class Syncs:
    """The syncs of one disk. Each that begins needs `end` or `cancel`, or a power loss."""

    def __init__(
        self, content: UnsyncedBytes, names: UnsyncedNames, *, ext4: bool, zeros: bool
    ) -> None:
        self.journal, self.timeline = Ext4Journal(), SyncOrder(content)
        self.emptied: set[int] = set()
        """Files that were truncated to nothing, and not closed since."""
        self._content, self._names, self._ext4 = content, names, ext4
        self._store_flushed = content.store_growth if zeros else content.synced
        self._renamed: list[PendingChange] = []
        self._closed: list[PendingChange] = []
        """Both: flushes that wait for a commit."""

    def begin_file(self, file: int, size: int, span: Span | None, *, data_only: bool) -> Sync:
        """Begin to sync a file of `size` bytes, or only its `span`; `data_only` is fdatasync."""
        sync, content = Sync(file, False, self._names.newest), self._content
        commits = self._ext4 and (
            self.journal.has(file, data_only=data_only) or content.needs_blocks(file, span)
        )
        if span is None:
            sync.steps.append(self.timeline.later(file, partial(content.synced, file, size=size)))
        else:
            store = partial(content.synced_span, file, span, size)
            sync.steps.append(self.timeline.later(file, store))
        return self._commit_with(sync) if commits else sync

    def begin_directory(self, directory: int) -> Sync:
        """Begin to sync the names in a directory."""
        sync = Sync(directory, True, self._names.newest)
        return self._commit_with(sync) if self._ext4 else sync

    def begin_commit(self, *, torn: bool = False) -> Sync:
        """Begin a commit that no file has asked for. If the power fails in it, it is `torn`."""
        if torn:
            # Before a power loss the harness kills the program, which closes all of its files.
            self.timeline.cancel(self._closed)
        return self._commit_with(Sync(0, False, self._names.newest))

    def end(self, sync: Sync) -> list[FileLink]:
        """Store what `sync` has covered; return the links whose removal is durable now.

        Directories whose fsync has failed stay as they are.
        """
        self.timeline.finish([*sync.flushes, *sync.steps])
        directories = [sync.inode] if sync.is_directory else []
        if sync.transaction is not None:
            self.journal.committed(sync.transaction)
            directories += self._names.entries()
        return [
            link
            for directory in directories
            for link in self._names.synced(directory, sync.names_until)
        ]

    def cancel(self, sync: Sync) -> None:
        """Let `sync` store nothing."""
        self.timeline.cancel(sync.steps)

    def fail(self, sync: Sync) -> None:
        """End `sync` with an error, after which no sync stores what is un-synced in its inode."""
        self.cancel(sync)
        if sync.is_directory:
            self._names.doom(sync.inode)
        else:
            self.timeline.now(sync.inode, partial(self._content.doom, sync.inode))

    def write_back(self, file: int) -> None:
        """Store the bytes of a file, although no program has asked for that."""
        self.timeline.now(file, partial(self._content.synced, file))

    def needs_commit(self, file: int) -> bool:
        """Return whether a file has changed by more than overwrites since the last commit."""
        return self.journal.has(file, data_only=True) or self._content.needs_blocks(file)

    def truncated(self, file: int, size: int) -> None:
        """Record that the length of a file was set, perhaps to the one that it had."""
        if self._ext4 and not size:
            self.emptied.add(file)

    def renamed_over_another(self, file: int) -> bool:
        """Record this way to replace a file, after which ext4 flushes it (``auto_da_alloc``).

        Return whether it does: then no later commit comes without the length that it has now.
        """
        return self._flush(file, self._renamed)

    def closed(self, file: int) -> bool:
        """Record a close. If the file was `emptied`, ext4 flushes it, as after a rename."""
        if file not in self.emptied:
            return False
        self.emptied.remove(file)
        return self._flush(file, self._closed)

    def gone(self, file: int) -> None:
        """Forget a deleted file; its inode number may be reused."""
        self.timeline.forget(file)
        self._content.gone(file)
        self.journal.gone(file)
        self.emptied.discard(file)

    def lost_power(self) -> None:
        """Record a power loss, which ends all syncs."""
        self.timeline.forget()
        self.journal.clear()
        self.emptied.clear()

    def _flush(self, file: int, flushes: list[PendingChange]) -> bool:
        """Let the next commit store the file as it is now, or its length, if it needs blocks."""
        if not self._ext4 or not self._content.needs_blocks(file):
            return False
        if flushes and not flushes[0].waits:
            flushes[:] = [step for step in flushes if step.waits]
        flushes.append(self.timeline.later(file, partial(self._store_flushed, file)))
        return True

    def _commit_with(self, sync: Sync) -> Sync:
        sync.transaction = self.journal.close()
        for flushes in (self._renamed, self._closed):
            flushes[:] = [step for step in flushes if step.waits]
            sync.flushes += flushes
        for file in self._content.resized():
            sync.steps.append(self.timeline.later(file, partial(self._content.store_lengths, file)))
        return sync
