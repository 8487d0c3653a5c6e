"""A run shows the places of a program, and the entry for a place shows the bug that is there."""

import re
from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit
from tests.support.fragile import system as fragile

pytestmark = [pytest.mark.real, pytest.mark.slow]

ENTRIES = {
    "recovery empties the log first": "kill at truncate of log while starting",
    "ignores a failed sync": "failing disk at fsync of log while serving",
    "syncs again": "failing disk at fsync of log while serving",
    "ignores a full disk": "full disk at write of log while serving",
    "checkpoint ignores errors": "full disk at write of checkpoint.new while running checkpoint",
}
AT_START = "full disk at write of checkpoint.new while starting"


def run(store, *faults, mistake="none", system=fragile.__file__, world="sim"):
    entries = [f"system: {fault}" for fault in faults]
    return reprise.run(
        "set",
        system=system,
        world=world,
        nemesis=["episodes"],
        options={"mistake": mistake},
        drawn={"kind": "everyday faults", "entries": entries, "writes_max": 5},
        rate=10.0,
        concurrency=2,
        time_limit_s=60.0,
        seed=1,
        store=store,
    )


@pytest.mark.long("explore")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_run_tells_the_places_of_each_phase_apart(tmp_path, world):
    """What a clean stop does is no place, and the writes after a start are not part of it."""
    result = run(tmp_path, "maintenance", "kill", "clean stop", world=world)

    places = {*result.data["facts"]["places_seen"]["system"]}
    assert result.valid is True
    assert {site for site in places if site.endswith("while serving")} == {
        "at write of log while serving",
        "at fsync of log while serving",
    }
    for phase in ("running checkpoint", "starting", "starting after a stop"):
        assert f"at rename of checkpoint while {phase}" in places
    assert "at write of log while starting" not in places


@pytest.mark.long("bugs", gate=["recovery empties the log first"])
@pytest.mark.parametrize("mistake", ENTRIES)
def test_the_entry_for_its_place_shows_a_planted_bug(tmp_path, mistake):
    """The failure replays exactly."""
    result = run(tmp_path, ENTRIES[mistake], mistake=mistake)

    assert result.valid is False
    assert main(["replay", str(result.folder), f"--store={tmp_path}"]) == Exit.VALID


@pytest.mark.long("explore")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_the_correct_store_passes_these_entries_and_only_those_that_struck_are_done(
    tmp_path, world
):
    """It may exit at an error of its disk, also while it starts."""
    struck = [*dict.fromkeys(ENTRIES.values()), AT_START, "two idle restarts"]
    missed = "kill at unlink of log while starting"

    result = run(tmp_path, *struck, missed, world=world)

    facts = result.data["facts"]
    assert result.valid is True
    assert facts["everyday_faults_done"].keys() == {f"system: {site}" for site in struck}
    assert facts["everyday_faults_without_effect"] == {f"system: {missed}": 1}


@pytest.mark.long("explore")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_each_child_gets_its_turn_although_the_killed_ones_are_replaced(tmp_path, world):
    """The history says which one it was."""
    system = Path(fragile.__file__).with_name("family.py")
    faults = [f"kill of child {number} while idle" for number in (2, 3, 4)]

    result = run(tmp_path, *faults, "burst", system=str(system), world=world)

    history = (result.folder / "history.jsonl").read_text()
    killed = re.findall(r"child (\d) \((\w+) .*?\) of n1 was killed", history)
    assert killed == [("2", "mailer"), ("3", "indexer"), ("4", "cleaner")]
    assert "of child 4 while busy" in result.data["facts"]["places_seen"]["system"]


@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_crash_strikes_at_an_open_that_empties_its_file(tmp_path, world):
    """The ledger has that as a truncate, and it is where a file is overwritten in place."""
    entry = "kill at truncate of checkpoint while running checkpoint"

    result = run(tmp_path, "maintenance", entry, mistake=fragile.IN_PLACE, world=world)

    assert result.valid is False
    assert f"system: {entry}" in result.data["facts"]["everyday_faults_struck"]
