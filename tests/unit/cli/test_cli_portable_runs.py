"""A copied store still works: pages name runs relative to it, and the commands find them there."""

from __future__ import annotations

import html
import re
import shlex
import shutil
from pathlib import Path

import pytest

from commands.cli import main
from reports.verdicts import portable_command

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("command", "portable"),
    [
        (
            "./reprise replay '/srv/a b/set/20261224T012728.904Z-2'",
            "./reprise replay set/20261224T012728.904Z-2",
        ),
        (
            (
                "./reprise run --scenario /s/set/20261224T012728.904Z/scenario.toml --ssh-key "
                "/root/.ssh/id"
            ),
            (
                "./reprise run --scenario set/20261224T012728.904Z/scenario.toml --ssh-key "
                "/root/.ssh/id"
            ),
        ),
        ("./reprise run set --seed 3", "./reprise run set --seed 3"),
    ],
)
def test_only_paths_of_runs_become_relative(command: str, portable: str) -> None:
    """Other paths stay, and so does what is no path at all."""
    assert portable_command(command) == portable


def test_the_command_of_a_page_works_after_the_store_was_moved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The page names no folder of the machine that ran, and its command replays the copy."""
    first, laptop = tmp_path / "server", tmp_path / "laptop"
    assert main(["run", "set", "--seed", "1", "--store", str(first / "store"), "--quiet"]) == 0
    laptop.mkdir()
    shutil.move(first / "store", laptop / "store")
    monkeypatch.chdir(laptop)
    [page] = Path("store").glob("set/*/report.html")
    text = page.read_text(encoding="utf-8")
    [command] = re.findall(r"Reproduce</span><code>(.*?)</code>", text)

    assert str(first) not in text
    assert main(shlex.split(html.unescape(command))[1:]) == 0
