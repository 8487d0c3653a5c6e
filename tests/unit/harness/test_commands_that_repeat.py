"""The command in a summary repeats that run, also if it did not have the default size."""

from __future__ import annotations

from pathlib import Path

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.run.storing import command_of
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

FOLDER = RunFolder(Path("/a store/registry/20260102T030405.678Z"))


def test_simulated_run_is_replayed() -> None:
    """In simulation the folder says everything; a path with spaces survives the shell."""
    command = command_of(Scenario(workload="registry"), FOLDER)

    assert command == "./reprise replay '/a store/registry/20260102T030405.678Z'"


def test_a_failing_run_of_a_system_is_replayed_on_its_hosts() -> None:
    """The page makes the command that shrinks the run from this one."""
    scenario = Scenario(workload="set", system="redis", world="ssh")

    command = command_of(scenario, FOLDER, SshAccess(hosts=("a:22",)), replayable=True)

    assert command.endswith("registry/20260102T030405.678Z' --hosts a:22")
    assert command.startswith("./reprise replay ")


def test_run_on_processes_is_repeated_by_its_scenario() -> None:
    """Nodes, rate and time limit stand in the file; a command line that leaves them out starts
    another run.
    """
    command = command_of(Scenario(workload="registry", world="local", nodes=1), FOLDER)

    assert (
        command == "./reprise run --scenario '/a store/registry/20260102T030405.678Z/scenario.toml'"
    )
