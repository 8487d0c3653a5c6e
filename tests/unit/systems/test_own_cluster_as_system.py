"""The example that upgrades the reference cluster from an older checkout."""

from __future__ import annotations

from pathlib import Path

from reprise.cluster.systems.system import Node
from reprise.commands.campaign.project.systems import load_system, with_options

EXAMPLE = Path(__file__).parents[3] / "examples" / "systems" / "own_cluster.py"


def test_the_version_of_a_node_decides_from_which_checkout_it_runs(tmp_path: Path) -> None:
    """Everything else is equal, so that both versions can work together."""
    (tmp_path / "src/reprise").mkdir(parents=True)
    system = with_options(load_system(str(EXAMPLE)), {"older": str(tmp_path)})
    place = {"address": "10.0.0.1", "port": 7000, "data": tmp_path, "folder": tmp_path}
    node = Node("n1", number=1, runs=lambda _: None, **place)

    folders, commands = {}, []
    for version in system.versions:
        node.version = version
        folders[version] = system.environment(node).get("PYTHONPATH")
        commands.append(system.command(node))

    assert folders == {"older": f"{tmp_path}/src", "newer": None}
    assert commands[0] == commands[1]
