"""The commands of docs/work-on-the-cluster.md lead from a planted commit to a night that says
"fixed".
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import page_commands
import pytest
from checkout_copy import copy_source

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("pages")]

ROOT = Path(__file__).parents[2]
GUIDE = ROOT / "docs" / "work-on-the-cluster.md"
AUTHOR = {"NAME": "team", "EMAIL": "team@localhost"}


def test_the_guide_goes_from_the_planted_commit_to_its_fix(tmp_path):
    """Only the script is another: it starts this Python, and installs nothing."""
    source = copy_source(tmp_path)
    shutil.copy(ROOT / ".gitignore", tmp_path)
    (tmp_path / "reprise").write_text(
        f'#!/bin/sh\nexec "{sys.executable}" -m reprise.commands.cli "$@"\n'
    )
    (tmp_path / "reprise").chmod(0o755)
    (tmp_path / "cluster.toml").write_text(page_commands.files_of(GUIDE)["cluster.toml"])
    people = {f"GIT_{who}_{key}": AUTHOR[key] for who in ("AUTHOR", "COMMITTER") for key in AUTHOR}

    def shell(command):
        return subprocess.run(
            ["sh", "-c", command],
            cwd=tmp_path,
            env={**os.environ, **people, "PYTHONPATH": str(source)},
            input="quit\n",
            capture_output=True,
            text=True,
            check=False,
        )

    assert shell("git init -q && git add -A && git commit -qm Start").returncode == 0
    blocks = re.findall(r"(?ms)^```(\S*)[^\n]*\n(.*?)^```$", GUIDE.read_text())
    nights, printed, run = [], {}, ""
    for command in (line for kind, block in blocks if not kind for line in block.splitlines()):
        done = shell(command.replace("RUN", run))
        assert page_commands.TRACEBACK not in done.stdout + done.stderr, command
        printed[command] = done.stdout
        if " nightly " in command:
            memory = json.loads((tmp_path / "store/memory/cluster/causes.json").read_text())
            nights.append((done.returncode, {cause["state"] for cause in memory["causes"]}))
            page = (max(tmp_path.glob("store/nights/cluster/2*")) / "index.html").read_text()
            run = next(iter(re.findall(r"reprise replay (\S+/shrunk)", page)), run)
        else:
            assert done.returncode == 0, (command, done.stdout, done.stderr)

    assert nights == [(0, set()), (1, {"new"}), (0, {"fixed"})]
    assert "identical" in printed["./reprise replay RUN"]
    assert "(Pdb)" in printed["./reprise replay RUN --debug"]
    assert "Simplify the recovery" in printed["./reprise bisect RUN --good HEAD~2"]
