"""``explore --run`` on real programs: planted bugs of each kind, their cures, and bad input."""

from __future__ import annotations

import mmap
import os
import re
import shlex
import signal
import sqlite3
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

import pytest
from explored_programs import LONG, command, explored

import reprise
from reprise.commands.campaign.explore.program import exploration, first_run, workers, workplace
from reprise.harness.errors import UserMistake

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
EXAMPLE = ROOT / "examples" / "crash_states" / "db.py"
PAGE = 4096


@pytest.fixture
def explore(tmp_path):
    def of_functions(run, check, prepare=None, **given):
        return reprise.explore(
            run, check, prepare, store=tmp_path, **{"budget": LONG, **given}
        ).data

    return of_functions


def stories(found):
    return [
        (cause["kind"], [line["operation"] for line in cause["story"]]) for cause in found["causes"]
    ]


def test_the_example_fails_replays_and_passes_with_its_fsync(tmp_path):
    """The cause names both lines. The folder has spaces and quotes, and so has TMPDIR."""
    folder = tmp_path / 'a user\'s "folder"'
    folder.mkdir()
    (folder / "db.py").write_text(text := EXAMPLE.read_text())
    db = f"{shlex.quote(sys.executable)} db.py"
    steps = (f"{db} load {{data}}", f"{db} verify '{{data}}' \"{{output}}\"")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TMPDIR", str(folder))
        found = explored(folder, *steps, "--prepare", f"{db} init {{data}}")

    assert (found["code"], found["valid"], found["failures"]) == (1, False, 10)
    assert stories(found) == [("reordered", ["write db[0+8]", "write db[4105+9]"])]
    [cause] = found["causes"]
    lines = [
        int(re.fullmatch(r"db.py:(\d+) in commit", step["source"][0])[1]) for step in cause["story"]
    ]
    assert ["os.pwrite" in text.splitlines()[line - 1] for line in lines] == [True, True]
    assert lines[0] == lines[1] + 2
    assert "shorter than its header" in Path(cause["image"], "check.log").read_text()
    assert "write db[4105+9]" in Path(found["report"]).read_text()
    again = command("replay", cause["image"], folder=tmp_path)
    assert (again.returncode, "reproduced:" in again.stdout) == (0, True), again.stderr

    (folder / "db.py").write_text(text.replace("# os.fsync(self.file) is", "os.fsync(self.file) #"))
    assert explored(folder, *steps, "--prepare", f"{db} init {{data}}")["code"] == 0
    (folder / "db.py").write_text("")
    assert command("replay", cause["image"], folder=tmp_path).returncode == 2


PROGRAM = """
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

static void save(const char *name) {
    int file = open(name, O_WRONLY | O_CREAT, 0644);
    if (write(file, "saved", 5) != 5) _exit(1);
}

int main(int count, char **words) {
    if (chdir(words[1])) return 1;
    save("a");
    sync();
    printf("a\\n");
    save("b");
    fsync(open(".", O_RDONLY));
    printf("b\\n");
    return unlink("nothing") + 1 + creat("c", 0644) * 0;
}
"""


@pytest.mark.long("explore")
def test_a_compiled_program_gets_its_lines_and_does_not_buffer(tmp_path):
    """``printf`` without a flush arrives in time; ``sync`` stores all, a folder's fsync no data."""
    (tmp_path / "db.c").write_text(PROGRAM)
    subprocess.run(["cc", "-g", "-O2", "-o", "db", "db.c"], cwd=tmp_path, check=True)

    found = explored(
        tmp_path, "./db {data}", "for n in $(cat {output}); do test -s {data}/$n || exit 3; done"
    )

    assert stories(found) == [
        ("not synced before it was acknowledged", ['output "b"', "write b[0+5]"])
    ]
    assert found["causes"][0]["story"][1]["source"][:2] == ["db.c:8 in save", "db.c:16 in main"]
    assert found["causes"][0]["symptom"] == "exit code 3"


@pytest.mark.long("explore")
@pytest.mark.parametrize(
    ("rule", "code"), [("ext4", 1), ("ext4 --no-zeros", 0), ("posix --no-zeros", 1)]
)
def test_child_processes_count_and_so_does_the_rule_of_the_disk(tmp_path, rule, code):
    """A script renames an unsynced file over another, which only ext4 without zeros forgives."""
    run = "cd {data}; echo begun; echo new > next; mv next config; mkdir done"
    more = ("--prepare", "echo old > {data}/config", "-o", *f"names={rule}".split())

    found = explored(tmp_path, run, "grep -q . {data}/config", *more)

    assert found["code"] == code
    assert not code or found["causes"][0]["story"][0]["source"] == ["in mv next"]
    assert [cause["needs_zeros"] for cause in found["causes"]] == [rule == "ext4"] * code


@pytest.mark.long("explore")
def test_the_folder_itself_stays_and_keeps_its_mode(tmp_path):
    """A load that begins by removing it is still recorded; some programs insist on the mode."""
    run = "rm -rf {data}; mkdir -p {data}; echo begun; echo a > {data}/db"
    check = "test $(stat -c %a {data}) = 700"

    found = explored(tmp_path, run, check, "--prepare", "chmod 700 {data}")

    assert (found["code"], found["operations"]) == (0, 2)


@pytest.mark.long("explore", gate=["what a killed run has not*"])
@pytest.mark.parametrize(
    ("code", "steps", "more"),
    [
        pytest.param(
            1,
            (
                ":",
                "test -s f || { echo v >f; sync f .; }; echo ok; :>z",
                "test ! -s {output} || test -s f",
            ),
            ["--depth", "2"],
            id="what a killed run has not synced is lost in the next",
        ),
        pytest.param(
            1,
            (
                ":",
                "echo v >k; echo put; echo deleting; rm k; sync",
                'test "$(tail -n1 {output})" != put || test -s k',
            ),
            [],
            id="a crash falls between two lines",
        ),
        pytest.param(
            1,
            (
                "echo 0 >a; echo 0 >b; :>j",
                "echo >>j; sync j; for f in a b; do echo 1<>$f && sync $f || exit; done; echo; :>z",
                "test -s j || cmp a b",
            ),
            ["--errors"],
            id="a crash follows an error that was ignored",
        ),
        pytest.param(
            1,
            (
                "echo 0 >a; echo 0 >b",
                "ln a t; mv t b; echo ok; :>z; sync",
                "test ! -s {output} || test -e t || test a -ef b",
            ),
            [],
            id="a hard link is not a copy",
        ),
        pytest.param(
            0,
            (
                ":>f",
                "printf 'put '; echo v >>f; sync; echo ok",
                "test $(wc -l <{output}) -le $(wc -l <f)",
            ),
            ["--depth", "2"],
            id="an unfinished line stays unfinished",
        ),
        pytest.param(
            0,
            (
                "mkdir d; echo a >d/f",
                "mv d/f f; rmdir d; sync .; echo ok; :>z",
                "test -s f -o -s d/f",
            ),
            ["-o", "names=posix"],
            id="a folder is not removed without the rename that emptied it",
        ),
    ],
)
def test_scripts_get_their_known_verdict(tmp_path, code, steps, more):
    """Each shows one rule."""
    prepare, run, check = (f"cd {{data}}; {step}" for step in steps)

    assert explored(tmp_path, run, check, "--prepare", prepare, *more)["code"] == code


def two_pages(data):
    (data / "db").write_bytes(bytes(2 * PAGE))


@pytest.mark.long("explore")
@pytest.mark.parametrize("careful", [True, False])
def test_writes_through_memory_count_also_in_threads(explore, careful):
    """An msync of the header's page alone does not store the data."""

    def run(data):
        with (data / "db").open("r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
            pages[PAGE] = 1
            if careful:
                pages.flush(PAGE, PAGE)
            pages[0] = 1
            thread = threading.Thread(target=pages.flush, args=(0, PAGE))
            thread.start()
            thread.join()
            print("done")  # noqa: T201
        (data / "end").touch()

    def check(data, output):
        content = (data / "db").read_bytes()
        return content[PAGE] >= content[0] >= len(output.split())

    found = explore(run, check, two_pages)

    assert found["valid"] is careful
    assert careful or "write db[4096+4096] (mapped)" in stories(found)[0][1]


def log_program(*, repairs=True, retries=False, size=5000):
    """A log of lines, whose recovery ignores a torn last one; only one that `repairs` cuts it."""

    def run(data):
        log = os.open(data / "log", os.O_RDWR | os.O_APPEND)
        whole = (data / "log").read_bytes().partition(b"\0")[0].rfind(b"\n") + 1
        if repairs:
            os.ftruncate(log, whole)
        for number in range(whole, whole + 2):
            rest = f"{number}".encode().ljust(size) + b"\n"
            while rest:
                rest = rest[os.write(log, rest) :]
            try:
                os.fsync(log)
            except OSError:
                if not retries:
                    raise
                os.fsync(log)
            print(number)  # noqa: T201

    def check(data, output):
        lines = (data / "log").read_bytes().partition(b"\0")[0].split(b"\n")[:-1]
        assert all(len(line) == size for line in lines), "a line is damaged"
        assert {*output.split()} <= {line.decode().strip() for line in lines}, "a line is lost"

    return run, check, lambda data: (data / "log").touch()


@pytest.mark.long("explore")
def test_a_second_crash_finds_what_recovery_has_not_repaired(explore):
    """One crash shows nothing."""
    assert explore(*log_program(repairs=False))["valid"] is True
    found = explore(*log_program(repairs=False), depth=2)
    cause, of_zeros = sorted(found["causes"], key=lambda cause: cause["needs_zeros"])

    assert (cause["needs_zeros"], of_zeros["needs_zeros"]) == (False, True)
    assert cause["story"][0]["label"] == "after a power loss that tears"
    assert "next run" in cause["story"][2]["label"]
    repaired = explore(*log_program(), depth=2)
    assert (repaired["valid"], repaired["left_out"]) == (True, [])
    assert repaired["tried"]["second"] > repaired["second_runs"] > 3


@pytest.mark.long("explore")
def test_a_sync_that_is_tried_again_loses_its_data(explore):
    """A program that stops at an error passes; each write and sync has got all its errors."""
    found = explore(*log_program(retries=True), errors=True)

    assert [(kind, story[0]) for kind, story in stories(found)] == [
        ("error not handled", "fsync log")
    ]
    stopping = explore(*log_program(), errors=True)
    assert (stopping["valid"], stopping["error_runs"]) == (True, 12)


@pytest.mark.long("explore")
@pytest.mark.parametrize(("synchronous", "valid"), [("FULL", True), ("NORMAL", False)])
def test_sqlite_keeps_what_its_manual_promises(explore, synchronous, valid):
    """With a write-ahead log, a commit is durable only with FULL."""

    def opened(data):
        connection = sqlite3.connect(data / "db", isolation_level=None)
        connection.executescript(f"PRAGMA journal_mode=WAL; PRAGMA synchronous={synchronous}")
        connection.execute("CREATE TABLE IF NOT EXISTS numbers (n)")
        return connection

    def run(data):
        connection = opened(data)
        for number in range(2):
            connection.execute("INSERT INTO numbers VALUES (?)", [number])
            print(number)  # noqa: T201
        connection.close()

    def check(data, output):
        [(count,)] = opened(data).execute("SELECT count(*) FROM numbers")
        return count >= len(output.split())

    found = explore(run, check, lambda data: opened(data).close())

    assert found["valid"] is valid
    assert valid or "sync db-wal after the write" in found["causes"][0]["advice"]


def create(data):
    (data / "db").write_text("whole")
    os.sync()
    print("created")  # noqa: T201
    (data / "end").touch()


@pytest.mark.long("explore")
def test_a_failure_in_the_creation_is_marked(explore):
    """A signal is a failure too."""

    def check(data, _):
        if (data / "db").exists() and not (data / "db").read_text():
            os.kill(os.getpid(), signal.SIGKILL)

    found = explore(create, check)

    assert [cause["before_first_output"] for cause in found["causes"]] == [True]
    assert found["causes"][0]["symptom"].startswith("ended by signal 9")
    assert "also accepts an empty disk" in found["remarks"][0]


@pytest.mark.long("explore")
def test_a_check_that_hangs_has_failed(explore, monkeypatch):
    """Its process is ended."""
    monkeypatch.setattr(first_run, "HANG_MIN_S", 2.0)
    monkeypatch.setattr(first_run, "SLOWER", 2)

    def check(data, _):
        if (data / "db").exists() and not (data / "db").read_text():
            signal.pause()

    assert explore(create, check)["causes"][0]["symptom"].startswith("no end within")


@pytest.mark.long("explore")
def test_without_namespaces_one_core_does_the_work(explore, monkeypatch):
    """The verdict is the same, and says so."""
    monkeypatch.setattr(workers, "_can_be_private", lambda _: False)

    found = explore(*log_program())

    assert found["valid"] is True
    assert "one core" in found["remarks"][-1]


@pytest.mark.long("explore")
def test_output_that_comes_only_at_the_exit_proves_nothing(tmp_path):
    """The verdict is unknown."""
    found = explored(tmp_path, "echo a > {data}/db; sync; echo done", "test -d {data}")

    assert (found["code"], found["valid"]) == (2, "unknown")
    assert "all output came after" in found["unknown"][0]


def test_a_budget_that_ends_too_soon_is_unknown(explore, monkeypatch):
    """The recording has all the time that it needs, and none is left for the states."""
    monkeypatch.setattr(exploration, "_FOR_TRYING", 0)

    found = explore(*log_program())

    assert found["valid"] == "unknown"
    assert "the budget ended" in found["unknown"][0]


WRITES = "echo a > {data}/db; echo done; sync"


@pytest.mark.long("explore", gate=["words0---run fails without any crash: no space"])
@pytest.mark.parametrize(
    ("words", "line"),
    [
        (["--run", "echo no space >&2; false {data}"], "--run fails without any crash: no space"),
        (["--run", "echo a > {data}/db"], "--run prints nothing"),
        (["--run", "echo {data}"], "--run writes nothing below {data}"),
        (["--run", "./db load"], "--run does not name {data}"),
        (["--run", "sleep 600 {data}x 2>&- || sleep 600", "--budget", "1s"], "has not ended"),
        (["--check", "false {data}"], "--check fails without any crash: exit code 1"),
        (["--check", ""], "--check is missing"),
        (["--prepare", "nothing {data}"], "--prepare fails: sh: 1: nothing: not found"),
        (["--run", f"mkdir {{data}}/new && {{ {WRITES}; }}", "--depth", "2"], "--depth 2 starts"),
        (["--power"], "--run and --power exclude each other"),
        (["-o", "names=xfs"], "the only options are"),
        (["--accept-all"], "--accept-all needs --accept FILE"),
        (["--accept", "known"], "known is missing; --accept-all writes it"),
        (["--run", "rmdir {data}"], "refused to remove or rename {data} itself: give"),
        (["--run", "grep -q TracerPid:.0 /proc/$$/status # {data}"], "traces it with ptrace"),
    ],
)
def test_bad_input_gets_one_line_and_leaves_nothing(tmp_path, words, line):
    """The exit code is 254."""
    usual = ["--run", WRITES, "--check", "test -d {data}", "--quiet"]
    done = command("explore", *usual, *words, folder=tmp_path)

    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (254, "", 1), done.stderr
    assert line in done.stderr
    assert [*tmp_path.glob("store/*")] == []


def test_a_recording_past_its_limit_is_refused(explore, monkeypatch):
    """The program is ended."""
    monkeypatch.setattr("reprise.cluster.worlds.disks.recording.files.OPERATIONS_MAX", 50)

    def run(data):
        while True:
            (data / "db").write_text("again")

    with pytest.raises(UserMistake, match="more than 50 operations"):
        explore(run, lambda *_: None)


def _has_ended(pid):
    with suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    return True


@pytest.mark.long("explore", gate=["9"])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_an_interruption_leaves_no_process_and_no_folder(tmp_path, number):
    """Not even a kill: the workers tidy up. The check on the first image waits for ever."""
    waits = "echo $$ {data} > note; mv note waiting; exec sleep 600"
    check = f"test -s {{output}} || test -e {{data}}/db || {{ {waits}; }}"
    words = ["explore", "--run", WRITES, "--check", check, "--budget", LONG, "--quiet"]
    script = [sys.executable, "-P", ROOT / "commands/cli/__main__.py", *words]
    with subprocess.Popen(script, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        while not (tmp_path / "waiting").exists():
            assert process.poll() is None
            time.sleep(0.02)
        process.send_signal(number)
        printed = process.communicate()[0]
    pid, data = (tmp_path / "waiting").read_text().split()

    while (
        not _has_ended(pid) or Path(data).parent.exists() or [*tmp_path.glob("store/*/*/scratch")]
    ):
        time.sleep(0.02)
    assert process.returncode == (130 if number == signal.SIGINT else -number)
    assert ("it was interrupted" in printed) == (number == signal.SIGINT)


def test_a_worker_that_is_ended_while_it_starts_a_step_kills_that_step(tmp_path, monkeypatch):
    """The signal comes when the step runs, and before the worker has noted its process."""
    place, start = workplace.Workplace(str(tmp_path)), workplace.Commands.start

    def start_and_be_ended(commands):
        pid = start(commands)
        signal.raise_signal(signal.SIGTERM)
        return pid

    monkeypatch.setattr(workplace.Commands, "start", start_and_be_ended)
    before = signal.signal(signal.SIGTERM, lambda *_: place.close())
    try:
        ending = place.carry_out("sleep 600", 10)
    finally:
        signal.signal(signal.SIGTERM, before)

    assert ending.code == -signal.SIGKILL


USERS_TEST = """
import os
from commands import WORD

def run(data):
    (data / "db").write_text(WORD)
    print("stored")
    (data / "end").touch()

def check(data, output):
    import harness

    assert harness.MINE
    assert not output or (data / "db").read_text() == WORD

def test_it(chaos):
    chaos.explore(run, check, budget="30m")
"""


def pytest_in(folder):
    words = [sys.executable, "-m", "pytest", "-q"]
    return subprocess.run(words, cwd=folder, capture_output=True, text=True, check=False)


@pytest.mark.long("explore")
def test_the_test_in_the_guide_passes(tmp_path):
    """As it stands there, with time for a busy machine."""
    guide = (ROOT / "docs" / "crash-states.md").read_text()
    code = guide.partition("```python\n")[2].partition("```")[0]
    (tmp_path / "test_guide.py").write_text(code.replace("=opened)", f"=opened, budget={LONG!r})"))

    done = pytest_in(tmp_path)

    assert "1 passed" in done.stdout, done.stdout


def test_pytest_explores_functions_of_a_project_with_our_names(tmp_path):
    """The test fails with the cause, and `replay` loads the check from its file."""
    (tmp_path / "commands.py").write_text("WORD = 'word'")
    (tmp_path / "harness.py").write_text("MINE = True")
    (tmp_path / "test_db.py").write_text(USERS_TEST)
    done = pytest_in(tmp_path)

    assert done.returncode == 1, done.stdout + done.stderr
    assert "expected valid, but the exploration is invalid" in done.stdout
    assert "test_db.py:6 in run" in done.stdout
    (tmp_path / "test_db.py").write_text(
        re.sub(r".*(harness|commands).*", "", USERS_TEST) + "WORD = 'word'"
    )
    [cause] = tmp_path.glob("store/*/*/cause-1")
    assert command("replay", cause, folder=tmp_path).returncode == 0
