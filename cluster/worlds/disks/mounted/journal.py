"""Models which sync commits the journal of ext4, for the disks that simulate power losses. Pure; a
file is its inode number.

A commit stores all names and all lengths that were set before it began. A sync of a directory
always commits; a sync of a file only if the journal has a change of that file, and fdatasync only
if that change is needed to read the data. `tests/real/test_power_disk_beside_ext4.py` compares
these rules with the kernel.
"""

from __future__ import annotations


class Ext4Journal:
    """The files that have changed since the last commit."""

    def __init__(self) -> None:
        self._transaction = 0
        """The number of the transaction that takes new changes."""
        self._touched: dict[int, int] = {}
        self._reshaped: dict[int, int] = {}
        """Both: file -> the transaction with its last such change."""

    def touched(self, file: int) -> None:
        """Record a change of times, mode, owner or links; every write changes the times."""
        self._touched[file] = self._transaction

    def reshaped(self, file: int) -> None:
        """Record that the file was created, or that its length or its blocks have changed."""
        self._touched[file] = self._reshaped[file] = self._transaction

    def has(self, file: int, *, data_only: bool) -> bool:
        """Return whether an fsync of the file commits, or with `data_only` an fdatasync."""
        return file in (self._reshaped if data_only else self._touched)

    def gone(self, file: int) -> None:
        """Forget a deleted file; its inode number may be reused."""
        self._touched.pop(file, None)
        self._reshaped.pop(file, None)

    def close(self) -> int:
        """Begin a commit, and return its transaction. Later changes go into the next one."""
        self._transaction += 1
        return self._transaction - 1

    def committed(self, transaction: int) -> None:
        """Record that `transaction` is durable, and so are all before it."""
        self._touched = {file: at for file, at in self._touched.items() if at > transaction}
        self._reshaped = {file: at for file, at in self._reshaped.items() if at > transaction}

    def clear(self) -> None:
        """Record a power loss."""
        self.committed(self.close())
