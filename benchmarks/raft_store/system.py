"""The store of examples/raft_store, with the option ``defect``.

benchmarks/raft_defects.py searches it.
"""

import runpy
from pathlib import Path
from typing import Any

from reprise import Node

# By its path, because the Reprise of another checkout would import its own examples.
EXAMPLE = runpy.run_path(str(Path(__file__).parents[2] / "examples" / "raft_store" / "system.py"))
RaftStore = EXAMPLE["RaftStore"]


class DefectiveStore(RaftStore):
    """The defect is a name in known.toml, further.toml or real.toml, or ``none``. Several are
    joined by ``+``.
    """

    options = {**RaftStore.options, "defect": "none"}  # noqa: RUF012 - as users write it
    on_old_disk = old_disk_message = ""  # refusing_system.py has them
    snapshot_received = ""  # its files must show an install
    server = Path(__file__).with_name("defective_server.py")

    def command(self, node: Node) -> list[Any]:
        return [*super().command(node), self.options["defect"]]
