"""Which ends of a log an outage can explain."""

import pytest

from cluster.systems.last_words import blames_connection, reports_corruption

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
    assert blames_connection(output)
    assert not reports_corruption(output)


@pytest.mark.parametrize(
    "output",
    [
        "",
        "error: connection lost\npanic: order 17 has no price",
        "KeyError: 'timeout'",
        CHAIN.format("TimeoutError", "AttributeError: 'Connection' has no attribute 'reset'"),
    ],
)
def test_another_error_is_not_about_the_connection(output):
    """That also holds if it follows one that is."""
    assert not blames_connection(output)
