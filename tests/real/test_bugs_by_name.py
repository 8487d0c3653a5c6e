"""``replay`` and ``accept`` take the name of a bug that a night has found in a small server."""

import json
import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest
from tally_checkout import COMMAND, IN_CHECKPOINT, REPLAYS, Checkout, bugs

from reprise.commands.campaign.repeating import look_into
from reprise.commands.campaign.repeating.interface import ReplayInspection
from reprise.commands.campaign.shrink import simulated
from reprise.commands.cli.error_handling import run_command
from reprise.commands.cli.find_run import chosen_run
from reprise.harness.store import open_run

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("nights")]

BUILD = "mkdir -p build && cc -g -o build/tally tally.c"
KEYS = 'bisect = "1h"\naccept = "known.txt"'


def reprise(checkout, *words, store=None, typed=""):
    return subprocess.run(
        [*COMMAND, *words, "--store", store or checkout.store],
        cwd=checkout.folder,
        env={**os.environ, "XDG_CACHE_HOME": str(checkout.folder.with_name("cache"))},
        input=typed,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    """A night has found the bug `name` in the commit `guilty`, which is still checked out.

    Its reproducer is shrunk.
    """
    checkout = Checkout(tmp_path_factory.mktemp("named"), IN_CHECKPOINT)
    (checkout.folder / "known.txt").write_text("# Ours.\n")
    checkout.commit("Accept nothing")
    checkout.night(KEYS, BUILD)
    checkout.guilty = checkout.commit("Guilty", REPLAYS)
    checkout.night(KEYS, BUILD)
    [checkout.name] = bugs(checkout)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(checkout.folder)
        # A whole shrink takes minutes. This one ends with the first run that fails.
        patch.setattr(simulated, "_reduce", lambda _, starts, runs: runs.first(starts))
        words = ["shrink", checkout.name, "--budget", "1h", "--store", str(checkout.store)]
        assert run_command(words) == 0
    return checkout


@pytest.fixture
def moved_on(checkout):
    """The bug is mended and built, and a further edit is not committed."""
    checkout.commit("Mend", REPLAYS[::-1])
    subprocess.run(BUILD, shell=True, cwd=checkout.folder, check=True)
    (checkout.folder / "bugs.h").write_text("// mine\n")
    yield checkout
    checkout.git("reset", "-q", "--hard", checkout.guilty)
    subprocess.run(BUILD, shell=True, cwd=checkout.folder, check=True)


@pytest.mark.parametrize("kept", ["memory", "night"])
def test_a_name_is_replayed_from_a_part_of_the_store(checkout, tmp_path, kept):
    """That is the cache of a CI job, or the folder of one night."""
    if kept == "memory":
        shutil.copytree(checkout.store / "memory", tmp_path / "copy/memory")
    else:
        shutil.copytree(max(checkout.store.glob("nights/n/2*")), tmp_path / "copy")

    done = reprise(checkout, "replay", checkout.name, "--json", "--quiet", store=tmp_path / "copy")

    assert (done.returncode, json.loads(done.stdout.splitlines()[-1])["valid"]) == (0, False)
    assert "had commit" not in done.stderr


def test_an_unknown_name_gets_the_near_ones(checkout):
    """They are in one line."""
    done = reprise(checkout, "replay", f"{checkout.name}x")

    [line] = done.stderr.splitlines()
    assert (done.returncode, line.endswith(f"the nearest names: {checkout.name}")) == (254, True)


def test_a_replay_at_another_commit_names_that_of_the_run(moved_on):
    """The bug is gone there."""
    done = reprise(moved_on, "replay", moved_on.name, "--times", "1")

    assert done.returncode == 2
    assert f"the run had commit {moved_on.guilty[:7]}, “Guilty”; this is" in done.stderr
    assert "upgrade" not in done.stdout + done.stderr


def test_the_debugger_gets_the_commit_of_the_bug_in_a_worktree(moved_on):
    """The checkout stays as it is, and the second replay keeps what the user has written there."""
    before = moved_on.git("diff", "HEAD"), moved_on.git("rev-parse", "HEAD")

    first = reprise(moved_on, "replay", moved_on.name, "--debug", typed="\n")
    worktree = Path(re.search("is now in the worktree (.*)", first.stderr)[1])
    (worktree / "notes.txt").write_text("mine")
    second = reprise(moved_on, "replay", moved_on.name, "--debug", "--json", typed="\n")

    assert (first.returncode, second.returncode) == (0, 0), first.stderr
    assert REPLAYS[1] in (worktree / "tally.c").read_text()
    assert "tally.c:69" in first.stderr
    assert f"is still in the worktree {worktree}" in second.stderr
    stopped = json.loads(second.stdout.splitlines()[-1])
    assert stopped["identical"]
    assert f"{worktree}/build/tally" in shlex.split(stopped["processes"][0]["gdb"])
    assert (worktree / "notes.txt").exists()
    assert (moved_on.git("diff", "HEAD"), moved_on.git("rev-parse", "HEAD")) == before


def test_a_finding_without_a_node_stops_the_debugger_at_the_last_crash(checkout, monkeypatch):
    """The command on the page names neither a node nor a time."""
    run = open_run(chosen_run(Path(checkout.name), checkout.store).smallest)
    monkeypatch.setattr(look_into, "blamed_moment", lambda *_: None)

    stop = look_into._chosen_stop(Mock(run=run), ReplayInspection(debugged=""), run.read_trace())

    assert (stop.look.debugged, "truncate" in stop.crash.end.message) == ("n1", True)


def test_an_accepted_bug_passes_the_next_night_and_shows_its_ticket(
    checkout, tmp_path, monkeypatch
):
    """A later ticket replaces the first, and no line is written twice."""
    assert f"accept {checkout.name}" in checkout.page("summary.txt")
    store = shutil.copytree(checkout.store, tmp_path / "store", symlinks=True)
    monkeypatch.setattr(checkout, "store", store)

    for ticket in ("DB-1", "DB-2 #<b>"):
        assert reprise(checkout, "accept", checkout.name, "--ticket", ticket).returncode == 0
    ours, heading, line = (checkout.folder / "known.txt").read_text().splitlines()
    code = checkout.start_night(KEYS, BUILD).wait()
    checkout.git("checkout", "known.txt")

    assert (ours, heading) == ("# Ours.", f"# {checkout.name}, ticket: DB-2 #<b>")
    assert line.startswith("counter")
    assert (code, bugs(checkout)[checkout.name][0]) == (0, "accepted")
    assert "Ticket: <b>DB-2 #&lt;b&gt;</b>" in checkout.page("index.html")
