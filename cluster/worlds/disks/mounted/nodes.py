"""The table of FUSE node ids: maps the files that the kernel knows to their paths on the disk.
Pure. A *node* here is a file, and no member of a cluster.

All hard links of a file have one node, so they share their pages, attributes and locks. After its
last name is removed, a node lasts until the kernel forgets it. Meanwhile a stand-in serves as its
path, which is called its *last name*.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import Final

import msgspec

ROOT: Final = 1
_LAST_NAME = "/nameless-"
"""No path on a disk begins with a slash."""

NameInNode = tuple[int, str]
"""The node of a directory, and a name in it."""


class _Node(msgspec.Struct, gc=False):
    inode: int
    entries: list[NameInNode]
    """Those that the kernel has asked for, oldest first."""
    lookups: int = 0
    has_last_name: bool = False


def is_last_name(path: str) -> bool:
    """Return whether `path` stands for a file without a name."""
    return path.startswith(_LAST_NAME)


class Nodes:
    """The nodes of one mount. `inode_at` returns the inode that has a path now, or 0."""

    def __init__(self, inode_at: Callable[[str], int]) -> None:
        self._inode_at = inode_at
        self._nodes = {ROOT: _Node(0, [])}
        self._by_inode: dict[int, int] = {}
        self._by_entry: dict[NameInNode, int] = {}
        self._numbers = count(ROOT + 1)

    def path(self, node: int) -> str:
        """Return the path of a node, relative to the mount point; or its last name."""
        if node == ROOT:
            return ""
        known = self._nodes.get(node)
        return self.path_of(known.entries[0]) if known and known.entries else f"{_LAST_NAME}{node}"

    def path_of(self, entry: NameInNode) -> str:
        """Return the path of a name in a directory."""
        directory, name = entry
        return name if directory == ROOT else f"{self.path(directory)}/{name}"

    def found(self, entry: NameInNode, inode: int) -> int:
        """Record that the kernel has learnt of a name; return its node."""
        node = self._by_inode.get(inode) or self.new()
        self.looked_up(node, inode)
        if self._by_entry.get(entry) != node:
            # A power loss and the harness change names without a request.
            for other in self._nodes[node].entries[:]:
                if self._inode_at(self.path_of(other)) != inode:
                    self.removed(other)
            self.removed(entry)
            self._add(node, entry)
        return node

    def new(self) -> int:
        """Return a new node without a name."""
        node = next(self._numbers)
        self._nodes[node] = _Node(0, [])
        return node

    def looked_up(self, node: int, inode: int) -> None:
        """Record that the kernel has learnt of a node."""
        known = self._nodes[node]
        known.inode, self._by_inode[inode] = inode, node
        known.lookups += 1

    def last_name(self, node: int) -> str:
        """Return the last name of a node, which `forget` then returns too."""
        self._nodes[node].has_last_name = True
        return f"{_LAST_NAME}{node}"

    def last_name_after(self, entry: NameInNode) -> str:
        """Return the last name that the file at `entry` needs without that name, or ``""``."""
        node = self._by_entry.get(entry)
        return self.last_name(node) if node and self._nodes[node].entries == [entry] else ""

    def removed(self, entry: NameInNode) -> int:
        """Record that a name is gone; return the node that had it, or 0."""
        node = self._by_entry.pop(entry, 0)
        if node:
            self._nodes[node].entries.remove(entry)
        return node

    def moved(self, old: NameInNode, new: NameInNode, *, is_exchange: bool) -> None:
        """Record a rename."""
        moved, other = self.removed(old), self.removed(new)
        if moved:
            self._add(moved, new)
        if other and is_exchange:
            self._add(other, old)

    def forget(self, node: int, lookups: int) -> str:
        """Take back so many `lookups`. If that ends the node, return its last name, if any."""
        known = self._nodes[node]
        known.lookups -= lookups
        if known.lookups > 0 or node == ROOT:
            return ""
        for entry in known.entries:
            del self._by_entry[entry]
        if self._by_inode.get(known.inode) == node:
            del self._by_inode[known.inode]
        del self._nodes[node]
        return f"{_LAST_NAME}{node}" if known.has_last_name else ""

    def _add(self, node: int, entry: NameInNode) -> None:
        self._nodes[node].entries.append(entry)
        self._by_entry[entry] = node
