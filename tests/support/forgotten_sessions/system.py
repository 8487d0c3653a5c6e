"""The store of examples/raft_store; the option ``defect`` is a class of defective_server.py."""

import runpy
from pathlib import Path

EXAMPLE = Path(__file__).parents[3] / "examples" / "raft_store"


class ForgottenSessions(runpy.run_path(str(EXAMPLE / "system.py"))["RaftStore"]):
    """The defect ``Server`` is none."""

    options = {"snapshot_every": 20, "first_members": "all", "defect": "Server"}  # noqa: RUF012 - as users write it
    server = Path(__file__).with_name("defective_server.py")

    def command(self, node):
        return [*super().command(node), self.options["defect"]]

    def environment(self, _node):
        return {"PYTHONPATH": str(EXAMPLE)}
