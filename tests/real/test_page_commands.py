"""Runs the commands of README and docs that no other test runs, block by block, in a new project.

Budgets and numbers of seeds are cut. A command must end with a verdict, not with a mistake, and
print what the page shows below it. `tests/support/page_commands.py` finds the commands.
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
from page_commands import PAGES, PROOF, ROOT, Command, examples_of, files_of, runner_of

from tests.conftest import NEEDS
from tests.real.test_tutorial import is_printed

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("pages")]

BUDGET = "5s"
REPRISE = [sys.executable, "-P", str(ROOT / "commands" / "cli" / "__main__.py")]
PYTEST = [sys.executable, "-m", "pytest", "-p", "reprise_pytest"]
HISTORIES = {
    "history.edn": "elle/write-skew.edn",
    "a.edn": "elle/in-order.edn",
    "b.edn": "elle/g1c.edn",
    "registers.edn": "jepsen/independent-records.edn",
}
MORE_METHODS = """\
    def new_id(self):
        number = (self.read("last id") or 0) + 1
        self.write("last id", number)
        return number

    def txn(self, operations):
        for operation in operations:
            kind, key, element = operation
            found = self.read(f"list {key}") or []
            if kind == "append":
                self.write(f"list {key}", [*found, element])
            else:
                operations = [[kind, key, found] if one is operation else one for one in operations]
        return operations

"""
"""For the client of mydb.py. Neither is atomic, which only changes verdicts."""
IN_TOML = """\
[system]
command = ["redis-server", "--port", "{port}", "--protected-mode", "no", "--appendonly", "yes"]
protocol = "redis"
"""
EXAMPLES = [
    pytest.param(page, commands, id=f"{page.stem}: {commands[0].text[:60]}")
    for page in PAGES
    for example in examples_of(page)
    if (commands := [one for one in example if runner_of(page, one) == PROOF])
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
    for kind, name in (("system", "mydb"), ("workload", "ids")):
        if f"new {kind} {name}" not in typed:
            assert run(folder, *REPRISE, "new", kind, name).returncode == 0
    if (folder / "mydb.py").exists():
        replace(folder / "mydb.py", "(?=    def close)", MORE_METHODS)
    for name, text in files_of(page).items():
        if f"new plan {Path(name).stem}" not in typed:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)


def make_failure(folder: Path, *, shrunk: bool) -> None:
    """Make RUN and ``store/latest``: mydb without its fsync loses writes in simulation."""
    replace(folder / "mydb_server.py", r"os\.fsync\(.*\)", "pass")
    options = "--system ./mydb.py --world sim --nemesis power --time-limit 3 --rate 10"
    failed = run(folder, *REPRISE, "run", "set", *options.split())
    assert failed.returncode == 1, failed.stdout
    (folder / "RUN").symlink_to((folder / "store" / "latest").resolve())
    if shrunk:
        small = run(folder, *REPRISE, "shrink", "RUN", "--budget", "15s", "--jobs", "1")
        assert small.returncode == 0, small.stdout


def shortened(folder: Path, words: list[str]) -> list[str]:
    """The arguments of `reprise` with less time. The last of two equal options counts."""
    if words[0] == "nightly":
        replace(folder / words[1], r'\b(budget|shrink) = "\w+"', r'\1 = "2s"')
        replace(folder / words[1], r"(?m)^webhook.*", "")
    elif words[0] in ("search", "shrink"):
        return [*words, "--budget", "15s" if words[0] == "shrink" else BUDGET, "--jobs", "1"]
    elif words[0] == "run" and not {"--system", "--scenario", "--seed"} & {*words}:
        return [*words, "--seed", "1"]  # in place of a hundred
    elif words[0] == "explore" and "--system" in words:
        return [*words, "--budget", BUDGET]
    elif words[:2] == ["bugs", "score"]:
        return [*words, "--jobs", "1", *([] if "--only" in words else ["--only", "K-1"])]
    return words


def carry_out(folder: Path, command: Command) -> None:
    """Run a command, and compare its exit code and its output."""
    program, *words = shlex.split(command.text)
    shown = command.shown
    if program.endswith("reprise"):
        cut = shortened(folder, words)
        done, allowed = run(folder, *REPRISE, *cut), (0, 1, 2)
        if cut != words or re.search("mydb|RUN|store/latest", command.text):
            shown = []  # the page shows a longer run, or another program
        elif words[0] == "run":  # its numbers differ in real time
            shown = [f"{line.split()[0]} ..." for line in shown if re.match(r"[A-Z]{5,} ", line)]
    elif program.endswith("pytest"):
        done, allowed = run(folder, *PYTEST, *words), (0, 1)
    else:
        done, allowed = run(folder, program, *words), (0,)
    said = f"{command.text}\n{done.stdout}"

    assert done.returncode in allowed, said
    assert not done.stdout.startswith("Traceback"), said
    assert [line for line in shown if not is_printed(line, done.stdout)] == [], said


@pytest.mark.parametrize(("page", "commands"), EXAMPLES)
def test_the_commands_of_a_page_work(
    page: Path, commands: list[Command], tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """Those of one block run one after the other."""
    typed = "\n".join(command.text for command in commands)
    named = {*re.findall(r"\w+", typed), "namespaces", "fuse", "redis"}
    for need in sorted(named & {*NEEDS}):
        require(need, "is used by the command")
    make_project(tmp_path, page, typed)
    if re.search(r"\bRUN\b", typed) or "store/latest" in typed.partition("reprise run ")[0]:
        make_failure(tmp_path, shrunk="RUN/shrunk" in typed.partition("reprise shrink")[0])

    for command in commands:
        carry_out(tmp_path, command)
