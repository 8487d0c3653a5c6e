"""The command of docs/install.md that installs with pip, from a repository on this machine."""

import json
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import pytest

from reprise.harness.version import VERSION

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("installations")]

ROOT = Path(__file__).parents[2]


def test_pip_installs_the_package_from_a_repository(tmp_path: Path) -> None:
    """Its dependencies are left out, because they take minutes. It passes the main job outside
    the checkout, and knows its commit.
    """
    [typed] = re.findall(r"`(pip install .*?)`", (ROOT / "docs" / "install.md").read_text())
    source = tmp_path / "source"
    shutil.copytree(
        ROOT, source, symlinks=True, ignore=shutil.ignore_patterns(".*", "__pycache__", "store")
    )
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost"]
    for words in (["init"], ["add", "."], ["commit", "-m", "all"]):
        subprocess.run([*git, *words], cwd=source, check=True, capture_output=True)
    venv.create(tmp_path / "venv")
    pip = [sys.executable, "-m", "pip", "--python", tmp_path / "venv" / "bin" / "python"]
    words = shlex.split(typed.replace("URL", f"file://localhost{source}"))[1:]

    done = subprocess.run([*pip, *words, "--no-deps"], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    [site] = tmp_path.glob("venv/lib/*/site-packages")
    (site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    program = tmp_path / "venv" / "bin" / "reprise"
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=source, text=True).strip()
    release = f"{VERSION} (commit {commit[:7]})"
    assert subprocess.check_output([program, "--version"], text=True) == f"reprise {release}\n"
    job = subprocess.check_output([program, "run", "--quiet"], cwd=tmp_path, text=True)
    assert (job.partition(":")[0], job.count("✓")) == ("VALID  registry", 5)
    results = json.loads((tmp_path / "store/latest/results.json").read_text())
    assert (results["release"], results["commit"]["id"]) == (release, commit)
    assert release in (tmp_path / "store/latest/report.html").read_text()
