"""Name the ``assert`` that has failed in a rule of a user-defined workload (a `Promise`), so that
each assert is reported as a bug of its own.

The name is its condition, read from the source, which stays when lines move and when the message is
reworded. An assert that fails ends its rule, so this also tells whether it may have kept another
from running.
"""

from __future__ import annotations

import ast
import linecache
import traceback
from functools import lru_cache
from itertools import pairwise
from types import FrameType
from typing import Final

_LIBRARY: Final = "/lib/python"


def name_of_assert(error: AssertionError) -> str:
    """Return the statements from the rule down to the one that has raised `error`."""
    statements = (_statement(_source(frame), line) for frame, line in _stack(error))
    return " > ".join(dict.fromkeys(filter(None, statements)))


def is_last_of_rule(error: AssertionError) -> bool:
    """Return whether the rule's own last statement has raised `error`, outside loops.

    Only then is it certain that nothing else was left to check.
    """
    _caller, (frame, line), *helpers = traceback.walk_tb(error.__traceback__)
    around = _around(_tree(_source(frame)), line)
    starts = [at for at, statement in enumerate(around) if isinstance(statement, ast.FunctionDef)]
    if helpers or not starts:
        return False
    return all(
        isinstance(outer, ast.FunctionDef | ast.If | ast.With)
        and inner in (outer.body[-1], *getattr(outer, "orelse", [])[-1:])
        for outer, inner in pairwise(around[starts[-1] :])
    )


def _stack(error: AssertionError) -> list[tuple[FrameType, int]]:
    """Rules that ship have one assert each. It gets no name, which an upgrade could change."""
    _caller, *stack = traceback.walk_tb(error.__traceback__)
    return [
        (frame, line)
        for frame, line in stack
        if frame.f_globals.get("__name__") != "reprise.workloads.jobs"
        # The insides of a library of assertions change with its version.
        and (frame is stack[0][0] or _LIBRARY not in frame.f_code.co_filename)
    ]


def _source(frame: FrameType) -> str:
    return "".join(linecache.getlines(frame.f_code.co_filename))


def _tree(source: str) -> ast.Module:
    try:
        return ast.parse(source)
    except SyntaxError:  # the file is being edited
        return ast.parse("")


def _around(tree: ast.Module, line: int) -> list[ast.stmt]:
    """Return the statements that contain `line`, the innermost last."""
    return [
        statement
        for statement in _statements(tree)
        if statement.lineno <= line <= (statement.end_lineno or 0)
    ]


@lru_cache(maxsize=256)
def _statement(source: str, line: int) -> str:
    """Return the statement in `line`, with a number if an earlier one of its function is equal."""
    tree = _tree(source)
    around = _around(tree, line)
    if not around:
        return ""
    own = around[-1]
    function = next(
        (statement for statement in reversed(around) if isinstance(statement, ast.FunctionDef)),
        tree,
    )
    number = [
        statement for statement in _statements(function) if _text(statement) == _text(own)
    ].index(own) + 1
    return _text(own) if number == 1 else f"{_text(own)} [{number}]"


def _statements(tree: ast.AST) -> list[ast.stmt]:
    found = (node for node in ast.walk(tree) if isinstance(node, ast.stmt))
    return sorted(found, key=lambda statement: statement.lineno)


def _text(statement: ast.stmt) -> str:
    if isinstance(statement, ast.Assert):
        return f"assert {ast.unparse(statement.test)}"
    return ast.unparse(statement).partition("\n")[0]
