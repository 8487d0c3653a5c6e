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
from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import pairwise
from types import CodeType, FrameType
from typing import Any, Final

_LIBRARY: Final = "/lib/python"
_IMPLIED: Final = ("__init__", "__post_init__", "__call__")
"""Methods that run although no call names them."""


def name_of_assert(error: AssertionError) -> str:
    """Return the statements from the rule down to the one that has raised `error`."""
    statements = (_statement(_source(frame), line) for frame, line in _stack(error))
    return " > ".join(dict.fromkeys(filter(None, statements)))


def skips_asserts(error: AssertionError) -> bool:
    """Return whether the rule might have come to another assert without `error`."""
    is_repeated = False
    for frame, line in _stack(error):
        around = _around(_tree(_source(frame)), line)
        skipped = [*_skipped(around, is_repeated=is_repeated)]
        if any(isinstance(one, ast.Assert | ast.Raise) for one in skipped):
            return True
        names = {one.id for one in skipped if isinstance(one, ast.Name)}
        names |= {one.attr for one in skipped if isinstance(one, ast.Attribute)}
        if _may_assert(names, [frame.f_globals, frame.f_locals]):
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


def _may_assert(names: set[str], scopes: list[Mapping[str, Any]]) -> bool:
    """Return whether these names lead to a function that asserts, through any of the user's
    functions, objects and modules. In doubt a name counts in every scope.
    """
    seen: set[int] = set()
    while not any(name.startswith("assert") for name in names):  # as in unittest and numpy
        named = [scope[name] for scope in scopes for name in (*names, *_IMPLIED) if name in scope]
        values = [value for value in named if id(value) not in seen]
        if not values:
            return False
        for value in values:
            seen.add(id(value))
            if not inspect.isfunction(value):
                scopes = [*scopes, *_members(value)]
            elif _is_users(value.__module__, value.__code__.co_filename):
                scopes = [*scopes, value.__globals__]
                for code in _with_inner(value.__code__):
                    if any(one.opname == "RAISE_VARARGS" for one in dis.get_instructions(code)):
                        return True
                    names = names | {*code.co_names}
    return True


def _members(value: object) -> Iterator[Mapping[str, Any]]:
    if isinstance(value, staticmethod | classmethod) or inspect.ismethod(value):
        yield {"__call__": value.__func__}
    elif isinstance(value, property):
        yield {"__call__": value.fget}
    else:
        yield getattr(value, "__dict__", {})
        yield from map(vars, (value if isinstance(value, type) else type(value)).__mro__)


def _is_users(module: str | None, file: str) -> bool:
    # Frozen modules and the generated methods of data classes have a file such as "<string>".
    is_library = _LIBRARY in file or file.startswith("<")
    return not is_library and not (module or "").startswith("workloads.")


def _with_inner(code: CodeType) -> Iterator[CodeType]:
    yield code
    for inner in filter(inspect.iscode, code.co_consts):
        yield from _with_inner(inner)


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
