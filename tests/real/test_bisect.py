"""``bisect`` and ``--cause`` on a small server in a git repository."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("nights")]

PROGRAMS = Path(__file__).parents[1] / "support" / "programs"
BUILD = "mkdir -p build && cc -o build/tally tally.c"
COMMITS = [
    "",
    "#error",
    "#define HALT",
    "// mended",
    "#define TWICE",
    "#define TWICE\n#define TORN",
]
SCENARIO = """
workload = "counter"
system = "./tally.py"
world = "sim"
concurrency = 2
rate = 100.0
time_limit_s = 0.5
seed = 1
options = { read_percent = 20, recovery_timeout_s = 1, failover_timeout_s = 1, final_timeout_s = 1 }

[[faults]]
f = "episode"
when = { kind = "at", time_s = 0.1 }
value.steps = [
    "arm-disk n1 power before truncate log 1", "await-crash", "restore n1", "await-reads 2",
    "arm-disk n1 power during write log 1", "await-crash",
]
"""


def reprise(folder, *words):
    command = [sys.executable, "-P", "-m", "reprise.commands.cli", *words, "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    return done.returncode, json.loads(done.stdout.splitlines()[-1]) if done.stdout else done.stderr


@pytest.fixture(scope="module")
def failure(tmp_path_factory):
    """The checkout, and a run with two causes. The system's file is in no commit."""
    folder = tmp_path_factory.mktemp("checkout")
    for name in ("tally.c", "tally.py"):
        shutil.copy(PROGRAMS / name, folder)
    git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    subprocess.run([*git, "init", "-q"], check=True)
    for number, bugs in enumerate(COMMITS):
        (folder / "bugs.h").write_text(f"{bugs}\n")
        subprocess.run([*git, "add", "tally.c", "bugs.h"], check=True)
        subprocess.run([*git, "commit", "-qm", str(number)], check=True)
    subprocess.run(BUILD, shell=True, cwd=folder, check=True)
    (folder / "both.toml").write_text(SCENARIO)
    store = tmp_path_factory.mktemp("store")
    code, summary = reprise(folder, "run", "--scenario", "both.toml", "--store", store)
    assert code == 1, summary
    return folder, summary["run"]


def test_the_commit_of_one_signature_is_found(failure):
    """Another bug and a broken build mislead nothing, and the checkout stays as it was."""
    folder, run = failure
    before = {path: path.stat().st_mtime_ns for path in folder.rglob("*")}

    code, result = reprise(folder, "bisect", run, "--good", "HEAD~5", "--build", BUILD)

    assert (code, [*result["candidates"].values()]) == (0, ["4"]), result
    assert result["confidence"] >= 0.95
    assert {commit["subject"]: commit["mark"] for commit in result["tested"]}["2"] == "skip"
    assert {path: path.stat().st_mtime_ns for path in folder.rglob("*")} == before


@pytest.mark.parametrize(("build", "words"), [("true", "tally"), ("false", "does not build")])
def test_todays_program_never_stands_in_for_a_commit(failure, build, words):
    """A build that makes no program ends the bisection at once, with the reason."""
    folder, run = failure

    code, result = reprise(folder, "bisect", run, "--good", "HEAD~5", "--build", build)

    assert (code, result["end"]) == (2, "not shown")
    assert words in result["tested"][0]["runs"]["error"]


PROMISE = """
import reprise

class Echo(reprise.Promise):
    echo = reprise.operation(reprise.unique())
    difference = reprise.read()

    @reprise.always(difference)
    def nothing_is_added(self, difference):
        assert difference < 100
"""
CLIENT = """
    def echo(self, number):
        self.write("any", number)

    def difference(self):
        return self.ask("write", "zero", 0)
"""


@pytest.mark.parametrize("file", ["echo.py", "mydb.py"])
def test_a_stricter_rule_finds_the_older_commit_with_the_bug(tmp_path, file):
    """The rule comes from today, also if it shares its file with the client."""
    new = [sys.executable, "-P", "-m", "reprise.commands.cli", "new", "system", "mydb"]
    subprocess.run(new, cwd=tmp_path, check=True)
    for name, text in (("mydb.py", CLIENT), (file, PROMISE)):
        with (tmp_path / name).open("a") as opened:
            opened.write(text)
    history = f"""
        commit() {{ git add *.py; git -c user.name=a -c user.email=a@b commit -qm $1; }}
        git init -q; commit good
        sed -i 's/= value.0./& + 1/' mydb_server.py; commit bug
        sed -i 's/< 100/== 0/' {file}; commit rule
    """
    subprocess.run(["sh", "-ec", history], cwd=tmp_path, check=True)
    options = ("--world", "sim", "--nemesis", "none", "--time-limit", "0.5", "--seed", "1")
    code, summary = reprise(tmp_path, "run", f"./{file}", "--system", "./mydb.py", *options)
    assert code == 1, summary

    code, result = reprise(tmp_path, "bisect", summary["run"], "--good", "HEAD~2", "--jobs", "1")

    assert (code, [*result["candidates"].values()]) == (0, ["bug"]), result


def test_without_an_overlay_the_last_build_is_that_of_the_checkout(failure, tmp_path):
    """Also if the bisection fails, since the bad commit does not build."""
    folder, run = failure
    options = ("--good", "HEAD~5", "--no-overlay", "--build", f"pwd -P >> {tmp_path}/log; false")

    code, _ = reprise(folder, "bisect", run, *options)

    old, last = (tmp_path / "log").read_text().splitlines()
    assert (code, old == last, last) == (2, False, str(folder.resolve()))


def test_the_budget_ends_a_build_that_hangs(failure):
    """No commit is blamed then."""
    folder, run = failure
    options = ("--good", "HEAD~5", "--build", "sleep 1000", "--budget", "4s")

    code, result = reprise(folder, "bisect", run, *options)

    assert (code, result["end"], result["commit"]) == (2, "budget", None)


def test_the_second_cause_of_a_run_is_shrunk_into_its_own_folder(failure):
    """A part of its signature names it."""
    folder, run = failure

    code, result = reprise(folder, "shrink", run, "--cause", "torn", "--budget", "5m")

    assert (code, result["faults"]) == (0, 1), result
    assert "torn record" in result["cause"]["message"]
    assert Path(result["scenario"]).parent.name == "shrunk-2"


def test_an_unknown_cause_is_refused_with_those_of_the_run(failure):
    """Nothing is guessed."""
    folder, run = failure

    code, result = reprise(folder, "replay", run, "--cause", "lost")

    assert code == 254
    assert "too high" in str(result)
    assert "torn record" in str(result)
