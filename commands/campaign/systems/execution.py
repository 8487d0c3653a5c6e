"""Test a user's system in real time: on local processes, in containers or over SSH."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import msgspec

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.real_time.log_watch import LogWatch
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.copies import name_of_copy
from reprise.commands.campaign.project.extensions import keep_files
from reprise.commands.campaign.project.masked_copies import copy_beside
from reprise.commands.campaign.project.systems import is_file
from reprise.commands.campaign.run.outcome import Finished, stored_text
from reprise.commands.campaign.run.refusals import offering_another_world
from reprise.commands.campaign.run.run_test import run_test
from reprise.commands.campaign.systems.checking import judge_system
from reprise.commands.campaign.systems.node_stacks import NodeStacks
from reprise.commands.campaign.systems.observation import Observed
from reprise.commands.campaign.systems.real_world import real_world
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.testbed import SystemTestbed
from reprise.commands.campaign.systems.validation import try_system
from reprise.commands.campaign.systems.watching import FileWatch
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder


def execute_system(
    scenario: Scenario,
    folder: RunFolder,
    reach: SshAccess | None = None,
    *,
    system: System | None = None,
) -> Finished:
    """Run `scenario` in real time. Raises RunFailed with the end of a node's log, and UserMistake.

    For `system` see `resolve`.
    """
    run = resolve(store_scenario(scenario, folder), system)
    with closing(FileWatch(run)) as files:
        finished = run_test(RealTimeTestbed(run, folder, reach, files.list_file))
    return files.add_to(finished)


class RealTimeTestbed(SystemTestbed[Finished]):
    """A system on real processes. Its nodes list the files that they open in the file `opened`."""

    observation: Observed
    """What `check_history` has checked."""

    def __init__(
        self, run: ResolvedRun, folder: RunFolder, reach: SshAccess | None = None, opened: str = ""
    ) -> None:
        self._log_watch = LogWatch(folder.path, run.nodes)
        super().__init__(run, folder, Tape(run.scenario.seed), self._log_watch)
        self.opened = opened
        self.stacks = NodeStacks()
        self._reach = reach

    def make_world(self) -> SystemWorld:
        return real_world(self.run, self.folder.path, self._reach, self.opened)

    @contextmanager
    def open_world(self) -> Iterator[SystemWorld]:
        with (
            offering_another_world(self.run.scenario, try_system),
            self._log_watch,
            super().open_world() as world,
        ):
            world.at_look = self.stacks.take
            yield world
        self._log_watch.store(world.start_ns)

    def check_history(self) -> Finished:
        self.observation = self.observed()
        finished = judge_system(self.run, self.plan, self.observation, self.stacks.seen)
        return msgspec.structs.replace(finished, replayable=finished.results.valid is False)


def store_scenario(scenario: Scenario, folder: RunFolder) -> Scenario:
    """Write `scenario` and the files that it names to `folder`, and return it as written."""
    if dockerfile := scenario.options.get("dockerfile"):  # the scenario runs again from elsewhere
        options = {**scenario.options, "dockerfile": str(Path(dockerfile).absolute())}
        scenario = msgspec.structs.replace(scenario, options=options)
    folder.write_scenario(stored_text(scenario))
    if is_file(scenario.system) and scenario.keep_program:
        copy = folder.path / name_of_copy(scenario.system)
        copy_beside(Path(scenario.system), copy, folder.scenario)
    keep_files(folder, copies=scenario.keep_program)
    return scenario
