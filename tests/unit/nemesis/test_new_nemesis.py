"""What a new nemesis costs: one file, and one row of the catalogue."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from checkout_copy import copy_source

HICCUP = """
from reprise.nemesis.fault_arguments import DrawnTargets, Duration, FaultKind
from reprise.nemesis.package import ListedNemesis, random_faults
from reprise.nemesis.targets import shuffled, targets_of

class HiccupNemesis(ListedNemesis):
    faults = {"hiccup": FaultKind({"pause"}, untargeted=DrawnTargets, targeted=Duration)}

    async def invoke(self, world, operation):
        targets = await targets_of(world, operation.value)
        for node in targets:
            await world.pause(node)
            await world.resume(node)
        return operation.completed("info", {**operation.value, "nodes": targets})

def hiccup(options):
    def draw(context):
        order = shuffled(context, options["nodes"])
        return {"f": "hiccup", "value": {"target": "one", "order": order}}

    return random_faults("hiccup", HiccupNemesis(), draw, options, needs={"pause"}, interval_s=0.2)
"""

USE = """
import json, reprise

def hit(**scenario):
    try:
        run = reprise.run("register", time_limit_s=1.5, store="store", **scenario)
    except reprise.HarnessError as mistake:
        return str(mistake)
    return [op.value["nodes"] for op in run.history if op.f == "hiccup" and "nodes" in op.value]

def exact(**value):
    return [{"f": "hiccup", "targets": ["n2"], "value": value, "when": {"kind": "at", "time_s": 1}}]

print(json.dumps([hit(nemesis=["hiccup"]), hit(faults=exact()), hit(faults=exact(duration=1))]))
"""


@pytest.mark.slow
def test_one_file_and_one_row_make_a_nemesis(tmp_path: Path) -> None:
    """It fires at random and as an exact fault, and its arguments are checked."""
    source, copy = copy_source(tmp_path), tmp_path / "nemesis"
    (copy / "hiccup.py").write_text(HICCUP)
    row = (
        "from reprise.nemesis.hiccup import *\n"
        "CATALOGUE = (CatalogueRow(HiccupNemesis, 'hiccup', hiccup),"
    )
    catalogue = copy / "catalogue.py"
    catalogue.write_text(catalogue.read_text().replace("CATALOGUE = (", row))

    output = subprocess.check_output(
        [sys.executable, "-c", USE],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(source)},
    )

    at_random, exact, refused = json.loads(output)
    assert at_random
    assert exact == [["n2"]]
    assert "did you mean 'duration_ns'" in refused
