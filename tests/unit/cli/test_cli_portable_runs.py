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
from reprise.commands.cli.find_run import find_run_path
from reprise.reports.verdicts import portable_command

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("command", "portable"),
    [
        (
            "./reprise replay HERE/store/set/20261224T012728Z-2",
            "./reprise replay set/20261224T012728Z-2",
        ),
        (
            "./reprise run --scenario 'HERE/a b/set/20261224T012728Z/scenario.toml' HERE/id",
            "./reprise run --scenario 'a b/set/20261224T012728Z/scenario.toml' HERE/id",
        ),
        ("./reprise replay /s/set/20261224T012728Z", "./reprise replay /s/set/20261224T012728Z"),
        ("./reprise run set --seed 3", "./reprise run set --seed 3"),
    ],
)
def test_only_paths_of_runs_become_relative(command: str, portable: str) -> None:
    """Other paths stay, and so does what is no path at all."""
    here = str(Path.cwd())

    assert portable_command(command.replace("HERE", here)) == portable.replace("HERE", here)


NAME = "set/20261224T012728Z"


@pytest.mark.parametrize(
    ("folder", "here", "typed", "found"),
    [
        ("Downloads/20261224T012728Z", "Downloads", NAME, ""),
        ("Downloads/bug 7", "Downloads/bug 7", f"/gone/{NAME}/scenario.toml", "scenario.toml"),
        ("Downloads/bug 7", "Downloads/bug 7/shrunk", f"{NAME}/shrunk", "shrunk"),
        ("Downloads/bug 7", "Downloads", "bank/20261224T012728Z", "runs/bank/20261224T012728Z"),
        ("store/set/20261224T012728Z", ".", f"/gone/{NAME}", ""),
        ("Downloads/20261224T012728Z", "Downloads", "queue/20261224T012728Z", None),
        ("Downloads/20261224T012728Z", "Downloads", f"{NAME}-2", None),
    ],
)
def test_a_run_is_found_by_its_name(tmp_path, monkeypatch, *, folder, here, typed, found) -> None:
    """Its folder may have another name by now, and no other run of that time is taken for it."""
    run = tmp_path / folder
    for name in ("shrunk", "runs/bank/20261224T012728Z"):
        (run / name).mkdir(parents=True)
    (run / "scenario.toml").touch()
    (run / "results.json").write_text(f"""{{"command": "reprise replay '/a store/{NAME}'"}}""")
    monkeypatch.chdir(tmp_path / here)

    path = find_run_path(Path(typed))

    assert path.absolute() == (Path(typed).absolute() if found is None else run / found)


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


@pytest.mark.long("reports", gate=["out/my runs"])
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
    assert command.replace(" replay ", " shrink ") in html.unescape(text)


def test_the_scenario_of_a_run_is_found_in_the_store(tmp_path: Path, monkeypatch) -> None:
    """The page of a run on real nodes names it so."""
    monkeypatch.chdir(tmp_path)
    assert main(["run", "set", "--seed", "1", "--quiet"]) == 0
    [scenario] = Path("store").glob("set/*/scenario.toml")

    assert main(["run", "--scenario", str(scenario.relative_to("store")), "--quiet"]) == 0
