"""A server whose runner starts one program and finishes: shows whether this machine
can simulate.
"""

from __future__ import annotations

import os

from cluster.worlds.lockstep.hosts import SUPERVISOR, SimulatedHosts
from cluster.worlds.lockstep.server import serve


def _run() -> None:
    os.environ["PATH"] = SUPERVISOR.task().decode()
    SimulatedHosts(["n1"], 0, {}).hosts["n1"].run(["sleep", "60"], timeout_s=120)
    SUPERVISOR.finish(b"")


serve(_run)
