"""The gate and the long tier: pytest runs in a small project."""

import fnmatch
import os
import runpy
import subprocess
import sys
from pathlib import Path

import pytest
from tier_parts import PARTS, PARTS_OF_FILES, parts_touched_by
from tiers import TIERS, has_long_tests

ROOT = Path(__file__).parents[2]

pytestmark = pytest.mark.slow

SETTINGS = """
[pytest]
addopts = -q -p tiers
testpaths = tests
markers = long
"""
CONFTEST = """
import pytest

@pytest.fixture(autouse=True)
def note(request):
    with open(request.config.rootpath / "ran", "a") as file:
        print(request.node.name.removeprefix("test_"), file=file)
"""
TESTS = """
import os, pytest

def test_plain(): pass

@pytest.mark.long("runs", gate=["1"])
@pytest.mark.parametrize("number", [1, 2])
def test_case(number): pass

@pytest.mark.long("bugs")
def test_bug(): assert "fail" not in os.environ
"""
LONG_FILE = """
import pytest

pytestmark = pytest.mark.long("seeds")

@pytest.mark.long("bugs", gate=["1"])
@pytest.mark.parametrize("number", [1])
def test_imported(number): pass
"""
GATE = {"plain", "case[1]"}
LONG = {"case[2]", "bug", "imported[1]"}
WORKERS = "-p xdist.plugin -n 2"


class Project:
    """A project with both tiers, and the `output` of its last run of pytest."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.program = ["pytest"]
        self.output = ""
        self.write("pytest.ini", SETTINGS)
        self.write("conftest.py", CONFTEST)
        self.write("tests/test_some.py", TESTS)
        self.write("tests/test_more.py", LONG_FILE)

    def write(self, name: str, text: str) -> None:
        """Make or replace a file."""
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def run(self, arguments: str = "", exit_code: int = 0, **variables: str) -> set[str]:
        """Return the tests that began."""
        self.write("ran", "")
        variables |= {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": f"{ROOT}:{ROOT}/tests/support",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "TMPDIR": str(self.folder.parent),
        }
        command = [sys.executable, "-m", *self.program, *arguments.split()]
        done = subprocess.run(
            command, cwd=self.folder, env=variables, capture_output=True, text=True, check=False
        )
        self.output = done.stdout + done.stderr

        assert done.returncode == exit_code, self.output
        return set((self.folder / "ran").read_text().split())


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path / "project")


def test_each_test_is_in_one_tier_and_one_part(project):
    """The gate says what it leaves out."""
    assert project.run() == GATE
    assert "left out: 3 of the long tier" in project.output
    assert project.run("--long --part bugs") == {"bug"}
    assert project.run("--long") == LONG


def test_what_is_named_runs_whatever_its_tier(project):
    """That holds for a test and for a file."""
    assert project.run("tests/test_some.py::test_bug") == {"bug"}
    assert project.run("tests/test_some.py tests/test_more.py") == GATE | LONG


@pytest.mark.parametrize(
    ("right", "wrong", "message"),
    [('"bugs"', '"bug"', "needs one of bugs, "), ('["1"]', '["3"]', "has no case '3'")],
)
def test_a_mark_with_an_unknown_part_or_case_is_an_error(project, right, wrong, message):
    """Otherwise a test would leave its tier unnoticed."""
    project.write("tests/test_some.py", TESTS.replace(right, wrong))

    assert project.run(exit_code=2) == set()
    assert message in project.output


def test_the_long_tier_runs_whole_unless_only_its_failures_are_asked_for(project):
    """That holds in workers too."""
    assert project.run(f"--long {WORKERS}", exit_code=1, fail="") == LONG
    assert project.run(f"--long --lf {WORKERS}") == {"bug"}
    assert project.run("--long") == LONG


def test_a_change_runs_the_parts_that_it_touches_and_its_own_long_tests(project):
    """That holds whether it is committed or not."""
    git = ["git", "-C", project.folder, "-c", "user.name=a", "-c", "user.email=a@localhost"]
    project.write(".gitignore", "ran\n__pycache__\n")
    for words in (["init", "-qb", "main"], ["add", "."], ["commit", "-qm", "Begin"]):
        subprocess.run([*git, *words], check=True)
    assert project.run("--long --since main") == set()

    project.write("benchmarks/new.py", "")
    assert project.run("--long --since main") == {"bug"}
    assert "parts: bugs, systems" in project.output

    project.write("tests/test_more.py", LONG_FILE + "\n")
    assert project.run("--long --since main") == {"bug", "imported[1]"}
    assert project.run("--long --since mian", exit_code=4) == set()
    assert "git knows no ancestor mian" in project.output


def test_a_file_that_no_pattern_names_touches_every_part():
    """Each pattern names files that exist, and parts that do."""
    tracked = subprocess.check_output(["git", "ls-files"], cwd=ROOT, text=True).splitlines()

    assert parts_touched_by(["harness/scenario.py"]) == {*PARTS}
    assert parts_touched_by(["commands/campaign/guard/job.py", "CHANGELOG.md"]) == {"nights"}
    assert [pattern for pattern in PARTS_OF_FILES if not fnmatch.filter(tracked, pattern)] == []
    assert {part for parts in PARTS_OF_FILES.values() for part in parts} <= {*PARTS}


def test_the_command_runs_a_part(project):
    """Its exit code is that of pytest."""
    project.program = ["reprise.commands.cli", "test"]
    arguments = f"--long --part bugs -p xdist.plugin -n 0 {project.folder}"

    assert project.run(arguments, exit_code=1, fail="") == {"bug"}


def test_the_tests_of_verdicts_are_in_the_gate():
    """The score of ``verdict_mutants.py`` is that of the gate."""
    modules = runpy.run_path(str(ROOT / "benchmarks" / "verdict_mutants.py"))["MODULES"]
    files = [ROOT / name for names in modules.values() for name in names]

    assert [file for file in files if has_long_tests(file)] == []


def test_only_real_runs_of_earlier_releases_may_leave_the_gate(pytestconfig):
    """That their stored data opens is tested for every change."""
    long = [test for test in pytestconfig.stash[TIERS]["long"] if test.path.match("compat/*")]

    assert [test.nodeid for test in long if not test.get_closest_marker("real")] == []
