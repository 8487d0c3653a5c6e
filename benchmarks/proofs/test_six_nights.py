"""Six nights of a team: a bug is accepted, and another is committed, fixed and brought back."""

import json
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.timeout(2400)]

PROGRAMS = Path(__file__).parents[2] / "tests" / "support" / "programs"
FILES = ("tally.c", "tally.py", "cut_log.py")
TORN = "errors: no-unexpected-failure (cannot start: torn record at byte N of the log)"
TWICE = "counter: bounds (too high)"
TALLY = """
name = "tally"
build = "mkdir -p build && cc -O1 -o build/tally tally.c"
accept = "known.txt"

[[entries]]
name = "counter under all faults"
search = "counter"
worlds = ["sim"]
budget = "{budget}"
scenario = {{ system = "./tally.py" }}
"""
REFERENCE = """
name = "reference"
accept = "known.txt"
shrink = "10s"

[[entries]]
name = "registry"
search = "registry"
budget = "{budget}"
scenario = {{ compat = "{compat}" }}
"""


def reprise(folder, *words):
    command = [sys.executable, "-P", "-m", "commands.cli", *words, "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout.splitlines()[-1])


def night(folder, plan, *options):
    """Run a night; return its exit code and the state of each cause."""
    (folder / "night.toml").write_text(plan)
    code, results = reprise(folder, "nightly", "night.toml", *options)
    print(Path(results["night"], "summary.txt").read_text(), flush=True)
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
    """The plan names no faults, and every night has new seeds."""
    for name in FILES:
        shutil.copy(PROGRAMS / name, tmp_path)
    (tmp_path / "known.txt").write_text(f"{TORN}  # the operator cuts the log\n")
    plan = TALLY.format(budget="2m")

    commit(tmp_path, "Add a log", "TORN")
    assert night(tmp_path, plan) == (0, {TORN: "accepted"})

    commits = [
        commit(tmp_path, f"Change {number}", *(["TORN"] if number < 11 else ["TORN", "TWICE"]))
        for number in range(16)
    ]
    assert night(tmp_path, plan) == (1, {TORN: "accepted", TWICE: "new"})
    results = json.loads(max(tmp_path.glob("store/nights/*/*/results.json")).read_text())
    began_s = time.monotonic()
    _, found = reprise(tmp_path, *shlex.split(results["causes"][0]["commands"]["bisect"])[1:])
    took_s = time.monotonic() - began_s
    print(f"bisect took {took_s:.0f} s")
    assert found["commit"] == commits[11]
    assert took_s < 300

    assert night(tmp_path, TALLY.format(budget="1s")) == (1, {TORN: "accepted", TWICE: "open"})

    commit(tmp_path, "Cut a torn record off", "TWICE")
    assert night(tmp_path, plan) == (1, {TORN: "fixed", TWICE: "open"})
    assert "Nothing is new" in max(tmp_path.glob("store/nights/*/*/index.html")).read_text()

    commit(tmp_path, "Skip records that the checkpoint has")
    assert night(tmp_path, plan) == (0, {TORN: "fixed", TWICE: "fixed"})

    commit(tmp_path, "Simplify the recovery", "TWICE")
    assert night(tmp_path, plan) == (1, {TORN: "fixed", TWICE: "back"})


def test_the_same_states_with_the_rules_of_the_original(tmp_path):
    """For the reference cluster, `compat` is the change of the program."""
    original = REFERENCE.format(budget="30s", compat="original")
    known = tmp_path / "known.txt"
    known.touch()

    code, states = night(tmp_path, original)
    assert (code, {*states.values()}) == (1, {"new"})
    halt = next(iter(states))

    code, states = night(tmp_path, REFERENCE.format(budget="0.1s", compat="original"))
    assert (code, states[halt]) == (1, "open")

    code, states = night(tmp_path, original, "--accept-all")
    assert code != 1
    assert {*states.values()} == {"accepted"}
    assert halt in known.read_text()

    known.write_text("")
    # A rare cause needs hundreds of clean runs. How many a night has depends on the machine.
    for _ in range(12):
        code, states = night(tmp_path, REFERENCE.format(budget="90s", compat=""))
        if "open" not in states.values():
            break
    assert (code, {*states.values()}) == (0, {"fixed"})

    code, states = night(tmp_path, original)
    assert (code, states[halt]) == (1, "back")
