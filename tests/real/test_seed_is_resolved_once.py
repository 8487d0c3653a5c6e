"""A seed loads its system at most once in each process that it uses."""

import subprocess
import sys
from collections import Counter

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEM = """
import os, sys
from contextlib import suppress
from pathlib import Path
from reprise.cluster.systems.redis import Redis

assert getattr(sys, "loaded_by", None) != os.getpid(), "loaded twice"
sys.loaded_by = os.getpid()
with suppress(OSError), Path(__file__).with_name("loads").open("a") as loads:
    loads.write(f"{os.getpid()} ")  # inside a simulation, only the assert counts

class Counted(Redis):
    pass
"""


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("words", "processes"),
    [
        pytest.param("run --world local", 1, id="run in local"),
        pytest.param("run --world sim", 1, id="run in sim"),
        pytest.param("search --world sim --seeds 1 --jobs 2 --self-check 0", 2, id="search in sim"),
        pytest.param("search --world local --seeds 2 --jobs 2", 3, id="search in local"),
    ],
)
def test_each_process_loads_the_system_once(tmp_path, require, monkeypatch, words, processes):
    """The command checks and plans with one class, and each worker has one seed here."""
    require("redis", "is the system")
    require("namespaces", "makes the network of the nodes")
    monkeypatch.setenv("REPRISE_NO_WATCH", "1")  # without root, the short run loads a class too
    (tmp_path / "system.py").write_text(SYSTEM)
    short = "set --system ./system.py --nemesis none --time-limit 0.5 --nodes 1"
    command = [sys.executable, "-P", "-m", "reprise.commands.cli", *words.split(), *short.split()]

    subprocess.run(command, cwd=tmp_path, check=True)

    assert [*Counter((tmp_path / "loads").read_text().split()).values()] == [1] * processes
