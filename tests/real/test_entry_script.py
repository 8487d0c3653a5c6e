"""The entry script makes its environment once, from anywhere, also when several start at the same
moment.

Tried on a small checkout with a small command line and an installer that only writes down what it
was asked for.
"""

from __future__ import annotations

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

pytestmark = [pytest.mark.real, pytest.mark.slow]

SCRIPT = Path(__file__).parents[2] / "reprise"

UV = f"""#!/bin/sh
echo "$@" >>"$INSTALLER_LOG"
pwd >"$INSTALLER_LOG.folder"
[ -z "${{INSTALLER_FAILS-}}" ] || {{ echo "$INSTALLER_FAILS" >&2; exit 7; }}
[ "$1" != pip ] || sleep "${{INSTALLER_SLEEPS-0}}"
if [ "$1" = venv ]; then
    for folder in "$@"; do :; done
    {sys.executable} -m venv --without-pip "$folder"
fi
"""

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
        self.log = folder / "installer.log"
        cli = self.root / "commands" / "cli"
        cli.mkdir(parents=True)
        (cli / "__main__.py").write_text("import os, sys\nprint(os.getcwd(), sys.argv[1:])\n")
        (cli.parent / "__init__.py").touch()
        (cli / "__init__.py").touch()
        shutil.copy(SCRIPT.parent / "commands" / "cli" / "environment.py", cli)
        for file in (
            "harness/fetching.py",
            "harness/errors.py",
            "cluster/systems/missing_library.py",
        ):
            (self.root / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(SCRIPT.parent / file, self.root / file)
        shutil.copy(SCRIPT, self.root / "reprise")
        for lock in ("requirements.lock", "requirements-dev.lock"):
            (self.root / lock).write_text(f"# {lock}\n{lock.removesuffix('.lock')}==1\n")
        self.programs.mkdir()
        for name in ("readlink", "cmp", "sleep"):
            (self.programs / name).symlink_to(shutil.which(name) or "/bin/false")
        (self.programs / "python3").symlink_to(PYTHON)
        self.program("uv", UV)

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
        bare = {"PIP_CONFIG_FILE": os.devnull, "UV_CONFIG_FILE": os.devnull}
        return {"PATH": str(self.programs), "INSTALLER_LOG": str(self.log), **bare, **more}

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
        """What the installer was asked for, so far."""
        return self.log.read_text().splitlines() if self.log.exists() else []


def write_wheel(folder: Path, name: str, version: int, needs: str = "") -> None:
    """Write a package whose module `name` has its `VERSION`."""
    about = f"{name}-{version}.dist-info"
    metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr(f"{name}.py", f"VERSION = {version}")
        wheel.writestr(f"{about}/METADATA", metadata + (needs and f"Requires-Dist: {needs}\n"))
        wheel.writestr(f"{about}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true")
        wheel.writestr(f"{about}/RECORD", f"{name}.py,,\n{about}/METADATA,,\n{about}/WHEEL,,\n")


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    """A fresh one."""
    return Checkout(tmp_path)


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


def test_first_start_installs_and_the_next_does_not(checkout: Checkout) -> None:
    """The environment is made once; arguments arrive as they were given."""
    first = checkout.run("run", "a b")
    asked = checkout.installed()
    second = checkout.run("run", "a b")

    assert (first.returncode, second.returncode) == (0, 0)
    assert first.stdout == second.stdout == f"{Path.cwd()} ['run', 'a b']\n"
    assert second.stderr == ""
    assert [line.split()[0] for line in asked] == ["venv", "pip"]
    assert checkout.installed() == asked


def test_changed_lock_installs_again(checkout: Checkout) -> None:
    """A new lock is installed, with the development tools where they were before."""
    checkout.run()
    (checkout.root / "requirements.lock").write_text("click==9\n")
    checkout.run()
    checkout.run("test")
    for lock in ("requirements.lock", "requirements-dev.lock"):
        (checkout.root / lock).write_text("click==10\n")
    checkout.run()
    wanted = [line.split()[-1] for line in checkout.installed()[2:]]

    assert wanted == ["click==9", "requirements-dev==1", "click==10"]
    assert (checkout.root / ".venv/made-from-requirements-dev.lock").read_text() == "click==10\n"


def test_tests_have_tools_of_their_own(checkout: Checkout) -> None:
    """`reprise test` installs the development lock, other commands never do."""
    checkout.run("--version")
    checkout.run("test")

    first, second = checkout.installed()[1:]
    assert first.endswith("/requirements.lock")
    assert second.endswith(" requirements-dev==1")


def test_help_installs_nothing_more(checkout: Checkout) -> None:
    """Not even that of the commands which add to the environment."""
    checkout.run("--version")
    asked = checkout.installed()

    assert [checkout.run(name, "--help").returncode for name in ("test", "fetch")] == [0, 0]
    assert checkout.installed() == asked


@pytest.mark.long("installations")
def test_an_environment_is_added_to_and_its_copies_stay_as_they_are(checkout: Checkout) -> None:
    """A library of the user survives, and no file that a copy shares by a hard link is
    written to.
    """
    checkout.run()
    environment, copy = checkout.root / ".venv", checkout.root.parent / "copy"
    (environment / "library.py").write_text("of the user")
    shutil.copytree(environment, copy, symlinks=True, copy_function=os.link)
    before = {path: path.lstat().st_mtime_ns for path in copy.rglob("*")}

    assert checkout.run("fetch").returncode == 0
    assert [line.split()[0] for line in checkout.installed()] == ["venv", "pip", "pip"]
    assert (environment / "library.py").read_text() == "of the user"
    assert {path: path.lstat().st_mtime_ns for path in copy.rglob("*")} == before


@pytest.mark.long("installations")
def test_a_fuller_environment_needs_no_installer(checkout: Checkout) -> None:
    """A lock that has lost lines is satisfied, also without a network."""
    lock = checkout.root / "requirements.lock"
    lock.write_text("click==9\nnumba==1\n")
    checkout.run()
    lock.write_text("click==9 ; python_version < '4'\n")
    again = checkout.run(INSTALLER_FAILS="yes")

    assert (again.returncode, again.stderr) == (0, "")


def test_an_addition_that_fails_leaves_the_environment(checkout: Checkout) -> None:
    """The other commands go on working."""
    checkout.run()

    assert checkout.run("test", INSTALLER_FAILS="yes").returncode == 254
    assert checkout.run("run", INSTALLER_FAILS="yes").returncode == 0
    assert [path.name for path in checkout.root.glob(".venv*")] == [".venv"]


@pytest.mark.long("installations")
def test_without_uv_the_pip_of_python_installs_itself(checkout: Checkout) -> None:
    """Users add their own libraries with it."""
    (checkout.programs / "uv").unlink()
    (checkout.root / "requirements.lock").write_text("# nothing else\n")

    assert checkout.run(PIP_NO_INDEX="1").returncode == 0
    assert (checkout.root / ".venv" / "bin" / "pip").exists()


@pytest.mark.long("installations")
@pytest.mark.parametrize("made_by_uv", [False, True])
def test_a_mirror_that_only_pip_knows_is_used(
    checkout: Checkout, tmp_path: Path, made_by_uv: bool
) -> None:
    """It is at the first start, from pip's file, and for an addition, from pip's variable."""
    (tmp_path / "mirror" / "mine").mkdir(parents=True)
    (tmp_path / "mirror/mine/index.html").write_text('<a href="mine-1-py3-none-any.whl">1</a>')
    write_wheel(tmp_path / "mirror/mine", "mine", 1)
    mirror = (tmp_path / "mirror").as_uri()
    (tmp_path / "pip.conf").write_text(f"[global]\nindex-url = {mirror}\n")
    setting = {"PIP_CONFIG_FILE": str(tmp_path / "pip.conf")}
    if made_by_uv:
        setting = {"PIP_INDEX_URL": mirror}
        checkout.run(**setting, UV_DEFAULT_INDEX=mirror)
    (checkout.root / "requirements.lock").write_text("mine==1\n")

    assert checkout.run(**setting).returncode == 0
    assert any(checkout.root.glob(".venv/lib/*/site-packages/mine.py"))
    assert len(checkout.installed()) == (2 if made_by_uv else 0)


INSTALLS_FLASK = f"""case "$*" in *" flask"*)
    cd "${{5%/bin/python}}"/lib/*/site-packages
    {shutil.which("mkdir")} flask flask-1.dist-info
    echo "print('loaded')" >flask/__init__.py
    : >flask/__main__.py
esac
"""
FETCHING = "reprise: fetching flask for a test (once)\n"


def needing(library: str) -> tuple[str, str]:
    """The arguments of a Python that asks for `library` as our own code does, and imports it."""
    asking = f"require('{library}', extra='all', purpose='a test')"
    return "-c", f"from reprise.harness.fetching import require; {asking}; import {library}"


@pytest.fixture
def light(checkout: Checkout) -> Checkout:
    """A checkout after its first start, whose installer has flask."""
    (checkout.root / "requirements-dev.lock").write_text("flask==1\nhttpx==1\n")
    checkout.program("uv", UV + INSTALLS_FLASK)
    checkout.run()
    return checkout


def test_a_library_is_fetched_once_before_the_work_that_needs_it(light: Checkout) -> None:
    """A folder of its name is not taken for it."""
    (light.root.parent / "flask").mkdir()

    first, second = light.python(*needing("flask")), light.python(*needing("flask"))

    assert (first.stdout, first.stderr) == ("loaded\n", FETCHING)
    assert (second.stdout, second.stderr) == ("loaded\n", "")


def test_an_import_of_the_user_fetches_nothing(light: Checkout) -> None:
    """It gives Python's ordinary error."""
    asked = light.installed()

    errors = light.python("-c", "import flask").stderr

    assert errors.endswith("ModuleNotFoundError: No module named 'flask'\n")
    assert light.installed() == asked


def test_a_fetch_that_fails_quotes_the_installer(light: Checkout) -> None:
    """It does not blame the network."""
    errors = light.python(*needing("flask"), INSTALLER_FAILS="error: no\n  space").stderr

    assert errors.endswith("UserMistake: could not install flask: error: no space\n")


def test_one_switch_forbids_all_fetching(checkout: Checkout) -> None:
    """That is the first start, the tools of the tests and a heavy library."""
    switch = {"REPRISE_NO_FETCH": "1"}
    refused = [checkout.run(**switch)]
    assert checkout.installed() == []
    checkout.run()
    asked = checkout.installed()

    refused += [checkout.run("test", **switch), checkout.python(*needing("flask"), **switch)]

    assert all("REPRISE_NO_FETCH forbids" in run.stderr.splitlines()[-1] for run in refused)
    assert checkout.run(**switch).returncode == 0
    assert checkout.installed() == asked


def test_uv_runs_outside_any_project(checkout: Checkout) -> None:
    """It would obey the settings of the user's project."""
    checkout.run()

    assert Path(f"{checkout.log}.folder").read_text() == "/\n"


def test_an_import_hook_of_an_earlier_release_is_removed_even_offline(light: Checkout) -> None:
    """That happens before the installer runs, which the hook would break."""
    (packages,) = light.root.glob(".venv/lib/*/site-packages")
    path_only = (packages / "reprise.pth").read_text()
    (packages / "reprise.pth").write_text(f"{path_only}import sys; sys.hooked = True\n")
    (packages / "reprise_libraries.py").symlink_to("gone")
    (light.root / "requirements.lock").write_text("httpx==1\n")

    assert light.run(INSTALLER_FAILS="offline").returncode == 254
    assert (packages / "reprise.pth").read_text() == path_only
    assert not (packages / "reprise_libraries.py").is_symlink()


def test_what_the_user_installs_during_a_fetch_stays(light: Checkout) -> None:
    """The fetch works on a copy of the environment, so it begins again."""
    (packages,) = light.root.glob(".venv/lib/*/site-packages")
    light.program("uv", f"{UV}{INSTALLS_FLASK}: >'{packages}/of_the_user.py'\n")

    assert light.python(*needing("flask")).stdout == "loaded\n"
    assert (packages / "of_the_user.py").exists()


@pytest.mark.long("installations", gate=["small-1*"])
@pytest.mark.parametrize(
    ("needs", "version", "notice"),
    [("small", 1, ""), ("small>=2", 2, "reprise: had to change small from 1 to 2 in .venv\n")],
)
def test_a_version_that_the_user_chose_stays_or_its_change_is_named(
    checkout: Checkout, tmp_path: Path, needs: str, version: int, notice: str
) -> None:
    """The real pip installs. The new library gets its locked version, not the newest."""
    for package in (("small", 1), ("small", 2), ("heavy", 1, needs), ("heavy", 2)):
        write_wheel(tmp_path, *package)
    index = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path)}
    (checkout.programs / "uv").unlink()
    (checkout.root / "requirements.lock").write_text("small==2\n")
    (checkout.root / "requirements-dev.lock").write_text("heavy==1\nsmall==2\n")
    checkout.run(**index)
    checkout.python("-m", "pip", "install", "small==1", **index)

    fetched = checkout.python(*needing("heavy"), **index)

    versions = checkout.python("-c", "import heavy, small; print(heavy.VERSION, small.VERSION)")
    assert fetched.stderr == f"reprise: fetching heavy for a test (once)\n{notice}"
    assert versions.stdout == f"1 {version}\n"


def test_python_loads_no_file_of_ours_at_its_start(light: Checkout) -> None:
    """Each would change the stored runs of simulated nodes."""
    modules = light.python("-c", "import sys; print(*sys.modules)").stdout

    assert "builtins" in modules
    assert "reprise" not in modules


@pytest.mark.long("installations")
@pytest.mark.parametrize(("forbidden", "compiled"), [("", False), ("1", True)])
def test_a_fetched_library_is_compiled_where_python_may_not_keep_bytecode(
    light: Checkout, forbidden: str, compiled: bool
) -> None:
    """Each process would compile it again. Elsewhere only what is imported is compiled."""
    assert light.python(*needing("flask"), PYTHONDONTWRITEBYTECODE=forbidden).returncode == 0
    assert any(light.root.glob(".venv/**/flask/*/__main__.*.pyc")) == compiled


@pytest.mark.long("installations")
def test_a_fetched_library_follows_the_lock(light: Checkout) -> None:
    """One that was never fetched stays away."""
    light.python(*needing("flask"))
    (light.root / "requirements-dev.lock").write_text("flask==2\nhttpx==2\n")

    assert light.run().returncode == 0
    assert light.installed()[-1].endswith("constraints.txt flask==2")


def test_a_first_start_without_a_network_says_so_in_one_line(checkout: Checkout) -> None:
    """The real pip finds no index."""
    (checkout.programs / "uv").unlink()

    run = checkout.run(PIP_NO_INDEX="1")

    _, refusal = run.stderr.splitlines()
    assert run.returncode == 254
    assert refusal.endswith("No matching distribution found for requirements==1")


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


def test_moved_checkout_takes_its_environment_along(checkout: Checkout, tmp_path: Path) -> None:
    """What was installed in one place works in another."""
    checkout.run()
    checkout.root.rename(tmp_path / "moved")
    checkout.root = tmp_path / "moved"

    assert checkout.run().returncode == 0


def test_concurrent_first_starts_install_once(checkout: Checkout) -> None:
    """Later starts wait for the first and install nothing."""
    running = [
        subprocess.Popen(
            checkout.command(str(number)),
            env=checkout.environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        for number in range(4)
    ]
    outputs = [process.communicate()[0] for process in running]

    assert [process.returncode for process in running] == [0, 0, 0, 0]
    assert [f"['{number}']" in output for number, output in enumerate(outputs)] == [True] * 4
    assert [line.split()[0] for line in checkout.installed()] == ["venv", "pip"]


@pytest.mark.long("installations")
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
            env=checkout.environment(INSTALLER_SLEEPS="0.1"),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            process_group=0,
        )
        time.sleep(moments.uniform(0, 1))
        with suppress(ProcessLookupError):
            os.killpg(start.pid, signal.SIGKILL)
        start.wait()

        again = checkout.run("run")

        assert (again.returncode, again.stdout) == (0, f"{Path.cwd()} ['run']\n"), again.stderr
        assert sorted(path.name for path in checkout.root.glob(".venv*")) == [".venv"]
    assert sorted(path.name for path in site.iterdir()) == before


def test_an_environment_of_another_python_is_replaced(checkout: Checkout) -> None:
    """Where the Python that it was made of is gone, the next start makes it anew."""
    checkout.run()
    python = checkout.root / ".venv" / "bin" / "python"
    python.unlink()
    python.symlink_to("/usr/bin/python3.1")

    assert checkout.run().returncode == 0


def test_an_environment_belongs_to_one_version_of_python(checkout: Checkout) -> None:
    """It names the program itself, not a link that may mean another version one day."""
    checkout.run()

    links = [path.readlink() for path in (checkout.root / ".venv/bin").glob("python*")]

    assert Path(PYTHON).resolve() in links


def test_a_damaged_environment_is_no_verdict(checkout: Checkout) -> None:
    """Exit code 1 means that a run was invalid; a start that fails ends with 254."""
    checkout.run()
    main = checkout.root / "commands" / "cli" / "__main__.py"
    main.write_bytes((SCRIPT.parent / "commands" / "cli" / "__main__.py").read_bytes())
    damaged = checkout.run("run")

    assert damaged.returncode == 254
    assert "delete .venv and start again" in damaged.stderr


def test_failed_installation_is_reported_and_tried_again(checkout: Checkout) -> None:
    """Nothing half made is taken for an environment, and the exit code is no verdict."""
    failed = checkout.run(INSTALLER_FAILS="yes")

    assert failed.returncode == 254
    assert failed.stderr.endswith("\nreprise: could not install requirements.lock: yes\n")
    assert list(checkout.root.glob(".venv*")) == []
    assert checkout.run().returncode == 0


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
    """Without uv, what is missing is said together with the command that installs it."""
    (checkout.programs / "uv").unlink()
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
