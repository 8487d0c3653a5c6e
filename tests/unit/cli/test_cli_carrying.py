"""Reproducing a failure elsewhere: impossible requests are refused in one line before anything
runs.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.commands.cli import main
from reprise.commands.cli.output import print_reproduction
from reprise.harness.run_result import Reproduction
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store


@pytest.fixture(scope="module")
def valid(tmp_path_factory: pytest.TempPathFactory) -> str:
    """A short run in which nothing is invalid."""
    scenario = Scenario(workload="set", nodes=1, nemesis=["none"], time_limit_s=0.5)
    return str(run_seed(scenario, Store(tmp_path_factory.mktemp("store")), "begun").run)


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["replay", "RUN", "--world", "local"], "there is no failure to reproduce"),
        (["search", "--like", "RUN"], "there is no failure to reproduce"),
        (["search", "set", "--like", "RUN"], "--like takes the scenario from its run"),
        (["search", "--like", "RUN", "--nodes", "3"], "--like takes the scenario from its run"),
        (
            ["search", "--like", "RUN", "--wide"],
            "--keep-going and --scheduler do not apply",
        ),
    ],
)
def test_what_cannot_be_carried_is_refused(
    words: list[str], says: str, valid: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A run without a failure, and a search that was told two things."""
    command = [valid if word == "RUN" else word for word in words]

    assert main([*command, "--store", str(tmp_path / "other")]) == 254
    assert says in capsys.readouterr().err
    assert not (tmp_path / "other").exists()


def test_what_came_instead_is_reported(capsys: pytest.CaptureFixture[str]) -> None:
    """Another failure is named, and does not count."""
    print_reproduction(
        Reproduction.from_json(
            {
                "world": "docker",
                "cause": {"checker": "set", "anomaly": "I22", "code_point": ""},
                "causes_there": [{"checker": "raft", "anomaly": "I6", "code_point": "kill"}],
                "again": False,
                "valid": False,
                "likeness": 0.5,
                "report": "report.html",
                "command": "./reprise",
            }
        )
    )

    assert capsys.readouterr().out.splitlines()[:3] == [
        "docker: set: acknowledged-survives: not reproduced",
        "  this run is invalid: raft: replicas-agree, after kill",
        "  similarity of the events: 50%",
    ]
