"""Names the assert of a rule that has failed, so that each assert is a cause of its own.

The name is its condition, which stays when lines move and when the message is reworded.
"""

from __future__ import annotations

import ast
import linecache
import traceback
from functools import lru_cache


def name_of_assert(error: AssertionError) -> str:
    """Return the statements from the rule down to the one that has raised `error`.

    Rules that ship have one assert each. It gets no name, which an upgrade could change.
    """
    _caller, *stack = traceback.walk_tb(error.__traceback__)
    names = (
        _statement("".join(linecache.getlines(frame.f_code.co_filename)), line)
        for frame, line in stack
        if frame.f_globals.get("__name__") != "workloads.jobs"
        # The insides of a library of assertions change with its version.
        and (frame is stack[0][0] or "/lib/python" not in frame.f_code.co_filename)
    )
    return " > ".join(dict.fromkeys(filter(None, names)))


@lru_cache(maxsize=256)
def _statement(source: str, line: int) -> str:
    """Return the statement in `line`, with a number if an earlier one of its function is equal."""
    try:
        tree = ast.parse(source)
    except SyntaxError:  # the file is being edited
        return ""
    around = [one for one in _statements(tree) if one.lineno <= line <= (one.end_lineno or 0)]
    if not around:
        return ""
    own = around[-1]
    function = next((one for one in reversed(around) if isinstance(one, ast.FunctionDef)), tree)
    number = [one for one in _statements(function) if _text(one) == _text(own)].index(own) + 1
    return _text(own) if number == 1 else f"{_text(own)} [{number}]"


def _statements(tree: ast.AST) -> list[ast.stmt]:
    found = (one for one in ast.walk(tree) if isinstance(one, ast.stmt))
    return sorted(found, key=lambda one: one.lineno)


def _text(statement: ast.stmt) -> str:
    if isinstance(statement, ast.Assert):
        return f"assert {ast.unparse(statement.test)}"
    return ast.unparse(statement).partition("\n")[0]
