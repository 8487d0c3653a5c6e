"""Six nights of a team: a bug is accepted, and another is committed, fixed and brought back."""

import json
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("proofs")]

PROGRAMS = Path(__file__).parents[2] / "tests" / "support" / "programs"
FILES = ("tally.c", "tally.py", "cut_log.py")
TORN = "errors: no-unexpected-failure (cannot start: torn record at byte N of the log)"
TWICE = "counter: bounds (too high)"
PLAN = """
name = "tally"
build = "mkdir -p build && cc -O1 -o build/tally tally.c"
accept = "known.txt"
shrink = "0s"
entries = [
    { name = "torn record", run = "torn.toml", worlds = ["sim"], budget = "1h" },
    { name = "crash in a checkpoint", run = "checkpoint.toml", worlds = ["sim"], budget = "1h" },
]
"""
SCENARIO = """
workload = "counter"
system = "./tally.py"
concurrency = 2
rate = 100.0
time_limit_s = 0.2
options.read_percent = 20

[[faults]]
f = "episode"
when = {{ kind = "at", time_s = 0.1 }}
value.steps = ["arm-disk n1 power {moment} log 1", "await-crash", "restore n1"]
"""
MOMENTS = {"torn.toml": "during write", "checkpoint.toml": "before truncate"}
"""Each bug has a scenario of its own, because a run that the other bug fails proves no fix."""


def reprise(folder, *words):
    command = [sys.executable, "-P", "-m", "reprise.commands.cli", *words, "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout.splitlines()[-1])


def night(folder):
    """Run a night; return its exit code and the state of each cause."""
    code, results = reprise(folder, "nightly", "night.toml")
    print(Path(results["night"], "summary.txt").read_text())  # noqa: T201 - shown if it fails
    return code, {cause["signature"]: cause["state"] for cause in results["causes"]}


def commit(folder, subject, *bugs):
    """Commit a program with these bugs, whose binary is that of no other commit."""
    lines = [*(f"#define {bug}" for bug in bugs), f'const char *version = "{subject}";\n']
    (folder / "bugs.h").write_text("\n".join(lines))
    git = ["git", "-C", folder, "-c", "user.name=team", "-c", "user.email=team@localhost"]
    for words in (["init"], ["add", "bugs.h", *FILES], ["commit", "-m", subject]):
        subprocess.run([*git, *words], check=True, capture_output=True)
    return subprocess.check_output([*git, "rev-parse", "HEAD"], text=True).strip()


def test_six_nights_of_a_small_server(tmp_path):
    """The second night names a command that finds the commit of its new cause."""
    for name in FILES:
        shutil.copy(PROGRAMS / name, tmp_path)
    (tmp_path / "known.txt").write_text(f"{TORN}  # the operator cuts the log\n")
    (tmp_path / "night.toml").write_text(PLAN)
    for name, moment in MOMENTS.items():
        (tmp_path / name).write_text(SCENARIO.format(moment=moment))

    commit(tmp_path, "Add a log", "TORN")
    assert night(tmp_path) == (0, {TORN: "accepted"})

    commits = [
        commit(tmp_path, f"Change {number}", *(["TORN"] if number < 1 else ["TORN", "TWICE"]))
        for number in range(3)
    ]
    assert night(tmp_path) == (1, {TORN: "accepted", TWICE: "new"})
    results = json.loads(max(tmp_path.glob("store/nights/*/*/results.json")).read_text())
    _, found = reprise(tmp_path, *shlex.split(results["causes"][0]["commands"]["bisect"])[1:])
    assert found["commit"] == commits[1]

    assert night(tmp_path) == (1, {TORN: "accepted", TWICE: "open"})

    commit(tmp_path, "Cut a torn record off", "TWICE")
    assert night(tmp_path) == (1, {TORN: "fixed", TWICE: "open"})
    assert "Nothing is new" in max(tmp_path.glob("store/nights/*/*/index.html")).read_text()

    commit(tmp_path, "Skip records that the checkpoint has")
    assert night(tmp_path) == (0, {TORN: "fixed", TWICE: "fixed"})

    commit(tmp_path, "Simplify the recovery", "TWICE")
    assert night(tmp_path) == (1, {TORN: "fixed", TWICE: "back"})
