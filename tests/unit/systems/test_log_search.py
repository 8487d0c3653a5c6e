"""Which lines of a node's log are errors."""

from __future__ import annotations

import io
import json
from collections.abc import Callable, Sequence

import pytest

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.system.log_search import BLOCK_BYTES, find_matches

PYTHON_THREAD = (
    'Exception in thread Thread-1 (merge):\nTraceback (most recent call last):\n  File "db.py", '
    "line 3, in merge\n    run()\n"
)

TRACEBACK = PYTHON_THREAD.partition("\n")[2]
CALLBACK = f"Exception in callback tick() at /db.py:3\nhandle: <Handle tick()>\n{TRACEBACK}"
TASK = f"ERROR:asyncio:Task exception was never retrieved\nfuture: <Task finished>\n{TRACEBACK}"

ERRORS = [
    "panic: runtime error: index out of range [3] with length 3",
    "fatal error: concurrent map writes",
    "http: panic serving 10.0.0.9:5123: nil map",
    "PANIC:  could not locate a valid checkpoint record",
    "thread 'compactor' panicked at src/merge.rs:40:9:",
    "thread 'tokio-runtime-worker' (17) panicked at 'oh no', src/main.rs:2:5",
    "assertion `left == right` failed",
    "assertion failed: false",
    "splitter: page.c:77: split: Assertion `used <= size' failed.",
    "Assertion failed: 0 (page.c: split: 77)",
    "InnoDB: Assertion failure in file btr0cur.cc line 336",
    "=== ASSERTION FAILED ===",
    "F0102 03:04:05.678 12 tablet.cc:91] Check failed: index > 0",
    "terminate called after throwing an instance of 'std::out_of_range'",
    "free(): double free detected in tcache 2",
    "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x60",
    'Exception in thread "flusher" java.lang.AssertionError: gap',
    'Exception in thread "main" java.lang.NullPointerException',
    "Caused by: java.lang.AssertionError",
    "AssertionError: the log has a gap",
    PYTHON_THREAD + "KeyError: 7",
    "Fatal Python error: Aborted",
    CALLBACK + "KeyError: 'request_id'",
    TASK + "ZeroDivisionError: division by zero",
    'assertion "size > 0" failed: file "page.c", line 7',
    "run.sh: line 3:    17 Segmentation fault      (core dumped) ./db",
]

HARMLESS = [
    (
        "java.io.IOException: Connection reset by peer\n"
        "\tat org.apache.zookeeper.server.NIOServerCnxn.doIO(NIOServerCnxn.java:1)"
    ),
    'Exception in thread "sender" java.net.SocketException: Broken pipe',
    (
        "Traceback (most recent call last):\n    except AssertionError:\nConnectionResetError: "
        "[Errno 104]"
    ),
    PYTHON_THREAD + "BrokenPipeError: [Errno 32] Broken pipe",
    PYTHON_THREAD + "ValueError: not enough values to unpack (expected at least 1, got 0)",
    PYTHON_THREAD,
    "options: restart_on_panic: yes, abort-on-panic: 3, panic: false",
    "started with -ea -XX:+HeapDumpOnOutOfMemoryError, assertions enabled",
    "assert mode is on, 12 checks, 0 failed",
    "Health Check failed: connection refused",
    "runtime/panic.go:770 is in the binary; PANIC_ON_ERROR=0",
    "scrub finished: no data corruption",
    "INFO recovered; a torn last record is expected, and is not data corruption",
    "INFO a torn record is no reason to panic: it is cut off",
    "WARN assertion of leadership failed, stepping down",
    "self-test done, no assertion failed and no panic occurred",
    "INFO segmentation fault handler installed",
    "log_min_messages = PANIC",
    "jobs are retried on AssertionError",
    "the last run panicked at startup, so the cache is rebuilt",
    "terminate called by the operator",
    TASK + "ConnectionResetError: [Errno 104] Connection reset by peer",
    CALLBACK + "asyncio.exceptions.CancelledError",
    CALLBACK,
]

DECORATIONS: dict[str, Callable[[str], str]] = {
    "plain": lambda text: text,
    "prefix": lambda text: "\n".join(
        f"2026-01-02T03:04:05Z [n1] {line}" for line in text.split("\n")
    ),
    "colour": lambda text: f"\x1b[1;31m{text[:5]}\x1b[0m{text[5:]}\r",
    "zeros": lambda text: f"\0\0\0{text}",
    "json": lambda text: json.dumps({"level": "error", "msg": f"a worker ended\n{text}"}),
    "json colour": lambda text: json.dumps({"log": f"\x1b[31m{text}\x1b[0m\n"}),
}


def found(log: bytes, patterns: Sequence[str] = System.log_errors) -> list[str]:
    """The lines of `log` that match."""
    return [match.line for match in find_matches(io.BytesIO(log), len(log), patterns)]


@pytest.mark.parametrize("decoration", DECORATIONS)
def test_panics_and_failed_assertions_count_however_they_are_decorated(decoration: str) -> None:
    """Ordinary lines and the stack traces of broken connections do not."""

    def counts(text: str) -> bool:
        return bool(found(b"caf\xe9 is up\n" + DECORATIONS[decoration](text).encode() + b"\nbye"))

    assert [text for text in ERRORS if not counts(text)] == []
    assert [text for text in HARMLESS if counts(text)] == []


@pytest.mark.parametrize("heading", [PYTHON_THREAD, CALLBACK, TASK])
@pytest.mark.parametrize(
    ("error", "counts"),
    [
        ("KeyError: 7", True),
        ("queue.Empty", True),
        ("bank.Overdrawn: account 7", True),
        ("http.client.RemoteDisconnected: no response", False),
        ("KeyboardInterrupt", False),
    ],
)
def test_an_uncaught_error_is_quoted_with_its_place(heading: str, error: str, counts: bool) -> None:
    """Its class may have any name."""
    log = f"{heading}{error}\nbye\n".encode()

    matches = [*find_matches(io.BytesIO(log), len(log), System.log_errors)]

    assert [(match.line.endswith(error), match.crash.error) for match in matches] == counts * [
        (True, error)
    ]


def test_patterns_of_a_user_see_single_lines_with_and_without_colours() -> None:
    """Each has its own flags."""
    log = b"\x1b[31mfatal\x1b[0m one\r\nnot fatal\n\x1b[35mtwo\n"

    assert found(log, ["(?i)^FATAL one$", r"\x1b\[35m"]) == ["fatal one", "\x1b[35mtwo"]


@pytest.mark.parametrize("filler", [b"x", b"\n"])
def test_an_error_is_found_across_the_end_of_a_block(filler: bytes) -> None:
    """Of a long line the finding shows the part that matches."""
    [line] = found(filler * (BLOCK_BYTES - 4) + b": panic: torn page")

    assert line.endswith("panic: torn page")
    assert len(line) < 100
