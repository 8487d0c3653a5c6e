"""Runs the commands of README and docs that no other test runs, block by block, in a new project.

Searches get a count of seeds, so their verdict does not depend on a budget. A command must end with
its one exit code, print no traceback, and print what the page shows below it.
`tests/support/page_commands.py` finds the commands and has their exit codes.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from page_commands import (
    PAGES,
    PROOF,
    ROOT,
    TRACEBACK,
    Command,
    examples_of,
    exit_code_of,
    files_of,
    runner_of,
)

from tests.conftest import NEEDS
from tests.real.test_tutorial import is_printed

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("pages")]

REPRISE = [sys.executable, "-P", str(ROOT / "commands" / "cli" / "__main__.py")]
PYTEST = [sys.executable, "-m", "pytest", "-p", "reprise"]
HISTORIES = {
    "history.edn": "elle/write-skew.edn",
    "a.edn": "elle/in-order.edn",
    "b.edn": "elle/g1c.edn",
    "registers.edn": "jepsen/independent-records.edn",
}
IN_TOML = """\
[system]
command = ["redis-server", "--port", "{port}", "--protected-mode", "no", "--appendonly", "yes"]
protocol = "redis"
faults = ["kill", "pause"]  # it does not sync each write
"""
POWER_LOSS = """\
workload = "set"
system = "./mydb.py"
world = "sim"
concurrency = 1
rate = 10.0
time_limit_s = 1.0

[[faults]]
f = "power"
targets = ["n1"]
when = { kind = "after", f = "add", type = "ok", nth = 3 }
"""
EXAMPLES = [
    pytest.param(page, commands, id=f"{page.stem}: {commands[0].text[:60]}")
    for page in PAGES
    for example in examples_of(page)
    if (commands := [command for command in example if runner_of(page, command) == PROOF])
]


def run(folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run a program; its `stdout` is all that it printed."""
    return subprocess.run(
        words,
        cwd=folder,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        env={**os.environ, "REPRISE_CALLED_AS": "./reprise"},
    )


def replace(file: Path, pattern: str, new: str) -> None:
    """Change a file."""
    file.write_text(re.sub(pattern, new, file.read_text()))


def make_project(folder: Path, page: Path, typed: str) -> None:
    """Write the files that commands may name, but for those that `typed` writes itself."""
    if "new examples" not in typed:
        shutil.copytree(ROOT / "examples", folder / "examples")
    (folder / "benchmarks").symlink_to(ROOT / "benchmarks")
    for name, history in HISTORIES.items():
        shutil.copy(ROOT / "tests" / "corpora" / "histories" / history, folder / name)
    (folder / "mydb.toml").write_text(IN_TOML)
    (folder / "db").write_text(f'#!/bin/sh\npython3 {folder}/examples/crash_states/db.py "$@"\n')
    (folder / "db").chmod(0o755)
    if "new system mydb" not in typed:
        assert run(folder, *REPRISE, "new", "system", "mydb").returncode == 0
    for name, text in files_of(page).items():
        if f"new plan {Path(name).stem}" not in typed:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)


@pytest.fixture(scope="session")
def failure(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A run and its shrunk one: mydb without its fsync loses writes in simulation."""
    folder = tmp_path_factory.mktemp("failure")
    assert run(folder, *REPRISE, "new", "system", "mydb").returncode == 0
    replace(folder / "mydb_server.py", r"os\.fsync\(.*\)", "pass")
    (folder / "loss.toml").write_text(POWER_LOSS)
    failed = run(folder, *REPRISE, "run", "--scenario", "loss.toml")
    assert failed.returncode == 1, failed.stdout
    stored = (folder / "store" / "latest").resolve()
    shrunk = run(folder, *REPRISE, "shrink", str(stored), "--budget", "1h", "--jobs", "1")
    assert shrunk.returncode == 0, shrunk.stdout
    return stored


def copy_failure(failure: Path, folder: Path) -> None:
    """Give a project the bug, with its run as RUN and ``store/latest``."""
    shutil.copy(failure.parents[2] / "mydb_server.py", folder)
    copy = shutil.copytree(failure, folder / failure.relative_to(failure.parents[2]), symlinks=True)
    for link in ("RUN", "store/latest"):
        (folder / link).symlink_to(copy)


def shortened_search(words: list[str], *, fails: bool) -> list[str]:
    """The arguments of a search that a count of seeds ends, or its first failure."""
    if fails:
        seeds = 100
    elif "registry" in words:
        seeds = 10  # a pass needs a replay, which not every seed has
    else:
        seeds = 1
    if words[1] == "--system" and words[2] in ("etcd", "redis"):
        words = [*words, "set"]  # other workloads meet their known weaknesses by chance
    return [*words, "--seed", "0", "--seeds", str(seeds), "--budget", "1h", "--jobs", "1"]


def shortened(folder: Path, words: list[str], *, fails: bool) -> list[str]:
    """The arguments of `reprise` with less work. The last of two equal options counts."""
    if words[0] == "nightly":
        plan = folder / words[1]
        replace(plan, r"(?m)^(webhook|shrink) .*", "")
        replace(plan, r"\A", 'shrink = "0s"\n')
        replace(plan, r"(?m)^search = true", 'run = "set"')  # a search would use its whole budget
    elif words[0] == "search":
        return shortened_search(words, fails=fails)
    elif words[0] == "shrink":
        return [*words, "--jobs", "1"]
    elif words[0] == "run" and not fails and not {"--system", "--scenario", "--seed"} & {*words}:
        return [*words, "--seed", "1"]  # in place of a hundred
    elif words[0] == "run" and not fails and "redis" in words:
        return [*words, "--no-zeros"]  # by chance they would keep Redis from starting
    elif words[0] == "explore" and "--system" in words and not {"--at", "--crashes"} & {*words}:
        return [*words, "--crashes", "2"]
    elif words[:2] == ["bugs", "score"]:
        return [*words, "--jobs", "1", *([] if "--only" in words else ["--only", "K-1"])]
    return words


def carry_out(folder: Path, command: Command, exit_code: int) -> None:
    """Run a command, and compare its exit code and its output."""
    program, *words = shlex.split(command.text)
    shown = command.shown
    if program.endswith("reprise"):
        cut = shortened(folder, words, fails=exit_code == 1)
        done = run(folder, *REPRISE, *cut)
        if cut != words or re.search("mydb|RUN|store/latest", command.text):
            shown = []  # the page shows a longer run, or another program
        elif words[0] == "run":  # its numbers differ in real time
            shown = [f"{line.split()[0]} ..." for line in shown if re.match(r"[A-Z]{5,} ", line)]
    elif program.endswith("pytest"):
        done = run(folder, *PYTEST, *words)
    else:
        done = run(folder, program, *words)
    said = f"{command.text}\n{done.stdout}"

    assert done.returncode == exit_code, said
    assert TRACEBACK not in done.stdout, said
    assert [line for line in shown if not is_printed(line, done.stdout)] == [], said


@pytest.mark.parametrize(("page", "commands"), EXAMPLES)
def test_the_commands_of_a_page_work(
    page: Path,
    commands: list[Command],
    tmp_path: Path,
    request: pytest.FixtureRequest,
    require: Callable[[str, str], str],
) -> None:
    """Those of one block run one after the other."""
    typed = "\n".join(command.text for command in commands)
    named = {*re.findall(r"\w+", typed), "namespaces", "fuse", "redis"}
    for need in sorted(named & {*NEEDS}):
        require(need, "is used by the command")
    make_project(tmp_path, page, typed)
    if re.search(r"\bRUN\b", typed) or "store/latest" in typed.partition("reprise run ")[0]:
        copy_failure(request.getfixturevalue("failure"), tmp_path)

    for command in commands:
        carry_out(tmp_path, command, exit_code_of(page, command))
