"""The line that tells a program's error, and what stays of it in a signature."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from reprise.cluster.error_line import (
    MESSAGE_MAX,
    announced_error,
    error_line_of,
    without_particulars,
)

TRACEBACK = 'Traceback (most recent call last):\n  File "a.py", line 3, in f\n    assert rows\n'
REDIS = "7:M 02 Mar 2026 10:00:01.123"
POSTGRES = "2026-03-02 10:00:01.123 UTC [77]"


@pytest.mark.parametrize(
    ("before", "line", "after"),
    [
        ("", "", " \n"),
        ("starting", "listening", ""),
        ("", "exiting", ""),
        ("opening", "!!! data is lost !!!", ""),
        ("opening", "checksum failed", "2 errors found\nERROR: check failed"),
        ("no such file, using defaults\nrecovery: dropping a torn record", "the sum is 7", ""),
        ("thread 'a' panicked at a.rs:1:1:\nodd\n" + "INFO served\n" * 20, "FATAL no space", ""),
        ("0 errors so far", "the sum is 7", "bye"),
        ("WARN cannot read the tail", "the sum is 7", "make: *** [check] Error 1"),
        ("", '[ERROR] agent: error="wrong length"', "[INFO] agent: Exit code: code=1"),
        ("", "panic: no page", "\ngoroutine 1 [running]:\nmain.fail()\n\ta.go:3\nexit status 2"),
        (TRACEBACK, "Torn: page 3", "bye"),
        (f"{TRACEBACK}ConnectionResetError: reset", "cannot open the log", ""),
        ("java.io.IOException: a\n\tat A.b(A.java:1)", "Caused by: a.BadException: b", "\t... 3"),
        ("", "db: a.c:3: main: Assertion `size > 0' failed.", "Aborted (core dumped)"),
        ("", "unknown flag --dta", "usage: db\n  --data  fails if missing"),
        ("", "E       assert 3 == 4", "E        +  where 3 = f()\n1 failed in 0.1s"),
        (
            f"=== REDIS BUG REPORT START ===\n{REDIS} # === ASSERTION FAILED ===",
            f"{REDIS} # ==> db.c:9 'de != NULL' is not true",
            "total_error_replies:3\n" * 100,
        ),
        (
            "",
            f"{POSTGRES} PANIC:  could not locate a valid checkpoint record",
            f"{POSTGRES} LOG:  aborting startup due to startup process failure",
        ),
    ],
)
def test_the_error_is_chosen_and_not_what_surrounds_it(before: str, line: str, after: str) -> None:
    """Backtraces, banners and farewells name failures too."""
    assert error_line_of(f"{before}\n{line}\n{after}") == line


def test_the_first_panic_of_rust_is_joined_with_its_message() -> None:
    """The second one only follows from it."""
    log = "thread 'a' panicked at a.rs:3:5:\ntoo small\n 0: core::panicking::panic\n"
    log += "thread 'main' panicked at a.rs:9:1:\nPoisonError\n"
    assert error_line_of(log) == "thread 'a' panicked at a.rs:3:5: too small"


def test_an_indented_finding_is_no_frame() -> None:
    """Its heading would be the same for every failure."""
    assert error_line_of("verifying:\n  record 3 is lost\n") == "record 3 is lost"


def test_an_assert_without_a_message_is_known_by_its_statement() -> None:
    """Otherwise all of them would be one cause."""
    assert error_line_of(f"{TRACEBACK}    ^^^^\nAssertionError\n") == "AssertionError: assert rows"


LINES = {
    f"{REDIS} # Bad file appendonly.aof.12.incr.aof": "Bad file appendonly.aof.N.incr.aof",
    f"{POSTGRES} PANIC:  bad record at 0/1A2B3C8": "bad record at N",
    "2026-03-02 10:00:01,123 [myid:1] - ERROR [main:Peer@91] - No epoch": "No epoch",
    "F0302 10:00:01.123456 12 db.cc:33] Check failed: a < b": "Check failed: a < b",
    '{"level":"fatal","ts":1.5,"msg":"no WAL","id":"ab","error":"EOF"}': "no WAL: EOF",
    '{"level":"fatal","msg":"no WAL","stacktrace":"main.ma': "no WAL",
    'ts=2026-03-02T10:00:01Z level=error msg="no WAL" peer=abc err=EOF': "no WAL: EOF",
    "thread 'w-3' (71) panicked at src/a.rs:3:5: index -7": "panicked at src/a.rs: index N",
    "\x1b[31mn2 lost primary at 10.0.0.2:80 after 1.5ms\x1b[0m": "N lost N at N after N",
    "cannot open /tmp/run-xkcd/n1/data/00af.wal": "cannot open N.wal",
    "member 8e9e05c52164694d has 123e4567-e89b-12d3-abcd-426614174000": "member N has N",
    "lost: ['pay1', 'pay22', 'pay3'] of [1, 2]": "lost: ['payN'] of [N]",
    "sqlite3.DatabaseError: b'\\x00a' is no utf-8": "sqlite3.DatabaseError: BYTES is no utf-8",
    "KeyError: b'pay1'": "KeyError: b'payN'",
    "[main] ERROR org.a.Peer - No epoch": "No epoch",
    "KeyError: 'term'": "KeyError: 'term'",
}


@pytest.mark.parametrize(("line", "message"), LINES.items())
def test_particulars_are_left_out(line: str, message: str) -> None:
    """The words of the error stay."""
    assert without_particulars(line, ["n1", "n2", "primary"]) == message


@pytest.mark.slow
@given(st.lists(st.sampled_from([*LINES, *" ".join(LINES).split(), " ", "\n"]) | st.text()))
def test_a_message_is_one_short_line_without_further_particulars(parts: list[str]) -> None:
    """A stored message can be passed in again."""
    for line in ("".join(parts), error_line_of("".join(parts))):
        message = without_particulars(line)
        assert without_particulars(message) == message
        assert len(message) <= MESSAGE_MAX
        assert len(message.splitlines()) <= 1


@pytest.mark.parametrize(
    "output",
    [
        "Error: cannot apply\n\nCaused by:\n    {}",
        "Error: cannot apply\n\nCaused by:\n    0: log\n    1: {}\n\nStack backtrace:\n  0: f",
        "FATAL: {}\nFATAL: server stopped because of the error above",
        "ERROR {}\nERROR cannot go on due to previous errors",
    ],
)
def test_the_reason_is_told_where_the_last_error_only_points_to_it(output):
    """Otherwise all bugs of such a program are one cause."""
    for reason in ("index is corrupt", "freelist is empty"):
        assert error_line_of(output.format(reason)).endswith(reason)


def test_a_wrapped_exception_reads_the_same_in_the_log_and_in_the_exit():
    """Else it is two causes. The reason of a later exception is not its own."""
    wrapper = ['Exception in thread "main" a.b.Failure: failed', "\tat A.main(A.java:3)"]
    root = "Caused by: java.io.IOException: index is corrupt"

    assert announced_error([*wrapper, root]) == error_line_of("\n".join([*wrapper, root])) == root
    assert announced_error([*wrapper, *wrapper, root]) == ""
