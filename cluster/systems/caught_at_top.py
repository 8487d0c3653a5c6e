"""Marks the tracebacks in a node's log that its Python script has caught at its top level, and
survived, so that they are not reported as crashes. Pure.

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

from reprise.cluster.backtraces import CAUGHT_AT_TOP, TRACEBACK
from reprise.cluster.error_line import is_routine
from reprise.cluster.systems.exit_errors import is_about_outage

_FROM_THE_TOP: Final = re.compile(
    rf"^.*?(?P<group>Exception Group )?{re.escape(TRACEBACK)}\n"
    r'[ |]+File "(?P<file>.*)", line (?P<line>\d{1,9}), in <module>\n'
    r"[ |]+(?P<statement>.*)\n"
    r"(?: .*\n)*"
    r"(?(group)|(?P<error>[\w.]+))",
    re.MULTILINE,
)
_LINE_MAX: Final = 1000
_UNINDENTED: Final = re.compile(rf"^\S.{{0,{_LINE_MAX}}}", re.MULTILINE)
_CHAINED: Final = ("another exception occurred:", "of the following exception:")
"""How Python ends the line between two tracebacks of a chain."""
_WITH_TRACEBACK: Final = re.compile(r"^[\w.]+\.exception\(|\bexc_info=(?!False)")
_STRING: Final = re.compile(r"""f?(['"])(.*)\1""")
_PLACEHOLDER: Final = re.compile(r"%[\d.]*[a-z]|\{.*?\}")
_EXITS: Final = ("exit", "_exit", "quit", "abort")


def mark_caught(output: str, read_source: Callable[[str], str]) -> str:
    """Return `output` with `CAUGHT_AT_TOP` before each traceback that its script has survived.

    `read_source` returns the text of a file, or ``""``.
    """
    lines = reversed([*_UNINDENTED.finditer(output)])
    reported_at = next((line.start() for line in lines if _reports_outage(line[0])), 0)

    @cache  # a loop prints the same traceback many times
    def handlers_at(file: str, line: int, statement: str) -> list[list[ast.ExceptHandler]]:
        source = read_source(file)
        # Another machine may have another file at that path.
        is_same = "".join(source.split("\n")[line - 1 : line]).strip() == statement.strip()
        return _handlers_around(source, line) if is_same else []

    def marked(traceback: re.Match[str]) -> str:
        if traceback.end() > reported_at:
            return traceback[0]
        handlers = handlers_at(traceback["file"], int(traceback["line"]), traceback["statement"])
        error = traceback["error"] or "ExceptionGroup"
        is_handled = _is_handled(handlers, error, _heading(output[: traceback.start()]))
        return CAUGHT_AT_TOP + traceback[0] if is_handled else traceback[0]

    return _FROM_THE_TOP.sub(marked, output)


def _reports_outage(line: str) -> bool:
    """A routine line such as "server stopped" is part of any exit."""
    is_report = "giving up" in line.lower() or not is_routine(line)
    return is_report and is_about_outage([line], of_child=True)


def _heading(before: str) -> str:
    """Return the line above a traceback, or above its chain, from the output `before` it."""
    while before.rstrip().endswith(_CHAINED):
        before = before.rpartition(TRACEBACK)[0]
    return before.rstrip().rpartition("\n")[2][-_LINE_MAX:]


def _handlers_around(source: str, line: int) -> list[list[ast.ExceptHandler]]:
    """Return the handlers of each ``try`` around `line`, from the innermost one on."""
    try:
        with warnings.catch_warnings(action="ignore"):  # they are about the user's code
            nodes = ast.walk(ast.parse(source))
    except (SyntaxError, ValueError, RecursionError):  # it may be written for a newer Python
        return []
    tries = [statement for statement in nodes if isinstance(statement, ast.Try | ast.TryStar)]
    # `ast.walk` yields the outer ones first.
    return [statement.handlers for statement in reversed(tries) if _guards(statement, line)]


def _is_handled(around: list[list[ast.ExceptHandler]], error: str, heading: str) -> bool:
    """Return whether a handler has caught `error`, and does not always exit."""
    for handlers in around:
        # If a handler logs the error and raises it again, a second traceback follows.
        logged_by = next((clause for clause in handlers if _has_logged(clause, heading)), None)
        handler = logged_by or next(
            (clause for clause in handlers if _catches(clause, error)), None
        )
        if handler and (logged_by or not _may_raise(handler)):
            return not any(map(_is_exit, handler.body))
    return False


def _may_raise(handler: ast.ExceptHandler) -> bool:
    return any(isinstance(node, ast.Raise) for node in ast.walk(handler))


def _has_logged(handler: ast.ExceptHandler, heading: str) -> bool:
    """Return whether `handler` logs its traceback with the message that ends `heading`."""
    for call in ast.walk(handler):
        if isinstance(call, ast.Call) and call.args and _WITH_TRACEBACK.search(ast.unparse(call)):
            message = _STRING.fullmatch(ast.unparse(call.args[0]))
            texts = _PLACEHOLDER.split(message[2]) if message else []
            if any(texts) and re.search(".+".join(map(re.escape, texts)) + "$", heading):
                return True
    return False


def _guards(statement: ast.Try | ast.TryStar, line: int) -> bool:
    return statement.lineno <= line <= (statement.body[-1].end_lineno or 0)


def _catches(handler: ast.ExceptHandler, error: str) -> bool:
    if handler.type is None:
        return True
    listed = handler.type.elts if isinstance(handler.type, ast.Tuple) else [handler.type]
    return any(_is_kind_of(error, ast.unparse(caught)) for caught in listed)


def _is_kind_of(error: str, handled: str) -> bool:
    """Return whether ``except handled`` catches `error`. Classes of libraries compare by name."""
    error_class, handled_class = _standard_class(error), _standard_class(handled)
    if handled_class:
        return issubclass(error_class or Exception, handled_class)
    return _last_part(error) == _last_part(handled)


def _standard_class(name: str) -> type | None:
    """The name comes from a log, so nothing but the standard library may be imported for it."""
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
