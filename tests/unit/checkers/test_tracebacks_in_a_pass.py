"""A pass lists each distinct traceback that the program has logged and survived."""

import io
import json
import logging
from types import SimpleNamespace

import pytest
from synthetic_runs import synthetic_run

from reprise.cluster.trace import Backtrace
from reprise.cluster.worlds.system import log_backtraces
from reprise.commands.cli.accepted_lines import traceback_lines
from reprise.harness.checkers.run.survived_errors import SURVIVED_TRACEBACKS, survived_tracebacks
from reprise.harness.records.night_progress import run_line
from reprise.harness.run_result import Summary
from reprise.reports.night_summary import account_of
from reprise.reports.page import render

JAVA = """\
12:00:01 WARN the task has failed
java.lang.IllegalStateException: entry 17 is gone
\tat com.shop.Log.entry(Log.java:12)
\tat com.shop.Main.loop(Main.java:40)
"""
GO = """\
2026/01/01 12:00:01 http: panic serving 10.0.0.1:4711: no leader
goroutine 7 [running]:
main.serve(0x1)
\t/src/main.go:12 +0x1d
"""
NODE = """\
TypeError: x is not a function
    at apply (/src/store.js:3:9)
"""


def logged_by_python() -> str:
    stream, logger = io.StringIO(), logging.Logger("store")  # noqa: LOG001 - it has no parent
    logger.addHandler(logging.StreamHandler(stream))
    try:
        [].pop()
    except IndexError:
        logger.exception("the main loop has failed")
    return stream.getvalue()


def counted(log: str, *further: Backtrace) -> dict[str, int]:
    found = log_backtraces.backtraces_in(io.BytesIO(log.encode()), len(log.encode()))
    about = {"node": "n1", "incarnation": 1, "is_fatal": False}
    trace = [Backtrace(**about, **crash._asdict(), in_all=count) for crash, count in found]
    return survived_tracebacks(SimpleNamespace(trace=[*trace, *further], nodes=("n1",)))


@pytest.mark.parametrize(
    "field", ["{text}", '{{"exception": {json}}}\n', "level=WARN err={json}\n"]
)
@pytest.mark.parametrize(
    ("text", "error"),
    [(logged_by_python(), "IndexError"), (JAVA, "is gone"), (GO, "no leader"), (NODE, "TypeError")],
    ids=["python", "java", "go", "node"],
)
def test_a_traceback_is_counted_in_lines_of_its_own_and_in_a_field(text, error, field):
    """Structured loggers quote it."""
    record = field.format(text=text, json=json.dumps(text))

    [(name, count)] = counted(f"{record}served\n" * 2).items()

    assert error in name
    assert count == 2


def test_a_long_log_is_read_whole(monkeypatch):
    """No traceback is lost where two blocks meet, and numbers do not make one distinct."""
    monkeypatch.setattr(log_backtraces, "BLOCK_BYTES", 1000)
    python = logged_by_python()
    log = "".join(JAVA.replace("17", str(at)) + python + "served\n" * at for at in range(3, 60))

    assert [*counted(log).values()] == [57, 57]


def test_the_error_that_has_ended_a_process_was_not_survived():
    """Its exit is judged by another checker."""
    [(crash, _)] = log_backtraces.backtraces_in(io.BytesIO(JAVA.encode()), len(JAVA))
    fatal = Backtrace(node="n1", incarnation=1, is_fatal=True, **crash._asdict())

    assert counted(JAVA, fatal) == {}


def test_the_output_and_the_entry_of_a_night_have_the_count_and_the_run():
    """A pass would otherwise say nothing of it."""
    facts = {SURVIVED_TRACEBACKS: {"IndexError in loop": 3}}
    summary = Summary(valid=True, facts=facts, traceback_runs={"IndexError in loop": "store/a"})

    assert traceback_lines(summary)[1:] == ["    3 × IndexError in loop", "      kept: store/a"]
    assert "3 × IndexError in loop (kept: store/a)" in account_of(run_line(summary))


def test_the_page_of_a_pass_shows_them_before_anything_is_folded():
    """A reader who sees only the green verdict would miss them."""
    run = synthetic_run(True, operations=50)
    run.results.facts[SURVIVED_TRACEBACKS] = {"IndexError in answer": 3}

    assert "3 × IndexError in answer" in render(run).partition('<details class="scenario">')[0]
