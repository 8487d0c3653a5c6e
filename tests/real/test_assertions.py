"""A program's assertions, made with the real SDK for Python, reach the verdict and the search."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

SERVER = Path(__file__).parents[1] / "support" / "asserting" / "server.py"
SYSTEM = """
[system]
protocol = "redis"
command = ["{python}", "{{here}}/server.py", "{{address}}", "{{data}}", "{{bug}}"]
options = {{ bug = ["none", "unsynced"] }}
environment = {{ ANTITHESIS_ASSERTION_CATALOG = "{{here}}/catalog.json" {variables} }}
{keys}
"""
POWER_LOSS = {
    "f": "power-loss",
    "when": {"kind": "at", "time_s": 0.5},
    "targets": ["all"],
    "value": {"duration_ns": 50_000_000},
}
SMALL = {"time_limit_s": 1.0, "rate": 30.0, "concurrency": 1, "faults": [POWER_LOSS]}


@pytest.fixture
def system(require, tmp_path):
    """Return a function that writes the system's file, with more `keys` and `variables`."""
    shutil.copytree(Path(require("antithesis", "is the SDK")).parent, tmp_path, dirs_exist_ok=True)
    shutil.copy(SERVER, tmp_path)
    catalog = [sys.executable, "-m", "antithesis.catalog", "server.py", "-o", "catalog.json"]
    subprocess.run(catalog, cwd=tmp_path, env={"PYTHONPATH": "."}, check=True, capture_output=True)

    def write(keys: str = "", variables: str = "") -> str:
        text = SYSTEM.format(python=sys.executable, keys=keys, variables=variables)
        (tmp_path / "store.toml").write_text(text)
        return str(tmp_path / "store.toml")

    return write


def with_bug(file: str, store: Path, seed: int = 1) -> dict:
    """Return the verdict about the assertions of the store that does not sync its log."""
    more = {"options": {"bug": "unsynced"}, "store": store / "store", "seed": seed, **SMALL}
    return reprise.run("set", system=file, world="sim", **more).data["checkers"]["assertions"]


@pytest.mark.long("runs")
def test_a_false_always_is_a_finding_with_its_message_and_line(system, tmp_path) -> None:
    """The second process of the node finds that a power loss took the log."""
    verdicts = (with_bug(system(), tmp_path, seed) for seed in range(1, 11))
    verdict = next(verdict for verdict in verdicts if verdict["valid"] is False)

    lines = SERVER.read_text().splitlines()
    line = next(number for number, text in enumerate(lines, 1) if text.startswith("always("))
    [found] = verdict["evidence"]
    assert found["what"].startswith('n1: always "the log has all writes" was false at ')
    assert f'server.py:{line}, with {{"lines":' in found["what"]


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    "words",
    [
        {"keys": "assertions = false"},
        {"variables": f', ANTITHESIS_SDK_LOCAL_OUTPUT = "{os.devnull}"'},
    ],
    ids=["switched off", "own file"],
)
def test_a_system_may_keep_its_assertions_to_itself(words, system, tmp_path) -> None:
    """The same bug is then no finding of this checker."""
    verdict = with_bug(system(**words), tmp_path)

    assert (verdict["valid"], verdict["facts"]) == (True, {})


def test_a_search_lists_what_no_seed_made_true_or_reached(
    system, require, tmp_path, capsys
) -> None:
    """Real processes report as simulated ones do, and the correct store passes."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    words = "search register --seeds 1 --jobs 1 --nemesis none --time-limit 0.5 --json --quiet"
    words += " -o timeout_s=60"

    code = main([*words.split(), "--system", system(), "--store", str(tmp_path / "store")])

    summary = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert code == 0, summary
    assert summary["facts"]["assertions_checked"] == 2
    assert [line for line in summary["never"] if '"' in line] == [
        'sometimes "a log is replayed" was never true',
        'sometimes "the log is huge" was never true',
        'the assertion "a key is deleted" was never reached',
    ]
