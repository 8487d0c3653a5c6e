"""Injects partitions and plain packet loss with an nftables table in the network namespace of each
node.

The machine's own tables are never read or changed: an nft may crash on sets that a newer one has
made (Kubernetes issue 136786). Nor is the bridge filtered, which the kernel of WSL 2 cannot do.

The tables change at the same time, but not in one transaction. So the links of a partition fail
some milliseconds apart.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.linux.repair_journal import ChangeLog
from reprise.cluster.worlds.network.links import Drops, Matrix
from reprise.cluster.worlds.network.links_table import LinksTable

_Result = TypeVar("_Result")


class NodeTables:
    """The tables of one run. A namespace has one only while it has something to drop."""

    def __init__(self, name: str, changes: ChangeLog) -> None:
        self._name = name
        self._changes = changes
        self._tables: dict[str, LinksTable] = {}
        self._in_force: dict[str, Matrix] = {}
        """Both by the path of the namespace."""
        self._turn = threading.Lock()
        """The thread of a cancelled fault may still work when the healing begins."""

    def apply(self, matrices: Mapping[str, Matrix]) -> None:
        """Give each namespace its matrix, and remove the tables of others. Raises WorldFailed."""
        wanted = {path: matrix for path, matrix in matrices.items() if not matrix.is_empty()}

        def change(path: str) -> None:
            if path in wanted:
                self._load(path, wanted[path])
            else:
                self._remove(path)

        with self._turn:
            paths = self._in_force | wanted
            in_parallel(
                change, [path for path in paths if wanted.get(path) != self._in_force.get(path)]
            )

    def drops(self) -> Drops:
        """Return the packets that all tables have dropped, also the removed ones."""
        with self._turn:
            return sum(in_parallel(self._drops_in, [*self._tables]), Drops())

    def _load(self, path: str, matrix: Matrix) -> None:
        table = self._tables.setdefault(
            path, LinksTable(self._name, LocalRunner(path), family="inet")
        )
        self._changes.open(table.change(path))
        table.apply(matrix)
        self._in_force[path] = matrix

    def _remove(self, path: str) -> None:
        table = self._tables[path]
        try:
            table.forget(exists=LocalRunner(path).exists())
        finally:
            self._changes.undo(table.change(path))
            del self._in_force[path]

    def _drops_in(self, path: str) -> Drops:
        if not LocalRunner(path).exists():
            self._tables[path].forget(exists=False)
        return self._tables[path].drops()


def in_parallel(call: Callable[[str], _Result], namespaces: Iterable[str]) -> list[_Result]:
    """Call a function for all `namespaces` at once. An error is raised when all have ended."""
    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(call, namespace) for namespace in namespaces]
    return [ended.result() for ended in calls]
