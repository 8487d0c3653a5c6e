"""The entry script makes its environment once, from anywhere, also when several start at the same
moment.

Tried on a small checkout with a small command line. The real pip installs tiny wheels.
"""

from __future__ import annotations

import itertools
import os
import random
import shutil
import signal
import subprocess
import sys
import time
import zipfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("installations")]

SCRIPT = Path(__file__).parents[2] / "reprise"

PYTHON = getattr(sys, "_base_executable", sys.executable)
"""The Python that environments are made of."""

PURELIB = "import sysconfig; print(sysconfig.get_path('purelib'))"

OLD_PYTHON = "#!/bin/sh\necho 3.10\n"
PYTHON_WITHOUT_VENV = "#!/bin/sh\ncase $2 in *ensurepip*) exit 1;; esac\necho 3.12\n"


class Checkout:
    """A small checkout and a machine of its own: `programs` is all that stands on the PATH."""

    def __init__(self, folder: Path) -> None:
        self.root = folder / "check out"
        self.programs = folder / "programs"
        self.wheels = folder / "wheels"

    def create(self) -> None:
        """Write its files. The lock has `small`; `heavy` is for the tests, or can be fetched."""
        cli = self.root / "commands" / "cli"
        cli.mkdir(parents=True)
        (cli / "__main__.py").write_text("import os, sys\nprint(os.getcwd(), sys.argv[1:])\n")
        (cli.parent / "__init__.py").touch()
        (cli / "__init__.py").touch()
        shutil.copy(SCRIPT.parent / "commands" / "cli" / "environment.py", cli)
        for file in (
            "harness/fetching.py",
            "harness/errors.py",
            "cluster/python_path.py",
            "cluster/systems/missing_library.py",
            "src/reprise/__init__.py",
        ):
            (self.root / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(SCRIPT.parent / file, self.root / file)
        shutil.copy(SCRIPT, self.root / "reprise")
        self.lock(small=1, heavy=1)
        self.wheels.mkdir()
        for name, version in itertools.product(("small", "heavy", "own"), (1, 2)):
            write_wheel(self.wheels, name, version)
        self.programs.mkdir()
        for name in ("readlink", "cmp", "sleep"):
            (self.programs / name).symlink_to(shutil.which(name) or "/bin/false")
        (self.programs / "python3").symlink_to(PYTHON)

    def lock(self, *, small: int, heavy: int) -> None:
        """Write the lock files with these versions."""
        (self.root / "requirements.lock").write_text(f"small=={small}\n")
        (self.root / "requirements-dev.lock").write_text(f"heavy=={heavy}\nsmall=={small}\n")

    def program(self, name: str, text: str) -> None:
        """Put a program on the PATH."""
        (self.programs / name).write_text(text)
        (self.programs / name).chmod(0o755)

    def command(
        self, *arguments: str, script: Path | None = None, shell: str = "/bin/sh"
    ) -> list[str]:
        """The command that starts the script."""
        return [shell, str(script or self.root / "reprise"), *arguments]

    def environment(self, **more: str) -> dict[str, str]:
        """What the script sees of the machine."""
        bare = {"PIP_CONFIG_FILE": os.devnull, "PIP_NO_INDEX": "1"}
        return {"PATH": str(self.programs), "PIP_FIND_LINKS": str(self.wheels), **bare, **more}

    def run(self, *arguments: str, **more: str) -> subprocess.CompletedProcess[str]:
        """Start the script and wait for it."""
        return subprocess.run(
            self.command(*arguments),
            env=self.environment(**more),
            capture_output=True,
            text=True,
            check=False,
        )

    def python(self, *arguments: str, **more: str) -> subprocess.CompletedProcess[str]:
        """Start the Python of the environment beside the checkout, and wait for it."""
        return subprocess.run(
            [self.root / ".venv/bin/python", *arguments],
            cwd=self.root.parent,
            env=self.environment(**more),
            capture_output=True,
            text=True,
            check=False,
        )

    def installed(self) -> list[str]:
        """The packages in the environment, such as ``small-1``, without those of every one."""
        folders = self.root.glob(".venv/lib/*/site-packages/*.dist-info")
        return sorted(
            path.stem for path in folders if path.name.startswith(("small", "heavy", "own"))
        )


def write_wheel(folder: Path, name: str, version: int) -> None:
    """Write a package whose module `name` has its `VERSION`."""
    about = f"{name}-{version}.dist-info"
    metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr(f"{name}.py", f"VERSION = {version}")
        wheel.writestr(f"{about}/METADATA", metadata)
        wheel.writestr(f"{about}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true")
        wheel.writestr(f"{about}/RECORD", f"{name}.py,,\n{about}/METADATA,,\n{about}/WHEEL,,\n")


OFFLINE = {"PIP_FIND_LINKS": ""}
INSTALLING = "reprise: installing the packages of requirements.lock into .venv (once)\n"
FETCHING = "reprise: fetching heavy for a test (once)\n"
NEEDS_HEAVY = (
    "-c",
    (
        "from reprise.harness.fetching import require; "
        "require('heavy', extra='all', purpose='a test'); import heavy; print(heavy.VERSION)"
    ),
)
"""The arguments of a Python that asks for a library as our own code does."""


def notices(errors: str) -> str:
    """Return `errors` without the signs of life that a slow machine adds."""
    return "".join(
        line for line in errors.splitlines(keepends=True) if "still installing" not in line
    )


@pytest.fixture
def fresh(tmp_path: Path) -> Checkout:
    """A checkout without an environment."""
    made = Checkout(tmp_path)
    made.create()
    return made


@pytest.fixture(scope="module")
def first_start(tmp_path_factory) -> tuple[Checkout, list[tuple[str, str]]]:
    """A checkout in which four first starts have run at the same moment, and their outputs."""
    made = Checkout(tmp_path_factory.mktemp("first"))
    made.create()
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    starts = [
        subprocess.Popen(made.command("run", f"a {number}"), env=made.environment(), **pipes)
        for number in range(4)
    ]
    return made, [start.communicate() for start in starts]


@pytest.fixture
def checkout(first_start, tmp_path: Path) -> Checkout:
    """A checkout after its first start. It has moved since, and took its environment along."""
    shutil.copytree(first_start[0].root.parent, tmp_path, symlinks=True, dirs_exist_ok=True)
    return Checkout(tmp_path)


def test_first_starts_at_the_same_moment_install_once(first_start) -> None:
    """The others wait for it; arguments arrive as they were given."""
    made, outputs = first_start

    assert [output for output, _ in outputs] == [
        f"{Path.cwd()} ['run', 'a {n}']\n" for n in range(4)
    ]
    assert sum(INSTALLING in errors for _, errors in outputs) == 1
    assert made.installed() == ["small-1"]


@pytest.mark.parametrize("arguments", ["run", "test --help", "fetch --help"])
def test_a_later_start_installs_nothing(checkout: Checkout, arguments: str) -> None:
    """Nor does the help of the commands which add to the environment."""
    again = checkout.run(*arguments.split(), **OFFLINE)

    assert (again.returncode, again.stderr) == (0, "")


def test_the_tools_of_the_tests_are_added_and_follow_their_lock(checkout: Checkout) -> None:
    """Any command brings them up to date."""
    checkout.run("test")
    assert checkout.installed() == ["heavy-1", "small-1"]

    checkout.lock(small=2, heavy=2)
    checkout.run()

    assert checkout.installed() == ["heavy-2", "small-2"]


def test_an_update_keeps_the_libraries_of_the_user(checkout: Checkout) -> None:
    """A heavy library that was never fetched stays away."""
    checkout.python("-m", "pip", "install", "own==1")
    checkout.lock(small=2, heavy=2)

    assert checkout.run().returncode == 0
    assert checkout.installed() == ["own-1", "small-2"]


def test_an_addition_that_fails_leaves_the_environment(checkout: Checkout) -> None:
    """The message quotes pip, and the other commands go on working."""
    fetch = checkout.python(*NEEDS_HEAVY, **OFFLINE).stderr.splitlines()[-1]

    assert "could not install heavy: " in fetch
    assert checkout.run("test", **OFFLINE).returncode == 254
    assert checkout.run("run", **OFFLINE).returncode == 0


def test_a_library_is_fetched_once_and_then_follows_the_lock(checkout: Checkout) -> None:
    """It gets its locked version, not the newest. A folder of its name is not taken for it."""
    (checkout.root.parent / "heavy").mkdir()

    first, second = checkout.python(*NEEDS_HEAVY), checkout.python(*NEEDS_HEAVY)
    checkout.lock(small=1, heavy=2)
    checkout.run()

    assert (first.stdout, first.stderr) == ("1\n", FETCHING)
    assert (second.stdout, second.stderr) == ("1\n", "")
    assert checkout.installed() == ["heavy-2", "small-1"]


def test_a_fetched_library_is_compiled(checkout: Checkout) -> None:
    """Where Python may not keep bytecode, each process would compile it again."""
    checkout.python(*NEEDS_HEAVY, PYTHONDONTWRITEBYTECODE="1")

    assert any(checkout.root.glob(".venv/lib/*/site-packages/__pycache__/heavy.*.pyc"))


def test_the_next_start_completes_a_fetch_that_was_killed(checkout: Checkout) -> None:
    """The half of a library would pass for the whole."""
    (checkout.root / ".venv/unfinished-installation").write_text("heavy")

    assert checkout.run().returncode == 0
    assert checkout.installed() == ["heavy-1", "small-1"]


def test_an_import_of_the_user_fetches_nothing(checkout: Checkout) -> None:
    """It gives Python's ordinary error."""
    errors = checkout.python("-c", "import heavy").stderr

    assert errors.endswith("ModuleNotFoundError: No module named 'heavy'\n")


def test_one_switch_forbids_all_fetching(checkout: Checkout) -> None:
    """That is the tools of the tests, a heavy library and the first start."""
    switch = {"REPRISE_NO_FETCH": "1"}
    assert checkout.run(**switch).returncode == 0

    refused = [checkout.run("test", **switch), checkout.python(*NEEDS_HEAVY, **switch)]
    shutil.rmtree(checkout.root / ".venv")
    refused.append(checkout.run(**switch))

    assert all("REPRISE_NO_FETCH forbids" in run.stderr.splitlines()[-1] for run in refused)
    assert not (checkout.root / ".venv").exists()


def test_a_first_start_without_a_network_says_so_in_one_line(fresh: Checkout) -> None:
    """The exit code is no verdict, and nothing half made is taken for an environment."""
    failed = fresh.run(**OFFLINE)

    _, refusal = notices(failed.stderr).splitlines()
    assert failed.returncode == 254
    assert refusal.endswith("No matching distribution found for small==1")
    assert (fresh.run().returncode, fresh.installed()) == (0, ["small-1"])


def test_the_program_learns_how_it_was_called(checkout: Checkout) -> None:
    """Commands in its output begin so."""
    main = checkout.root / "commands" / "cli" / "__main__.py"
    main.write_text("import os\nprint(os.environ['REPRISE_CALLED_AS'])\n")
    for folder, typed, called in (
        (checkout.root, "reprise", "./reprise"),
        (checkout.root.parent, "check out/reprise", "check out/reprise"),
    ):
        command = ["/bin/sh", typed, "run"]
        shown = subprocess.check_output(command, cwd=folder, env=checkout.environment(), text=True)
        assert shown == f"{called}\n"


def test_python_loads_no_file_of_ours_at_its_start(checkout: Checkout) -> None:
    """Each would change the stored runs of simulated nodes."""
    modules = checkout.python("-c", "import sys; print(*sys.modules)").stdout

    assert "builtins" in modules
    assert "reprise" not in modules


def test_link_from_elsewhere_finds_its_checkout(checkout: Checkout, tmp_path: Path) -> None:
    """Through a chain of links, in a folder that has a `harness` of its own, the checkout's code
    runs.
    """
    elsewhere = tmp_path / "elsewhere"
    (elsewhere / "harness").mkdir(parents=True)
    (elsewhere / "harness" / "__init__.py").write_text("raise SystemExit('a stranger')")
    (elsewhere / "first").symlink_to("../check out/reprise")
    (elsewhere / "second").symlink_to("first")
    run = subprocess.run(
        checkout.command("doctor", script=elsewhere / "second"),
        cwd=elsewhere,
        env=checkout.environment(),
        capture_output=True,
        text=True,
        check=False,
    )

    assert (run.returncode, run.stdout) == (0, f"{elsewhere} ['doctor']\n")


def test_the_python_path_of_the_user_is_ignored(checkout: Checkout, tmp_path: Path) -> None:
    """A `harness` that the user keeps on PYTHONPATH for something else changes nothing."""
    stranger = tmp_path / "theirs" / "harness"
    stranger.mkdir(parents=True)
    (stranger / "__init__.py").write_text("raise SystemExit('a stranger')")

    assert checkout.run("doctor", PYTHONPATH=str(stranger.parent)).returncode == 0


def test_a_start_that_was_killed_at_any_moment_leaves_nothing_behind(checkout: Checkout) -> None:
    """The next start works, and only .venv holds packages: the machine's own Python is as
    it was.
    """
    site = Path(subprocess.check_output([PYTHON, "-c", PURELIB], text=True).strip())
    before = sorted(path.name for path in site.iterdir())
    moments = random.Random(7)
    for _ in range(int(os.environ.get("REPRISE_KILLED_STARTS", "4"))):
        shutil.rmtree(checkout.root / ".venv", ignore_errors=True)
        start = subprocess.Popen(
            checkout.command("run"),
            env=checkout.environment(),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            process_group=0,
        )
        time.sleep(moments.uniform(0, 6))
        with suppress(ProcessLookupError):
            os.killpg(start.pid, signal.SIGKILL)
        start.wait()

        again = checkout.run("run")

        assert (again.returncode, again.stdout) == (0, f"{Path.cwd()} ['run']\n"), again.stderr
        assert sorted(path.name for path in checkout.root.glob(".venv*")) == [".venv"]
    assert sorted(path.name for path in site.iterdir()) == before


def test_an_environment_of_another_python_is_replaced(checkout: Checkout) -> None:
    """Where the Python that it was made of is gone, the next start makes it anew."""
    python = checkout.root / ".venv" / "bin" / "python"
    python.unlink()
    python.symlink_to("/usr/bin/python3.1")

    assert checkout.run().returncode == 0


def test_an_environment_belongs_to_one_version_of_python(checkout: Checkout) -> None:
    """It names the program itself, not a link that may mean another version one day."""
    links = [path.readlink() for path in (checkout.root / ".venv/bin").glob("python*")]

    assert Path(PYTHON).resolve() in links


def test_a_damaged_environment_is_no_verdict(checkout: Checkout) -> None:
    """Exit code 1 means that a run was invalid; a start that fails ends with 254."""
    main = checkout.root / "commands" / "cli" / "__main__.py"
    main.write_bytes((SCRIPT.parent / "commands" / "cli" / "__main__.py").read_bytes())
    damaged = checkout.run("run")

    assert damaged.returncode == 254
    assert "delete .venv and start again" in damaged.stderr


@pytest.mark.parametrize(
    ("python", "words"),
    [
        (
            None,
            (
                "needs Python 3.11 or newer (found: none); install it (Debian, Ubuntu: "
                "apt install python3 python3-venv)"
            ),
        ),
        (OLD_PYTHON, "needs Python 3.11 or newer (found: 3.10);"),
        (
            PYTHON_WITHOUT_VENV,
            "Python 3.12 has no venv module; install it (Debian, Ubuntu: apt install python3-venv)",
        ),
    ],
)
def test_missing_python_is_one_line(checkout: Checkout, python: str | None, words: str) -> None:
    """What is missing is said together with the command that installs it."""
    shutil.rmtree(checkout.root / ".venv")
    (checkout.programs / "python3").unlink()
    if python is not None:
        checkout.program("python3", python)
    run = checkout.run()

    assert run.returncode == 254
    assert words in run.stderr.splitlines()[-1]


def test_strict_shell_runs_it(checkout: Checkout, require: Callable[[str, str], str]) -> None:
    """The script needs no feature of bash."""
    shell = require("dash", "is the strictest of the common shells")
    run = subprocess.run(
        checkout.command(shell=shell),
        env=checkout.environment(),
        capture_output=True,
        text=True,
        check=False,
    )

    assert run.returncode == 0
