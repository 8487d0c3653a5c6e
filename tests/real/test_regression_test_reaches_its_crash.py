"""The test that ``shrink`` writes passes only if it has reached the crash of its failure."""

import runpy
import shutil
from pathlib import Path

import pytest

import reprise
from reprise.commands.campaign.shrink.regression_test import write_test
from reprise.commands.campaign.subjects.known_names import known
from reprise.harness.records.failure_cause import causes_of
from reprise.harness.records.shrunk import FailureRate
from reprise.harness.scenario import load_scenario
from reprise.harness.store import open_run

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]

SOURCE = Path(__file__).parents[1] / "support" / "every_workload"
SCENARIO = """
workload = "set"
system = "./store.py"
world = "sim"
nodes = 1
concurrency = 2
time_limit_s = 0.5
options = { recovery_timeout_s = 1 }

[[faults]]
f = "episode"
when = { kind = "at", time_s = 0.1 }
value.steps = ["arm-disk n1 kill before fsync log 3", "await-crash", "await-calm"]
"""
SYNC = "            os.fsync(log.fileno())  # before the reply\n"
BUG = f"""\
            Path(folder, "busy").touch()
{SYNC}            Path(folder, "busy").unlink()
"""
START = "data, turn = Data(), Lock()\n"
REFUSAL = 'assert not Path(folder, "busy").exists(), "the log is in use"\n'


def edit(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def test_a_renamed_file_does_not_make_it_pass_but_a_fix_does(tmp_path, monkeypatch):
    """The bug is a marker that a kill leaves behind, and that keeps the node from starting."""
    folder = shutil.copytree(SOURCE, tmp_path / "project")
    monkeypatch.chdir(folder)
    server = folder / "server.py"
    edit(server, SYNC, BUG)
    edit(server, START, REFUSAL + START)
    failed = reprise.run(scenario=SCENARIO, store=tmp_path / "store")
    run = open_run(failed.folder)
    cause = causes_of(run.read_results())[0]
    scenario = load_scenario(run.read_scenario(), known())
    written = shutil.copy(write_test(run, scenario, cause, FailureRate(10, 10)), folder)
    regression_test = runpy.run_path(written)["test_the_failure_is_gone"]

    edit(server, '"log"', '"journal"')
    with pytest.raises(AssertionError, match="without the faults and crashes of the failure"):
        regression_test(tmp_path / "renamed")

    edit(server, '"journal"', '"log"')
    edit(server, REFUSAL, "")
    regression_test(tmp_path / "mended")


def test_a_failure_that_needs_no_operation_has_a_test_that_passes_after_its_fix(
    tmp_path, monkeypatch
):
    """The checker of the set has nothing to judge then, so every run is unknown."""
    folder = shutil.copytree(SOURCE, tmp_path / "project")
    monkeypatch.chdir(folder)
    server, marker = folder / "server.py", 'Path(folder, "busy").touch()\n'
    edit(server, START, REFUSAL + marker + START)
    without_load = SCENARIO.replace("= 1 }", "= 1, exact_operations = [] }")
    killed = without_load.replace(
        '"arm-disk n1 kill before fsync log 3", "await-crash"', '"kill n1"'
    )
    run = open_run(reprise.run(scenario=killed, store=tmp_path / "store").folder)
    cause = causes_of(run.read_results())[0]
    scenario = load_scenario(run.read_scenario(), known())
    written = shutil.copy(write_test(run, scenario, cause, FailureRate(10, 10)), folder)
    regression_test = runpy.run_path(written)["test_the_failure_is_gone"]

    with pytest.raises(AssertionError, match="the log is in use"):
        regression_test(tmp_path / "broken")

    edit(server, REFUSAL, "")
    regression_test(tmp_path / "mended")
