"""From a failure to its fix, for two users without root: A has the night, and B mends the bug.

The users are real, so B cannot read A's home. Each command runs in a mount namespace in which the
folders above Python and the checkout can be passed.
"""

from __future__ import annotations

import os
import shlex
import shutil
import stat
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from lossy_project import add_print, mend, write_project

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
NIGHT = """
name = "night"
shrink = "1m"

[[entries]]
name = "power losses"
run = "set"
worlds = ["sim"]
budget = "5m"

[entries.scenario]
system = "./chaos/lossy.py"
nemesis = ["power"]
time_limit_s = 2.0
rate = 10.0
concurrency = 1
seed = 1
"""


def _ways() -> str:
    """A script that replaces each closed folder by one that leads only to what the users need."""
    needed = {Path(path).resolve() for path in (sys.base_prefix, sys.prefix, ROOT)}
    closed = {
        folder
        for path in needed
        for folder in path.parents
        if not folder.stat().st_mode & stat.S_IXOTH
    }
    behind = sorted(path for path in needed if not closed.isdisjoint(path.parents))
    places = [(3 + number, shlex.quote(str(path))) for number, path in enumerate(behind)]
    outermost = [folder for folder in closed if closed.isdisjoint(folder.parents)]
    return "\n".join(
        [
            *(f"exec {descriptor}< {path}" for descriptor, path in places),
            *(f"mount -t tmpfs -o mode=755 way {shlex.quote(str(path))}" for path in outermost),
            *(
                f"mkdir -p {path}; mount -c --bind /proc/self/fd/{descriptor} {path}"
                for descriptor, path in places
            ),
            'exec "$@"',
        ]
    )


class User:
    """A user without root, whose home only that user can read."""

    def __init__(self, home: Path, number: int) -> None:
        self.home, self._number, self.project = home, number, home / "project"
        home.mkdir(mode=0o700)

    def run(self, *words: object, folder: Path | None = None) -> tuple[int, str]:
        """The exit code and the output of a command of Python; all files at home are the user's."""
        subprocess.run(["chown", "-R", f"{self._number}:{self._number}", self.home], check=True)
        ids = [f"--reuid={self._number}", f"--regid={self._number}", "--clear-groups"]
        done = subprocess.run(
            [
                *("unshare", "--mount", "sh", "-ec", _ways(), "sh", "setpriv", *ids),
                *(sys.executable, "-P", *map(str, words)),
            ],
            cwd=folder or self.project,
            env={"PATH": os.defpath, "HOME": str(self.home), "PYTHONPATH": f"{ROOT}/src"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout

    def reprise(self, *words: object, folder: Path | None = None) -> tuple[int, str]:
        return self.run(ROOT / "commands/cli/__main__.py", *words, "--quiet", folder=folder)

    def pytest(self, test: Path) -> tuple[int, str]:
        return self.run(
            "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={self.home}/tmp", test
        )


@pytest.fixture
def users(require) -> Iterator[tuple[User, User]]:
    require("namespaces", "lets the test be other users")
    with tempfile.TemporaryDirectory(prefix="reprise-users-") as homes:
        Path(homes).chmod(0o755)
        yield User(Path(homes, "a"), 61001), User(Path(homes, "user b"), 61002)


@pytest.mark.long("proofs")
def test_a_colleague_replays_reads_and_mends_the_failure_of_a_night(users) -> None:
    """B's test goes from red to green, while A's program still has the bug."""
    a, b = users
    write_project(a.project)
    (a.project / "night.toml").write_text(NIGHT)
    code, output = a.reprise("nightly", "night.toml")
    assert code == 1, output
    [published] = a.project.glob("store/nights/night/*/runs/*/*")
    run = shutil.copytree(published, b.home / "downloads/run")
    assert not [*run.rglob("notes.txt")]

    code, output = b.reprise("replay", run, folder=b.home)
    assert code == 0, output
    assert "INVALID  set on lossy" in output
    assert "identical" in output
    assert f"{run}/project/chaos/lossy.py (the copy that the run has kept)" in output

    write_project(b.project)
    add_print(b.project)
    code, output = b.reprise("replay", run, "--system", "chaos/lossy.py")
    assert code == 0, output
    assert "changed:   src/storage/log.py" in output
    assert "adding 200000" in (run / "replayed/nodes/n1/node.log").read_text()

    test = Path(shutil.copy(run / "shrunk/test_shrunk.py", b.project / "chaos"))
    assert str(a.home) not in test.read_text()
    code, output = b.pytest(test)
    assert (code, "1 failed" in output, "set: " in output) == (1, True, True), output

    mend(b.project)
    for place in (test, run / "shrunk/test_shrunk.py"):
        code, output = b.pytest(place)
        assert (code, "1 passed" in output) == (0, True), output
    code, output = b.reprise("replay", run, "--system", "chaos/lossy.py", "--times", 4)
    assert code == 2, output
    assert "failed in 0 of 4 runs; the old program failed in" in output

    code, output = a.pytest(published / "shrunk/test_shrunk.py")
    assert (code, "1 failed" in output) == (1, True), output
