"""A scenario may have any name; the folder of its runs has a safe one."""

import json
import shlex
from pathlib import Path

import pytest

from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.cli import main
from reprise.harness.scenario import REFERENCE, Scenario
from reprise.harness.store import Store

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("system", [REFERENCE, "redis"])
@pytest.mark.parametrize(
    ("name", "folder"),
    [
        ("one kill", "one-kill"),
        ("kill, then pause (2 nodes)", "kill-then-pause-2-nodes"),
        ("../leader/follower", "leader-follower"),
        ("--it's $HOME\n", "it-s-HOME"),
        ("arrêt brutal", "arret-brutal"),
        ("再起動", "run"),
        ("..", "run"),
        ("latest", "latest-run"),
        ("latest!", "latest-run"),
        pytest.param("x" * 227, "x" * 100, id="too long"),
        pytest.param("x" * 225 + "-", "x" * 225 + "-", id="longest"),
    ],
)
def test_any_name_gives_a_folder_in_the_store(tmp_path, system, name, folder):
    """A name that can be a folder's stays as it is."""
    run_name = subject_of(system).run_name(Scenario(workload="set", system=system, name=name))

    assert Store(tmp_path).create(run_name, "now").path == tmp_path / folder / "now"


def test_a_scenario_with_a_space_in_its_name_runs_and_replays(tmp_path, monkeypatch, capsys):
    """The results keep the name as it was given."""
    monkeypatch.chdir(tmp_path)
    Path("kill.toml").write_text('workload = "set"\nname = "one kill"\ntime_limit_s = 2.0\n')

    assert main(["run", "--scenario", "kill.toml", "--seed", "1", "--json", "--quiet"]) == 0
    results = json.loads(capsys.readouterr().out)

    assert (results["name"], Path(results["run"]).parent.name) == ("one kill", "one-kill")
    assert main(shlex.split(results["command"])[1:]) == 0
