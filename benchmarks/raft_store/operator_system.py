"""The store of system.py, with what the defects of operator.toml need from an operator."""

import json
import os
import runpy
from pathlib import Path
from typing import Any

from reprise import Node

BENCHMARK = runpy.run_path(str(Path(__file__).with_name("system.py")))
DefectiveStore = BENCHMARK["DefectiveStore"]
ask = BENCHMARK["EXAMPLE"]["ask"]
FILES = runpy.run_path(str(Path(__file__).parents[2] / "examples" / "raft_store" / "files.py"))


class OperatedStore(DefectiveStore):
    """The option ``has_versions`` gives two versions; ``restores_offline`` restores into files."""

    options = {  # noqa: RUF012 - as users write it
        **DefectiveStore.options,
        "has_versions": False,
        "restores_offline": False,
    }

    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        if self.options["has_versions"]:
            self.versions = {"old": "", "new": ""}
        self.restores_online = not self.options["restores_offline"]

    def command(self, node: Node) -> list[Any]:
        if not self.options["has_versions"]:
            return super().command(node)
        return ["env", f"STORE_VERSION={node.version}", *super().command(node)]

    def save_backup(self, node: Node, path: Path) -> None:
        if self.restores_online:
            super().save_backup(node, path)
            return
        backup = ask(node, "backup")
        # The term is read second, so that no entry in the backup has a later one.
        path.write_text(json.dumps({**backup, "term": ask(node, "status")["term"]}))

    def restore_backup(self, node: Node, path: Path) -> None:
        if self.restores_online:
            super().restore_backup(node, path)
            return
        backup = json.loads(path.read_text())
        term = max(1, backup["term"])
        snapshot = {
            # An index above 0 makes the leader send this snapshot to a node that has nothing.
            "index": 1,
            "term": term,
            "members": [peer.name for peer in node.nodes],
            # New writes must be later than all restored ones.
            "ceiling": backup["ceiling"] + 1,
            "state": {**backup["state"], "epochs": {}},
        }
        write_record(Path(node.data) / "snapshot", snapshot)
        write_record(Path(node.data) / "vote", [term, None])


def write_record(path: Path, record: Any) -> None:
    """Write a file of the store durably, because the power may fail soon after a restore."""
    with path.open("wb") as file:
        file.write(FILES["line_of"](record))
        file.flush()
        os.fsync(file.fileno())
    folder = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)
