"""A copied store still works: pages name runs relative to it, and the commands find them there."""

from __future__ import annotations

import html
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from reprise.commands.cli import main
from reprise.reports.verdicts import portable_command

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("command", "portable"),
    [
        (
            "./reprise replay '/srv/a b/set/20261224T012728.904Z-2'",
            "./reprise replay set/20261224T012728.904Z-2 --store '/srv/a b'",
        ),
        (
            (
                "./reprise run --scenario /s/set/20261224T012728.904Z/scenario.toml --ssh-key "
                "/root/.ssh/id"
            ),
            (
                "./reprise run --scenario set/20261224T012728.904Z/scenario.toml --ssh-key "
                "/root/.ssh/id --store /s"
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
    first.mkdir()
    laptop.mkdir()
    monkeypatch.chdir(first)
    assert main(["run", "set", "--seed", "1", "--quiet"]) == 0
    shutil.move(first / "store", laptop / "store")
    monkeypatch.chdir(laptop)
    [page] = Path("store").glob("set/*/report.html")
    text = page.read_text(encoding="utf-8")
    [command] = re.findall(r"Reproduce</span><code>(.*?)</code>", text)

    assert str(first) not in text
    assert main(shlex.split(html.unescape(command))[1:]) == 0


@pytest.mark.long("variants", gate=["out/my runs"])
@pytest.mark.parametrize("store", ["store", "out/my runs", "../elsewhere"])
def test_the_commands_of_a_page_work_where_the_run_was_made(tmp_path: Path, store: str) -> None:
    """That folder has no ``./reprise``, and the store may have any place."""
    (folder := tmp_path / "project").mkdir()
    program = Path(__file__).parents[3] / "reprise"
    words = ["run", "registry", "--compat", "original", "--seed", "1", "--world", "sim"]
    subprocess.run(
        [program, *words, "--store", store], cwd=folder, capture_output=True, check=False
    )
    text = (folder / store / "latest/report.html").read_text(encoding="utf-8")
    [command] = map(html.unescape, re.findall(r"Reproduce</span><code>(.*?)</code>", text))

    done = subprocess.run(shlex.split(command), cwd=folder, capture_output=True, check=False)

    assert (done.returncode, done.stdout[:7]) == (0, b"INVALID")
    assert f"<code>{html.escape(str(program))} shrink registry/" in text


def test_the_scenario_of_a_run_is_found_in_the_store(tmp_path: Path, monkeypatch) -> None:
    """The page of a run on real nodes names it so."""
    monkeypatch.chdir(tmp_path)
    assert main(["run", "set", "--seed", "1", "--quiet"]) == 0
    [scenario] = Path("store").glob("set/*/scenario.toml")

    assert main(["run", "--scenario", str(scenario.relative_to("store")), "--quiet"]) == 0
