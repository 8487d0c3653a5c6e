"""Marks the tracebacks that a Python script has caught at its top level, and survived. Pure.

In a log, such a traceback looks like a crash. It was none if the source has a handler for it, and
the script has gone on to report an outage. Neither is enough alone: threads also report an outage
after a crash, and a handler may only prepare the exit.
"""

from __future__ import annotations

import ast
import builtins
import pkgutil
import re
import sys
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from typing import Final

from cluster.backtraces import CAUGHT_AT_TOP, TRACEBACK
from cluster.systems.last_words import is_about_outage
from cluster.telling_line import is_routine

_FROM_THE_TOP: Final = re.compile(
    rf"^.*?(?P<group>Exception Group )?{re.escape(TRACEBACK)}\n"
    r'[ |]+File "(?P<file>.*)", line (?P<line>\d{1,9}), in <module>\n'
    r"[ |]+(?P<statement>.*)\n"
    r"(?: .*\n)*"
    r"(?(group)|(?P<error>[\w.]+))",
    re.MULTILINE,
)
_UNINDENTED: Final = re.compile(r"^\S.{0,1000}", re.MULTILINE)
_EXITS: Final = ("exit", "_exit", "quit", "abort")


def mark_caught(output: str, read_source: Callable[[str], str]) -> str:
    """Return `output` with `CAUGHT_AT_TOP` before each traceback that its script has survived.

    `read_source` returns the text of a file, or ``""``.
    """
    lines = reversed([*_UNINDENTED.finditer(output)])
    reported_at = next((line.start() for line in lines if _reports_outage(line[0])), 0)

    @cache  # a loop prints the same traceback many times
    def is_caught(file: str, line: int, statement: str, error: str) -> bool:
        source = read_source(file)
        # Another machine may have another file at that path.
        is_same = "".join(source.split("\n")[line - 1 : line]).strip() == statement.strip()
        return is_same and _is_handled(source, line, error)

    def marked(traceback: re.Match[str]) -> str:
        file, line, statement = traceback.group("file", "line", "statement")
        error = traceback["error"] or "ExceptionGroup"
        has_gone_on = traceback.end() <= reported_at
        is_survived = has_gone_on and is_caught(file, int(line), statement, error)
        return CAUGHT_AT_TOP + traceback[0] if is_survived else traceback[0]

    return _FROM_THE_TOP.sub(marked, output)


def _reports_outage(line: str) -> bool:
    """A routine line such as "server stopped" is part of any exit."""
    is_report = "giving up" in line.lower() or not is_routine(line)
    return is_report and is_about_outage([line], of_child=True)


def _is_handled(source: str, line: int, error: str) -> bool:
    """Return whether a handler around `line` catches `error`, and neither raises nor exits."""
    try:
        with warnings.catch_warnings(action="ignore"):  # they are about the user's code
            nodes = ast.walk(ast.parse(source))
    except (SyntaxError, ValueError, RecursionError):  # it may be written for a newer Python
        return False
    around = [one for one in nodes if isinstance(one, ast.Try) and _guards(one, line)]
    for statement in reversed(around):  # the innermost first
        handler = next((one for one in statement.handlers if _catches(one, error)), None)
        if handler and not any(isinstance(one, ast.Raise) for one in ast.walk(handler)):
            return not any(map(_is_exit, handler.body))
    return False


def _guards(statement: ast.Try, line: int) -> bool:
    return statement.lineno <= line <= (statement.body[-1].end_lineno or 0)


def _catches(handler: ast.ExceptHandler, error: str) -> bool:
    if handler.type is None:
        return True
    listed = handler.type.elts if isinstance(handler.type, ast.Tuple) else [handler.type]
    return any(_is_kind_of(error, ast.unparse(one)) for one in listed)


def _is_kind_of(error: str, handled: str) -> bool:
    """Of an error from outside the standard library, only the name is known."""
    error_class, handled_class = _standard_class(error), _standard_class(handled)
    if handled_class:
        return issubclass(error_class or Exception, handled_class)
    return _last_part(error) == _last_part(handled)


def _standard_class(name: str) -> type | None:
    found = getattr(builtins, name, None)
    if "." in name and name.partition(".")[0] in sys.stdlib_module_names:
        with suppress(ImportError, AttributeError, ValueError):
            found = pkgutil.resolve_name(name)
    return found if isinstance(found, type) else None


def _is_exit(statement: ast.stmt) -> bool:
    call = statement.value if isinstance(statement, ast.Expr) else None
    return isinstance(call, ast.Call) and _last_part(ast.unparse(call.func)) in _EXITS


def _last_part(name: str) -> str:
    return name.rpartition(".")[2]
