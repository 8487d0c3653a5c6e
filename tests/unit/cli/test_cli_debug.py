"""The places in the story of the reference cluster, and ``replay`` with --until and --debug."""

import io
import json
import pdb  # noqa: T100 - the tests stop in it
import re
import shutil
import sys
from pathlib import Path

import pytest

from reprise.cluster.reference.node import recovery, snapshots
from reprise.cluster.worlds.reference.simulator.network import SimNetwork
from reprise.commands.cli import main
from reprise.harness.records.explanation import EXPLANATION_FILE
from reprise.harness.store import open_run
from reprise.reports.loading import write_report

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
SCENARIO = """
workload = "set"
nodes = 3
seed = 1
time_limit_s = 1.5
options = { durability = "snapshot" }
faults = [
    { f = "kill", targets = ["n1"], when = { kind = "at", time_s = 1.0 } },
    { f = "start", targets = ["n1"], when = { kind = "at", time_s = 1.2 } },
]
"""
OPEN_MACHINE = snapshots.open_machine
"""Had `snapshots` been imported during a test, it would keep that test's stand-in for good."""


def skipping(config, *arguments, applied):
    """A restarted node takes five entries for applied that its rebuilt store lacks."""
    return OPEN_MACHINE(config, *arguments, applied=applied + 5 * (config.incarnation - 1))


def run_in(folder, *options):
    (folder / "restart.toml").write_text(SCENARIO)
    scenario = ["--scenario", str(folder / "restart.toml")]
    return main(["run", *scenario, "--store", str(folder), *options])


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    folder = tmp_path_factory.mktemp("failure")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(recovery, "open_machine", skipping)
        assert run_in(folder) == 1
    return (folder / "latest").resolve()


@pytest.fixture
def replay(stored, monkeypatch, capsys):
    """Replays the failure with the bug and these keys; returns the exit code and the output."""
    monkeypatch.setattr(recovery, "open_machine", skipping)

    def call(*options, keys=""):
        monkeypatch.setattr(sys, "stdin", io.StringIO(keys))
        code = main(["replay", str(stored), *options])
        return code, "".join(capsys.readouterr())

    return call


def test_a_failure_prints_its_last_steps_with_their_code(tmp_path, monkeypatch, capsys):
    """The line that is named is the one that reports the start."""
    monkeypatch.setattr(recovery, "open_machine", skipping)

    assert run_in(tmp_path) == 1

    printed = capsys.readouterr().out
    found = re.search(r"started \(start 2\).*\n +in \w+ \(node/recovery.py:(\d+)\)", printed)
    source = Path(recovery.__file__).read_text().splitlines()
    assert "_trace_start(" in source[int(found[1]) - 1]
    assert re.search(r"reproduce: .* replay \S+\n  debug: +add --debug to stop", printed)


def test_an_exception_in_a_node_is_a_stored_failure(tmp_path, monkeypatch, capsys):
    """It ends that node, as it would end a process."""

    def failing(config, *arguments, applied):
        assert config.incarnation == 1, "no second start"
        return OPEN_MACHINE(config, *arguments, applied=applied)

    monkeypatch.setattr(recovery, "open_machine", failing)

    assert run_in(tmp_path) == 1
    assert "n1 ended with exit code 70" in capsys.readouterr().out
    assert main(["replay", str(tmp_path / "latest")]) == 0
    assert "identical: " in capsys.readouterr().out


def test_an_exception_in_the_simulator_is_no_failure_of_the_cluster(tmp_path, monkeypatch):
    """That holds although a node has called it."""
    monkeypatch.setattr(SimNetwork, "arrivals", lambda: None)

    assert run_in(tmp_path) == 255


def test_a_run_that_passes_has_no_places(tmp_path):
    """Nothing is stored about its code."""
    assert run_in(tmp_path) == 0
    assert not (tmp_path / "latest" / EXPLANATION_FILE).exists()


@pytest.mark.parametrize("damage", ["none", "no places", "a shorter trace"])
def test_a_later_report_has_the_stored_places_or_none(stored, tmp_path, damage):
    """Places that do not belong to the trace are not shown."""
    run = Path(shutil.copytree(stored, tmp_path / "run"))
    if damage == "no places":
        (run / EXPLANATION_FILE).unlink()
    elif damage == "a shorter trace":
        (run / "trace.jsonl").write_text((run / "trace.jsonl").read_text().partition("\n")[2])

    write_report(open_run(run))

    page = (run / "report.html").read_text()
    assert "started (start 2)" in page
    assert ("node/recovery.py:" in page) == (damage == "none")


def test_the_debugger_stops_in_the_node_at_the_first_wrong_step(replay):
    """The locals are those of the step, the stack is the node's, and quitting is no error."""
    code, printed = replay("--debug", keys="p ('at', index, self.applied)\nwhere\nquit\n")

    assert code == 0, printed
    assert re.search(r"n1 is stopped at .*: (applied|replayed) entry 6\b", printed)
    assert "('at', 6, 5)" in printed
    files = re.findall(r"(?m)^(?:\(Pdb\) )?[> ] (/\S+)\(\d+\)", printed)
    assert {Path(file).relative_to(ROOT).parts[:2] for file in files} == {("cluster", "reference")}


@pytest.mark.parametrize("last", ["quit\n", "continue\n", ""])
def test_the_node_can_be_stepped_through(replay, last):
    """Each way to leave the debugger ends the replay, and leaves no tracer behind."""
    tracer = sys.gettrace()

    code, printed = replay("--debug", keys=f"next\np ('now', self.applied)\n{last}")

    assert (code, sys.gettrace()) == (0, tracer), printed
    assert "('now', 6)" in printed


def test_the_debugger_stops_at_a_time_of_the_story(replay):
    """The node's nearest step is taken, here its start."""
    code, printed = replay("--debug", "n1", "--until", "1.2s", keys="p ('is', restored)\n")

    assert code == 0, printed
    assert "started (start 2)" in printed
    assert "('is', True)" in printed


def test_after_a_fix_no_step_goes_wrong(replay, monkeypatch):
    """No debugger opens, and the exit code says that the run was not reproduced."""
    monkeypatch.setattr(recovery, "open_machine", OPEN_MACHINE)

    code, printed = replay("--debug")

    assert (code, "(Pdb)" in printed) == (2, False)
    assert "not reproduced" in printed


def test_quitting_at_a_breakpoint_of_the_user_is_an_interrupt(replay, monkeypatch):
    """A restart runs inside the nemesis, whose errors would otherwise only be recorded."""

    def stopping(config, *arguments, applied):
        if config.incarnation == 2:
            pdb.Pdb(nosigint=True).set_trace()
        return skipping(config, *arguments, applied=applied)

    monkeypatch.setattr(recovery, "open_machine", stopping)

    code, printed = replay(keys="quit\n")

    assert code == 130
    assert printed.endswith("reprise: interrupted; you have quit the debugger\n")


def test_until_keeps_disks_states_and_trace_of_that_time(replay, stored, capsys):
    """The disk of the node that is down then can be inspected."""
    code, printed = replay("--until", "1.1s")

    assert code == 0, printed
    assert "n1: down" in printed
    folder = stored / "until-1.1s"
    states = json.loads((folder / "states.json").read_text())
    assert [state["node"] for state in states] == ["n2", "n3"]
    assert 0 < (folder / "trace.jsonl").stat().st_size < (stored / "trace.jsonl").stat().st_size
    assert main(["inspect", str(folder / "nodes/n1/data")]) == 0
    assert "entries 1 to " in capsys.readouterr().out


def test_until_says_when_the_run_is_another(replay, monkeypatch):
    """Without the bug, the run parts from the stored one at the restart."""
    monkeypatch.setattr(recovery, "open_machine", OPEN_MACHINE)

    assert [replay("--until", time)[0] for time in ("1.1s", "1.4s")] == [0, 2]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--debug n9", "'n9' is no node of the run"),
        ("--debug n2", "no finding is about a step of n2"),
        ("--until 99s", "the run has ended after"),
        ("--calls n1", "makes no system calls"),
    ],
)
def test_what_cannot_be_looked_at_gets_one_line(replay, options, words):
    """It is the user's mistake."""
    code, printed = replay(*options.split(), "--quiet")

    assert (code, printed.count("\n")) == (254, 1)
    assert words in printed
