"""A scenario file without ``nodes`` gives a system its own number, wherever that is named."""

from __future__ import annotations

from pathlib import Path

import pytest

from reprise.commands.campaign.nightly.loading import build_and_load
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.commands.cli import run
from reprise.commands.cli.options import request_from
from reprise.commands.cli.scenarios import scenarios_from

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("keys", "system", "nodes"),
    [
        ("", "redis", 1),
        ("", "etcd", 3),
        ('system = "etcd"', "redis", 1),
        ('system = "redis"', "reprise", 5),
        ("nodes = 5", "etcd", 5),
    ],
)
def test_the_system_that_runs_decides(tmp_path: Path, keys: str, system: str, nodes: int) -> None:
    """It does with ``--system`` and in the entry of a night; a number in the file stays."""
    (tmp_path / "s.toml").write_text(f'workload = "set"\n{keys}')
    words = ["--scenario", str(tmp_path / "s.toml"), "--system", system, "--store", str(tmp_path)]
    plan = 'name = "n"\n[[entries]]\nname = "e"\nrun = "s.toml"\nbudget = "1m"\n'

    request = request_from(run.command.make_context("run", words).params)
    [typed] = scenarios_from(request, workload=None, worlds=())
    plan += f'scenario.system = "{system}"'
    loaded, _ = build_and_load(tmp_path / "plan", plan, {}, ignore)
    [entry] = loaded.steps

    assert (typed.nodes, entry.scenarios[0].nodes) == (nodes, nodes)
