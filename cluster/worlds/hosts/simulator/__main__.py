"""A server whose runner starts one program and finishes: shows whether this machine
can simulate.
"""

from __future__ import annotations

import os

from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR, SimulatedHosts
from reprise.cluster.worlds.hosts.simulator.server import serve


def _run() -> None:
    os.environ["PATH"] = SUPERVISOR.task().decode()
    SimulatedHosts(["n1"], 0, {}).hosts["n1"].run(["sleep", "60"], timeout_s=120)
    SUPERVISOR.finish(b"")


serve(_run)
