"""Loads the nftables rules that cut links between nodes (rendered by `links`) into the kernel as
one table, and sums its counters of dropped packets.

Replacing the table resets its counters, so they are read before. Packets dropped between reading
and replacing are not counted.
"""

from __future__ import annotations

from reprise.cluster.worlds.linux.programs import CommandRunner
from reprise.cluster.worlds.linux.repair_journal import HostChange
from reprise.cluster.worlds.network.links import Drops, Family, Matrix, read_drops, render


class LinksTable:
    """The nft table `name` (letters, digits and ``_``) on the host where `run` runs programs."""

    def __init__(self, name: str, run: CommandRunner, *, family: Family = "bridge") -> None:
        self._name = name
        self._family: Family = family
        self._run = run
        self._matrix: Matrix | None = None
        self._earlier = Drops()

    def change(self, namespace: str = "") -> HostChange:
        """Return the change to record before the first `apply`.

        `namespace` is the table's network namespace.
        """
        return HostChange("nft-table", f"{self._family} {self._name}", namespace)

    def apply(self, matrix: Matrix) -> None:
        """Replace the table by the rules of `matrix`. Raises WorldFailed; then nothing
        has changed.
        """
        self._earlier = self.drops()
        self._run(["nft", "-f", "-"], render(matrix, self._name, self._family))
        self._matrix = matrix

    def drops(self) -> Drops:
        """Return the packets dropped since the first `apply`."""
        if self._matrix is None or self._matrix.is_empty():
            return self._earlier
        listing = self._run(["nft", "-j", "list", "table", self._family, self._name])
        return self._earlier + read_drops(listing, self._matrix)

    def forget(self, *, exists: bool = True) -> None:
        """Read the counters for the last time; call this before the table is removed.

        If it has gone with its namespace, so have its last counts.
        """
        if exists:
            self._earlier = self.drops()
        self._matrix = None
