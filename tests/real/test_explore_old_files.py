"""``explore --run`` on a store that `--prepare` has filled."""

from pathlib import Path

import pytest
from explored_programs import command, explored

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("explore")]

PREPARE = "cd {data}; mkdir old; for name in a b c d; do echo $name >old/$name; done"
RUN = "cd {data}; echo 1 >>old/d; sync old/d; echo one; echo 2 >>old/d; echo two"
INTACT = 'cd {data}; test "$(cat old/a old/b old/c | xargs)" = "a b c" || exit 7'
SPOIL = "echo x >old/a; rm old/b; mv old/c moved; : >old/d"


def test_a_check_that_spoils_old_files_harms_no_other_state(tmp_path):
    """Also in the states of second runs and of errors."""
    check = f"{INTACT}; grep -q one {{output}} && ! grep -q 1 old/d && exit 8; {SPOIL}"
    more = ["--prepare", PREPARE, "--depth", 2, "--errors"]

    result = explored(tmp_path, f"set -e; {RUN}", check, *more)

    assert (result["valid"], result["failures"]) == (True, 0), result
    assert result["second_runs"] > 0


def test_a_stored_state_has_all_old_files_and_replays(tmp_path):
    """The second append is acknowledged without a sync."""
    check = f"{INTACT}; grep -q two {{output}} && ! grep -q 2 old/d && exit 8; {SPOIL}"

    result = explored(tmp_path, RUN, check, "--prepare", PREPARE)

    [cause] = result["causes"]
    assert cause["message"] == "exit code 8"
    stored = tmp_path / Path(cause["image"])
    assert [(stored / "data/old" / name).read_text() for name in "abc"] == ["a\n", "b\n", "c\n"]
    assert command("replay", stored, folder=tmp_path).returncode == 0
