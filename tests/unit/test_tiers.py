"""The gate and the long tier, and how the long tier resumes: pytest runs in a small project."""

import os
import runpy
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from tiers import has_long_tests

ROOT = Path(__file__).parents[2]

pytestmark = pytest.mark.slow

SETTINGS = """
[pytest]
addopts = -q -p tiers
testpaths = tests
markers =
    long
    lengthy
    unpinned
"""
CONFTEST = """
import os, pathlib, pytest, signal, tiers

def act(moment):
    exec(compile(os.environ.get(moment, ""), moment, "exec"))

@pytest.fixture(autouse=True)
def note_and_act(request):
    name = request.node.name.removeprefix("test_")
    with open("ran", "a") as file:
        print(name, file=file)
    act(f"before_{name}")
    yield
    act(f"after_{name}")
"""
TESTS = """
import os, pytest

def test_plain(): pass

@pytest.mark.long("variants", gate=["1"])
@pytest.mark.parametrize("number", [1, 2])
def test_case(number): pass

@pytest.mark.long("bugs")
def test_bug(): assert "fail" not in os.environ
"""
PROOFS = """
import pytest

@pytest.mark.unpinned
def test_newest(): pass

@pytest.mark.lengthy
def test_proof(): pass
"""
GATE = {"plain", "case[1]"}
LONG = {"case[2]", "bug", "newest", "proof"}
WORKERS = "-p xdist.plugin -n 2"


class Project:
    """A repository with both tiers, and the `output` of its last run of pytest."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.output = ""
        self.write("pytest.ini", SETTINGS)
        self.write("conftest.py", CONFTEST)
        self.write(".gitignore", "ran\n__pycache__\n")
        self.write("tests/test_some.py", TESTS)
        self.write("benchmarks/proofs/test_more.py", PROOFS)
        subprocess.run(["git", "init", "-q"], cwd=folder, check=True)

    def write(self, name: str, text: str) -> None:
        """Make or replace a file."""
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def run(self, arguments: str = "", exit_code: int = 0, **variables: str) -> set[str]:
        """Return the tests that began."""
        self.write("ran", "")
        variables |= {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(ROOT / "tests" / "support"),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "TMPDIR": str(self.folder.parent),
        }
        command = [sys.executable, "-m", "pytest", *arguments.split()]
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
    """The gate says what it leaves out, and a part counts for the whole long tier."""
    assert project.run() == GATE
    assert "left out: 2 of the long tier" in project.output
    assert project.run("--long --part bugs") == {"bug"}
    assert project.run("--long") == LONG - {"bug"}


def test_what_is_named_runs_whatever_its_tier(project):
    """That holds for a test, a file and the folder of the proofs."""
    assert project.run("tests/test_some.py::test_bug") == {"bug"}
    assert project.run("tests/test_some.py benchmarks/proofs") == GATE | LONG


@pytest.mark.parametrize(
    ("right", "wrong", "message"),
    [('"bugs"', '"bug"', "needs one of bugs, "), ('["1"]', '["3"]', "has no case '3'")],
)
def test_a_mark_with_an_unknown_part_or_case_is_an_error(project, right, wrong, message):
    """Otherwise a test would leave its tier unnoticed."""
    project.write("tests/test_some.py", TESTS.replace(right, wrong))

    assert project.run(exit_code=2) == set()
    assert message in project.output


def test_only_tests_that_passed_are_left_out_next_time(project):
    """A failure, a skip and an error in the teardown are no passes, also in workers."""
    mishaps = {"fail": "", "before_newest": "pytest.skip()", "after_proof": "1 / 0"}

    assert project.run(f"--long {WORKERS}", exit_code=1, **mishaps) == LONG
    assert project.run("--long") == LONG - {"case[2]"}
    assert project.run(f"--long {WORKERS}") == set()
    assert "left out: 4 that passed on this code" in project.output
    assert project.run("--long -k nothing", exit_code=5) == set()
    assert project.run("--long --cache-clear") == LONG


@pytest.mark.parametrize(("number", "exit_code"), [(signal.SIGINT, 2), (signal.SIGKILL, -9)])
def test_a_stopped_run_goes_on_with_the_test_that_was_running(project, number, exit_code):
    """A record that was cut short does no harm."""
    project.run("--long", exit_code, before_newest=f"signal.raise_signal({number})")
    project.write(".pytest_cache/d/long-tier/torn", '["tests/')

    assert project.run("--long") == {"newest", "proof"}


def test_passes_of_other_code_count_only_on_request(project):
    """The output says so, and they do not become passes of this code."""
    project.run("--long", exit_code=1, fail="")
    project.write("mended.py", "")

    assert project.run("--long --keep-passes") == {"bug"}
    assert "left out: 3 that passed on OTHER code" in project.output
    assert project.run("--long", exit_code=1, after_proof="1 / 0") == LONG - {"bug"}
    assert project.run("--long --keep-passes") == {"proof"}


def test_a_pass_after_an_edit_during_the_run_is_one_of_other_code(project):
    """It does not count when the edit is undone."""
    project.write("product.py", "old")
    project.run("--long", before_proof="pathlib.Path('product.py').write_text('new')")
    project.write("product.py", "old")

    assert project.run("--long") == {"proof"}


def test_a_share_has_short_pinned_tests_and_ends_with_its_time(project):
    """It takes no notice of earlier passes."""
    time_is_over = {"after_bug": "tiers.SHARE_S = 0", "after_case[2]": "tiers.SHARE_S = 0"}
    project.write("benchmarks/proofs/test_over_ssh.py", "def test_that_builds_an_image(): pass")
    project.run("--long")

    assert project.run("--long --share a", exit_code=1, fail="") == {"case[2]", "bug"}
    assert len(project.run("--long --share a", **time_is_over)) == 1


def test_the_tests_of_verdicts_and_of_earlier_releases_are_in_the_gate():
    """The score of ``verdict_mutants.py`` is that of the gate."""
    modules = runpy.run_path(str(ROOT / "benchmarks" / "verdict_mutants.py"))["MODULES"]
    files = [ROOT / name for names in modules.values() for name in names]
    files += ROOT.glob("tests/compat/test_*.py")

    assert [file for file in files if has_long_tests(file, ROOT)] == []
