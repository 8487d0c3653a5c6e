"""Tracks which files a program has written on its FUSE disk during its first start, and never
synced. Pure; files and directories are inode numbers.

A simulated power loss should take only what the program itself has failed to sync. So two kinds of
un-synced data become durable when the first start ends: what a *hook* (a setup command in the
user's description of the system) has made, and what Linux would have written back by itself.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from reprise.cluster.worlds.disks.mounted.syncs import Sync, Syncs
from reprise.cluster.worlds.disks.mounted.unsynced_bytes import UnsyncedBytes
from reprise.cluster.worlds.disks.mounted.unsynced_names import FileLink, UnsyncedNames

WRITEBACK_NS: Final = 30 * 10**9
"""Linux writes a file back when its oldest un-synced change is this old, see the default of
``vm.dirty_expire_centisecs``.
"""


class WriteContext(NamedTuple):
    """Tells the time, and whether the operation that is under way comes from a hook."""

    now_ns: Callable[[], int]
    is_hook: Callable[[], bool]


class FirstFiles:
    """Follows the changes of one disk between `begin` and `end`, and then the syncs."""

    def __init__(
        self, content: UnsyncedBytes, names: UnsyncedNames, syncs: Syncs, *, ext4: bool
    ) -> None:
        self._content, self._names, self._syncs, self._ext4 = content, names, syncs, ext4
        self._observer: WriteContext | None = None
        self._began_ns = 0
        self._dirty_since_ns: dict[int, int] = {}
        self._of_hooks: set[int] = set()
        """The files whose newest change is that of a hook."""
        self._names_of_hooks: set[int] = set()
        """The numbers of their changes of names."""
        self._named_until: dict[int, int] = {}
        """File that a hook has written -> the newest change of a name at that time."""
        self._new_names: deque[tuple[int, int]] = deque()
        """Time and number of each change of a name that is not old yet."""
        self._old_names = 0
        """The changes of names up to this number are old."""
        self._files: set[int] = set()
        self._entries: dict[int, list[str]] = {}
        """Both: what was un-synced at the `end`, and has had no sync since."""
        self._is_trusted = True

    def begin(self, observer: WriteContext) -> None:
        """Begin a first start, or a further part of it."""
        self._observer = observer
        self._began_ns = self._began_ns or observer.now_ns()

    def changing(self, file: int, *, is_mapped: bool = False) -> None:
        """Note a change of the bytes of `file`, before it is recorded.

        A disk learns late of a write to mapped memory, so that counts as old as it can be.
        """
        if self._observer is None:
            return
        now_ns = self._observer.now_ns()
        if not is_mapped and self._observer.is_hook():
            self._of_hooks.add(file)
            self._named_until[file] = self._names.newest
        elif file in self._of_hooks:
            self._of_hooks.remove(file)
            self._syncs.write_back(file)
        if self._is_old(file, now_ns):
            self._syncs.write_back(file)
        changed_ns = self._began_ns if is_mapped else now_ns
        if self._content.records(file):
            changed_ns = min(changed_ns, self._dirty_since_ns.get(file, changed_ns))
        self._dirty_since_ns[file] = changed_ns

    def created(self, file: int) -> None:
        """Note a new file or directory, which may have the inode of a deleted one."""
        self._of_hooks.discard(file)
        self._named_until.pop(file, None)
        self._files.discard(file)

    def name_changed(self) -> None:
        """Note the newest change of a name."""
        if self._observer is None:
            return
        now_ns = self._observer.now_ns()
        self._new_names.append((now_ns, self._names.newest))
        self._age_names(now_ns)
        if self._observer.is_hook():
            self._names_of_hooks.add(self._names.newest)

    def end(self, delete: Callable[[list[FileLink]], None], *, is_trusted: bool) -> None:
        """End the first start. The rest of its files count as synced if it `is_trusted`, and stay
        un-synced if not. `delete` gets the links whose removal has become durable.
        """
        assert self._observer is not None, "the first start has begun"
        now_ns, self._observer = self._observer.now_ns(), None
        for file in self._content.files():
            if file in self._of_hooks or self._is_old(file, now_ns):
                self._syncs.write_back(file)
        self._age_names(now_ns)
        if any(number <= self._old_names for number in self._names.changes):
            commit = self._syncs.begin_commit()
            if not self._ext4:  # whose journal stores all names or none
                commit.names_until = self._old_names
            delete(self._syncs.end(commit))
        delete(self._names.store_only(self._names_of_hooks, self._named_until))
        self._files |= self._content.files().keys()
        self._entries |= self._names.entries()
        self._is_trusted = is_trusted

    def synced(self, sync: Sync) -> None:
        """Note a sync by the program. So a file that was only about to get one does not count."""
        self._files.discard(sync.inode)
        self._entries.pop(sync.inode, None)
        if sync.transaction is not None:
            self._entries.clear()

    def forget(self) -> None:
        """Note that nothing of the first start is left to lose."""
        self._files.clear()
        self._entries.clear()

    @property
    def are_at_stake(self) -> bool:
        """Whether the next power loss can take something of the first start."""
        return not self._is_trusted and bool(self._files or self._entries)

    def never_synced(self, paths: Callable[[], Mapping[int, str]]) -> list[str]:
        """Return the files of the first start that were never synced and still exist. `paths`
        returns the path of each inode.
        """
        if not (self._files or self._entries):
            return []
        path_of = paths()
        found = {path_of[file] for file in self._files if file in path_of}
        for directory, names in self._entries.items():
            if directory in path_of:
                found.update(f"{path_of[directory]}/{name}".lstrip("/") for name in names)
        return sorted(found.intersection(path_of.values()))

    def _is_old(self, file: int, now_ns: int) -> bool:
        return now_ns - self._dirty_since_ns.get(file, now_ns) >= WRITEBACK_NS

    def _age_names(self, now_ns: int) -> None:
        while self._new_names and now_ns - self._new_names[0][0] >= WRITEBACK_NS:
            self._old_names = self._new_names.popleft()[1]
