"""The part of Reprise that runs inside the simulator, beside the simulated nodes of a user's
system. It is the simulator's first *guest* (simulated process): it starts the nodes, and runs the
clients and the faults.

`commands.campaign.systems.simulation` starts this module as a
`cluster.worlds.hosts.simulator.server`. It sends a `Task`, and gets what was `Observed` or an error
back. Arguments name modules that are loaded once for all runs.
"""

from __future__ import annotations

import asyncio
import faulthandler
import os
import pickle
import random
import signal
import sys
import traceback
from collections.abc import Mapping, Sequence
from contextlib import suppress
from importlib import import_module
from pathlib import Path

import msgspec

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.systems.compose.deployment import Deployment, containers_of
from reprise.cluster.systems.compose.loading import use_only
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR, SimulatedHosts
from reprise.cluster.worlds.hosts.simulator.server import serve
from reprise.cluster.worlds.hosts.simulator.world import SimulatedLogs, SimulatedWorld
from reprise.cluster.worlds.linux.abi import CUT_SIGNAL
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.extensions import add_project, installed_in, reload
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.run_test import run_test
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.systems.observation import Observed
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.services import naming_the_port
from reprise.commands.campaign.systems.testbed import SystemTestbed
from reprise.commands.campaign.systems.versions import first_versions
from reprise.harness.errors import HarnessError, SystemFailed
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.runner.test import Test
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.harness.user_files import mistake_in_file


class Task(msgspec.Struct, frozen=True, kw_only=True):
    """A run, and what the runner needs of the process that wants it."""

    scenario: Scenario
    recorded: Mapping[str, Sequence[int]]
    load: bool
    """False: only start the nodes, and look at a client."""
    versions: Mapping[str, str]
    """The output of version commands."""
    files: tuple[list[str], list[str], dict[str, str]]
    """See `commands.campaign.project.extensions.registered_files`."""
    project: Sequence[str] = ()
    """See `commands.campaign.project.extensions.add_project`."""
    deployment: Deployment | None = None
    image_roots: Mapping[str, str] = {}
    secrets: Secrets = Secrets()
    folder: str
    environment: Mapping[str, str]


def _run() -> None:
    result: Observed | Exception
    faulthandler.enable(all_threads=False)  # tells where a client has crashed
    try:
        result = _observe(pickle.loads(SUPERVISOR.task()))  # noqa: S301 - from the harness
    except HarnessError as error:
        result = type(error)(str(error))
    except Exception as error:  # noqa: BLE001 - raised again outside
        line = mistake_in_file(error)
        result = SystemFailed(line) if line else RuntimeError(traceback.format_exc())
    SUPERVISOR.finish(pickle.dumps(result))


def _observe(task: Task) -> Observed:
    del os.environ["PYTHONPATH"]
    os.environ.update(task.environment)
    os.chdir(task.folder if Path(task.folder).is_dir() else "/")
    random.seed()  # the server has seeded it from the real machine
    add_project(task.project)
    reload(*task.files)
    use_only(task.deployment)
    run = resolve(task.scenario)
    scenario, system, nodes = run.scenario, run.system, run.nodes
    world = SimulatedWorld(
        system,
        nodes,
        hosts=SimulatedHosts(nodes, scenario.seed, task.versions, containers_of(system)),
        folder=Path(RUN),
        name=scenario.world,
        first_versions=first_versions(system, scenario),
    )
    world.given_secrets = task.secrets
    world.last_output.image_roots = task.image_roots

    methods: list[str] = []

    async def look_at_client() -> None:
        await world.up()
        with naming_the_port(world.system):
            methods.extend(await world.client_methods())

    if not task.load:
        with world_errors(f"{scenario.system} cannot run here: "):
            world.run(look_at_client())
        return Observed(methods=frozenset(methods), journal=HistoryJournal())

    def cut_off(*_: object) -> None:
        with suppress(RuntimeError):  # the run has not begun, or is over
            asyncio.get_running_loop().call_soon_threadsafe(world.end_early, OutOfTime())

    signal.signal(CUT_SIGNAL, cut_off)
    tape = Tape(scenario.seed, task.recorded)
    return run_test(_SimulatedTestbed(run, world, tape))


class _SimulatedTestbed(SystemTestbed[Observed]):
    """A system in the simulator. This code is simulated too."""

    def __init__(self, run: ResolvedRun, world: SimulatedWorld, tape: Tape) -> None:
        super().__init__(run, RunFolder(Path(RUN)), tape, SimulatedLogs())
        self._simulated = world

    def make_world(self) -> SimulatedWorld:
        return self._simulated

    async def plan_test(self) -> Test:
        test = await super().plan_test()
        self._simulated.expect_end(test.time_limit_ns + test.overtime_ns)
        return test

    def check_history(self) -> Observed:
        """Return the history for the checkers, which run outside the simulator.

        There they also check a run that the simulator had to give up.
        """
        return self.observed()


if __name__ == "__main__":
    for module in sys.argv[1:]:
        import_module(module)
    installed_in(*sys.path)
    serve(_run)
