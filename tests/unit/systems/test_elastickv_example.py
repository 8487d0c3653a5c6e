"""The files of ``examples/elastickv`` load. The store itself is not run."""

from pathlib import Path

import pytest

from reprise import Node
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.subjects.catalogue import scenario_from_file, subject_of
from reprise.commands.cli.options import known
from reprise.harness.scenario import load_scenario

pytestmark = pytest.mark.slow

EXAMPLE = Path(__file__).parents[3] / "examples/elastickv"


@pytest.mark.parametrize(
    ("name", "snapshot_count"), [("older-epoch", "10000"), ("restart-after-snapshot", "50")]
)
def test_a_scenario_passes_the_checks_before_a_start(tmp_path, name, snapshot_count):
    """Its system gives a node its command, and the scenario's threshold for snapshots."""
    file = EXAMPLE / f"{name}.toml"
    scenario = scenario_from_file(load_scenario(file.read_text(), known()), file)
    node = Node(
        "n1",
        number=1,
        address="127.0.0.1",
        port=6379,
        data=tmp_path,
        folder=tmp_path,
        runs=pytest.fail,
    )

    subject_of(scenario.system).check(scenario)
    system = load_system(scenario.system)(**scenario.options)

    assert scenario.nodes == 3
    assert "--raftRedisMap=127.0.0.1:50051=127.0.0.1:6379" in system.command(node)
    assert system.environment(node)["ELASTICKV_RAFT_SNAPSHOT_COUNT"] == snapshot_count
