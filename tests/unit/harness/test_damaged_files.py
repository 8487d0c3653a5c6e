"""A night goes on after any file of its past is damaged, and still knows the bug."""

import json
import shutil
from pathlib import Path

import pytest

from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.nightly import causes
from reprise.commands.campaign.nightly.damaged_files import set_damaged_files_aside
from reprise.commands.campaign.nightly.search_progress import search_progress
from reprise.commands.cli import main
from reprise.harness.records.night_folder import open_night
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.store import open_run

pytestmark = pytest.mark.slow

SCENARIO = Path(__file__).parents[3] / "examples" / "a1-equal-epoch-replay.toml"
PLAN = f"""
name = "night"
shrink = "0s"
bisect = "0s"

[[entries]]
name = "e"
run = "{SCENARIO}"
budget = "10m"
scenario = {{ bug = "B-S1", seed = 0 }}
"""
DAMAGE = {
    "empty": lambda _: b"",
    "cut": lambda content: content[:25],
    "garbage": lambda _: b'"\xff\x00\n' * 9,
}


@pytest.fixture(scope="module")
def past(tmp_path_factory):
    """A store whose one night has found a bug."""
    folder = tmp_path_factory.mktemp("past")
    (folder / "night.toml").write_text(PLAN)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(causes, "run_reproducers", lambda *_, **__: None)
        assert main(["nightly", str(folder / "night.toml"), "--store", str(folder / "store")]) == 1
    lists = folder / "store/memory/night/lists"
    lists.mkdir()
    (lists / "entry.json").write_text('{"progress": {}, "format": 2}')
    return folder / "store"


@pytest.fixture
def store(past, tmp_path):
    return shutil.copytree(past, tmp_path / "store", symlinks=True)


def damage(store, patterns, how="garbage"):
    for pattern in patterns:
        files = [file for file in store.glob(pattern) if file.is_file()]
        assert files, pattern
        for file in files:
            file.write_bytes(DAMAGE[how](file.read_bytes()))


def next_night(store, capsys):
    """Return the causes and warnings of a night that cannot find the bug again: its build fails."""
    plan = store.with_name("night.toml")
    plan.write_text(f'build = "false"\n{PLAN}')
    capsys.readouterr()
    main(["nightly", str(plan), "--store", str(store), "--quiet", "--json"])
    printed, warned = capsys.readouterr()
    assert printed, warned
    return json.loads(printed)["causes"], warned.splitlines()


@pytest.mark.parametrize("how", DAMAGE)
@pytest.mark.parametrize(
    "patterns",
    [
        ["memory/**/*.*"],
        ["nights/**/*.*"],
        ["a1*/**/*.*"],
        ["memory/*/*.json", "nights/*/*/steps/*/*.json", "nights/*/*/plan.toml"],
    ],
    ids=["memory", "night", "reproducer", "all-but-journal-and-run"],
)
def test_the_bug_and_its_reproducer_outlive_damage(store, capsys, patterns, how):
    """One warning names the folder with the damaged files, and the night after that has none."""
    damage(store, patterns, how)

    [cause], [warning] = next_night(store, capsys)

    assert (cause["state"], cause["signature"]) == ("open", "registry: replay-changes-nothing")
    assert open_run(store / cause["run"]).read_results().valid is False
    assert f"damaged files were set aside in {store / 'damaged'}" in warning
    assert any(path.is_file() for path in store.glob("damaged/**/*"))
    assert next_night(store, capsys)[1] == []


def test_a_memory_without_its_nights_has_a_spare_copy(store, capsys):
    """A job of CI has only the memory."""
    shutil.rmtree(store / "nights")
    damage(store, ["memory/night/causes.json"])

    assert [cause["state"] for cause in next_night(store, capsys)[0]] == ["open"]


def test_a_bug_stays_open_if_all_copies_of_its_reproducer_are_damaged(store, capsys):
    """The copies are hard links, so one bad block hits them all."""
    damage(store, ["**/scenario.toml"])

    assert [cause["state"] for cause in next_night(store, capsys)[0]] == ["open"]


def test_a_file_of_a_newer_release_is_not_taken_for_damaged(store, capsys):
    """The night refuses to start, and leaves it in place."""
    (store / "memory/night/causes.json").write_text('{"format": 99}')
    store.with_name("night.toml").write_text(PLAN)

    assert main(["nightly", str(store.with_name("night.toml")), "--store", str(store)]) == 254
    assert "newer release" in capsys.readouterr().err
    assert not (store / "damaged").exists()


def test_a_search_goes_on_from_the_seeds_before_a_hole(tmp_path):
    """Seeds are not synced, so a power loss may leave zeros among them."""
    step = open_night(tmp_path, "night", PLAN, 100, "20260101T000000Z").step(0)
    with search_progress(step) as (_, _, remember):
        remember(RunRecord(7, True, "f", {}, 0.1), 1.0)
        with next(step.glob("seeds-*")).open("ab") as file:
            file.write(bytes(100))
        remember(RunRecord(9, True, "f", {}, 0.1), 3.0)

    set_damaged_files_aside(tmp_path, NightPlan(name="night", text=PLAN, steps=()), "", print)

    with search_progress(step) as (records, spent_s, _):
        assert ([record.seed for record in records], spent_s) == ([7], 1.0)
