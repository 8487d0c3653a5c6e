"""The source of a script tells whether it has survived a traceback from its top level."""

import os
import subprocess
import sys

import pytest

from reprise.cluster.error_line import error_and_crash
from reprise.cluster.systems.caught_at_top import mark_caught
from reprise.cluster.systems.exit_errors import uncaught_in
from reprise.cluster.worlds.system.scripts import source_of_script

SCRIPT = """
import asyncio, atexit, json, logging, sys, traceback

def work():
    raise {error}

def raised():
    try:
        raise TypeError
    except TypeError as error:
        return error

atexit.register(print, "[Errno 104] Connection reset by peer", file=sys.stderr)
{top}
sys.exit(1)
"""
TRY = "try:\n    work()\n"
LOG = "logging.exception('bad job')"
PRINT = "traceback.print_exc()"
LIBRARY = "class Base(Exception): pass\nclass Stale(Base): pass\n"
JSON = "json.JSONDecodeError('no price', '', 0)"


@pytest.fixture
def script(tmp_path):
    return tmp_path / "worker.py"


def output_of(script, top, error="KeyError('price')"):
    script.write_text(SCRIPT.format(top=top, error=error))
    command = [sys.executable, script]
    return subprocess.run(command, capture_output=True, text=True, check=False).stderr


@pytest.mark.parametrize(
    ("top", "error"),
    [
        (f"{TRY}except Exception: {LOG}", JSON),
        (f"{TRY}except: {PRINT}", "KeyError(1)"),
        (f"{TRY}except (TypeError, OSError): {PRINT}", "FileNotFoundError()"),
        (f"{TRY}except json.JSONDecodeError: {PRINT}", JSON),
        (f"{TRY}except KeyboardInterrupt: raise\nexcept Exception: {PRINT}", "KeyError(1)"),
        (f"{TRY}except Exception: {LOG}", "KeyError(1) from TypeError()"),
        (f"try:\n try: work()\n except KeyError: raise\nexcept KeyError: {PRINT}", "KeyError(1)"),
        (f"{TRY}except Exception:\n {LOG}\n if sys.argv[1:]: sys.exit(1)", "KeyError(1)"),
        (f"{TRY}except ValueError: {PRINT}", JSON),
        (f"{TRY}except IOError: {PRINT}", "FileNotFoundError()"),
        (f"{TRY}except Exception: {PRINT}", "ExceptionGroup('tasks', [KeyError(1), TypeError()])"),
        (f"{TRY}except* KeyError: {LOG}", "ExceptionGroup('tasks', [KeyError(1)])"),
        (f"{TRY}except Exception: logging.error('%s', traceback.format_exc())", "KeyError(1)"),
        (f"class Stale(Exception): pass\n{TRY}except Stale: {PRINT}", "Stale()"),
        (f"ERRORS = (KeyError,)\n{TRY}except ERRORS: {LOG}", "KeyError(1) from raised()"),
        (f"{LIBRARY}{TRY}except Base: logging.error(f'job {{1}}', exc_info=True)", "Stale()"),
        (f"{TRY}except Exception:\n {LOG}\n if sys.argv[1:]: raise", "KeyError(1)"),
        (f"pattern = '\\d'\n{TRY}except Exception: {LOG}", "KeyError(1)"),
    ],
)
def test_an_error_that_a_handler_catches_is_no_crash(script, top, error):
    """The last line explains the exit."""
    output = mark_caught(output_of(script, top, error), source_of_script)

    assert uncaught_in(output) == []
    assert error_and_crash(output)[0] == "[Errno 104] Connection reset by peer"


@pytest.mark.parametrize(
    "top",
    [
        "work()",
        f"{TRY}except OSError: {LOG}",
        f"{TRY}finally: pass",
        f"{TRY}except Exception: {LOG}; raise",
        f"{TRY}except Exception: {LOG}; sys.exit(1)",
        f"{TRY}except KeyError: raise\nexcept Exception: {LOG}",
        f"try: pass\nexcept Exception: {LOG}\nelse: work()",
        f"try:\n try: work()\n except KeyError: {LOG}; sys.exit(1)\nexcept Exception: pass",
        f"{LIBRARY}logging.error('bad job')\n{TRY}except Base: logging.error('bad job')",
        f"for step in len, work:\n try: step()\n except TypeError: {LOG}",
        f"logging.error('job lost')\n{TRY}except OSError: logging.exception('job %s lost', 1)",
        "try: 1 / 0\nexcept Exception: work()",
        f"{TRY}except Exception: {LOG}\nwork()",
    ],
)
def test_an_error_that_no_handler_lets_the_script_survive_is_a_crash(script, top):
    """The same line follows it, from an exit handler."""
    output = mark_caught(output_of(script, top), source_of_script)

    assert {uncaught.errors[0] for uncaught in uncaught_in(output)} == {"KeyError: 'price'"}


@pytest.mark.parametrize(
    ("end", "is_survived"),
    [
        ("", False),
        ("INFO shutting down", False),
        ("INFO server stopped", False),
        ("INFO Redis is down, giving up", True),
        ("ERROR connection lost, exiting with code 1", True),
        ("Connection closed by server.", True),
        ("ERROR connection refused\nCRITICAL cannot continue", True),
    ],
)
def test_a_script_has_gone_on_only_if_it_reports_the_outage(script, end, is_survived):
    """A handler may only log the error before the script exits for it."""
    output = output_of(script, f"{TRY}except Exception: {LOG}").rpartition("[Errno")[0] + end

    assert (not uncaught_in(mark_caught(output, source_of_script))) is is_survived


def test_a_cancellation_passes_a_handler_of_exceptions(script):
    """It is no `Exception`."""
    output = output_of(script, f"{TRY}except Exception: {LOG}", "asyncio.CancelledError")

    assert uncaught_in(mark_caught(output, source_of_script))


@pytest.mark.parametrize("what", ["missing", "pipe", "another script", "newer Python"])
def test_without_the_script_the_output_stays_as_it_is(script, what):
    """It may have run on another machine."""
    output = output_of(script, f"{TRY}except Exception: {LOG}")
    text = script.read_text()
    texts = {"another script": text.replace("work()", "rest()"), "newer Python": f"{text}new rule"}
    script.unlink()
    if what in texts:
        script.write_text(texts[what])
    elif what == "pipe":
        os.mkfifo(script)

    assert mark_caught(output, source_of_script) == output
