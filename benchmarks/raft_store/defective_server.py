"""The server of examples/raft_store with defects.

    python -S defective_server.py ARGUMENTS_OF_THE_SERVER DEFECT[+DEFECT...]

The defect ``old_disk`` is the class `OldDisk`: a subclass of the server or of its state machine.
A server with several defects inherits from all of them, in their order.
"""

# Importing pathlib would add to the system calls of every start.
# ruff: noqa: PTH100, PTH118

import os
import sys
from importlib import import_module

sys.path.insert(1, os.path.abspath(os.path.join(__file__, "../../../examples/raft_store")))

from process import halt
from server import Server, run


def server_with(defects: str) -> type[Server]:
    """Return the class of a server that has the defects, which are joined by ``+``."""
    if defects == "none":
        return Server
    classes = [*map(class_of, defects.split("+"))]
    servers = [found for found in classes if issubclass(found, Server)]
    machines = [found for found in classes if found not in servers]
    server = type("DefectiveServer", (*servers, Server), {})
    if machines:
        server.machine_class = type("DefectiveMachine", (*machines, server.machine_class), {})
    return server


def class_of(defect: str) -> type:
    """Return the subclass that is this defect."""
    name = defect.title().replace("_", "")
    for group in ("known", "further", "real", "operator", "aimed", "blind"):
        if found := getattr(import_module(f"{group}_defects"), name, None):
            return found
    return halt(f"there is no defect {defect}")


if __name__ == "__main__":
    *words, defect = sys.argv[1:]
    run(server_with(defect), words)
