"""A self-test of the deterministic simulator: shows whether this machine can run it.

It starts a simulation server whose test only runs ``sleep 60`` on one node, in simulated time.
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
