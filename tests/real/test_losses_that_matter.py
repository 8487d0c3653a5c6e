"""A simulated search that fails after a power loss says which lost changes the failure needs."""

from __future__ import annotations

import msgspec
import pytest
from lossy_project import write_project

import reprise
from reprise.cluster.trace import WorkLost
from reprise.commands.campaign.shrink.losses_that_matter import (
    NEEDS_ZEROS,
    NONE_NEEDED,
    losses_that_matter,
    needed_losses,
)
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

pytestmark = [pytest.mark.real, pytest.mark.slow]

REPLACED_LOG = """
import os


class Log:
    def __init__(self, folder):
        os.chdir(folder)
        self.elements = open("log").read().split() if os.path.exists("log") else []

    def add(self, element):
        self.elements.append(element)
        with open("innocent", "a") as file:
            file.write(element)
        with open("next", "w") as file:
            file.write(" ".join(self.elements))
            file.flush()
            os.fsync(file.fileno())
        os.rename("next", "log")
"""


@pytest.mark.long("simulator")
def test_a_lost_rename_is_named_and_an_innocent_file_is_not(tmp_path):
    """The server syncs its file but not the folder; another file is never synced."""
    system = write_project(tmp_path)
    (tmp_path / "src/storage/log.py").write_text(REPLACED_LOG)
    load = {"nemesis": ["power"], "time_limit_s": 2, "rate": 10, "concurrency": 1, "seed": 1}

    found = reprise.search(
        "set", system=str(system), world="sim", seeds=30, jobs=1, store=tmp_path / "store", **load
    )

    losses = found.data["losses_that_matter"]
    assert losses.startswith("the change of the name")
    assert "innocent" not in losses
    assert NEEDS_ZEROS not in losses
    assert losses in (found.folder / "report.html").read_text()
    failed = msgspec.toml.decode((found.folder / "scenario.toml").read_text(), type=Scenario)
    assert losses_that_matter(failed, RunFolder(found.folder), until=0) == "", "the budget is over"


@pytest.mark.long("simulator")
def test_a_failure_that_needs_zeros_says_so_and_is_gone_without_them(tmp_path):
    """The server syncs the folder, but not the file that replaces its log."""
    system = write_project(tmp_path)
    source = REPLACED_LOG.replace("os.fsync(file.fileno())", 'open("log", "a").close()')
    source = source.replace(".read()", '.read().strip("\\0")')
    source += '        os.fsync(os.open(".", os.O_RDONLY))\n'
    (tmp_path / "src/storage/log.py").write_text(source)
    load = {"nemesis": ["power"], "time_limit_s": 2, "rate": 10, "concurrency": 1, "seed": 1}
    store = tmp_path / "store"

    found = reprise.search(
        "set", system=str(system), world="sim", seeds=30, jobs=1, store=store, **load
    )
    without = reprise.run(scenario=found.folder / "scenario.toml", zeros=False, store=store)

    assert found.data["losses_that_matter"].endswith(NEEDS_ZEROS)
    assert "log" in found.data["evidence"][0]["zeros"]
    assert (without.valid, without.data["zeros"]) == (True, False)


def test_a_failure_that_needs_no_loss_says_so():
    """And two files that must both be lost are both named."""
    trace = [WorkLost(node="n1", incarnation=1, files=(("a", 0, 1), ("b", 5, 7)), names=())]

    assert needed_losses(trace, lambda _: trace) == NONE_NEEDED
    both = needed_losses(trace, lambda losable: trace if len(losable) == 2 else None)
    assert both.startswith("write a[0+1] on n1, write b[5+2] on n1;")
