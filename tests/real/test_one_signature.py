"""Headline, shrinking, replay and the regression test mean the same cause."""

import runpy
import shutil
from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow]

SCENARIO = """
workload = "set"
system = "./shelf.py"
world = "sim"
seed = 1
concurrency = 1
rate = 20.0
time_limit_s = 0.6
"""
KILL = '[[faults]]\nf = "kill"\ntargets = ["n1"]\nwhen = { kind = "at", time_s = 0.4 }'
LOST = "set: acknowledged-survives (lost)"
INDEX = "errors: no-unexpected-failure (ValueError: index went back in process N, in <module>)"
TORN = "errors: no-unexpected-failure (cannot start: torn record at byte N)"


@pytest.fixture
def bugs(tmp_path, monkeypatch):
    shutil.copytree(Path(__file__).parents[1] / "support/shelf", tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    return (tmp_path / "bugs").write_text


@pytest.mark.long("runs")
def test_the_headline_is_shrunk_and_tested(bugs, tmp_path):
    """The wrong answer comes earlier than the loss, and needs fewer operations."""
    bugs("junk lose")
    run = reprise.run(scenario=SCENARIO, nemesis=["none"])
    assert run.causes == [LOST, "answers: answer"]

    assert reprise.shrink(run, budget="1h", jobs=1)

    assert reprise.load(run.folder / "shrunk").causes[0] == LOST
    test = runpy.run_path(str(run.folder / "shrunk/test_shrunk.py"))
    assert test["FAILURE"] == LOST
    bugs("junk")
    with pytest.raises(AssertionError, match="it fails in another way than set"):
        test["test_the_failure_is_gone"](tmp_path / "again")


@pytest.mark.long("runs")
def test_a_replay_tells_one_refusal_to_start_from_another(bugs):
    """That the node does not come back, and that nothing serves, are no further causes."""
    bugs("index torn")
    run = reprise.run(scenario=SCENARIO + KILL)
    assert run.causes == [INDEX]
    assert "rejoin" in {found["checker"] for found in run.findings}

    bugs("torn")
    again = reprise.replay(run, times=1)

    assert (again.exit_code, again.data["other_causes"]) == (2, [TORN])
    assert "failed in another way" in again.text
