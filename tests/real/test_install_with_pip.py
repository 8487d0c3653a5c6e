"""The command of docs/install.md that installs with pip, from a repository on this machine."""

import re
import shlex
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("installations")]

ROOT = Path(__file__).parents[2]


def test_pip_installs_the_package_from_a_repository(tmp_path: Path) -> None:
    """Its dependencies are left out, because they take minutes."""
    [typed] = re.findall(r"`(pip install .*?)`", (ROOT / "docs" / "install.md").read_text())
    source = tmp_path / "source"
    shutil.copytree(ROOT, source, ignore=shutil.ignore_patterns(".*", "__pycache__", "store"))
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost"]
    for words in (["init"], ["add", "."], ["commit", "-m", "all"]):
        subprocess.run([*git, *words], cwd=source, check=True, capture_output=True)
    venv.create(tmp_path / "venv")
    pip = [sys.executable, "-m", "pip", "--python", tmp_path / "venv" / "bin" / "python"]
    words = shlex.split(typed.replace("URL", f"file://localhost{source}"))[1:]

    done = subprocess.run([*pip, *words, "--no-deps"], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert (tmp_path / "venv" / "bin" / "reprise").is_file()
