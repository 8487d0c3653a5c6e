"""The pages of a night lead from the broken guarantee to a mistake in the reference cluster."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.parse import unquote, urlparse

import pytest
from browser import Browser
from checkout_copy import copy_source

pytestmark = [pytest.mark.slow, pytest.mark.real]

PLAN = """
name = "cluster"
shrink = "0s"
bisect = "1h"
[[entries]]
name = "one seed"
run = "registry"
budget = "1h"
scenario = { seed = 1, time_limit_s = 1.5 }
"""
COMMIT = 'commit() { git add -A; git -c user.name=a -c user.email=a@b commit -qm "$1"; }; '
CHANGES = """
    cd cluster/reference
    sed -i 's/bool(entries) or hard_state/bool(entries) and hard_state/' raft/core.py
    commit '<b>Tidy</b> with hunter2hunter2'
    sed -i '1a # This moves the line.' raft/core.py
    sed -i 's/oldest = next(iter(by_client))/oldest, *_ = by_client/' machine/sessions.py
    commit 'Harmless'
"""


def reprise(copy, *words, **more):
    variables = {**os.environ, "PYTHONPATH": f"{copy}/src", "DB_PASSWORD": "hunter2hunter2"}
    variables["XDG_CACHE_HOME"] = str(copy.with_name("cache"))
    command = [sys.executable, "-P", "-m", "reprise.commands.cli", *words]
    return subprocess.run(command, cwd=copy, env=variables, text=True, check=False, **more)


def night(copy, store):
    return reprise(copy, "nightly", "plan.toml", f"--store={store}").returncode


def _check_the_name_after_a_revert(copy, store, name):
    """A replay names the commit of the run, and the debugger gets that in a worktree."""
    revert = "git rev-parse --short=7 HEAD; git checkout -q HEAD~2 cluster; commit Revert"
    had = subprocess.check_output(["sh", "-ec", COMMIT + revert], cwd=copy, text=True).strip()
    words = ("replay", name, f"--store={store}")

    replayed = reprise(copy, *words, capture_output=True)
    debugged = reprise(copy, *words, "--debug", input="quit\n", capture_output=True)

    assert (replayed.returncode, debugged.returncode) == (2, 0), debugged.stderr
    assert f"the run had commit {had}" in replayed.stderr
    assert "upgrade" not in replayed.stderr
    assert re.search(r"^> .*/cache/reprise/worktrees/.*core\.py", debugged.stdout, re.MULTILINE)
    assert re.search(r"^-> .*bool\(entries\) and hard_state", debugged.stdout, re.MULTILINE)


@pytest.mark.long("nights")
def test_a_night_names_the_guarantee_the_commits_and_the_line_that_ran(tmp_path, require):
    """A rule of Raft breaks first. The pages are read in a copy, after the code is gone."""
    copy, store = tmp_path / "copy", tmp_path / "store"
    copy_source(copy)
    (copy / "plan.toml").write_text(PLAN)
    (copy / ".gitignore").write_text("__pycache__\n")
    subprocess.run(["sh", "-ec", f"{COMMIT} git init -q; commit Good"], cwd=copy, check=True)
    assert night(copy, store) == 0
    subprocess.run(["sh", "-ec", COMMIT + CHANGES], cwd=copy, check=True)

    assert night(copy, store) == 1

    folder = shutil.copytree(max(store.glob("nights/cluster/2*")), tmp_path / "artifact")
    cause = json.loads((folder / "results.json").read_text())["causes"][0]
    debugged = reprise(
        copy, "replay", store / cause["run"], "--debug", input="quit\n", stdout=subprocess.PIPE
    )
    assert re.search(r"^-> .*bool\(entries\) and hard_state", debugged.stdout, re.MULTILINE)
    _check_the_name_after_a_revert(copy, store, cause["bug"])
    shutil.rmtree(copy)
    hunks = [hunk for hunk in cause["changes"]["hunks"] if hunk["function"]]
    executed = {Path(hunk["file"]).name: hunk["is_executed"] for hunk in hunks}
    assert executed == {"core.py": True, "sessions.py": False}
    with Browser(require("chromium", "shows the pages")) as browser:
        page = browser.page(folder / "index.html")
        text = page.evaluate("document.body.innerText")
        assert text.index("were not kept safe (in “one seed”)") < text.index("rules of Raft")
        assert "<b>Tidy</b> with" in text
        assert "hunter2" not in text
        assert text.count("bool(entries) and hard_state") == 1, "all else is folded"
        marked = page.evaluate("document.querySelector('.changes .marked').textContent")
        assert "bool(entries) and hard_state" in marked
        link = urlparse(page.evaluate("document.querySelector('.failures a').href"))
        assert Path(unquote(link.path)).is_relative_to(folder)

        page = browser.page(Path(unquote(link.path)))
        anchor = page.evaluate("document.querySelector('.failures a').hash")
        assert page.evaluate(f"document.querySelectorAll('{anchor}, #{link.fragment}').length") == 2
        page.evaluate("document.querySelector('.here .source summary').click()")
        assert "commit" in page.evaluate("document.querySelector('.here .marked').innerText")
