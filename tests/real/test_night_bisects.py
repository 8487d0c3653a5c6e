"""A night names the commit and the hunk of each cause of a small server in a git repository."""

import json
import os
import shutil
import signal
import time
from pathlib import Path

import pytest
from tally_checkout import (
    BUILD,
    FORGETS,
    HARMLESS,
    IN_CHECKPOINT,
    RARER,
    REFUSES,
    REPLAYS,
    TORN_WRITE,
    Checkout,
    bugs,
)

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("nights")]

ENDS_EACH_RUN = ("    if (f && fread(", '    if (f) DIE("no\\n"); if (f && fread(')


def added_lines(cause):
    hunks = cause["bisection"]["cure"]["hunks"]
    return [line["text"].strip() for hunk in hunks for line in hunk["lines"] if line["sign"] == "+"]


def test_a_night_names_the_commit_and_the_hunk_before_the_steps(tmp_path):
    """The plan says nothing about bisecting. Harmless hunks share the commit."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    assert checkout.night("") == []
    guilty = checkout.commit("Tidy <up>", REPLAYS, *HARMLESS[:2])
    checkout.commit("Later", HARMLESS[2])

    [cause] = checkout.night("")

    assert (cause["bisection"]["commit"], added_lines(cause)) == (guilty, [REPLAYS[1]])
    assert f"{guilty[:7]} Tidy <up>" in checkout.page("summary.txt")
    assert "guilty hunk: tally.c:69" in checkout.page("summary.txt")
    card = checkout.page("index.html").partition('class="entry cause')[2]
    parts = ["<h3>", "Tidy &lt;up&gt;", "r.index &lt; 0", 'class="steps"', "Reproduce", "<details"]
    assert sorted(parts, key=card.index) == parts


def test_a_bug_outlives_a_rewrite_and_its_revert_uncovers_another(tmp_path):
    """Both have one signature, and the second came before the first was reverted."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    checkout.night()
    checkout.commit("First", REPLAYS)
    checkout.night()
    [first] = bugs(checkout)
    checkout.commit("Second", FORGETS)
    checkout.commit("Revert the first", REPLAYS[::-1])

    checkout.night()

    [second] = bugs(checkout).keys() - {first}
    assert bugs(checkout) == {second: ("new", "Second"), first: ("fixed", "First")}
    assert "First" not in checkout.page("summary.txt")
    assert "Second</b>, by test" in checkout.page("index.html")

    checkout.commit("Tidy", (FORGETS[1], f"{FORGETS[1]} /* as before */"))
    checkout.night()

    assert bugs(checkout) == {second: ("open", "Second"), first: ("fixed", "First")}


def test_a_mistake_that_is_made_again_is_blamed_on_its_second_commit(tmp_path):
    """No message names a revert, and the only green night lies before both."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    checkout.night()
    checkout.commit("First", REPLAYS)
    for edit in HARMLESS:
        checkout.commit("Harmless", edit)
    checkout.commit("Mend", REPLAYS[::-1])
    checkout.commit("Again", REPLAYS)

    checkout.night()

    assert [*bugs(checkout).values()] == [("new", "Again")]


def test_a_reverted_bug_that_comes_back_under_the_signature_of_its_successor_is_traced(tmp_path):
    """Its old hunks must not be taken out of tonight's commit."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    checkout.night()
    checkout.commit("First", REPLAYS)
    checkout.night()
    checkout.commit("Second", FORGETS)
    checkout.commit("Revert the first", REPLAYS[::-1])
    checkout.night()
    checkout.commit("Revert the second", FORGETS[::-1])
    checkout.commit("Again", REPLAYS)

    checkout.night()

    assert [bug for bug in bugs(checkout).values() if bug[0] != "fixed"] == [("new", "Again")]


def test_a_bug_of_two_entries_is_bisected_once_and_fixed_as_a_whole(tmp_path):
    """The second entry only tries the cure of the first."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    checkout.entries = ["one", "two"]
    checkout.night()
    checkout.commit("Guilty", REPLAYS, HARMLESS[0])

    lead, other = checkout.night()

    assert [*bugs(checkout).values()] == [("new", "Guilty")]
    assert (bool(lead["bisection"]["tested"]), other["bisection"]["tested"]) == (True, [])
    assert (bool(lead["reproducer"]["runs"]), other["reproducer"]["runs"]) == (True, 0)
    checkout.commit("Mend", REPLAYS[::-1])
    assert [cause["state"] for cause in checkout.night()] == ["fixed", "fixed"]


def test_a_fix_is_proved_although_a_new_bug_ends_each_run_first(tmp_path):
    """The reproducer is repeated without the new bug's hunk."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    checkout.night()
    checkout.commit("First", REPLAYS)
    checkout.night()
    checkout.commit("Mend", REPLAYS[::-1])
    checkout.commit("Second", ENDS_EACH_RUN)

    checkout.night()

    assert sorted(bugs(checkout).values()) == [("fixed", "First"), ("new", "Second")]


def test_a_bug_is_traced_through_commits_in_which_a_fixed_one_ends_each_run(tmp_path):
    """These commits are tested without the hunk of the fixed bug."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    checkout.night()
    checkout.commit("First", ENDS_EACH_RUN)
    checkout.commit("Second", REPLAYS)
    checkout.commit("Harmless", HARMLESS[0])
    checkout.night()
    checkout.commit("Mend", ENDS_EACH_RUN[::-1])

    checkout.night()

    assert [blame for _, blame in sorted(bugs(checkout).values())] == ["First", "Second"]


def test_a_guilty_file_that_is_named_like_a_secret_shows_no_lines(tmp_path):
    """Its place is enough."""
    checkout = Checkout(tmp_path, IN_CHECKPOINT)
    (checkout.folder / "bugs.h").write_text('#include "secrets.conf"\n')
    (checkout.folder / "secrets.conf").write_text("// swordfish\n")
    checkout.commit("Settings")
    checkout.night()
    (checkout.folder / "secrets.conf").write_text("#define TWICE\n")
    checkout.commit("Other settings")

    [cause] = checkout.night()

    assert "guilty hunk: secrets.conf:1" in checkout.page("summary.txt")
    assert "swordfish" not in json.dumps(cause) + checkout.page("index.html")


def test_two_mistakes_of_one_run_get_two_cards_once_their_hunks_are_known(tmp_path):
    """Without a bisection they share one."""
    checkout = Checkout(tmp_path, [*IN_CHECKPOINT, *TORN_WRITE])
    checkout.night()
    checkout.commit("One", REFUSES)
    checkout.commit("Two", REPLAYS)

    before, after = checkout.night('bisect = "0s"'), checkout.night()

    assert len(before) == len(after) == 2
    assert [len({cause["card"] for cause in causes}) for causes in (before, after)] == [1, 2]
    blamed = {
        cause["cause"]["checker"]: [*cause["bisection"]["candidates"].values()] for cause in after
    }
    assert blamed == {"errors": ["One"], "counter": ["Two"]}


def test_a_further_symptom_is_not_bisected_and_leaves_its_bug_with_the_hunks(tmp_path):
    """One hunk has two symptoms in one run. Then another mistake keeps the second."""
    checkout = Checkout(tmp_path, [*IN_CHECKPOINT, *TORN_WRITE])
    checkout.night()
    (checkout.folder / "bugs.h").write_text("#define TWICE\n#define TORN\n")
    checkout.commit("Both")

    lead, further = checkout.night()

    assert [*bugs(checkout).values()] == [("new", "Both")]
    assert (lead["cause"]["checker"], further["bisection"]) == ("counter", None)

    (checkout.folder / "bugs.h").write_text("")
    checkout.commit("Revert")
    checkout.commit("Again", ("#ifdef TORN", "#ifndef TORN"))
    checkout.night()

    assert sorted(bugs(checkout).values()) == [("fixed", "Both"), ("new", "Again")]


def test_a_bug_that_is_older_than_the_last_green_night_is_traced_further_back(tmp_path):
    """The first night has missed it."""
    checkout = Checkout(tmp_path, ["kill n1"])
    guilty = checkout.commit("Old", REPLAYS)
    assert checkout.night() == []
    checkout.commit("Innocent", *HARMLESS)
    checkout.set_steps(IN_CHECKPOINT)

    [cause] = checkout.night()

    assert (cause["bisection"]["commit"], added_lines(cause)) == (guilty, [REPLAYS[1]])
    assert "since then" not in checkout.page("summary.txt")


def test_a_crash_point_that_only_the_bug_has_neither_blocks_nor_fakes_a_fix(tmp_path):
    """The state is overwritten in place, and then that file is renamed, or not written in time."""
    checkout = Checkout(tmp_path, ["kill n1"])
    checkout.night()
    in_place = ('open("state.new"', 'open("state"')
    guilty = checkout.commit("In place", in_place)
    checkout.set_steps(["sleep 1500", "arm-disk n1 kill before write state 2", "await-crash"])
    causes = checkout.night()
    assert {cause["bisection"]["commit"] for cause in causes} == {guilty}
    assert causes[0]["bisection"]["cure"]["reverted"]["at_neighbours"]
    checkout.set_steps(["kill n1"])

    checkout.commit("Rename", ('"state"', '"image"'))
    renamed = checkout.night()
    checkout.commit("Rarer", ('"image"', '"state"'), RARER)
    renamed += checkout.night()
    checkout.commit("Mend", RARER[::-1], ('open("state", O_', 'open("state.new", O_'))
    mended = checkout.night()

    assert ({cause["state"] for cause in renamed}, {cause["state"] for cause in mended}) == (
        {"open"},
        {"fixed"},
    )


def test_hunks_that_a_broken_build_has_hidden_are_named_in_the_next_night(tmp_path):
    """Only the commits without some hunks fail to build, and only in one night."""
    checkout, outage = Checkout(tmp_path, IN_CHECKPOINT), tmp_path / "outage"
    build = f"! (test -e {outage} && git log -1 --format=%s | grep without) && {BUILD}"
    checkout.night(build=build)
    checkout.commit("Guilty", REPLAYS, HARMLESS[0])
    outage.touch()
    [first] = checkout.night(build=build)
    outage.unlink()

    [second] = checkout.night(build=build)

    assert (first["bisection"]["cure"]["end"], added_lines(second)) == ("none", [REPLAYS[1]])


def with_a_build_that_waits(tmp_path):
    """Return a red checkout whose first commit does not end its build while a file is there."""
    checkout, hold = Checkout(tmp_path, IN_CHECKPOINT), tmp_path / "hold"
    wait = f"test -e done || while test -e {hold}; do echo waiting; sleep 0.1; done"
    build = f"{wait}; {BUILD}"
    checkout.night(build=build)
    (checkout.folder / "done").touch()
    checkout.commit("Guilty", REPLAYS)
    checkout.commit("Innocent")
    hold.touch()
    return checkout, build, hold


def test_the_next_night_goes_on_where_the_budget_has_ended(tmp_path):
    """It has only the memory, as in CI."""
    checkout, build, hold = with_a_build_that_waits(tmp_path)
    [first] = checkout.night('bisect = "30s"', build=build)
    assert [*first["bisection"]["candidates"].values()] == ["Innocent", "Guilty"]
    assert "the next night goes on" in checkout.page("index.html")
    hold.unlink()
    for folder in (path for path in checkout.store.iterdir() if path.name != "memory"):
        shutil.rmtree(folder) if folder.is_dir() and not folder.is_symlink() else folder.unlink()
    began_s = time.time()

    [second] = checkout.night(build=build)

    assert added_lines(second) == [REPLAYS[1]]
    log = Path(second["bisection"]["tested"][0]["log"])
    assert log.stat().st_mtime < began_s, "the bad commit was not run again"


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL])
def test_a_night_that_ends_in_its_bisection_leaves_the_checkout_alone(tmp_path, ending):
    """The same command then finishes that night."""
    checkout, build, hold = with_a_build_that_waits(tmp_path)
    night = checkout.start_night(build=build)
    while not (checkout.store / "memory/n/unfinished.json").exists():
        time.sleep(0.05)
    before = checkout.files()
    while not any("waiting" in log.read_text() for log in checkout.store.rglob("bisect/*.log")):
        assert night.poll() is None
        time.sleep(0.05)

    os.kill(night.pid, ending)

    assert night.wait() == {signal.SIGINT: 130, signal.SIGKILL: -9}[ending]
    hold.unlink()
    assert checkout.files() == before
    assert added_lines(checkout.night(build=build)[0]) == [REPLAYS[1]]
    assert len([*checkout.store.glob("nights/n/2*")]) == 2
