"""Reprise's own store, explored by Reprise: no crash of a night breaks the next, or hides a bug."""

import sys
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout
from functools import partial
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

import reprise
from reprise.commands.campaign.nightly import causes
from reprise.commands.campaign.nightly.loading import build_and_load
from reprise.commands.campaign.nightly.night import begin_night
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.commands.cli import main
from reprise.commands.cli.output import print_notice
from reprise.harness.records.night_folder import nights_of
from reprise.harness.records.night_memory import read_memory
from reprise.harness.store import open_run

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(3600)]

SCENARIO = Path(__file__).parents[2] / "examples" / "a1-equal-epoch-replay.toml"
ENTRY = f"""
[[entries]]
name = "e"
run = "{SCENARIO}"
budget = "10m"
scenario = {{ bug = "B-S1", seed = 0 }}
"""


def write_plan(file: Path, keys: str) -> Path:
    file.write_text(f'name = "night"\nbisect = "0s"\n{keys}\n{ENTRY}')
    return file


def nightly(plan: Path, store: Path, *options: str) -> int:
    return main(["nightly", str(plan), "--store", str(store), *options])


def check(next_night: Callable[[Path], object], data: Path, output: str) -> None:
    """Fail if `next_night` meets a damaged file, or lacks a bug that was reported."""
    store = data / "store"
    is_in_journal = any(old.progress().outcomes for old in nights_of(store, "night"))
    with redirect_stdout(StringIO()), redirect_stderr(StringIO()) as warned:
        next_night(store)
    assert not warned.getvalue(), "the next night fails, or meets a damaged file"
    known = read_memory(store, "night").causes
    assert known or not (is_in_journal or "failed" in output), "a bug is forgotten"
    for cause in known:
        run = open_run(store / cause.example.run)
        assert run.read_results().valid is False
        assert run.read_history().operations, "a reproducer has lost its history"


def explore(plan: Path, next_night: Callable[[Path], object], **options) -> None:
    def first_night(data: Path) -> None:
        with redirect_stderr(sys.stdout):  # its progress names the failure
            assert nightly(plan, data / "store") == 1

    # The forked checks inherit the modules that these import. Only a second night draws trends.
    for _ in range(2):
        next_night(plan.parent / "empty")
    answer = reprise.explore(
        first_night, partial(check, next_night), store=plan.parent / "explored", **options
    )
    assert answer, answer.text
    print(answer.text)  # noqa: T201 - pytest shows it with -s


@pytest.mark.long("nights")
def test_the_next_night_can_begin_after_each_crash_and_knows_the_bug(tmp_path, monkeypatch):
    """To save time, the first night measures no rate, and the next stops once it has read all."""
    monkeypatch.setattr(causes, "run_reproducers", lambda *_, **__: None)
    plan = write_plan(tmp_path / "night.toml", 'shrink = "0s"')
    loaded, _ = build_and_load(plan, plan.read_text(), {}, ignore)

    def begin(store: Path) -> None:
        begin_night(loaded, store, print_notice)

    explore(plan, begin, budget="10m")


@pytest.mark.long("proofs")
def test_no_crash_of_a_night_that_shrinks_breaks_the_next_or_hides_a_bug(tmp_path):
    """The next night's build fails. So it runs to its end, but cannot find the bug again."""
    plan = write_plan(tmp_path / "first.toml", 'shrink = "5s"')

    def next_night(store: Path) -> None:
        # Checks run at once, and nights in one folder would wait for each other.
        with TemporaryDirectory() as folder:
            nightly(write_plan(Path(folder) / "next.toml", 'build = "false"'), store, "--quiet")

    explore(plan, next_night, budget="50m")
