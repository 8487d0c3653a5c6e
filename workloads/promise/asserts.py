"""Names the assert of a rule that has failed, so that each assert is a cause of its own.

The name is its condition, which stays when lines move and when the message is reworded. An assert
that fails ends its rule, so this also tells whether it has kept another from running.
"""

from __future__ import annotations

import ast
import dis
import inspect
import linecache
import traceback
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import pairwise
from types import FrameType
from typing import Any, Final

_LIBRARY: Final = "/lib/python"


def name_of_assert(error: AssertionError) -> str:
    """Return the statements from the rule down to the one that has raised `error`."""
    names = (_statement(_source(frame), line) for frame, line in _stack(error))
    return " > ".join(dict.fromkeys(filter(None, names)))


def skips_asserts(error: AssertionError) -> bool:
    """Return whether the rule might have come to another assert without `error`."""
    is_repeated = False
    for frame, line in _stack(error):
        around = _around(_tree(_source(frame)), line)
        skipped = [*_skipped(around, is_repeated=is_repeated)]
        if any(isinstance(one, ast.Assert | ast.Raise) for one in skipped):
            return True
        called = [ast.unparse(one.func) for one in skipped if isinstance(one, ast.Call)]
        if _may_assert(".".join(called).split("."), _scope(frame), set()):
            return True
        is_repeated |= any(isinstance(one, ast.For | ast.While) for one in around)
    return False


def _skipped(around: list[ast.stmt], *, is_repeated: bool) -> Iterator[ast.AST]:
    """Yield the code that may run after the innermost statement, in a function that a loop calls
    if it `is_repeated`.
    """
    own = {*ast.walk(around[-1])} if around else set()
    for inner, outer in pairwise(reversed(around)):
        is_function = isinstance(outer, ast.FunctionDef)
        if isinstance(outer, ast.For | ast.While) or (is_function and is_repeated):
            yield from (one for one in ast.walk(outer) if one not in own)
        for parent in ast.walk(outer):
            for _, block in ast.iter_fields(parent):
                if isinstance(block, list) and inner in block:
                    for later in block[block.index(inner) + 1 :]:
                        yield from ast.walk(later)
                        if isinstance(later, ast.Return) and not is_repeated:
                            return
        if is_function:
            return


def _scope(frame: FrameType) -> dict[str, Any]:
    """Return what the names in a function stand for, with the methods of its ``self``."""
    scope = {**frame.f_globals, **frame.f_locals}
    for kind in reversed(type(scope.get("self")).__mro__):
        scope |= vars(kind)
    return scope


def _may_assert(names: Iterable[str], scope: dict[str, Any], seen: set[Any]) -> bool:
    """Return whether one of these names is a function that asserts, or that calls one."""
    for name in names:
        if name.startswith("assert"):  # as in unittest and numpy
            return True
        value = scope.get(name)
        if inspect.ismodule(value):
            scope = {**vars(value), **scope}
        function = value.__func__ if isinstance(value, staticmethod | classmethod) else value
        if not inspect.isfunction(function) or function in seen:
            continue
        seen.add(function)
        code = function.__code__
        if function.__module__.startswith("workloads.") or _LIBRARY in code.co_filename:
            continue
        raises = any(one.opname == "RAISE_VARARGS" for one in dis.get_instructions(code))
        if raises or _may_assert(code.co_names, {**scope, **function.__globals__}, seen):
            return True
    return False


def _stack(error: AssertionError) -> list[tuple[FrameType, int]]:
    """Rules that ship have one assert each. It gets no name, which an upgrade could change."""
    _caller, *stack = traceback.walk_tb(error.__traceback__)
    return [
        (frame, line)
        for frame, line in stack
        if frame.f_globals.get("__name__") != "workloads.jobs"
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
    return [one for one in _statements(tree) if one.lineno <= line <= (one.end_lineno or 0)]


@lru_cache(maxsize=256)
def _statement(source: str, line: int) -> str:
    """Return the statement in `line`, with a number if an earlier one of its function is equal."""
    tree = _tree(source)
    around = _around(tree, line)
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
