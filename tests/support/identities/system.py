"""The store of examples/raft_store. Its option ``server`` is a class of defective_server.py."""

import runpy
from pathlib import Path

HERE = Path(__file__).parent
EXAMPLE = HERE.parents[2] / "examples" / "raft_store"
RaftStore = runpy.run_path(str(EXAMPLE / "system.py"))["RaftStore"]


class Identities(RaftStore):
    """Its servers import the example."""

    options = {**RaftStore.options, "server": "ChecksItsHost"}  # noqa: RUF012 - as users write it
    server = HERE / "defective_server.py"

    def command(self, node):
        return [*super().command(node), self.options["server"]]

    def environment(self, node):
        return {"PYTHONPATH": str(EXAMPLE)}
