"""`Subject`: the interface through which all commands use the program under test. It has two kinds:
a user's system, and the reference cluster (Reprise's own Raft store). It gives defaults, validates
a scenario, and runs it.

Commands never ask which kind they have. If they need something that differs between the kinds, add
a method here. Whether a run repeats exactly depends on its world (`Scenario.simulated`), not on the
kind.

A command hands one subject down, so that a system is loaded once.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.repeating.interface import Repeating
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.real_worlds import REAL_WORLDS, Say, WorldNeeds, ignore
from reprise.commands.campaign.subjects.searching import Searching
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder


class Subject(Protocol):
    """The reference cluster, or a system. Methods raise UserMistake for what the subject cannot do.

    Those with a body are right for a subject that has nothing to add.
    """

    default_world: str
    quick_seeds: bool = False
    """Whether a simulated seed takes so little time that commands run many of them by default."""
    own_code: str = ""
    """The folder of Reprise that has the code under test; ``""`` if that is another program."""
    searching: Searching
    repeating: Repeating

    # Complete and check a scenario.

    def default_workload(self) -> str:
        """Return the workload if the user names none; ``""`` if the client decides that."""

    def as_main_job(self, scenario: Scenario, chosen: Mapping[str, Any]) -> Scenario:
        """Return `scenario` with the defaults that go with `default_workload`; the fields `chosen`
        by the user stay.
        """
        return scenario

    def usual_size(self, world: str, hosts: int = 0) -> Mapping[str, Any]:
        """Return the default nodes, clients, rate and time in `world`, which has so
        many `hosts`.
        """

    def file_defaults(self) -> Mapping[str, Any]:
        """Return what a scenario file gets for missing keys, where that is not the default of
        `Scenario`.
        """
        return {}

    def with_whole_paths(self, options: dict[str, Any], folder: Path) -> dict[str, Any]:
        """Return `options` with the paths among them resolved against `folder`."""
        return options

    def check(self, scenario: Scenario) -> None:
        """Raise UserMistake if `scenario` cannot run as written, as far as that shows before a
        start.
        """

    def try_world(self, scenario: Scenario) -> None:
        """Raise an error unless this machine can run `scenario` in its world, see `TryWorld`."""
        self.check(scenario)
        if not scenario.simulated:
            REAL_WORLDS[scenario.world].prepare(self.needs(scenario, ignore), SshAccess(), ignore)

    # Run it.

    def needs_namespaces(self, world: str) -> bool:
        """Return whether this process must be root, at least in a user namespace, to run in
        `world`.
        """
        return False

    def prefers_mounted_disks(self, scenario: Scenario) -> bool:
        """Return whether a run that could do without mounted disks takes them where it can."""
        return False

    def needs(self, scenario: Scenario, say: Say) -> WorldNeeds:
        """Return what a run on real nodes needs of its place; `say` gets warnings."""

    def watch_files(self, scenario: Scenario) -> None:
        """Learn for all workers of a search which files the nodes open, if its runs cannot."""
        return

    def executed_lines(
        self, scenario: Scenario, run: RunFolder, files: Sequence[str]
    ) -> dict[str, set[int]] | None:
        """Return the lines of `files` of its `own_code` that a stored run executes, if known."""
        return None

    def run_name(self, scenario: Scenario) -> str:
        """Return the name of the scenario's runs in the store."""

    def describe_nodes(self, scenario: Scenario) -> str:
        """Return what the workload runs on, for the line of progress."""

    def load_real_s(self, scenario: Scenario) -> float:
        """Return how many real seconds the load of a run in real time lasts."""
        return scenario.time_limit_s

    def execute(self, scenario: Scenario, folder: RunFolder, reach: SshAccess | None) -> Finished:
        """Test `scenario` in its world with `commands.campaign.run.run_test.run_test`. Its files go
        to `folder`. Raises RunFailed.
        """

    def controlled(
        self, finished: Finished, folder: RunFolder, reach: SshAccess | None
    ) -> Finished:
        """Return the run in `folder` with the result of its disk control, if it needs one."""
        return finished
