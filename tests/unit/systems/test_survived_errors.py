"""An error that a program has survived explains neither its exit nor the end of a thread."""

import io

import pytest

from reprise.cluster.error_line import CAUGHT, error_and_crash
from reprise.cluster.log_record import read_record
from reprise.cluster.systems.exit_errors import uncaught_in
from reprise.cluster.systems.log_errors import LOG_ERRORS
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.system.log_search import find_matches
from reprise.cluster.worlds.system.node import backtrace_of
from reprise.commands.campaign.explore.program.workplace import StepEnding
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.exits import ExitSigner
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.signature import cause_in, error_and_location

RESET = "ConnectionResetError: [Errno 104] Connection reset by peer"
DIED = "RuntimeError: worker thread died"
CHILD_FAILED = "subprocess.CalledProcessError: Command 'work' returned non-zero exit status 1."
DURING = "\nDuring handling of the above exception, another exception occurred:\n\n"
THREAD = "Exception in thread Thread-1 (relay):\n"
IN_JAVA = "java.io.IOException: gone\n\tat a.B.c(B.java:1)\n"
IN_JSON = '{"level":"info","msg":"lease lost"}'
IN_NODE = "Error: no row\n    at load (/app/a.js:1:1)\n"


def traceback(outermost, error, statement="work()"):
    frame = f'  File "/app/a.py", line 3, in {outermost}\n    {statement}\n'
    return f"Traceback (most recent call last):\n{frame}{error}\n"


def cause_of(log):
    line, crash = error_and_crash(log)
    return crash.error if crash else line


SURVIVED = {
    "caught in a function": traceback("handle", RESET),
    "logged at the top": "ERROR no settings\n" + traceback("<module>", RESET),
    "in a chain": traceback("read", "KeyError: 1") + DURING + traceback("handle", RESET),
    "of a thread": THREAD + traceback("_bootstrap_inner", RESET),
    "of a child long ago": traceback("<module>", RESET) + "INFO served\n" * 40,
    "in Node": IN_NODE,
    "in Java": f"ERROR no settings\n{IN_JAVA}",
    "as a warning in Java": f"WARN no settings\n{IN_JAVA}",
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
        ("INFO deposed\n", "INFO deposed"),
        ("drained\nbye\n", "drained"),
        (f"{IN_JSON}\n", IN_JSON),
    ],
    ids=[
        "own error",
        "failed child",
        "supervisor",
        "plain",
        "info",
        "warning",
        "short",
        "word",
        "json",
    ],
)
def test_an_exit_is_explained_by_what_was_said_at_the_end(survived, end, cause):
    """Otherwise to accept one of these exits would accept them all."""
    line, crash = error_and_crash(SURVIVED[survived] + end)

    assert line == cause
    assert not crash or crash.error.partition(CAUGHT)[0] == read_record(cause).message


def test_a_margin_before_each_line_does_not_hide_that_an_error_was_survived():
    """Foreman and its kind put the name of the process there."""
    rows = (traceback("handle", RESET) + "lease lost\n").splitlines()

    assert error_and_crash("".join(f"web.1 | {row}\n" for row in rows))[0] == "web.1 | lease lost"


def test_an_error_is_not_lost_behind_a_warning_of_the_cleanup():
    """Only a caught error gives way to later lines."""
    log = f"ERROR the index is corrupt\nWARN cannot flush\n{IN_JAVA}INFO closed the last pool\n"

    assert cause_of(log) == "ERROR the index is corrupt"


def uncaught(log):
    return [uncaught.errors for uncaught in uncaught_in(log)]


def signer_of(log, exit_code=1):
    line, crash = error_and_crash(log)
    fields = {"node": "n1", "incarnation": 1, "at_ns": 0, "cause": "error"}
    ending = Stopped(exit_code=exit_code, message=line, **fields)
    trace = [backtrace_of(ending, crash), ending] if crash else [ending]
    return ExitSigner(trace, ["n1"]), ending, trace


def found_in(log, exit_code):
    signer, ending, _ = signer_of(log, exit_code)
    return Finding.of(
        finding("errors", "no-unexpected-failure", "", ending, **signer.fields(ending))
    )


def is_accepted(acceptance, log, exit_code):
    _, ending, trace = signer_of(log, exit_code)
    return acceptance.accepts_exit(ending, ["n1"], trace)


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
def test_caught_errors_before_the_same_last_line_are_different_causes(end, exit_code):
    """A program may catch every error at its top, log it, and shut down."""
    bugs = [traceback("ack", RESET), traceback("ack", DIED), traceback("claim", DIED)]

    exits = [signer_of(f"{bug}{end}\n", exit_code) for bug in bugs]

    assert len({error_and_location(signer.fields(ending)) for signer, ending, _ in exits}) == len(
        bugs
    )


@pytest.mark.parametrize("exit_code", [1, -6])
def test_to_accept_an_exit_does_not_accept_it_after_a_caught_error(exit_code):
    """The entry for the harmless exit reads like a rough signature of the other."""
    end = "INFO the worker stops now\n"
    harmless, bug = (found_in(log, exit_code) for log in (end, traceback("ack", DIED) + end))
    acceptance = Acceptance([cause_in(harmless).words])

    assert not cause_in(harmless).is_shown_by(bug)
    assert is_accepted(acceptance, end, exit_code)
    assert not is_accepted(acceptance, traceback("ack", DIED) + end, exit_code)


def test_a_check_that_has_caught_an_error_does_not_share_the_rough_signature_of_its_last_line():
    """An exploration accepts causes by these too."""
    logs = ("rolled back\n", traceback("check", DIED) + "rolled back\n")

    assert len({StepEnding(1, log, 1.0).symptom.rough_message for log in logs}) == len(logs)


@pytest.mark.parametrize(
    "end",
    [
        "Exception ignored in: <function Pool.__del__ at 0x7f>\n" + traceback("__del__", RESET),
        "Exception ignored in atexit callback: <function close>\n" + traceback("close", RESET),
        "[SQL: SELECT 1]\n[parameters: ('failed',)]\n(Background on this error at: https://a.b/e)\n",
    ],
    ids=["destructor", "exit handler", "SQLAlchemy"],
)
@pytest.mark.parametrize(
    "log",
    [
        traceback("<module>", DIED),
        traceback("<module>", DIED) + traceback("<module>", CHILD_FAILED),
        traceback("ack", DIED) + "INFO lease lost\n",
    ],
    ids=["crash", "child", "caught"],
)
def test_what_python_prints_after_many_an_error_is_not_the_cause(log, end):
    """It is the same for every bug."""
    assert error_and_crash(log + end) == error_and_crash(log)


def test_the_summary_of_unittest_is_no_reason_to_fail():
    """It catches the error of each test, and then counts the tests."""
    log = (
        traceback("test_a", "AssertionError: 1 != 2") + "Ran 1 test in 0.001s\nFAILED (errors=1)\n"
    )

    assert cause_of(log) == "AssertionError: 1 != 2"


def test_a_finding_quotes_the_last_line_and_the_error_before_it():
    """The reader can tell which of them matters."""
    end = "2026-01-01 10:00:00,123 INFO the worker stops now"
    signer, ending, _ = signer_of(f"{traceback('ack', 'KeyError: 1')}{end}\n")

    assert signer.words(ending) == f"{end}; before that it caught KeyError: 1"


def test_a_caught_error_neither_signs_nor_excuses_a_later_crash():
    """Faults make such errors, so they come before many crashes by chance."""
    panic = "thread 'main' panicked at src/a.rs:1:1:\nbad offset\n"
    log = traceback("handle", RESET) + panic

    assert error_and_crash(log) == error_and_crash(panic)
    assert uncaught(log) == uncaught(panic) != []


def test_a_program_that_still_runs_is_signed_with_its_error():
    """What it has logged last is chance."""
    log = traceback("load", DIED) + "INFO still waiting for data\n"

    assert error_and_crash(log, has_ended=False) == (DIED, (DIED, "load"))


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
        (traceback("main", "KeyError: 1") + "exiting\n", "KeyError: 1"),
    ],
    ids=["child", "forked child", "failed start", "npm", "cleanup", "farewell"],
)
def test_the_error_that_ends_a_process_or_its_child_is_the_cause(log, cause):
    """What follows it is the same for every bug."""
    assert cause_of(SURVIVED["caught in a function"] + log) == cause


def test_a_program_may_give_up_in_its_own_words_after_a_lost_connection():
    """Its signature has these words, but an outage can still be why it has ended."""
    assert not uncaught(traceback("main", RESET) + "the worker stops now\n")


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
    assert [(match.line, match.crash.error) for match in matches] == expected


REQUEST = "Exception occurred during processing of request from ('127.0.0.1', 40312)"


@pytest.mark.parametrize(
    ("error", "is_reported"),
    [
        ("KeyError: 'boom'", True),
        ("store.Conflict: two owners", True),
        (RESET, False),
        ("TimeoutError: timed out", False),
        ("PermissionError: [Errno 1] Operation not permitted", False),
        ("ssl.SSLError: [SSL: WRONG_VERSION_NUMBER] wrong version number", False),
        ("json.decoder.JSONDecodeError: Expecting value: line 1 column 1 (char 0)", False),
        ("IndexError: list index out of range", False),
    ],
)
def test_an_error_in_a_request_of_socketserver_counts_unless_a_fault_explains_it(
    error, is_reported
):
    """A ready check sends an empty request, and a kill may cut one in half."""
    rule = "-" * 40 + "\n"
    log = f"{rule}{REQUEST}\n{traceback('process_request_thread', error)}{rule}".encode()

    matches = [*find_matches(io.BytesIO(log), len(log), [*LOG_ERRORS])]

    assert [match.crash.error for match in matches] == ([error] if is_reported else [])


def test_headings_of_two_requests_in_one_line_are_no_error():
    """Threads that lose their connections together print at the same time."""
    log = f"{REQUEST}{REQUEST}\n\n{2 * traceback('process_request_thread', RESET)}{REQUEST * 2}"

    assert not [*find_matches(io.BytesIO(log.encode()), len(log), [*LOG_ERRORS])]
