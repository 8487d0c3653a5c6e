"""An error that a program has survived explains neither its exit nor the end of a thread."""

import io

import pytest

from cluster.systems.last_words import crash_in
from cluster.systems.log_errors import LOG_ERRORS
from cluster.telling_line import CAUGHT, failure_told
from cluster.trace import Stopped
from cluster.worlds.system.log_search import find_matches
from cluster.worlds.system.node import backtrace_of
from harness.checkers.exits import ExitSigner
from harness.checkers.signature import error_and_place

RESET = "ConnectionResetError: [Errno 104] Connection reset by peer"
DIED = "RuntimeError: worker thread died"
CHILD_FAILED = "subprocess.CalledProcessError: Command 'work' returned non-zero exit status 1."
DURING = "\nDuring handling of the above exception, another exception occurred:\n\n"
THREAD = "Exception in thread Thread-1 (relay):\n"
IN_NODE = "Error: no row\n    at load (/app/a.js:1:1)\n"


def traceback(outermost, error, statement="work()"):
    frame = f'  File "/app/a.py", line 3, in {outermost}\n    {statement}\n'
    return f"Traceback (most recent call last):\n{frame}{error}\n"


def cause_of(log):
    line, crash = failure_told(log)
    return crash.error if crash else line


SURVIVED = {
    "caught in a function": traceback("handle", RESET),
    "logged at the top": "ERROR no settings\n" + traceback("<module>", RESET),
    "in a chain": traceback("read", "KeyError: 1") + DURING + traceback("handle", RESET),
    "of a thread": THREAD + traceback("_bootstrap_inner", RESET),
    "of a child long ago": traceback("<module>", RESET) + "INFO served\n" * 40,
    "in Node": IN_NODE,
    "in Java": "ERROR no settings\njava.io.IOException: gone\n\tat a.B.c(B.java:1)\n",
}


@pytest.mark.parametrize("survived", SURVIVED)
@pytest.mark.parametrize(
    ("end", "cause"),
    [
        (traceback("<module>", DIED), DIED),
        (traceback("<module>", CHILD_FAILED), CHILD_FAILED),
        ("ERROR the worker has died\n", "ERROR the worker has died"),
        ("another desk is already running\n", "another desk is already running"),
        ("INFO lease lost, stopping now\n", "INFO lease lost, stopping now"),
        ("WARNING lease lost, stopping now\n", "WARNING lease lost, stopping now"),
    ],
    ids=["own error", "failed child", "supervisor", "sentence", "info", "warning"],
)
def test_an_exit_is_explained_by_its_last_words(survived, end, cause):
    """Otherwise to accept one of these exits would accept them all."""
    line, crash = failure_told(SURVIVED[survived] + end)

    assert line == cause
    assert not crash or crash.error.partition(CAUGHT)[0] in cause


def signer_of(log, exit_code=1):
    line, crash = failure_told(log)
    fields = {"node": "n1", "incarnation": 1, "at_ns": 0, "cause": "error"}
    ending = Stopped(exit_code=exit_code, message=line, **fields)
    return ExitSigner([backtrace_of(ending, crash), ending], ["n1"]), ending


@pytest.mark.parametrize(
    ("end", "exit_code"),
    [
        ("the worker stops now", 1),
        ("INFO the worker stops now", 1),
        ('{"level":"info","msg":"the worker stops now"}', 1),
        ("INFO closing one more connection\n\n" * 8 + "INFO the worker stops now", 1),
        ("INFO the worker stops now", -6),
    ],
    ids=["plain", "info", "json", "blank lines", "abort"],
)
def test_caught_errors_before_the_same_last_words_are_different_causes(end, exit_code):
    """A program may catch every error at its top, log it, and shut down."""
    bugs = [traceback("ack", RESET), traceback("ack", DIED), traceback("claim", DIED)]

    exits = [signer_of(f"{bug}{end}\n", exit_code) for bug in bugs]

    assert len({error_and_place(signer.fields(ending)) for signer, ending in exits}) == len(bugs)


def test_the_summary_of_unittest_is_no_reason_to_fail():
    """It catches the error of each test, and then counts the tests."""
    log = (
        traceback("test_a", "AssertionError: 1 != 2") + "Ran 1 test in 0.001s\nFAILED (errors=1)\n"
    )

    assert cause_of(log) == "AssertionError: 1 != 2"


def test_a_finding_quotes_the_last_words_and_the_error_before_them():
    """The reader can tell which of them matters."""
    end = "2026-01-01 10:00:00,123 INFO the worker stops now"
    signer, ending = signer_of(f"{traceback('ack', 'KeyError: 1')}{end}\n")

    assert signer.words(ending) == f"{end}; before that it caught KeyError: 1"


def test_a_caught_error_neither_signs_nor_excuses_a_later_crash():
    """Faults make such errors, so they come before many crashes by chance."""
    panic = "thread 'main' panicked at src/a.rs:1:1:\nbad offset\n"
    log = traceback("handle", RESET) + panic

    assert failure_told(log) == failure_told(panic)
    assert crash_in(log) == crash_in(panic) != []


def test_a_program_that_still_runs_is_signed_with_its_error():
    """What it has logged last is chance."""
    log = traceback("load", DIED) + "INFO still waiting for data\n"

    assert failure_told(log, has_ended=False) == (DIED, (DIED, "load"))


def test_an_error_that_was_caught_long_before_the_exit_is_no_part_of_its_cause():
    """Whether it has happened in a run is chance."""
    log = traceback("handle", RESET) + "INFO served a request\n" * 12 + "the lease is lost\n"

    assert cause_of(log) == "the lease is lost"


@pytest.mark.parametrize(
    ("log", "cause"),
    [
        (traceback("<module>", "KeyError: 1") + traceback("<module>", CHILD_FAILED), "KeyError: 1"),
        (traceback("_bootstrap", "KeyError: 1") + "ERROR worker 3 died\n", "KeyError: 1"),
        (traceback("run", "KeyError: 1") + "ERROR Application startup failed\n", "KeyError: 1"),
        (f"{IN_NODE}\nNode.js v22.1.0\nnpm error command failed here\n", "Error: no row"),
        (traceback("<module>", "KeyError: 1") + "removed the lock file\n", "KeyError: 1"),
        (traceback("main", "KeyError: 1") + "giving up\n", "KeyError: 1"),
    ],
    ids=["child", "forked child", "failed start", "npm", "cleanup", "farewell"],
)
def test_the_error_that_ends_a_process_or_its_child_is_the_cause(log, cause):
    """What follows it is the same for every bug."""
    assert cause_of(SURVIVED["caught in a function"] + log) == cause


def test_a_program_may_give_up_in_its_own_words_after_a_lost_connection():
    """Its signature has these words, but an outage can still be why it has ended."""
    assert not crash_in(traceback("main", RESET) + "the worker stops now\n")


@pytest.mark.parametrize(
    ("error", "statement", "is_reported"),
    [
        ("NameError: name 'booking' is not defined", "log(booking)", True),
        ("RuntimeError: the peer is gone", "raise RuntimeError(words)", False),
        ("BrokenPipeError: [Errno 32] Broken pipe", "reply()", False),
    ],
)
def test_a_thread_is_judged_by_the_error_that_ends_it(error, statement, is_reported):
    """An accident in the handler is a bug; to pass the error on is none."""
    text = THREAD + traceback("send", RESET) + DURING
    log = (text + traceback("_bootstrap_inner", error, statement)).encode()

    matches = [*find_matches(io.BytesIO(log), len(log), [*LOG_ERRORS])]

    expected = [(f"{THREAD.strip()} {error}", error)] if is_reported else []
    assert [(one.line, one.crash.error) for one in matches] == expected
