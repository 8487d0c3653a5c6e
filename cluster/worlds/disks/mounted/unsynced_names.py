"""Tracks the un-synced changes of directories (creations, renames and removals) on a disk that
simulates power losses, and decides which of them survive one.

Pure; directories and files are inode numbers. The rules are those of `cluster.power_loss`,
and two for what that model does not have:

* A *link* is one name of one file, with a number that renames do not change. Two hard links of a
  file are two links, so the rule that nothing has two names after a power loss holds for links.
* A rename between two directories is one atomic change of both. Syncing either directory makes it
  durable, with every earlier change of both. Such renames become durable in the order in which
  they were made, as on journaling file systems; otherwise two directories could contain each other.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

import msgspec

from reprise.cluster.power_loss import Below, change_entries

_PASSING = "\0"
"""The name that a file has in the middle of an exchange. No directory ever shows it."""


class FileLink(msgspec.Struct, frozen=True, gc=False):
    """One name of the file or directory `inode`; `number` stays the same through renames."""

    number: int
    inode: int


class NameChange(msgspec.Struct, frozen=True, gc=False):
    """One change: `link` loses the name `gone` in `source` and gets the name `come` in `target`.

    For a creation or removal one name is ``""``, and both directories are the same. `replaced` is
    the link that had the name `come` before.
    """

    number: int
    source: int
    gone: str
    target: int
    come: str
    link: FileLink
    replaced: FileLink | None = None
    is_tied: bool = False
    """Whether it survives exactly if the change before it does."""

    @property
    def between(self) -> bool:
        """Return whether the change is a rename between two directories."""
        return self.source != self.target


NameInDirectory = tuple[int, str]
"""A directory, and a name in it."""

Names = dict[int, dict[str, FileLink | None]]
"""Directory -> name -> its link (None: the name does not exist)."""


class UnsyncedNames:
    """Un-synced changes of directories. Record each change right after it was made."""

    def __init__(self) -> None:
        self._changes: dict[int, NameChange] = {}
        """By number, oldest first."""
        self._links: dict[int, dict[str, FileLink]] = {}
        """Directory -> name -> current link, for the names in `_changes`."""
        self._sync_failed: dict[int, None] = {}
        self._numbers = 0

    @property
    def clean(self) -> bool:
        """Return whether every name is durable."""
        return not self._changes

    @property
    def newest(self) -> int:
        """A number that no change so far exceeds, and every later one does."""
        return self._numbers

    @property
    def changes(self) -> list[int]:
        """The numbers of the changes that are not durable, in the order in which `survivors`
        draws them.
        """
        return [*self._changes]

    def link(self, directory: int, name: str, inode: int) -> FileLink:
        """Return the link of `inode` that is called `name` in `directory` now."""
        names = self._links.setdefault(directory, {})
        found = names.get(name)
        if found is None or found.inode != inode:
            found = names[name] = FileLink(self._next(), inode)
        return found

    def created(self, directory: int, name: str, inode: int) -> None:
        """Record a new file, directory or hard link."""
        self._links.setdefault(directory, {}).pop(name, None)
        link = self.link(directory, name, inode)
        self._add((directory, ""), (directory, name), link)

    def nameless(self, inode: int) -> FileLink:
        """Return a link for a file that never had a name."""
        return FileLink(self._next(), inode)

    def removed(self, directory: int, name: str, inode: int) -> None:
        """Record a removed name."""
        link = self.link(directory, name, inode)
        del self._links[directory][name]
        self._add((directory, name), (directory, ""), link)

    def moved(
        self, old: NameInDirectory, new: NameInDirectory, inode: int, replaced: FileLink | None
    ) -> None:
        """Record a rename, perhaps into another directory, perhaps over `replaced`."""
        link = self.link(*old, inode)
        del self._links[old[0]][old[1]]
        self._links.setdefault(new[0], {})[new[1]] = link
        self._add(old, new, link, replaced)

    def exchanged(
        self, first: NameInDirectory, second: NameInDirectory, inode: int, other: int
    ) -> None:
        """Record that `inode` has gone from `first` to `second`, and `other` the other way."""
        passing = (second[0], _PASSING)
        self.moved(first, passing, inode, None)
        for old, new, moved in ((second, first, other), (passing, second, inode)):
            self.moved(old, new, moved, None)
            change = self._changes[self._numbers]
            self._changes[change.number] = msgspec.structs.replace(change, is_tied=True)

    def no_data(self, directory: int, name: str) -> None:
        """Treat a new name as durable: the file is a lock, not data."""
        changes = [c for c in self._changes.values() if (directory, name) in _entries_of(c)]
        if len(changes) == 1 and not changes[0].gone:
            del self._changes[changes[0].number]

    def doom(self, directory: int) -> None:
        """Record a failed sync of the directory.

        Until a power loss, later syncs make nothing durable.
        """
        if any(directory in (c.source, c.target) for c in self._changes.values()):
            self._sync_failed[directory] = None

    def synced(self, directory: int, until: int | None = None) -> list[FileLink]:
        """Record a successful sync of the directory, which began when the change `until` was the
        `newest`, or just now. Return the links whose removal is durable now.
        """
        if directory in self._sync_failed:
            return []
        return self._settle(self._reached(directory, self._numbers if until is None else until))

    def store_only(self, numbers: Collection[int], files: Mapping[int, int]) -> list[FileLink]:
        """Make the changes with these `numbers` durable, and the names that `files` had up to the
        change given for each. Of the others only those follow without which they make no sense,
        such as the creation of their directory. Return the links whose removal is durable now.
        """
        inodes: set[int] = set()
        emptied: set[int] = set()
        entries: set[NameInDirectory] = set()
        needed: list[NameChange] = []
        is_tied = False
        for change in reversed(self._changes.values()):
            if (
                is_tied
                or change.number in numbers
                or change.number <= files.get(change.link.inode, 0)
                or change.link.inode in inodes
                or not emptied.isdisjoint((change.source, change.target))
                or not entries.isdisjoint(_entries_of(change))
            ):
                needed.append(change)
                inodes |= {change.link.inode, change.source, change.target}
                entries.update(_entries_of(change))
                gone = change.replaced if change.come else change.link
                emptied.update([gone.inode] if gone else [])
                is_tied = change.is_tied
        return self._settle(needed[::-1])

    def directory_gone(self, directory: int) -> list[FileLink]:
        """Record that the directory's removal is durable; return the links removed with it.

        Renames out of the directory are durable too, because they were made before its removal.
        """
        self._sync_failed.pop(directory, None)
        gone = self.synced(directory)
        self._links.pop(directory, None)
        return gone

    def lost_power(self) -> None:
        """Record a power loss: everything that survived is durable."""
        self._changes.clear()
        self._links.clear()
        self._sync_failed.clear()

    def entries(self) -> dict[int, list[str]]:
        """Return the names of each directory that are not durable, in order of their changes."""
        found: dict[int, dict[str, None]] = {}
        for change in self._changes.values():
            for directory, name in _entries_of(change):
                if name != _PASSING:
                    found.setdefault(directory, {})[name] = None
        return {directory: list(names) for directory, names in found.items()}

    def now(self) -> Names:
        """Return the current link of every name that is not durable."""
        return self._outcome(lambda _: True)

    def survivors(
        self, below: Below | None, may_lose: Callable[[str], bool] = lambda _: True
    ) -> Names:
        """Return the link that each of these names has after a power loss.

        `below` draws which changes survive; None: none do. A change always survives unless
        `may_lose` holds for one of its names.
        """
        lost_between = False
        # Directories that keep a file because its rename is lost: they cannot have been removed.
        not_empty: dict[int, None] = {}

        def survives(change: NameChange) -> bool:
            nonlocal lost_between
            drawn = below is not None and bool(below(2))
            drawn = drawn or not any(may_lose(name) for _, name in _entries_of(change))
            removed = change.replaced if change.come else change.link
            if removed is not None and removed.inode in not_empty:
                drawn, not_empty[change.target] = False, None
            if change.between:
                lost_between = lost_between or not drawn
                not_empty.update({change.source: None} if lost_between else {})
                return not lost_between
            return drawn

        return self._outcome(survives)

    # -- private -----------------------------------------------------------------------------------

    def _next(self) -> int:
        self._numbers += 1
        return self._numbers

    def _add(
        self,
        old: NameInDirectory,
        new: NameInDirectory,
        link: FileLink,
        replaced: FileLink | None = None,
    ) -> None:
        number = self._next()
        self._changes[number] = NameChange(number, *old, *new, link, replaced)

    def _reached(self, directory: int, newest: int) -> list[NameChange]:
        """Return the changes that a sync of `directory` makes durable, by the rules at the top."""
        until = {directory: newest}
        between_until = 0
        while True:
            reached, is_reached = [], False
            for change in self._changes.values():
                is_reached = (
                    (change.is_tied and is_reached)
                    or change.number <= until.get(change.source, 0)
                    or change.number <= until.get(change.target, 0)
                    or (change.between and change.number <= between_until)
                )
                if is_reached:
                    reached.append(change)
            grown = False
            for change in reached:
                if not change.between:
                    continue
                between_until = max(between_until, change.number)
                for side in (change.source, change.target):
                    if until.get(side, 0) < change.number:
                        until[side] = change.number
                        grown = True
            if not grown:
                return reached

    def _settle(self, changes: list[NameChange]) -> list[FileLink]:
        """Remove `changes`, which are durable now; return the links that they removed."""
        for change in changes:
            del self._changes[change.number]
        unsynced = self.entries()
        for change in changes:
            for directory, name in _entries_of(change):
                if name not in unsynced.get(directory, ()):
                    self._links.get(directory, {}).pop(name, None)
        removed = [change.replaced if change.come else change.link for change in changes]
        return [link for link in removed if link is not None]

    def _outcome(self, survives: Callable[[NameChange], bool]) -> Names:
        """Return the link of each name if only the changes for which `survives` is true
        were made.
        """
        durable: Names = {}
        for change in self._changes.values():
            if change.gone:
                durable.setdefault(change.source, {}).setdefault(change.gone, change.link)
            if change.come:
                durable.setdefault(change.target, {}).setdefault(change.come, change.replaced)
        entries = {
            directory: {name: link for name, link in names.items() if link is not None}
            for directory, names in durable.items()
        }
        has_survived = False
        for change in self._changes.values():
            has_survived = has_survived if change.is_tied else survives(change)
            if has_survived:
                _apply(entries, change)
        return {
            directory: {name: entries[directory].get(name) for name in names}
            for directory, names in durable.items()
        }


def _entries_of(change: NameChange) -> list[NameInDirectory]:
    """Return directory and name before and after the change, without empty names."""
    sides = [(change.source, change.gone), (change.target, change.come)]
    return [(directory, name) for directory, name in sides if name]


def _apply(entries: dict[int, dict[str, FileLink]], change: NameChange) -> None:
    target = change.link if change.come else None
    if change.between:
        source = entries[change.source]
        for name in [name for name, link in source.items() if link == change.link]:
            del source[name]
        change_entries(entries[change.target], ("", change.come, target))
    else:
        change_entries(entries[change.source], (change.gone, change.come, target))
