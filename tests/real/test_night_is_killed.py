"""A short night that is killed again and again still comes to its end.

It is started as ``./reprise`` starts it: by the path of a file, which its processes import again.
"""

from __future__ import annotations

import json
import os
import re
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from reprise.commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow]

TIMEOUT_S = 120.0
"""How long anything may take on a busy machine."""

PLAN = """
name = "short"
shrink = "2s"

[[entries]]
name = "seeds"
search = "set"
budget = "2s"
scenario = { seed = 0 }

[[entries]]
name = "processes"
run = "set"
worlds = ["sim", "local"]
budget = "10m"
scenario = { time_limit_s = 5.0, nodes = 3, nemesis = ["none"], seed = 0 }

[[entries]]
name = "made to fail"
run = "{examples}/a1-equal-epoch-replay.toml"
budget = "10m"
scenario = { bug = "B-S1", seed = 0 }
"""
EXAMPLES = Path(__file__).parents[2] / "examples"
MAIN = EXAMPLES.parent / "commands" / "cli" / "__main__.py"


def night(folder: Path) -> subprocess.Popen[bytes]:
    """The command, always the same."""
    plan = folder / "plan.toml"
    plan.write_text(PLAN.replace("{examples}", str(EXAMPLES)), encoding="utf-8")
    return subprocess.Popen(
        [sys.executable, "-P", MAIN, "nightly", str(plan), "--store", "store", "--json"],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(EXAMPLES.parent)},
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    )


def wait_until(happened: Callable[[], bool], what: str) -> None:
    """Poll: a night is killed when it has done something, not at a time."""
    end_s = time.monotonic() + TIMEOUT_S
    while not happened():
        assert time.monotonic() < end_s, f"never happened: {what}"
        select.select([], [], [], 0.02)


@pytest.mark.long("proofs")
def test_a_night_killed_twice_and_interrupted_once_goes_on_where_it_stopped(tmp_path: Path) -> None:
    """Seeds and runs that were done are not done again; the index names the one entry that was made
    to fail.
    """
    steps = tmp_path / "store" / "nights" / "short"

    def seeds() -> int:
        return sum(path.read_bytes().count(b"\n") for path in steps.glob("*/steps/0/seeds-*"))

    for happened, what, number in (
        (lambda: seeds() > 0, "a seed", signal.SIGKILL),
        (lambda: any(steps.glob("*/steps/1/run-0.json")), "a simulated run", signal.SIGKILL),
        (
            lambda: any((tmp_path / "store").glob("set/*/nodes/n3/trace.jsonl")),
            "nodes",
            signal.SIGTERM,
        ),
    ):
        with night(tmp_path) as killed:
            try:
                wait_until(happened, what)
            finally:
                killed.send_signal(number)
            assert killed.wait(TIMEOUT_S) == (
                -signal.SIGKILL if number == signal.SIGKILL else Exit.INTERRUPTED
            )
    with night(tmp_path) as last:
        output, _ = last.communicate(timeout=TIMEOUT_S)

    results = json.loads(output.splitlines()[-1])
    assert last.returncode == Exit.INVALID
    assert results["ended"]
    assert results["counts"] == {"failed": 1, "passed": 2}
    assert results["entries"][0]["name"] == "made to fail"
    [folder] = steps.iterdir()
    assert {path.name for path in folder.glob("steps/1/run-*")} == {"run-0.json", "run-1.json"}
    page = (folder / "index.html").read_text(encoding="utf-8")
    links = [part.partition('"')[0] for part in page.split('href="')[1:]]
    reports = [folder / link for link in links if link.endswith("report.html")]
    assert len(reports) == 4 + len(results["causes"])
    assert all(report.resolve().exists() for report in reports)
    failure = page.partition("<article")[2].partition("</article>")[0]
    program = re.escape(str(EXAMPLES.parent / "reprise"))  # the night's folder has no ./reprise
    assert re.search(rf"<code>{program} replay \S+/shrunk</code>", failure)
    assert re.search(r'class="timeline[ "]', failure)
    for name in ("shrunk/test_shrunk.py", "shrunk/shrink.html"):
        [link] = [link for link in links if link.endswith(name)]
        assert link in failure
        assert (folder / link).resolve().exists()
