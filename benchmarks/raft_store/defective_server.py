"""The server of examples/raft_store with one defect.

    python -S defective_server.py ARGUMENTS_OF_THE_SERVER DEFECT

The defect ``old_disk`` is the class `OldDisk`: a subclass of the server or of its state machine.
"""

# Importing pathlib would add to the system calls of every start.
# ruff: noqa: PTH100, PTH118

import os
import sys
from importlib import import_module

sys.path.insert(1, os.path.abspath(os.path.join(__file__, "../../../examples/raft_store")))

from process import halt
from server import Server, run


def server_with(defect: str) -> type[Server]:
    """Return the class of a server that has the defect."""
    if defect == "none":
        return Server
    name = defect.title().replace("_", "")
    for module in ("known_defects", "further_defects", "real_defects", "operator_defects"):
        if found := getattr(import_module(module), name, None):
            is_server = issubclass(found, Server)
            return found if is_server else type(name, (Server,), {"machine_class": found})
    return halt(f"there is no defect {defect}")


if __name__ == "__main__":
    *words, defect = sys.argv[1:]
    run(server_with(defect), words)
