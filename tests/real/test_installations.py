"""The wheel works with other dependencies, Pythons, libraries and users than those of the suite.

    ./reprise test tests/real/test_installations.py -n 0 [-k conda-3.14]

It needs root, Debian's Python and apt, micromamba and PostgreSQL, and installs into a temporary
folder. The programs under test run on the Python of the set-up too.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.real.test_tutorial import BLOCK, TUTORIAL, write

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.long("installations"),
]

ROOT = Path(__file__).parents[2]
PYENV = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"), "versions")
NOBODY = 65534
AS_NOBODY = f"""
mount -t tmpfs devices /mnt
mknod -m 666 /mnt/fuse c 10 229
mount --bind /mnt/fuse /dev/fuse
umount /mnt
exec setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups "$@"
"""
"""For a mount namespace: /dev/fuse gets its usual mode there, which it lacks without udev."""


@dataclass(frozen=True)
class SetUp:
    """How an installation differs from root's, with the newest releases on Debian's Python."""

    python: Path = Path("/usr/bin/python3")
    conda_version: str = ""
    resolution: str = "highest"
    is_root: bool = True


SET_UPS = {
    "newest": SetUp(),
    "lowest": SetUp(resolution="lowest-direct"),
    "nobody": SetUp(is_root=False),
    "conda-3.12": SetUp(conda_version="3.12"),
    "conda-3.14": SetUp(conda_version="3.14"),
    **{
        f"pyenv-{version.name}": SetUp(python=version / "bin" / "python")
        for version in sorted(PYENV.glob("3.1[2-4].*[0-9]"))
    },
}


def set_ups_until(last: str) -> pytest.MarkDecorator:
    """Limit a test to the first set-ups. pytest shares an installation by its place in the list."""
    names = list(SET_UPS)
    return pytest.mark.parametrize("installation", names[: names.index(last) + 1], indirect=True)


def run(*command: object, exit_code: int = 0, **options) -> str:
    """Return the output of a command, which must end with `exit_code`."""
    words = [*map(str, command)]
    done = subprocess.run(words, capture_output=True, text=True, check=False, **options)

    assert done.returncode == exit_code, f"{shlex.join(words)}\n{done.stdout}{done.stderr}"
    return done.stdout


@dataclass(frozen=True)
class Installation:
    """An installed `reprise`, and the folder in which its user works."""

    command: list[str]
    home: Path
    variables: dict[str, str]

    def reprise(self, arguments: str, exit_code: int = 0) -> str:
        words = [*self.command, *shlex.split(arguments)]
        return run(*words, exit_code=exit_code, cwd=self.home, env=self.variables)


@pytest.fixture(scope="module")
def top(require) -> Iterator[Path]:
    """A folder with the wheel and uv. Unlike those of pytest, any user may enter it."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    with tempfile.TemporaryDirectory(prefix="installations-") as name:
        folder = Path(name)
        folder.chmod(0o755)
        run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", folder, ROOT)
        run(sys.executable, "-m", "pip", "install", "--target", folder / "uv", "uv==0.14.0")
        yield folder


def install(set_up: SetUp, top: Path, venv: Path) -> None:
    """Install the wheel with all extras. Unlike pip, uv can choose the lowest releases."""
    python = set_up.python
    if set_up.conda_version:
        prefix = venv.with_name("conda")
        package = f"python={set_up.conda_version}"
        run("micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", package)
        python = prefix / "bin" / "python"
    run(python, "-m", "venv", "--without-pip", venv)
    uv = [top / "uv" / "bin" / "uv", "--cache-dir", top / "cache"]
    installer = [*uv, "pip", "install", "--python", venv, "--resolution", set_up.resolution]
    # Those of the wheel alone would not count as direct dependencies.
    run(*installer, "-r", ROOT / "pyproject.toml", "--all-extras", *top.glob("*.whl"), cwd=top)


@pytest.fixture(scope="module", params=SET_UPS)
def installation(request: pytest.FixtureRequest, top: Path) -> Iterator[Installation]:
    set_up, folder = SET_UPS[request.param], top / request.param
    home, venv = folder / "home", folder / "venv"
    home.mkdir(parents=True)
    install(set_up, top, venv)
    command = [f"{venv}/bin/reprise"]
    variables = {"HOME": str(home), "LANG": "C.UTF-8", "PATH": f"{venv}/bin:/usr/bin:/bin"}
    if set_up.is_root:
        variables["PATH"] += ":/usr/sbin:/sbin"
    else:
        run("chown", "-R", f"{NOBODY}:{NOBODY}", folder)
        command = ["unshare", "--mount", "sh", "-ec", AS_NOBODY, "sh", *command]
    yield Installation(command, home, variables)
    shutil.rmtree(folder)


def test_doctor_says_that_it_works(installation: Installation) -> None:
    """The other tests show that this is true."""
    findings = json.loads(installation.reprise("doctor --json"))

    for name in ("main job", "mounted disks", "isolated hosts", "simulator", "library"):
        assert findings[name]["state"] == "works", findings[name]


@set_ups_until("nobody")
def test_the_main_job_holds(installation: Installation) -> None:
    """Each guarantee was put to the test, in simulation and on real processes."""
    results = json.loads(installation.reprise("run --json --quiet"))
    parts = results["comparison"]

    assert results["runs"][1]["facts"]["acked_synced_by_ledger"] > 0, "no disk was mounted"
    assert {part["world"]: part["verdict"] for part in parts} == {"sim": "valid", "local": "valid"}
    for part in parts:
        for fact in ("replayed_noops", "rollbacks_halted", "acked_sync_writes", "power_losses"):
            assert part["facts"][fact] > 0, (part["world"], fact)


@pytest.mark.parametrize("world", ["local", "sim"])
def test_the_store_of_the_tutorial_needs_its_fsync(installation: Installation, world: str) -> None:
    """It loses elements at a power loss until it is repaired."""
    blocks = {where: text for _, where, text in BLOCK.findall(TUTORIAL)}
    for name in ("store.py", "store.toml"):
        write(installation.home, name, blocks[name])
    command = f"run set --system ./store.toml --nemesis power --time-limit 2 --world {world}"

    output = installation.reprise(f"{command} --seed 0", exit_code=1)
    assert "changes that were not fsynced at a power loss: log" in output

    write(installation.home, "store.py replace", blocks["store.py replace"])
    assert installation.reprise(f"{command} --seed 0").startswith("VALID  set on store")


@pytest.mark.parametrize("world", ["local", "sim"])
@set_ups_until("lowest")
def test_the_new_system_of_the_tutorial_is_valid(installation: Installation, world: str) -> None:
    """Its file imports `reprise`, and has a client of its own."""
    installation.reprise(f"new system {world}db")

    output = installation.reprise(
        f"run register --system ./{world}db.py --time-limit 2 --seed 0 --world {world}"
    )

    assert output.startswith(f"VALID  register on {world}db")


@set_ups_until("nobody")
def test_postgresql_survives_a_power_loss(installation: Installation, require) -> None:
    """Its first files are copied to the mounted disk with their times."""
    require("postgresql", "is tested")

    output = installation.reprise("run set --system postgresql --nemesis power --time-limit 3")

    assert output.startswith("VALID  set on postgresql")
    assert re.search(r"[1-9]\d* power loss", output), output


def test_explore_finds_a_missing_fsync(installation: Installation) -> None:
    """It names the two writes of the example between which it belongs."""
    shutil.copy(ROOT / "examples" / "crash_states" / "db.py", installation.home)

    output = installation.reprise(
        "explore --prepare 'python3 db.py init {data}' --run 'python3 db.py load {data}'"
        " --check 'python3 db.py verify {data} {output}'",
        exit_code=1,
    )

    assert "61 crash states of 30 operations, 10 fail, 1 cause" in output
    assert re.search(r"db.py:31 in commit\n.*db.py:29 in commit", output), output


@set_ups_until("nobody")
def test_a_cluster_recovers_from_its_crash_states(installation: Installation) -> None:
    """Each state has its disks at the paths of the recording, which must work without root too."""
    shutil.copytree(ROOT / "examples" / "raft_store", installation.home / "raft_store")

    output = installation.reprise(
        "explore --system raft_store/system.py --phase life --power --crashes 4 --json --quiet"
    )

    counts = json.loads(output)["crash_states"]
    assert (counts["states"], counts["unknown"], counts["gaps"]) == (4, 0, [])
