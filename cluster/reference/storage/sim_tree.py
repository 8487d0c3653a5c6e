"""The files and directories of a `SimDisk`, with their visible and durable state.

`sim_disk` implements the file operations, `power_loss` decides what survives a power loss.
"""

from __future__ import annotations

from reprise.cluster.power_loss import (
    Below,
    EntryChange,
    Undo,
    drawn_zeros,
    surviving_content,
    surviving_entries,
)


class TreeNode:
    """A file or directory; `parent` is None after its name was removed."""

    __slots__ = ("doomed", "name", "parent")

    def __init__(self, parent: Directory | None, name: str) -> None:
        self.parent = parent
        self.name = name
        self.doomed = False
        """An fsync of this directory failed: later ones succeed but make no entry durable."""

    @property
    def called(self) -> str:
        """The current path, or the last name if it was removed; for messages and faults."""
        return self.path() or self.name

    def path(self) -> str | None:
        """Return the current path, or None if the node has no name."""
        if self.parent is None:
            return "" if self.name == "" else None
        above = self.parent.path()
        if above is None:
            return None
        return f"{above}/{self.name}" if above else self.name


class Inode(TreeNode):
    """A file.

    `content` is visible; undoing the records in `dropped` and `undo`, newest first, gives the
    durable content.
    """

    __slots__ = ("content", "dropped", "undo")

    def __init__(self, parent: Directory | None, name: str) -> None:
        super().__init__(parent, name)
        self.content = bytearray()
        self.undo: list[Undo] = []
        self.dropped: list[Undo] = []
        """What a failed fsync should have stored, and nobody has written again since."""

    def missing(self, path: str) -> list[str]:
        """Return one line with the range of un-synced bytes, or none."""
        records = [*self.dropped, *self.undo]
        if not records:
            return []
        first = min(record[0] for record in records)
        end = max(record[1] for record in records)
        return [f"{path}: bytes {first}..{end} not fsynced"]

    def lose_power(self, below: Below | None, zeros: Below | None = None) -> None:
        """Restore the durable content with a drawn part of the un-synced writes, and `zeros`."""
        size = len(self.content)
        self.content = surviving_content(self.content, self.undo, below, self.dropped)
        if zeros is not None:
            self.content += drawn_zeros(len(self.content), size, self.undo, zeros)
        self.undo.clear()
        self.dropped.clear()


class Directory(TreeNode):
    """A directory. Invariant: applying `operations` to `durable`, in order, gives `entries`."""

    __slots__ = ("durable", "entries", "operations")

    def __init__(self, parent: Directory | None, name: str) -> None:
        super().__init__(parent, name)
        self.entries: dict[str, TreeNode] = {}
        self.durable: dict[str, TreeNode] = {}
        self.operations: list[EntryChange[TreeNode]] = []

    def missing(self, path: str, only: str = "") -> list[str]:
        """Return one line for each un-synced entry, or for the name `only`."""
        names: dict[str, None] = {}
        for removed, added, _ in self.operations:
            for name in (removed, added):
                if name and (not only or name == only):
                    names[name] = None
        return [f"{path or '.'}: entry {name} not fsynced" for name in names]

    def lose_power(self, below: Below | None) -> None:
        """Restore the durable entries with a drawn part of the un-synced operations."""
        for node in self.entries.values():
            node.parent = None
        self.entries = surviving_entries(self.durable, self.operations, below)
        self.durable = dict(self.entries)
        self.operations.clear()
        self.doomed = False
        for name, node in self.entries.items():
            node.parent, node.name = self, name


def copy_directory(source: Directory, copies: dict[TreeNode, TreeNode]) -> None:
    """Fill the copy of `source` in `copies`, including nodes that are only in its durable state."""
    copied = copies[source]
    assert isinstance(copied, Directory)
    mentioned = [node for _, _, node in source.operations if node is not None]
    for node in [*source.entries.values(), *source.durable.values(), *mentioned]:
        if node in copies:
            continue
        if isinstance(node, Inode):
            inode = Inode(None, node.name)
            inode.content = bytearray(node.content)
            inode.undo = [(a, b, c, bytearray(old)) for a, b, c, old in node.undo]
            inode.dropped = [(a, b, c, bytearray(old)) for a, b, c, old in node.dropped]
            copies[node] = inode
        elif isinstance(node, Directory):
            directory = copies[node] = Directory(None, node.name)
            directory.doomed = node.doomed
            copy_directory(node, copies)
    copied.entries = {name: copies[node] for name, node in source.entries.items()}
    copied.durable = {name: copies[node] for name, node in source.durable.items()}
    copied.operations = [
        (removed, added, None if node is None else copies[node])
        for removed, added, node in source.operations
    ]
    for name, node in copied.entries.items():
        node.parent, node.name = copied, name
