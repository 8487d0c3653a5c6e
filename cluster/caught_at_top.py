"""Marks the tracebacks that a Python script has caught at its top level. Pure.

In a log, such a traceback looks like a crash. Only the source of the script tells them apart.
"""

from __future__ import annotations

import ast
import builtins
import re
import warnings
from collections.abc import Callable
from typing import Final

from cluster.backtraces import CAUGHT_AT_TOP, TRACEBACK

_FROM_THE_TOP: Final = re.compile(
    rf"^{re.escape(TRACEBACK)}\n"
    r'  File "(?P<file>.*)", line (?P<line>\d+), in <module>\n'
    r"    (?P<statement>.*)\n"
    r"(?: .*\n)*"
    r"(?P<error>[\w.]+)",
    re.MULTILINE,
)
_EXITS: Final = ("exit", "_exit", "quit", "abort")


def mark_caught(output: str, read_source: Callable[[str], str]) -> str:
    """Return `output` with `CAUGHT_AT_TOP` before each traceback that its script has survived.

    `read_source` returns the text of a file, or ``""``.
    """

    def marked(traceback: re.Match[str]) -> str:
        source, line = read_source(traceback["file"]), int(traceback["line"])
        statement = "".join(source.split("\n")[line - 1 : line])
        # A container may have another file at that path.
        is_same = statement.strip() == traceback["statement"].strip()
        is_caught = is_same and _survives(source, line, traceback["error"])
        return CAUGHT_AT_TOP + traceback[0] if is_caught else traceback[0]

    return _FROM_THE_TOP.sub(marked, output)


def _survives(source: str, line: int, error: str) -> bool:
    """Return whether a handler around `line` surely catches `error`, and lets the script go on."""
    try:
        with warnings.catch_warnings(action="ignore"):  # they are about the user's code
            nodes = ast.walk(ast.parse(source))
    except (SyntaxError, ValueError, RecursionError):  # it may be written for a newer Python
        return False
    for node in nodes:
        if isinstance(node, ast.Try) and any(_has_line(one, line) for one in node.body):
            handler = next((one for one in node.handlers if _catches(one, error)), None)
            if handler and _goes_on(handler):
                return True
    return False


def _has_line(statement: ast.stmt, line: int) -> bool:
    return statement.lineno <= line <= (statement.end_lineno or statement.lineno)


def _catches(handler: ast.ExceptHandler, error: str) -> bool:
    """Of an error that is not built in, only its own name and its root class are known."""
    if handler.type is None:
        return True
    # asyncio and trio cancel tasks with errors that pass ``except Exception``.
    root = BaseException if "Cancelled" in error else Exception
    bases = getattr(getattr(builtins, error, root), "__mro__", ())
    names = {error.rpartition(".")[2], *(base.__name__ for base in bases)}
    listed = handler.type.elts if isinstance(handler.type, ast.Tuple) else [handler.type]
    return any(_last_name(one) in names for one in listed)


def _goes_on(handler: ast.ExceptHandler) -> bool:
    """A handler that always exits only replaces a crash. One that may raise may have done so."""
    values = [one.value for one in handler.body if isinstance(one, ast.Expr)]
    exits = any(isinstance(one, ast.Call) and _last_name(one.func) in _EXITS for one in values)
    return not exits and not any(isinstance(one, ast.Raise) for one in ast.walk(handler))


def _last_name(expression: ast.expr) -> str:
    return ast.unparse(expression).rpartition(".")[2]
