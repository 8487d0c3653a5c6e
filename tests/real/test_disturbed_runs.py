"""Without root, the watch of opened files neither blames a program nor hides its bug."""

import json
import subprocess
import sys
import venv
from pathlib import Path

import pytest
from billing_project import API, PROJECT, WITHOUT_ROOT, night, write

pytestmark = [pytest.mark.real, pytest.mark.slow]

CONDITIONS = """
import signal

def is_interrupted():
    # Without the watch, no signal interrupts the opening of a folder.
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.0001, 0.0001)
    try:
        for _ in range(20_000):
            os.scandir("/").close()
    except InterruptedError:
        return True
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
    return False

def is_first_start():
    with open(TOP / "starts", "a") as starts:
        starts.write(".")
        return starts.tell() == 1
"""
JOBS = "jobs --system ./system.py --nemesis none --time-limit 0.5"
RARE_BUG = "2 if is_first_start() and is_interrupted() else 1"


@pytest.fixture
def project(tmp_path, require) -> Path:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    venv.create(tmp_path / "env", symlinks=True)
    write(tmp_path, PROJECT)
    return tmp_path


def bill(project: Path, copies: str) -> None:
    write(project, {"shop/api.py": f"{API}{CONDITIONS}\ncopies = {copies}\n"})


def reprise(project: Path, words: str) -> subprocess.CompletedProcess:
    command = [*WITHOUT_ROOT, sys.executable, "-P", "-m", "commands.cli", *words.split()]
    return subprocess.run(command, cwd=project, stdout=subprocess.PIPE, text=True, check=False)


@pytest.mark.long("variants", gate=["wrong answers"])
@pytest.mark.parametrize(
    ("copies", "code", "first_try"),
    [
        pytest.param("2 if is_interrupted() else 1", 2, "results.json", id="wrong answers"),
        pytest.param("os._exit(1) if is_interrupted() else 1", 2, "error.txt", id="no start"),
        pytest.param("3 if is_interrupted() else 2", 1, "results.json", id="a bug beside signals"),
        pytest.param("None if is_interrupted() else 1", 2, "", id="no verdict"),
        pytest.param("2", 1, "", id="a bug without signals"),
        pytest.param("max(1, is_interrupted())", 0, "", id="signals without a bug"),
    ],
)
def test_a_disturbed_failure_is_unknown_unless_it_comes_again(
    project, copies, code, first_try
) -> None:
    """The first try stays. One that did not start has not shown all files of the program."""
    bill(project, copies)

    done = reprise(project, f"run {JOBS}")

    run = project / "store/latest"
    assert done.returncode == code, done.stdout
    assert ("runs repeated" in done.stdout) == bool(first_try)
    assert ("REPRISE_NO_WATCH=1" in done.stdout) == (code == 2)
    has_card = '<p class="what">' in (run / "report.html").read_text()
    assert has_card or code != 2, "the page must say why the verdict is unknown"
    for name in (first_try, "nodes/n1/node.log"):
        assert (run / "disturbed" / name).exists() == bool(first_try)
    is_observed = json.loads((run / "project.json").read_text()).get("is_observed", False)
    assert is_observed == (first_try != "error.txt")


@pytest.mark.long("variants")
def test_another_cause_in_the_second_try_does_not_hide_that_of_the_first(project) -> None:
    """The first bills twice, and the second bills a job that nobody has submitted."""
    bill(project, "2 if is_interrupted() else invoices.append(-1) or 1")

    done = reprise(project, f"run {JOBS} --json")

    results = json.loads(done.stdout.splitlines()[-1])
    assert (done.returncode, results["facts"]["disturbed_causes_unconfirmed"]) == (1, 1)
    assert results["not_honoured"][-1].endswith("showed: jobs: no-job-takes-effect-twice")


@pytest.mark.long("variants")
def test_the_advice_clears_a_program_that_only_the_watch_made_fail(project, monkeypatch) -> None:
    """Without the watch, the run passes."""
    bill(project, "2 if is_interrupted() else 1")
    monkeypatch.setenv("REPRISE_NO_WATCH", "1")

    assert reprise(project, f"run {JOBS}").returncode == 0


@pytest.mark.long("variants")
def test_passing_seeds_do_not_make_up_for_a_disturbed_failure(project) -> None:
    """The bug shows only once, and the search keeps that try."""
    bill(project, RARE_BUG)

    done = reprise(project, f"search {JOBS} --world local --seeds 3 --jobs 1")

    assert done.returncode == 2, done.stdout
    (first_try,) = project.glob("store/jobs-shop/2*/disturbed/results.json")
    assert json.loads(first_try.read_text())["valid"] is False


@pytest.mark.long("variants")
def test_a_night_with_a_disturbed_failure_fixes_nothing_and_does_not_pass(project) -> None:
    """The program has changed, and all other runs are clean. The next night has no such failure."""
    assert night(project, WITHOUT_ROOT)["state"] == "new"
    bill(project, RARE_BUG)

    doubted = night(project, WITHOUT_ROOT)

    assert doubted["state"] == "open"
    assert "REPRISE_NO_WATCH=1" in json.dumps(doubted)
    assert any(project.glob("store/**/disturbed/results.json"))
    assert night(project, WITHOUT_ROOT)["state"] == "fixed"

    (project / "starts").unlink()  # now it strikes in the reproducer of a fixed cause
    done = reprise(project, "nightly night.toml")
    assert done.returncode == 2, done.stdout
    assert "REPRISE_NO_WATCH=1" in done.stdout
