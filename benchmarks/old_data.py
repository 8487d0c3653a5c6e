"""The example store with old data on each node, for `cluster_state_cost.py --old-data`.

    python benchmarks/old_data.py KIND FOLDER

The store never reads this data, so its own start takes the same time with each kind. But each start
opens `one-file` for writing, as a database does with its main file.
"""

from __future__ import annotations

import os
import runpy
import sys
from pathlib import Path

from reprise import Node

KINDS = {
    "empty": (0, 0),
    "small-files": (5000, 200),
    "large-files": (50, 4_000_000),
    "one-file": (1, 200_000_000),
}
"""How many files, and of how many bytes."""
_BLOCK_BYTES = 1_000_000
_EXAMPLE = runpy.run_path(str(Path(__file__).parents[1] / "examples/raft_store/system.py"))


def write_old_data(kind: str, folder: Path) -> None:
    """Fill `folder` with random bytes, which nothing can compress."""
    count, size = KINDS[kind]
    for number in range(count):
        with (folder / f"old-{number}").open("wb") as file:
            for at in range(0, size, _BLOCK_BYTES):
                file.write(os.urandom(min(_BLOCK_BYTES, size - at)))


class WithOldData(_EXAMPLE["RaftStore"]):
    """Its `prepare` leaves the data."""

    options = {**_EXAMPLE["RaftStore"].options, "old_data": tuple(KINDS)}  # noqa: RUF012 - as in `System`

    def prepare(self, node: Node) -> None:
        write_old_data(self.options["old_data"], node.data)

    def command(self, node: Node) -> list[object]:
        opens = "3<>old-0" if self.options["old_data"] == "one-file" else ""
        return ["sh", "-c", f'exec "$@" {opens}', "sh", *super().command(node)]


if __name__ == "__main__":
    write_old_data(sys.argv[1], Path(sys.argv[2]))
