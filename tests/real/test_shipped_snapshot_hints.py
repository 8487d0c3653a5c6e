"""With their first draws, shipped clusters send a snapshot, and their hint sees it."""

import pytest

from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.seeds.seed_plan import drawn_together
from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]

SCENARIO = """
workload = "set"
world = "local"
seed = 1
time_limit_s = 2.0
[[faults]]
f = "episode"
when = { kind = "at", time_s = 1.0 }
value = { steps = [
  "cut follower", "await-leader", "burst 300", "await-writes 20", "kill others", "restore latest",
  "await-writes 5", "hold-writes", "restore touched", "await-install touched", "await-calm",
] }
[options]
"""


@pytest.mark.parametrize("system", ["etcd", "zookeeper"])
def test_a_follower_that_misses_300_operations_is_seen_to_install(
    system, require, tmp_path, monkeypatch
):
    """The others restart meanwhile, as in the entry of a search."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require(system, "is the server")
    monkeypatch.chdir(tmp_path)
    drawn = drawn_together(load_system(system).draws, 0)
    options = "".join(f"{name} = {value}\n" for name, value in drawn.items())
    (tmp_path / "transfer.toml").write_text(f'system = "{system}"{SCENARIO}{options}')

    assert main(["run", "--scenario", "transfer.toml", "--store", "store", "--quiet"]) == 0
    assert "has installed a snapshot" in (tmp_path / "store/latest/history.jsonl").read_text()
