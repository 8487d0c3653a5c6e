"""Which ends of a log an outage can explain."""

import subprocess
import sys

import pytest

from reprise.cluster.systems.caught_at_top import mark_caught
from reprise.cluster.systems.exit_errors import failure_after_outage, reports_corruption
from reprise.cluster.trace import Stopped
from reprise.commands.campaign.systems.exit_rules import gives_up

LEAKS = """
==7==ERROR: LeakSanitizer: detected memory leaks
Direct leak of 4100 byte(s) in 1 object(s) allocated from:
    #0 0x7f3c in malloc
SUMMARY: AddressSanitizer: 4100 byte(s) leaked in 1 allocation(s).
"""
CHAIN = """Traceback (most recent call last):
  File "relay.py", line 3, in relay
{}

The above exception was the direct cause of the following exception:

Traceback (most recent call last):
  File "relay.py", line 9, in main
{}
"""
OVERFLOW = "poll.c:3:9: runtime error: signed integer overflow"

UNCAUGHT = 'Traceback (most recent call last):\n  File "w.py", line 9, in <module>\n    work()\n'
CAUGHT = UNCAUGHT.replace("<module>", "run")
UNRETRIEVED = "ERROR:asyncio:Future exception was never retrieved\nfuture: <Future finished>\n"
CHILD = UNCAUGHT.replace("<module>", "_bootstrap")


def is_allowed(output, exit_code=1, *, lost_a_process=False):
    ending = Stopped(at_ns=1, node="n1", incarnation=1, cause="error", exit_code=exit_code)
    return gives_up(ending, output, lost_a_process=lost_a_process)


@pytest.mark.parametrize(
    "report",
    [
        "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x60",
        "==7==WARNING: MemorySanitizer: use-of-uninitialized-value",
        "WARNING: ThreadSanitizer: data race (pid=7)",
        OVERFLOW,
        "free(): double free detected in tcache 2",
        "munmap_chunk(): invalid pointer",
        "corrupted size vs. prev_size",
        "*** stack smashing detected ***: terminated",
    ],
)
def test_a_report_after_a_lost_connection_is_seen(report):
    """The program meets its bug while it handles the outage."""
    assert reports_corruption(f"error: connection lost\n{report}\n")


@pytest.mark.parametrize(
    "output",
    [
        f"error: connection lost\n{LEAKS}",
        f"{OVERFLOW}\nerror: connection lost",
        CHAIN.format("asyncio.exceptions.CancelledError", "TimeoutError"),
        "redis.exceptions.ConnectionError: Error 104 while writing to socket.",
        "asyncpg.exceptions.InterfaceError: connection is closed",
        "psycopg2.OperationalError: server closed the connection unexpectedly",
        "FATAL: terminating connection due to administrator command",
        "OperationalError: (2013, 'Lost connection to MySQL server during query')",
        "panic: read tcp 10.0.0.2:4000->10.0.0.1:6379: i/o timeout",
        "Error: read ECONNRESET",
        "java.io.EOFException",
        "terminate called after throwing an instance of 'x'\n  what():  Broken pipe",
    ],
)
def test_an_ordinary_exit_at_a_broken_connection_is_recognised(output):
    """Neither leaks nor a report that the program has survived make it a crash."""
    assert is_allowed(output)
    assert not reports_corruption(output)


@pytest.mark.parametrize(
    "output",
    [
        "",
        "FATAL: could not fetch jobs, giving up",
        f"{CAUGHT}KeyError: 17\n2027-01-01 10:00:00 INFO the worker has stopped",
        f"{UNCAUGHT}redis.exceptions.BusyLoadingError: Redis is loading the dataset in memory",
        f"{UNCAUGHT}psycopg.errors.DiskFull: could not extend file: No space left on device",
        f"{UNCAUGHT}psycopg_pool.PoolTimeout: couldn't get a connection after 30.00 sec",
        "panic: pq: the database system is starting up",
        "panic: etcdserver: leader changed",
        'panic: Exception (504) Reason: "channel/connection is not open"',
        "MaxRetriesPerRequestError: Reached the max retries per request limit (which is 20).",
        "Error: The client is closed",
        "Error: Error { kind: Closed, cause: None }",
        f"{UNCAUGHT}pymongo.errors.NotPrimaryError: not primary",
        f"{UNCAUGHT}httpx.ReadError",
        f"{UNCAUGHT}RuntimeError: giving up after 5 attempts",
        "w.rb:3:in `connect': Error connecting to Redis (Redis::CannotConnectError)",
        "DBD::Pg::st execute failed: no connection to the server at w.pl line 7.",
        CHAIN.format("ConnectionResetError: 104", "Stop: giving up").replace("main", "<module>"),
    ],
)
def test_a_program_may_give_up_in_its_own_words_or_at_an_error_of_the_outage(output):
    """An error that it has survived is not why it ends."""
    assert is_allowed(output)


@pytest.mark.parametrize(
    "output",
    [
        "error: connection lost\npanic: order 17 has no price",
        "KeyError: 'timeout'",
        f"{UNCAUGHT}KeyError: 'job'\n2027-01-01 10:00:00 ERROR connection closed",
        f"{UNCAUGHT}KeyError: 'job'\nException ignored in: <function>\n{CAUGHT}ConnectionError",
        f"{UNCAUGHT}sqlite3.OperationalError: no such table: jobs",
        f"{UNCAUGHT}ValueError: invalid timeout",
        f"{UNCAUGHT}RuntimeError: no price\nException ignored in: <function>\n{CAUGHT}TimeoutError",
        "panic: send on closed channel",
        "thread 'main' panicked at src/shutdown.rs:3:9:\nno price",
        "w: src/conn.c:40: flush: Assertion `n > 0' failed.",
        f"{UNCAUGHT}RuntimeError: worker thread died",
        f"{UNCAUGHT}psycopg.errors.UniqueViolation: duplicate key value",
        f"CRITICAL: connection lost\n{UNCAUGHT}ZeroDivisionError: division by zero",
        CHAIN.format("TimeoutError", "AttributeError: 'Connection' has no 'reset'").replace(
            "main", "<module>"
        ),
        "w.rb:3:in `run': undefined method `close' for nil:NilClass (NoMethodError)",
        'Can\'t call method "id" on an undefined value at w.pl line 7.',
    ],
)
def test_an_uncaught_error_that_is_not_about_the_connection_is_no_giving_up(output):
    """That also holds if it follows one that is."""
    assert not is_allowed(output)


@pytest.mark.parametrize(
    "before", ["INFO reconnecting", "WARNING connection lost", "ERROR no reply"]
)
@pytest.mark.parametrize(
    "after",
    [
        "",
        "shutting down",
        "connection closed",
        "INFO:root:connection closed",
        "ERROR:asyncio:Unclosed client session",
        "INFO server stopped",
        "INFO connection terminated",
        "INFO connection to redis ended",
        "INFO heartbeat stopped, timeout 30",
        "INFO connection closed, exiting",
        "ERROR connection lost, heartbeat thread exiting",
        "ERROR could not flush metrics, giving up",
        "WARNING connection lost, retrying",
        "ERROR could not flush: connection refused",
        f"{UNRETRIEVED}ConnectionError: Connection lost",
        f"{UNRETRIEVED}RuntimeError: no reader",
        "worker 3 died",
        12 * f"Exception in thread Thread-1 (beat):\n{CAUGHT}ConnectionResetError: 104\n",
        f"Process Process-1:\n{CHILD}ConnectionResetError: 104",
        f"{UNCAUGHT}ConnectionResetError: 104",
        f"Exception in thread Thread-1 (beat):\n{CAUGHT}ConnectionResetError: 104",
        f"Exception ignored in: <function>\n{CAUGHT}AttributeError: no socket",
        f"Exception ignored in: <function>\n{CAUGHT}ConnectionError",
    ],
)
@pytest.mark.parametrize("error", ["KeyError: 'job'", "RuntimeError: no price"])
def test_what_is_logged_around_a_crash_does_not_hide_it(before, after, error):
    """Below a warning, it looks like an error that was caught and logged."""
    assert not is_allowed(f"{before}\n{UNCAUGHT}{error}\n{after}\n")
    assert is_allowed(f"{before}\n{UNCAUGHT}ConnectionResetError: 104\n{after}\n")
    output = f"{before}\n{UNCAUGHT}{error}\n{after}\n"
    line, crash = failure_after_outage(output, of_child=False)
    assert line == crash.error == error


@pytest.mark.parametrize(
    "end",
    [
        "ERROR connection lost, exiting",
        "ERROR connection lost, exiting with code 1",
        "INFO Redis is down, giving up",
        "the database is away, giving up",
        "server closed the connection unexpectedly",
        f"ERROR no reply\n{UNCAUGHT}ConnectionResetError: 104",
    ],
)
def test_a_loop_at_the_top_of_a_script_may_log_a_bug_and_give_up_later(end):
    """The same log is a crash if the script has no handler for that bug."""
    output = f"ERROR bad job\n{UNCAUGHT}KeyError: 'id'\nINFO job 4 done\n{end}\n"
    script = 7 * "\n" + "try:\n    work()\nexcept {}:\n    report()\n"

    assert is_allowed(mark_caught(output, lambda _: script.format("KeyError")))
    assert not is_allowed(mark_caught(output, lambda _: script.format("OSError")))


GROUP = """
import logging, sys

def raised(error, cause=None):
    try:
        raise error from (cause and raised(cause))
    except Exception as caught:
        return caught

logging.warning("slow job")
raise ExceptionGroup("tasks", [*map(eval, sys.argv[1:])])
"""


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize(
    ("member", "is_of_outage"),
    [
        ("TimeoutError()", True),
        ("raised(OSError('connection lost\\n(Background on this error at: a.b/c)'))", True),
        ("raised(RuntimeError('stop'), TimeoutError())", True),
        ("raised(ExceptionGroup('more', [TimeoutError()]))", True),
        ("KeyError('job')", False),
        ("raised(RuntimeError('no price' + 40 * '\\n  for an item'))", False),
        ("raised(RuntimeError('bad job'), KeyError('job'))", False),
        ("raised(ExceptionGroup('more', [TimeoutError(), KeyError('job')]))", False),
    ],
)
def test_each_error_of_a_group_must_be_one_of_the_outage(member, is_of_outage, is_first):
    """Two tasks of a task group can fail at once."""
    members = [member, "raised(ConnectionResetError())"][:: 1 if is_first else -1]
    command = [sys.executable, "-c", GROUP, *members]

    output = subprocess.run(command, capture_output=True, text=True, check=False).stderr

    assert "(2 sub-exceptions)" in output
    assert is_allowed(output) is is_of_outage
    survived = output + 40 * "INFO served\n"
    assert is_allowed(survived + output.replace("<module>", "run"))


@pytest.mark.parametrize(
    ("before", "end", "exit_code"),
    [
        ("", "", -6),
        ("", "Fatal Python error: could not acquire lock at interpreter shutdown", -6),
        ("ERROR no reply", "INFO served", -6),
        ("ERROR no reply", "KeyError: 'price'", 1),
        ("", 'Can\'t call method "run" on an undefined value at w.pl line 1.', 255),
        ("", f"Process Process-1:\n{CHILD}KeyError: 'price'", 1),
        ("ERROR no reply", "thread 'main' panicked at src/a.rs:1:1:\nbad offset", 101),
    ],
)
def test_a_traceback_of_the_outage_does_not_excuse_a_later_crash(before, end, exit_code):
    """Python does not abort at an uncaught error."""
    assert not is_allowed(f"{before}\n{UNCAUGHT}ConnectionResetError: 104\n{end}\n", exit_code)


@pytest.mark.parametrize(
    ("output", "exit_code"),
    [("", 137), (f"{UNCAUGHT}BrokenProcessPool: A child process terminated abruptly", 1)],
)
def test_the_death_of_a_child_explains_an_exit_only_if_one_was_killed(output, exit_code):
    """A wrapper passes on the signal of its child."""
    assert is_allowed(output, exit_code, lost_a_process=True)
    assert not is_allowed(output, exit_code)


@pytest.mark.parametrize("end", ["Reason: Worker failed to boot.", "Application startup failed."])
def test_the_error_at_which_a_server_fails_to_start_its_application_is_uncaught(end):
    """The server catches it only to print it."""
    assert not is_allowed(f"{CAUGHT}KeyError: 'port'\nERROR {end}", 3)
    assert is_allowed(f"{CAUGHT}ConnectionRefusedError: 111\nERROR {end}", 3)


def test_a_traceback_that_is_cut_off_before_its_error_is_a_crash():
    """Nothing says that it is about the outage."""
    assert not is_allowed(UNCAUGHT)


def test_an_abort_is_allowed_only_as_an_uncaught_error_of_the_connection():
    """That is how an exception ends a program in C++."""
    thrown = "terminate called after throwing an instance of 'x'\n  what():  "

    assert is_allowed(f"{thrown}Broken pipe", -6)
    assert not is_allowed(f"{thrown}map::at", -6)
    assert not is_allowed("connection lost", -6)
    assert not is_allowed("connection lost", -5)


@pytest.mark.parametrize(
    ("thrown", "is_of_outage"),
    [
        ("no price", False),
        ("\nUnhandledPromiseRejection: no catch block\n    at run (node:internal/a:1:1)", False),
        ("connection lost", True),
        ("{\n  errno: -111,\n  code: 'ECONNREFUSED'\n}", True),
        ("{\n  order: 17,\n  code: 'NO_PRICE'\n}", False),
    ],
)
def test_node_may_end_at_a_value_that_is_no_error(thrown, is_of_outage):
    """The error that it has logged before has not ended it."""
    logged = "Error: connect ECONNREFUSED\n    at main (/app/w.js:1:1)\n"
    output = f"{logged}/app/w.js:2\nthrow value\n^\n{thrown}\n\nNode.js v20.20.2\n"

    assert is_allowed(output) is is_of_outage
