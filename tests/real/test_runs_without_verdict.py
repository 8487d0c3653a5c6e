"""A start that fails, a client that crashes and a budget that runs out say why, and keep logs."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from reprise.commands.campaign.search import budget
from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
SYSTEM = str(ROOT / "tests" / "support" / "moody_system.py")
PLAN = """
name = "night"
[[entries]]
name = "one"
{kind} = "register"
budget = "{budget}"
scenario = {{ system = "{system}", options = {{ how = "{how}" }} }}
"""


@pytest.fixture(autouse=True)
def _in_empty_folder(require, tmp_path, monkeypatch):
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))


def words_for(command: str, how: str) -> list[str]:
    if command != "nightly":
        return [*command.split(), "--system", SYSTEM, "-o", f"how={how}"]
    Path("plan.toml").write_text(PLAN.format(kind="run", budget="1m", system=SYSTEM, how=how))
    return ["nightly", "plan.toml"]


def logs_named_in(text: str) -> Path:
    return Path(re.findall(r"logs of all nodes: (\S+)", text)[0], "n1", "node.log")


@pytest.mark.long("runs", gate=["run register", "search"])
@pytest.mark.parametrize(
    "command",
    [
        "run register",
        "run register --world sim",
        "search",
        "search --world sim",
        "search register --world sim --jobs 1",
        "lint",
    ],
)
def test_a_start_that_fails_keeps_the_logs_and_shows_the_head_of_the_trace(command, capsys):
    """The reason is 500 lines before the end of the log."""
    code = main(words_for(command, "panic"))

    said = capsys.readouterr().err
    assert (code, "panic: no licence\n\tframe 1\n" in said, "\tframe 500" in said) == (255, 1, 1)
    assert logs_named_in(said).read_text().count("frame") == 500
    assert not Path("store", "latest").exists()


@pytest.mark.long("runs", gate=["run register --world sim"])
@pytest.mark.parametrize("command", ["run register --world sim", "search register --jobs 2"])
def test_a_mistake_in_setup_is_named_with_its_line_and_keeps_the_logs(command, capsys):
    """The line also survives the way from another process."""
    code = main(words_for(command, "bad-setup"))

    said = capsys.readouterr().err
    assert (code, bool(re.search(r"moody_system.py:\d+: KeyError: 'table'", said))) == (254, True)
    assert logs_named_in(said).exists()


@pytest.mark.long("runs", gate=["run register-segfault-254-:*"])
@pytest.mark.parametrize(
    ("command", "how", "code", "says"),
    [
        (
            "run register",
            "segfault",
            254,
            r": segmentation fault at \S+moody_system.py:\d+ in write",
        ),
        ("run register --world sim", "segfault", 254, r": segmentation fault at \S+moody_system"),
        ("run register", "sys-exit", 254, r" with SystemExit\(1\)"),
        ("search register --jobs 2", "exit", 254, ": it exited with code 0"),
        ("lint", "exit", 254, ": it exited with code 0"),
        ("nightly", "segfault", 255, ": segmentation fault"),
    ],
)
def test_a_client_that_crashes_the_process_is_reported_as_such(command, how, code, says):
    """Its exit code 0 would be a pass."""
    program = [sys.executable, "-P", str(ROOT / "commands" / "cli" / "__main__.py")]

    done = subprocess.run(
        [*program, *words_for(command, how)],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "TMPDIR": str(Path.cwd())} if command == "lint" else None,
    )

    said = " ".join((done.stdout + done.stderr).split())  # long lines are wrapped
    assert (done.returncode, bool(re.search(f"crashed the process{says}", said))) == (code, 1), said
    assert [*Path().rglob("nodes/n1/node.log")]


@pytest.mark.long("runs")
def test_the_fixture_reports_a_client_that_crashes(chaos):
    """The test fails with that, and pytest goes on."""
    with pytest.raises(pytest.fail.Exception, match=r"(?s)crashed the process.*logs of all nodes"):
        chaos.run("register", system=SYSTEM, options={"how": "exit"}, store="store")


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    "command", ["search register --jobs 1", "search", "search register --world sim --jobs 1"]
)
def test_a_search_whose_first_run_outlasts_the_budget_is_unknown(command, capsys, monkeypatch):
    """The nodes would be given an hour to become ready."""
    monkeypatch.setattr(budget, "FIRST_RUN_S", 4.0)

    code = main([*words_for(command, "never-ready"), "--budget", "1s", "--seeds", "5", "--json"])

    summary = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert (code, summary["valid"], Path(summary["report"]).exists()) == (2, "unknown", True)
    assert re.search(r"\d s for the start of the nodes", summary["evidence"][0]["what"])
    assert "sim" in command or Path(summary["run"], "nodes/n1/node.log").exists()


@pytest.mark.long("runs")
def test_a_simulated_run_prints_its_progress_to_a_pipe(capsys):
    """It tells how much of the load has been simulated."""
    main([*words_for("run register --world sim --nemesis none --time-limit 10", "fine")])

    assert re.search(r"0/1  [\d.]+ of 10 simulated seconds", capsys.readouterr().err)


@pytest.mark.long("runs")
def test_a_simulated_search_with_a_budget_stores_a_run_without_repeating_it(capsys):
    """There may be no time for that. The seeds end this one, and the stored run replays."""
    words = "search register --world sim --nemesis none --time-limit 1 --rate 10 --seed 0 --jobs 1"

    main([*words_for(words, "fine"), "--seeds", "2", "--budget", "1h", "--json"])

    summary = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert (summary["valid"], summary["seeds"], summary["seed"]) == (True, 2, 0)
    assert [*Path().glob("reprise-search-*")] == []
    assert summary["run"].rpartition("/")[2] in summary["command"]
    assert main(["replay", summary["run"], "--json"]) == 0
    assert json.loads(capsys.readouterr().out.splitlines()[-1])["identical"]
