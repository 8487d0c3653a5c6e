"""Which sync commits the journal of ext4. Pure; a file is its inode number.

A commit stores all names and all lengths that were set. A sync of a directory always commits; a
sync of a file only if the journal has a change of that file, and fdatasync only if that change is
needed to read the data. `tests/real/test_power_disk_beside_ext4.py` compares these rules with the
kernel.
"""

from __future__ import annotations


class Journal:
    """The files that have changed since the last commit."""

    def __init__(self) -> None:
        self.replacing: set[int] = set()
        """Files that were renamed over others: ext4 writes their new blocks before it commits."""
        self._changed: dict[int, bool] = {}
        """File -> whether fdatasync needs the change too."""

    def touched(self, file: int) -> None:
        """Record a change of times, mode, owner or links; every write changes the times."""
        self._changed.setdefault(file, False)

    def reshaped(self, file: int) -> None:
        """Record that the file was created, or that its length or its blocks have changed."""
        self._changed[file] = True

    def has(self, file: int, *, data_only: bool) -> bool:
        """Return whether an fsync of the file commits, or with `data_only` an fdatasync."""
        return self._changed.get(file, False) if data_only else file in self._changed

    def gone(self, file: int) -> None:
        """Forget a deleted file; its inode number may be reused."""
        self._changed.pop(file, None)
        self.replacing.discard(file)

    def clear(self) -> None:
        """Record a commit or a power loss."""
        self._changed.clear()
        self.replacing.clear()
