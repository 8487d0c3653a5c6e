"""Every workload runs with every optional method of a client, and other commands take the run."""

from __future__ import annotations

import json
from pathlib import Path

import memory_system
import pytest
from memory_system import OPTIONAL

from reprise.commands.cli import main
from reprise.harness.history.operation import BESIDE_THE_LOAD, WRITE_AGAIN

pytestmark = [pytest.mark.real, pytest.mark.slow]

VARIANTS = {
    "append": ("append", (), ["list-append"]),
    "counter": ("counter", (), ["counter", "counter-bounds"]),
    "queue": ("queue", (), ["queue", "total-queue"]),
    "register": ("register", (), ["register --independent"]),
    "register without cas": ("register", ("cas",), ["register --independent"]),
    "set": ("set", (), ["set", "set-full"]),
    "set of keys": ("set", ("add", "elements"), ["set-full"]),
}
"""Name -> the workload, the methods that the client lacks, and the models of ``check``."""
ADDED = {
    ("local_state",): {"compare"},
    ("newest_revision",): {"revision"},
    OPTIONAL: {*BESIDE_THE_LOAD} - {WRITE_AGAIN},
}
"""Optional methods -> the operations that they add; `delete` needs one of the others."""


def fs_in(history: Path) -> set[str]:
    return {json.loads(line)["f"] for line in history.read_text().splitlines()}


@pytest.mark.long("runs")
@pytest.mark.parametrize("methods", ADDED, ids="+".join)
@pytest.mark.parametrize("variant", VARIANTS)
def test_a_correct_system_passes_and_so_does_its_history(
    variant, methods, *, tmp_path, monkeypatch, capsys, require
) -> None:
    """It does so as it is stored and as EDN, and the export has all operations."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    monkeypatch.chdir(tmp_path)
    workload, lacking, models = VARIANTS[variant]
    without = ",".join([*lacking, *(name for name in OPTIONAL if name not in methods), "none"])
    words = f"run {workload} --nemesis none --seed 1 --time-limit 0.4 --rate 500 --quiet"

    code = main([*words.split(), "--system", memory_system.__file__, "-o", f"without={without}"])

    assert code == 0, capsys.readouterr()
    beside = fs_in(Path("store/latest/history.jsonl")) & {*BESIDE_THE_LOAD}
    assert beside == {*ADDED[methods], WRITE_AGAIN}
    assert main(["convert", "store/latest", "--to", "edn", "--out", "run.edn"]) == 0
    assert main(["convert", "store/latest", "--to", "jsonl", "--out", "run.jsonl"]) == 0
    assert not any(f":f :{f}" in Path("run.edn").read_text() for f in BESIDE_THE_LOAD)
    assert fs_in(Path("run.jsonl")) >= ADDED[methods]
    for model in models:
        histories = ["store/latest", "run.edn"]
        assert main(["check", *histories, "-m", *model.split()]) == 0, capsys.readouterr()
    viewer = ["--to", "porcupine", "--out", "viewer.json", "-m", *models[0].split()]
    assert main(["convert", "store/latest", *viewer]) == 0
    assert main(["export", "store/latest", "--to", "csv", "--out", "frames"]) == 0
    exported = Path("frames/operations.csv").read_text()
    assert all(f",{f}," in exported for f in ADDED[methods])
