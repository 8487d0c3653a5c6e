"""docs/test-your-database.md: its files are written and its commands run, chapter by chapter."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from page_commands import TRACEBACK, exit_code_shown

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
TUTORIAL = (ROOT / "docs" / "test-your-database.md").read_text()
CHAPTERS = re.split(r"^## ", TUTORIAL, flags=re.MULTILINE)[1:]
BLOCK = re.compile(r"^```(\w+) ?(.*?)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMAND = [sys.executable, "-P", str(ROOT / "commands" / "cli" / "__main__.py")]


def run(folder: Path, words: list[str], exit_code: int = 0) -> str:
    """Everything that a command prints. It must end with `exit_code`, and without a traceback."""
    done = subprocess.run(
        words,
        cwd=folder,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
        env={**os.environ, "PYTHONPATH": f"{ROOT}/src"},
    )
    assert done.returncode == exit_code, done.stdout
    assert TRACEBACK not in done.stdout
    return done.stdout


def write(folder: Path, where: str, text: str) -> None:
    """Carry out a block: a new file, or a change that its heading describes."""
    name, _, change = where.partition(" ")
    path = folder / name
    if not change:
        path.write_text(text)
        return
    before = path.read_text()
    if change == "replace":
        anchor = text.splitlines(keepends=True)[0]
        after = before.replace(anchor, text, 1)
    else:
        anchor = f"    {change.removeprefix('insert before ')}"
        after = before.replace(anchor, text + anchor, 1)
    assert after != before, f"{name} has no line {anchor!r}"
    path.write_text(after)


def is_printed(line: str, output: str) -> bool:
    """Whether `output` has this whole line, in which ``...`` stands for any text."""
    pattern = ".*".join(map(re.escape, line.split("...")))
    return bool(re.search(f"^{pattern}$", output, re.MULTILINE))


def carry_out(folder: Path, chapter: str, *, runs: bool) -> None:
    """Follow a chapter; without `runs`, only what later chapters need."""
    for kind, where, text in BLOCK.findall(chapter):
        if kind != "console":
            write(folder, where, text)
            continue
        for step in re.split(r"^\$ ", text, flags=re.MULTILINE)[1:]:
            command, *expected = step.splitlines()
            words = shlex.split(command)
            if runs or words[1] == "new":
                output = run(folder, [*COMMAND, *words[1:]], exit_code_shown(expected))
                assert [line for line in expected if not is_printed(line, output)] == [], output


@pytest.mark.long("pages")
@pytest.mark.parametrize(
    "number", range(len(CHAPTERS)), ids=[chapter.partition("\n")[0] for chapter in CHAPTERS]
)
def test_each_chapter_of_the_tutorial_does_what_it_says(
    number: int, tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """The commands print the lines that stand below them."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    for chapter in CHAPTERS[:number]:
        carry_out(tmp_path, chapter, runs=False)
    carry_out(tmp_path, CHAPTERS[number], runs=True)

    for program in re.findall(r"^```python (test_\w+\.py)$", CHAPTERS[number], re.MULTILINE):
        words = [sys.executable, "-m", "pytest", "-p", "reprise", program]
        assert " 1 passed in " in run(tmp_path, words)
