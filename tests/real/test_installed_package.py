"""The wheel, installed beside a distribution that also has a package `cluster`."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
import sysconfig
import venv
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("installations")]

ROOT = Path(__file__).parents[2]
PIP = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--quiet"]
NAMES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")


def run(*command: object, folder: Path) -> str:
    """Run a command in `folder` and return its output."""
    done = subprocess.run(
        [*map(str, command)], cwd=folder, capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def installation(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A virtual environment with the wheel, another package named `cluster`, and the dependencies
    of the tests.
    """
    folder = tmp_path_factory.mktemp("installation")
    run(*PIP, "wheel", "--no-deps", "--wheel-dir", folder, ROOT, folder=folder)
    venv.create(folder / "venv", with_pip=False)
    python = folder / "venv" / "bin" / "python"
    where = "import sysconfig; print(sysconfig.get_path('purelib'))"
    packages = Path(run(python, "-c", where, folder=folder).strip())
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    (packages / "cluster").mkdir()
    (packages / "cluster" / "__init__.py").write_text("STRANGER = True\n")
    run(*PIP, "--python", python, "install", "--no-deps", *folder.glob("*.whl"), folder=folder)
    return folder


def test_the_command_runs_beside_a_package_of_the_same_name(installation: Path) -> None:
    """The installed command runs simulated nodes and real ones, from any folder."""
    program = installation / "venv" / "bin" / "reprise"
    command = [program, "run", "set", "--nemesis", "none", "--nodes", "3", "--world"]

    assert "VALID" in run(*command, "sim", "--time-limit", 1, folder=installation)  # 100 seeds
    assert "VALID" in run(*command, "local", "--time-limit", 5, folder=installation)


def test_a_new_system_runs_from_any_folder(
    installation: Path, tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """The file that ``reprise new`` writes imports `reprise` and runs as it is."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    program = installation / "venv" / "bin" / "reprise"
    run(program, "new", "system", "mydb", folder=tmp_path)
    command = [program, "run", "register", "--system", "./mydb.py", "--time-limit", "2"]

    assert "VALID  register on mydb" in run(*command, folder=tmp_path)


def test_the_package_replays_the_run_of_a_checkout(installation: Path, tmp_path: Path) -> None:
    """Both have other packages installed, and the node runs on the Python of each."""
    program = installation / "venv" / "bin" / "reprise"
    run(program, "new", "system", "mydb", folder=tmp_path)
    words = ["register", "--system", "./mydb.py", "--world", "sim", "--time-limit", "1"]
    run(ROOT / "reprise", "run", *words, "--nemesis", "none", "--seed", 1, folder=tmp_path)

    assert "\nidentical: " in run(program, "replay", "store/latest", folder=tmp_path)


def test_an_ordinary_user_finds_lost_writes_outside_a_checkout(
    installation: Path, tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """Without root, a power loss takes acknowledged elements of redis; the output names the
    installed command.
    """
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require("redis", "is tested")
    user = ["unshare", "--user", "--map-user=1000", "--map-group=1000"] if os.geteuid() == 0 else []
    words = [
        "run",
        "set",
        "--system",
        "redis",
        "-o",
        "appendfsync=no",
        "--nemesis",
        "power",
        "--time-limit",
        "3",
    ]
    program = installation / "venv" / "bin" / "reprise"

    done = subprocess.run(
        [*user, program, *words], cwd=tmp_path, capture_output=True, text=True, check=False
    )

    assert done.returncode == 1, done.stderr
    assert "INVALID  set on redis" in done.stdout
    assert f"reproduce: {program} replay" in done.stdout


TESTS = """
import sys
import harness

def test_passes(chaos):
    assert chaos.run("set", seed=1)
    assert "reprise.harness" not in sys.modules

def test_fails(chaos):
    chaos.search("registry", compat="original", seeds=20, jobs=1)
"""


def test_pytest_finds_the_fixture_in_a_project_with_its_own_harness(
    installation: Path, tmp_path: Path
) -> None:
    """Under xdist one test passes, and the other fails with a command that replays its run."""
    (tmp_path / "harness").mkdir()
    (tmp_path / "harness" / "__init__.py").touch()
    (tmp_path / "test_project.py").write_text(TESTS)
    programs = installation / "venv" / "bin"
    words = [programs / "python", "-m", "pytest", "-n", "2"]
    shown = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    [replay] = set(re.findall(r"^E +reproduce: (.*)", shown, re.MULTILINE))

    assert "1 failed, 1 passed" in shown
    assert replay.startswith(f"{programs / 'reprise'} replay {tmp_path / 'store'}")
    run(*shlex.split(replay), folder=tmp_path)


def test_the_examples_come_with_the_package(installation: Path, tmp_path: Path) -> None:
    """``reprise new examples`` writes every file of the checkout's folder."""
    run(installation / "venv" / "bin" / "reprise", "new", "examples", folder=tmp_path)
    written, ours = (
        {path.relative_to(top) for path in top.glob("examples/**/*.*") if path.suffix != ".pyc"}
        for top in (tmp_path, ROOT)
    )

    assert written == ours != set()


def test_the_api_is_imported_from_the_package(installation: Path) -> None:
    """It needs no checkout."""
    python = installation / "venv" / "bin" / "python"

    assert "'read'" in run(
        python,
        "-c",
        "import reprise; print(reprise.Operation(f='read', process=0))",
        folder=installation,
    )


def test_the_wheel_has_one_import_name(installation: Path) -> None:
    """It has no ``.pth`` file, and all modules that stand beside the links in the checkout."""
    [wheel] = installation.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        files = {name for name in archive.namelist() if ".dist-info/" not in name}

    assert {name.partition("/")[0] for name in files} == {"reprise"}
    assert {f"reprise/{file.name}" for file in ROOT.glob("src/reprise/*.py")} < files


@pytest.fixture
def python(installation: Path) -> Iterator[Path]:
    """The Python of the installation, without the other package `cluster`."""
    [stranger] = installation.glob("venv/lib/*/site-packages/cluster")
    aside = stranger.rename(installation / "aside")
    yield installation / "venv" / "bin" / "python"
    aside.rename(stranger)


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A project with a folder of each of the names of our subpackages."""
    for name in NAMES:
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").touch()
        (tmp_path / name / "monthly.py").write_text("TOTAL = 7\n")
    return tmp_path


THEIRS = "; ".join(f"import {name}.monthly; assert {name}.monthly.TOTAL == 7" for name in NAMES)
API = "import reprise; reprise.Result, reprise.System, reprise.load_nights"


@pytest.mark.parametrize("code", [f"{THEIRS}; {API}", f"{API}; {THEIRS}"], ids=["first", "later"])
def test_a_project_imports_its_own_packages_beside_reprise(python, project, code) -> None:
    """They have the names of our subpackages."""
    run(python, "-c", code, folder=project)


def test_the_import_system_is_left_alone(python: Path, project: Path) -> None:
    """Neither the installation nor the import adds a hook."""
    hooks = "print(builtins.__import__, len(sys.meta_path), len(sys.path_hooks))"
    plain = run(python, "-S", "-c", f"import builtins, sys; {hooks}", folder=project)

    assert run(python, "-c", f"import builtins, sys; {API}; {hooks}", folder=project) == plain


def test_the_main_job_passes_in_such_a_project(python: Path, project: Path) -> None:
    """Its packages are in the current folder and on the PYTHONPATH."""
    words = ["env", f"PYTHONPATH={project}", python.with_name("reprise"), "run", "--quiet"]

    assert run(*words, folder=project).count("✓") == 5


def test_a_simulated_node_imports_its_own_folders(python: Path, project: Path) -> None:
    """So does its system's file, in a run that a test starts with the fixture."""
    run(python.with_name("reprise"), "new", "system", "mydb", folder=project)
    for file in project.glob("*.py"):
        file.write_text(file.read_text().replace("\nimport ", f"\n{THEIRS}\nimport ", 1))
        assert THEIRS in file.read_text()
    call = "chaos.run('register', system='./mydb.py', world='sim', nemesis=[], time_limit_s=1)"
    (project / "test_it.py").write_text(f"{THEIRS}\ndef test_it(chaos): assert {call}\n")

    assert "1 passed" in run(python, "-m", "pytest", "-W", "error", folder=project)


def test_a_type_checker_sees_our_types_and_the_projects(python: Path, project: Path) -> None:
    """The package is marked as typed."""
    code = "from reprise.cluster.node_names import service_of; from reports.monthly import TOTAL; "
    code += "reveal_type((service_of('n1'), TOTAL))"
    output = run(python, "-m", "mypy", "-c", code, folder=project)

    assert "tuple[str, int]" in output.replace("builtins.", "")


def test_the_package_names_only_what_it_has(installation: Path, tmp_path: Path) -> None:
    """Help leads to pages that exist, and lists no command of a checkout. A template, which gets
    committed, has no path of this machine.
    """
    program = installation / "venv" / "bin" / "reprise"
    overview = run(program, "--help", folder=tmp_path)
    written = run(program, "new", "system", "mydb", folder=tmp_path)

    assert str(installation) not in (tmp_path / "mydb.py").read_text()
    assert not re.search(r"(?m)^  (test|fetch) ", overview)
    for text in (overview, run(program, "search", "--help", folder=tmp_path), written):
        pages = re.findall(r"[^\s(]*docs/\S+\.md", text)
        assert pages
        assert [page for page in pages if not (tmp_path / page).is_file()] == []


def test_removing_it_leaves_the_other_package(installation: Path) -> None:
    """No file of the other distribution is touched. It ends the installation, so it is last."""
    python = installation / "venv" / "bin" / "python"
    run(*PIP, "--python", python, "uninstall", "--yes", "reprise-harness", folder=installation)

    assert (
        run(python, "-c", "import cluster; print(cluster.STRANGER)", folder=installation)
        == "True\n"
    )
