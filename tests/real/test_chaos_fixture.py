"""The fixture `chaos`, and the functions of ``import reprise`` that run in a child process."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

import reprise
from reprise.pytest_plugin import Chaos

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
WITHOUT_ROOT = [] if os.geteuid() else ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
PYTEST = [sys.executable, "-m", "pytest", "-p", "reprise"]

TESTS = """
import sys
import cluster, commands, harness, reports

def test_my_database(chaos):
    result = chaos.run("register", system="mydb.py", nemesis=["none"], time_limit_s=1)
    assert result.data["seed"] == 5 and result.report.exists()
    assert "reprise.harness" not in sys.modules
"""

SLOW_SETUP = """[system]
command = ["python3", "{here}/mydb_server.py", "{address}", "{port}", "{data}"]
client = ["true"]
port = 7000
setup = [["sh", "-c", "touch {here}/begun; sleep 50; touch {here}/ended"]]
"""


@pytest.fixture
def chaos(tmp_path) -> Chaos:
    """The object behind the fixture, with store and files in the folder of the test."""
    return Chaos({"store": tmp_path / "store"}, tmp_path)


@pytest.fixture
def project(tmp_path, require) -> Path:
    """A folder with the system that ``reprise new`` writes."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    words = [sys.executable, "-m", "reprise.commands.cli", "new", "system", "mydb"]
    subprocess.run(words, cwd=tmp_path, check=True, capture_output=True)
    return tmp_path


@pytest.mark.long("runs")
def test_a_project_keeps_its_packages_and_its_system_imports_them(project) -> None:
    """Without root, with the packages in the working directory and on PYTHONPATH; the run keeps
    their folders.
    """
    for name in ("cluster", "commands", "harness", "reports"):
        (project / name).mkdir()
        (project / name / "__init__.py").touch()
    (project / "harness" / "ports.py").write_text("from settings import PORT\n")
    (project / "settings.py").write_text("PORT = 7000\n")
    system = project / "mydb.py"
    system.write_text(f"{system.read_text()}\nfrom harness.ports import PORT\n")
    (project / "test_project.py").write_text(TESTS)
    words = [*WITHOUT_ROOT, *PYTEST, "--chaos-store", "runs", "--chaos-seed", "5"]
    environment = {**os.environ, "PYTHONPATH": str(project)}

    done = subprocess.run(
        words, cwd=project, env=environment, capture_output=True, text=True, check=False
    )

    assert " 1 passed" in done.stdout, done.stdout
    assert str(project) in (project / "runs" / "latest" / "python-path.txt").read_text()


def test_a_failure_shows_finding_report_and_replay(chaos) -> None:
    """The message is the console's."""
    with pytest.raises(pytest.fail.Exception) as failure:
        chaos.run("registry", bug="B-S1", seed=1, options={"durability": "snapshot"})
    message = str(failure.value)
    found = dict(re.findall(r"^  (report|reproduce): +(.*)", message, re.MULTILINE))
    stored = reprise.load(Path(found["report"]).parent)

    assert message.startswith("expected valid, but the run is invalid\nINVALID")
    assert stored.findings[0]["what"][:30] in " ".join(message.split())
    assert Path(found["report"]).exists()
    assert shlex.split(found["reproduce"]) == [str(ROOT / "reprise"), "replay", str(stored.folder)]


@pytest.mark.long("runs")
def test_unknown_is_no_pass_unless_it_is_expected(chaos, tmp_path) -> None:
    """The scenario file stands beside the test."""
    (tmp_path / "idle.toml").write_text('workload = "set"\n[stimuli]\nnever = 1\n')
    with pytest.raises(pytest.fail.Exception, match="expected valid, but the run is unknown"):
        chaos.run("idle.toml")
    result = chaos.run(scenario="idle.toml", expect="unknown")

    assert (result.valid, bool(result)) == ("unknown", False)


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("given", "words"),
    [
        (
            {"expect": "invalid", "seeds": 2, "budget": "1h", "jobs": 1},
            "(?s)search is valid.*reproduce: ",
        ),
        ({"expect": "invalid", "nemisis": ["kill"]}, "reprise: .*nemisis"),
        ({"expect": "fails"}, "expect: give 'valid', 'invalid' or 'unknown'"),
    ],
)
def test_an_expected_failure_is_neither_a_pass_nor_a_mistake(chaos, given, words) -> None:
    """Each fails the test with its reason."""
    with pytest.raises(pytest.fail.Exception, match=words):
        chaos.search("set", **given)


@pytest.mark.long("runs")
def test_a_program_searches_replays_and_shrinks(tmp_path) -> None:
    """Each function takes what the one before it returned."""
    options = {"durability": "data"}
    small = {"nodes": 3, "time_limit_s": 2.0, "rate": 20.0}
    found = reprise.search(
        "registry", bug="B-S1", options=options, seeds=20, jobs=1, store=tmp_path, **small
    )
    again = reprise.replay(found)
    shrunk = reprise.shrink(found, budget="10m", jobs=1)

    assert (found.valid, found.scenario["options"]["durability"]) == (False, "data")
    assert found.data["seeds"] >= 1
    assert (bool(again), again.data["identical"]) == (True, True)
    assert reprise.run(scenario=shrunk.data["scenario"], store=tmp_path).valid is False
    assert (tmp_path / "latest" / "report.html").exists()
    with pytest.raises(reprise.HarnessError, match="replay has no argument 'seeds'"):
        reprise.replay(found, seeds=3)


@pytest.mark.long("runs")
@pytest.mark.timeout(180)
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_the_end_of_a_program_without_root_ends_its_run_also_in_setup(project, number) -> None:
    """`reprise.run` has a child there; it does not wait for the setup, and removes the run."""
    (project / "slow.toml").write_text(SLOW_SETUP)
    program = "import reprise; reprise.run('register', system='./slow.toml')"
    words = [*WITHOUT_ROOT, sys.executable, "-c", program]
    with subprocess.Popen(words, cwd=project, stderr=subprocess.DEVNULL) as caller:
        while not (project / "begun").exists():
            assert caller.poll() is None
            time.sleep(0.05)
        caller.send_signal(number)
    while (project / "store").exists() and not (project / "ended").exists():
        time.sleep(0.05)

    assert not (project / "ended").exists()
