"""What the documents name is there: imports, files, commands and their options."""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from commands.cli.error_handling import COMMANDS

ROOT = Path(__file__).parents[1]
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/*.md")])
TOPS = "cluster|harness|nemesis|workloads|reports|benchmarks|examples|tests|docs"


def found(pattern: str) -> Iterator[tuple[str, re.Match[str]]]:
    """(page, match) of each place in the documents."""
    for page in PAGES:
        for match in re.finditer(pattern, page.read_text(encoding="utf-8"), re.MULTILINE):
            yield page.name, match


def options_of(words: list[str]) -> set[str]:
    """The options of the command that `words` begin with."""
    command: click.Command = importlib.import_module(f"commands.cli.{words[0]}").command
    if isinstance(command, click.Group):
        command = command.commands.get(words[1], command)
    options = {name for one in command.params for name in (*one.opts, *one.secondary_opts)}
    return {*options, "--help"}


def test_imports_in_the_documents_work() -> None:
    """Each `from ... import ...` of our packages finds its names."""
    checked = 0
    for page, match in found(rf"^ *from ((?:{TOPS})[\w.]*) import ([\w, ]+)$"):
        module = importlib.import_module(match[1])
        for name in match[2].split(", "):
            assert hasattr(module, name), f"{page}: {match[0]}"
            checked += 1

    assert checked


def test_files_in_the_documents_exist() -> None:
    """Each path below a folder of the project leads to something."""
    missing = [
        f"{page}: {match[1]}"
        for page, match in found(rf"`((?:{TOPS})/[\w/.-]*[\w/])`")
        if not (ROOT / match[1]).exists()
    ]

    assert missing == []


@pytest.mark.slow
def test_pages_named_in_the_code_exist() -> None:
    """Except those of other projects, whose address stands there."""
    missing = [
        f"{file.relative_to(ROOT)}: {line.strip()}"
        for file in (
            path
            for top in ("cluster", "commands", "harness", "reports", "workloads", "nemesis")
            for path in (ROOT / top).rglob("*.py")
        )
        for line in file.read_text(encoding="utf-8").splitlines()
        for page in re.findall(r"\bdocs/[\w-]+\.md", line)
        if "https://" not in line and not (ROOT / page).exists()
    ]

    assert missing == []


def test_commands_in_the_documents_have_their_options() -> None:
    """Each line that starts `reprise` names a command that exists and only options that it takes."""
    wrong = []
    for page, match in found(r"^ *(?:\$ )?(?:\./)?reprise ([a-z]+.*)$"):
        words = re.split(r" {2,}|#", match[1])[0].split()
        assert words[0] in COMMANDS, f"{page}: {match[0]}"
        unknown = {*re.findall(r"(?<![\w-])--[a-z-]+", " ".join(words))} - options_of(words)
        wrong += [f"{page}: {match[0].strip()}: {option}" for option in unknown]

    assert wrong == []


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_explains_itself(command: str) -> None:
    """Each command has a help text."""
    assert importlib.import_module(f"commands.cli.{command}").command.help
