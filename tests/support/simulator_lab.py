"""Small programs in a simulation of two nodes, without a system and without a workload.

`simulated(function)` calls a coroutine function of a test file in the runner. This module is also
the server of that runner.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import pickle
import runpy
import sys
import textwrap
import traceback
from pathlib import Path
from unittest.mock import patch

from reprise.cluster.python_path import IMPORT_FOLDER, ROOT
from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR, SimulatedHosts
from reprise.cluster.worlds.hosts.simulator.server import SimulationEnd, serve
from reprise.cluster.worlds.hosts.simulator.simulator import _ENVIRONMENT, simulate
from reprise.cluster.worlds.hosts.simulator.supervisor import Simulation

NODES = ("n1", "n2")


def ending_of(function, *arguments, seed=0, **more) -> SimulationEnd:
    """Simulate `function(hosts, *arguments)`; `more` are fields of `Simulation`."""
    file = inspect.getfile(function)
    task = pickle.dumps((file, function.__name__, arguments, seed, os.environ["PATH"]))
    named = f"{file} {sys.executable} {sys.base_prefix} {os.environ['PATH']}"
    simulation = Simulation(task=task, nodes=NODES, seed=seed, named=named, **more)
    # The server has an environment of its own, in which it must find this module.
    path = os.pathsep.join([str(IMPORT_FOLDER), str(ROOT)])
    with patch.dict(_ENVIRONMENT, PYTHONPATH=path):
        return simulate("tests.support.simulator_lab", simulation)


def simulated(function, *arguments, **more):
    """Return the result of `function` in a simulation."""
    ending = ending_of(function, *arguments, **more)
    assert ending.result is not None, ending.obstacle
    error, result = pickle.loads(ending.result)
    assert not error, error
    return result


def python(code: str, *arguments: object) -> list[str]:
    """Return the command that runs `code`."""
    return [sys.executable, "-ISuc", textwrap.dedent(code), *map(str, arguments)]


async def start(host, command) -> None:
    """Start a program whose end nobody is told."""
    await host.launch(command, user="", environment={}, ended=lambda *_: None)


async def output(host, command, user="") -> str:
    """Run a program to its end and return what it has printed."""
    before = host.log.stat().st_size if host.log.exists() else 0
    host.run(command, user=user)
    return host.log.read_text()[before:].strip()


def _run() -> None:
    file, name, arguments, seed, os.environ["PATH"] = pickle.loads(SUPERVISOR.task())
    try:
        function = runpy.run_path(file)[name]
        outcome = "", asyncio.run(function(SimulatedHosts(NODES, seed, {}), *arguments))
    except Exception:  # noqa: BLE001 - raised again in the test
        outcome = traceback.format_exc(), None
    SUPERVISOR.finish(pickle.dumps(outcome))


if __name__ == "__main__":
    import pytest  # noqa: F401 - loaded once for all test files

    import reprise.cluster.worlds.hosts.simulator.world  # noqa: F401 - the same

    sys.path.append(str(Path(__file__).parent))
    serve(_run)
