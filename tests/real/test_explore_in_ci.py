"""``explore --run`` left to itself: no false pass, no false alarm, no leftovers, known causes."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest
from explored_programs import LONG, command, explored

import reprise
from reprise.commands.campaign.explore.program.stored_causes import check_again, fails_alike
from reprise.harness.records.crash_causes import read_cause

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("explore")]

RIGHT = "for n in 1 2; do echo $n >>{data}/db; sync {data}/db; echo $n; done"
EARLY = "for n in 1 2; do echo $n >>{data}/db; echo $n; sync {data}/db; done"
PREPARE = ":>{data}/db"
CHECK = "test $(wc -l <{data}/db) -ge $(wc -l <{output})"


@pytest.fixture
def explore(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def in_the_folder(run, check=CHECK, prepare=PREPARE, **given):
        return reprise.explore(run, check, prepare, budget=LONG, **given).data

    return in_the_folder


@pytest.mark.parametrize(
    ("run", "valid"),
    [
        (f"{EARLY} | while read l; do /bin/echo $l; done", False),
        (f"{EARLY} | sed -u s/^/ok/ | cat", False),
        (f"{RIGHT} | tee log", True),
        (f"{{ echo noise; {RIGHT}; }} | grep -v noise", True),
        (f"{EARLY} | sed s/^/ok/ | cat; :>{{data}}/end", "unknown"),
        (f"{EARLY} >log; cat log; :>{{data}}/end", "unknown"),
    ],
)
def test_an_acknowledgement_counts_when_the_program_writes_it(explore, run, valid):
    """A filter that holds lines back makes that unknown."""
    found = explore(run)

    assert found["valid"] == valid
    assert valid != "unknown" or "held output back" in found["unknown"][0]


@pytest.mark.parametrize(
    ("writes", "reads", "named"),
    [
        ("echo >{data}/link/wal", "cat {data}/link/wal", "/elsewhere/wal"),
        ("echo >{data}.wal", "cat {data}.wal", "{data}.wal"),
        (":>new; mv new mark", "test -e mark", "/mark"),
        ("echo >backup", "test -s {data}/db || cat backup", "/backup"),
        ("echo >>log", "test -e log; echo >>log", ""),
        ("echo >scratch", "echo >scratch; cat scratch", ""),
        ("echo >{data}.cache", "cat {data}.cache", ""),
        (":", "cat {data}.settings && mkdir {data}.lock", ""),
    ],
)
def test_data_outside_the_folder_makes_the_verdict_unknown(explore, writes, reads, named):
    """Logs, scratch files, exempt files and what was prepared do not."""
    prepare = (
        f'{PREPARE}; :>{{data}}.settings; mkdir elsewhere; ln -s "$PWD/elsewhere" {{data}}/link'
    )

    found = explore(f"{writes}; {RIGHT}", f"{reads} && {CHECK}", prepare, exempt="{data}.cache")

    assert (found["valid"], found["causes"]) == ("unknown" if named else True, [])
    assert not named or f"{named}, which no crash damages" in found["unknown"][0]


PYTHON = f"{sys.executable} -Sc"


@pytest.mark.parametrize(
    ("writes", "reads", "named"),
    [
        pytest.param(":>out/a", "ls out | grep -q a", "/out/a", id="files"),
        pytest.param("mkdir out/a", "ls out | grep -q a", "/out/a", id="folders"),
        pytest.param("rm jobs/a", 'test -z "$(ls jobs)"', "/jobs/a", id="removed"),
        pytest.param("mv jobs/a b", 'test -z "$(ls jobs)"', "/jobs/a", id="renamed"),
        pytest.param(":>out/a; rm out/a", 'test -z "$(ls out)"', "", id="temporary"),
        pytest.param("rm -r jobs", f"{PYTHON} 'import json'", "", id="tidied"),
        pytest.param("mkdir out/a", "test -d out/a", "/out/a", id="marker"),
        pytest.param("ln -s 1 out/b; mv out/b out/a", "readlink out/a", "/out/a", id="link"),
        pytest.param(
            f"""{PYTHON} 'import os; os.setxattr("out", "user.a", b"")'""",
            f"""{PYTHON} 'import os; assert os.listxattr("out")'""",
            "/out",
            id="attribute",
        ),
        pytest.param(
            ":>out/a", "test -s {data}/db || ls out | grep -q a", "/out/a", id="after a crash"
        ),
        pytest.param(":>log; mkdir tmp", f"{PYTHON} 'import json'", "", id="interpreter"),
        pytest.param("mkdir logs; :>logs/run", "test -d logs", "", id="logs"),
        pytest.param("mkdir tmp", "mkdir -p tmp; test -d tmp", "", id="scratch"),
        pytest.param("ln -s {data}/db db", "cat db", "", id="link to the data"),
    ],
)
def test_names_and_attributes_outside_the_folder_are_data_too(explore, writes, reads, named):
    """A listing counts only if the check needs the run's names in it."""
    prepare = f"{PREPARE}; mkdir out jobs; :>jobs/a"

    found = explore(f"{writes}; {RIGHT}", f"{reads} && {CHECK}", prepare)

    assert (found["valid"], found["causes"]) == ("unknown" if named else True, [])
    assert not named or f"{named}, which no crash damages" in found["unknown"][0]


@pytest.mark.parametrize(("exempt", "valid"), [("other", "unknown"), ("backup", True)])
def test_a_check_that_cannot_be_traced_may_read_any_file_outside(explore, exempt, valid):
    """A sanitizer lets a program fail when it is traced."""
    check = f"grep -q 'TracerPid:.0' /proc/self/status && {CHECK}"

    found = explore(f"echo >backup; {RIGHT}", check, exempt=exempt)

    assert found["valid"] == valid
    assert valid is True or "/backup" in found["unknown"][0]


@pytest.mark.parametrize(
    "run", [f"mkdir once || exit 0; {RIGHT}", "echo begun; mv {data}/db {data}/new"]
)
def test_errors_that_were_not_injected_earn_no_pass(explore, run):
    """One program writes only in its first run, and the other never."""
    found = explore(run, "test -d {data}", errors=True)

    assert found["valid"] == "unknown"
    assert found["unknown"][0].startswith("--errors")


def test_syncfs_on_the_parent_stores_the_folder(explore):
    """Both are on one file system."""
    assert explore(RIGHT.replace("sync {data}/db", "sync -f {data}/.."))["valid"] is True


@pytest.mark.parametrize("write", [os.write, lambda file, data: os.writev(file, [b"", data])])
def test_a_count_that_is_ignored_loses_data_in_a_short_write(explore, write):
    """The program stops at every error."""

    def run(data):
        file = os.open(data / "db", os.O_WRONLY | os.O_APPEND | os.O_DSYNC)
        for _ in range(2):
            write(file, b"a" * 5000 + b"\n")
            os.write(1, b"done\n")

    [cause] = explore(run, errors=True)["causes"]

    assert cause["entry"].startswith("error not handled: short write db")


@pytest.mark.parametrize(
    ("run", "check", "remark"),
    [
        (RIGHT, f"cp {{data}}/db copy; sleep 0.02; cmp {{data}}/db copy && {CHECK}", "/copy"),
        (RIGHT, f"flock -n . sleep 0.05 && {CHECK}", ""),
        (f"flock -n . sleep 0.05 && {RIGHT}", CHECK, ""),
    ],
)
def test_steps_that_get_in_each_others_way_are_no_finding(explore, monkeypatch, run, check, remark):
    """A shared file is noticed beforehand; what fails at a lock is tried again alone."""
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(3))

    found = explore(run, check, depth=1 if run == RIGHT else 2, only="kills")

    assert (found["valid"], found["failures"]) == (True, 0)
    assert remark in "".join(found["remarks"])


@pytest.mark.parametrize("as_function", [False, True])
def test_no_daemon_outlives_its_step(explore, tmp_path, as_function):
    """Each holds a lock that the next step needs."""
    daemon = (
        "exec 7<{data}/..; flock -n 7 || exit; "
        "echo $(setsid -f sh -c 'echo $$; exec sleep 600 >&-') >>pids"
    )

    checking = f"{daemon}; test -f {{data}}/db"

    def check(data, _):
        subprocess.run(["sh", "-c", checking.replace("{data}", str(data))], check=True)

    found = explore(
        f"{daemon}; {RIGHT}", check if as_function else checking, f"{daemon}; {PREPARE}"
    )

    pids = (tmp_path / "pids").read_text().split()
    assert (found["valid"], len(pids) > found["states"]) == (True, True)
    assert [pid for pid in pids if Path("/proc", pid).exists()] == []


def test_only_the_end_of_a_log_takes_room(explore):
    """Each step waits until the rest is gone."""

    def shout(*_):
        os.write(2, b"noise\n" * 200_000)
        while os.fstat(2).st_blocks * 512 > 100_000:
            time.sleep(0.005)

    def run(data):
        shout()
        os.write(1, b"begun\n")
        (data / "new").touch()

    def check(data, _):
        shout()
        return (data / "db").exists()

    assert explore(run, check)["valid"] is True


def test_only_kills_forgives_a_missing_sync_but_no_missing_write(explore):
    """That holds after errors and in second runs too."""
    assert explore(f"set -e; {EARLY}", only="kills", errors=True, depth=2)["valid"] is True
    assert explore("echo 1; echo 1 >>{data}/db", only="kills")["valid"] is False


STORE = """
import os

def run(data):
    one, other = (os.open(data / name, os.O_WRONLY) for name in ("1.log", "2.log"))
    os.write(one, b"1")
    {}
    os.write(other, b"2")
    {}
    print("done")
    (data / "end").touch()
"""


def test_a_known_cause_is_accepted_until_it_is_fixed(explore, tmp_path):
    """It survives moved lines, and does not cover a second bug in the same function."""

    def with_syncs(first, second, **given):
        exec(compile(STORE.format(first, second), "store.py", "exec"), module := {})
        check = "test ! -s {output} || test x$(cat {data}/?.log) = x12"
        return explore(module["run"], check, "touch {data}/1.log {data}/2.log", **given)

    one, other, known = "os.fsync(one)", "os.fsync(other)", tmp_path / "known.txt"
    entry = "not synced before it was acknowledged: lost write *.log (store.py in run)"
    entry += "; message: exit code 1"

    assert with_syncs(one, "")["valid"] is False
    assert with_syncs(one, "", accept=known, accept_all=True)["valid"] is True
    assert known.read_text().splitlines()[1:] == [entry]
    moved = with_syncs(f"{one}\n\n", "", accept=known)
    assert (moved["valid"], [cause["accepted"] for cause in moved["causes"]]) == (True, [True])
    worse = with_syncs("", "", accept=known)
    assert worse["valid"] is False
    assert [cause["accepted"] for cause in worse["causes"]] == [False, True]
    fixed = with_syncs(one, other, accept=known)
    assert (fixed["valid"], fixed["stale"]) == (True, [entry])
    assert entry in Path(fixed["report"]).read_text()


def test_a_cause_travels_with_its_check_and_a_broken_check_reproduces_nothing(tmp_path):
    """The script needs a second file. Broken, it fails just as it did on the image."""
    (project := tmp_path / "project" / "tools").mkdir(parents=True)
    (project / "check.sh").write_text(". ./tools/compare.sh")
    (project / "compare.sh").write_text("test $(wc -l <$1/db) -ge $(wc -l <$2)")
    check = "sh tools/check.sh {data} {output}"
    [cause] = explored(project.parent, EARLY, check, "--prepare", PREPARE)["causes"]
    shutil.move(cause["image"], tmp_path / "cause")

    (project / "compare.sh").write_text("false")
    broken = command("replay", "cause", folder=tmp_path)
    assert (broken.returncode, "cannot run here" in broken.stderr) == (254, True)
    shutil.rmtree(project.parent)
    kept = command("replay", "cause", folder=tmp_path)
    assert (kept.returncode, "has kept" in kept.stdout) == (0, True), kept.stderr


def test_a_replay_that_fails_in_another_way_says_so(tmp_path):
    """Another number is no other way."""
    (words := tmp_path / "words").write_text("3 rows are lost")
    check = f"{CHECK} || ! cat words"
    [cause] = explored(tmp_path, EARLY, check, "--prepare", PREPARE)["causes"]

    words.write_text("12 rows are lost")
    assert command("replay", cause["image"], folder=tmp_path).returncode == 0
    words.write_text("a bad header")
    other = command("replay", cause["image"], folder=tmp_path)
    assert (other.returncode, "fails in another way" in other.stdout) == (2, True)


def test_a_night_names_the_commit_after_which_an_exploration_fails(tmp_path):
    """Its cause has no scenario, unlike that of a search."""
    steps = f"run = 'sh load {{data}}', check = '{CHECK}', prepare = '{PREPARE}'"
    plan = f"name = 'night'\n[[entries]]\nname = 'db'\nbudget = '1h'\nexplore = {{ {steps} }}\n"
    (tmp_path / "plan.toml").write_text(plan)
    git = ["git", "-C", tmp_path, "-c", "user.name=a", "-c", "user.email=a@example.org"]
    subprocess.run([*git, "init", "-q"], check=True)

    def night_after(subject, load):
        (tmp_path / "load").write_text(load.replace("{data}", "$1"))
        subprocess.run([*git, "add", "load", "plan.toml"], check=True)
        subprocess.run([*git, "commit", "-qm", subject], check=True)
        return command("nightly", "plan.toml", "--quiet", folder=tmp_path)

    assert night_after("Add a store", RIGHT).returncode == 0
    red = night_after("Answer early", EARLY)

    assert red.returncode == 1, red.stderr
    assert re.search(r"since then: \w+ Answer early", red.stdout)


def test_the_bug_of_an_exploration_is_new_accepted_fixed_and_back(tmp_path):
    """It shares the plan's file of accepted causes with the lines of others."""
    known, program = tmp_path / "known.txt", tmp_path / "db.sh"
    others = "set: acknowledged-survives (lost)\nreordered: of another entry\n"
    known.write_text(others)
    steps = f"run = 'sh db.sh {{data}}', check = '{CHECK}', prepare = '{PREPARE}'"
    entry = f"[[entries]]\nname = 'db'\nbudget = '1h'\nexplore = {{ {steps} }}\n"
    (tmp_path / "plan.toml").write_text(f"name = 'night'\naccept = 'known.txt'\n{entry}")

    def night(script, *options):
        program.write_text(script.replace("{data}", "$1"))
        done = command("nightly", "plan.toml", "--json", "--quiet", *options, folder=tmp_path)
        results = json.loads(done.stdout)
        [bug] = results["bugs"]
        return (done.returncode, bug["state"]), Path(results["index"]).read_text()

    state, page = night(EARLY)
    assert state == (1, "new")
    assert re.search(r'<p class="status">[^<]*sync', page), "the card has the advice"
    assert night(EARLY, "--accept-all")[0] == (0, "accepted")
    assert known.read_text().startswith(others)
    known.write_text(others)
    assert [night(script)[0] for script in (RIGHT, EARLY)] == [(0, "fixed"), (1, "back")]


def test_an_exploration_is_an_entry_of_a_night(tmp_path):
    """Its files are beside the plan, and the night's copy of a cause replays."""
    (plans := tmp_path / "plans").mkdir()
    (plans / "known.txt").write_text("reordered: long gone  # a comment")
    steps = f"run = '{EARLY}', check = '{CHECK} -a -e {{data}}/empty', accept = 'known.txt'"
    steps += f", prepare = 'test -e known.txt && mkdir {{data}}/empty && {PREPARE}'"
    entries = [
        f"[[entries]]\nname = '{name}'\nbudget = '1h'\nexplore = {{ {steps}{more} }}\n"
        for name, more in (("power", ""), ("kills", ", only = 'kills'"))
    ]
    (plans / "plan.toml").write_text("".join(["name = 'night'\n", *entries]))

    done = command("nightly", "plans/plan.toml", "--json", "--quiet", folder=tmp_path)

    assert done.returncode == 1, done.stdout + done.stderr
    night = json.loads(done.stdout)
    assert {entry["name"]: entry["grade"] for entry in night["entries"]} == {
        "power": "failed",
        "kills": "passed",
    }
    page = Path(night["index"]).read_text()
    assert "not synced before it was acknowledged" in page
    assert "exit code 1" in page
    assert "no longer occurs: reordered: long gone" in page
    [cause] = Path(night["night"]).glob("runs/*/*/cause-1")
    assert command("replay", cause, folder=tmp_path).returncode == 0


def test_passwords_in_the_files_of_the_project_are_not_stored(explore, tmp_path):
    """The check prints them, and a replay fails alike with the original and with the copy."""
    in_check, in_settings = "Gq7Lm2Xv9Tz4Rk8w", "Kd93jXp2Qw7Zr5Lm"
    Path("db.conf").write_text(f"password = {in_settings}\n")
    Path("check.sh").write_text(
        f'password="{in_check}"\ntest $(wc -l <$1/db) -ge $(wc -l <$2) && exit\n'
        'cat *.conf; echo "error: lost as $password"; exit 1\n'
    )

    found = explore(EARLY, "sh check.sh {data} {output}")

    stored = [file.read_bytes() for file in Path(found["run"]).rglob("*") if file.is_file()]
    assert [word for word in (in_check, in_settings) if word.encode() in b"".join(stored)] == []
    cause = Path(found["causes"][0]["image"])
    assert "lost as ***" in (cause / "check.log").read_text()
    for _ in ("original", "copy"):
        ending, _ = check_again(cause, record := read_cause(cause))
        assert fails_alike(record.cause, ending)
        (tmp_path / "check.sh").unlink(missing_ok=True)
