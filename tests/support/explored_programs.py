"""Runs ``explore --run`` as a user would."""

import json
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
LONG = "300h"
"""A budget that no test reaches, however busy the machine is."""


def command(*words, folder):
    return subprocess.run(
        [sys.executable, "-P", ROOT / "commands/cli/__main__.py", *map(str, words)],
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
    )


def explored(folder, run, check, *more):
    """The result of exploring two commands, with the exit code."""
    words = ["--run", run, "--check", check, "--budget", LONG, "--json", "--quiet", *more]
    done = command("explore", *words, folder=folder)
    assert done.stdout, done.stderr
    return {**json.loads(done.stdout), "code": done.returncode}
