"""Relative paths in options stay right in a folder with any name."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from reprise.cluster.systems.maelstrom import Maelstrom
from reprise.commands.campaign.project.systems import absolute_paths
from reprise.commands.campaign.systems.versions import _table


@pytest.fixture(params=["plain", "my project", 'it\'s "a" DOM\\user {port}', "a,b"])
def folder(request, tmp_path: Path) -> Path:
    (tmp_path / request.param).mkdir()
    (tmp_path / request.param / "my node.py").touch()
    return tmp_path / request.param


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("./node.py", ["@./node.py"]),
        ("./my node.py", ["@./my node.py"]),
        ("'./my node.py'", ["@./my node.py"]),
        ("./node.py --dir=../d ./e", ["@./node.py", "--dir=@../d", "@./e"]),
        ('python3 "./my node.py" --once', ["python3", "@./my node.py", "--once"]),
        ("python3 ./my\\ node.py a./b", ["python3", "@./my node.py", "a./b"]),
    ],
)
def test_a_command_keeps_its_words(folder: Path, command: str, words: list[str]) -> None:
    """It does so also when the stored scenario is run again from elsewhere."""
    options = absolute_paths({"command": command}, folder)

    assert Maelstrom(**options).command(None) == [word.replace("@", f"{folder}/") for word in words]
    assert absolute_paths(options, Path("/elsewhere")) == options


@pytest.mark.parametrize("quote", ["'", '"'])
def test_a_script_in_a_command_keeps_its_words(folder: Path, quote: str) -> None:
    """The shell splits it once more."""
    *_, script = shlex.split(absolute_paths(f"sh -c {quote}exec ./node.py{quote}", folder))

    assert shlex.split(script) == ["exec", f"{folder}/./node.py"]


def test_a_path_and_a_list_of_versions_are_not_quoted(folder: Path) -> None:
    """No shell reads them."""
    options = absolute_paths({"binary": "./bin/db", "versions": "old=./a, new=./b"}, folder)

    assert options["binary"] == f"{folder}/./bin/db"
    assert _table(options["versions"]) == {"old": f"{folder}/./a", "new": f"{folder}/./b"}
