"""When an ``assert`` fails in a rule of a user-defined workload, find the written values that it is
about, such as the id of a lost order. The report then follows one of them through history and logs.

The operands of the assert are evaluated once more, which is harmless because a rule changes
nothing.
"""

from __future__ import annotations

import ast
import linecache
import re
import traceback
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import chain
from types import FrameType
from typing import Any, Final

from reprise.workloads.promise.calls import Call
from reprise.workloads.recognisable import Scalar, is_recognisable, scalars

VALUES_MAX: Final = 5


def offending_values(error: AssertionError, writes: Iterable[Call[Any]]) -> list[Scalar]:
    """Return the values of `writes` that `error` is about, the likeliest first.

    A small number counts only as a member of a collection: elsewhere it may be a count or a sum.
    """
    written = Counter(
        value for call in writes for value in dict.fromkeys(scalars([call.args, call.result]))
    )
    by_text = {str(value): value for value in written}
    words = [*re.findall(r"[\w@-]+(?:\.[\w@-]+)*", str(error)), *re.findall(r"\d+", str(error))]
    mentioned = [by_text[word] for word in words if word in by_text]
    members: list[Any] = []
    variables: list[Any] = []
    for frame, line in [*traceback.walk_tb(error.__traceback__)][:0:-1]:
        scope = {**frame.f_globals, **frame.f_locals}
        for node in _condition(frame, line):
            with suppress(Exception):  # the assert may have stopped before this operand
                members += _odd_members(node, scope)
            if isinstance(node, ast.Name):
                value = frame.f_locals.get(node.id)
                if isinstance(value, Call):
                    variables += [value.args, value.result]
                elif isinstance(value, int | str):
                    variables.append(value)
    # Of the fields of a row, one that many calls share tells least.
    odd = [
        sorted(scalars(row), key=lambda value: (written[value], -len(str(value))))
        for row in members
    ]
    numbers = [value for value in mentioned if isinstance(value, int) and is_recognisable(value)]
    others = [
        value
        for value in scalars([variables, mentioned])
        if type(value) is str or is_recognisable(value)
    ]
    ranked = [*scalars(odd), *sorted(others, key=written.__getitem__)]
    if len({*numbers}) == 1 or not members:  # otherwise the message may print the whole answer
        ranked = [*numbers, *ranked]
    return [*dict.fromkeys(value for value in chain(ranked, numbers) if value in written)][
        :VALUES_MAX
    ]


def _condition(frame: FrameType, line: int) -> Iterator[ast.AST]:
    """Yield all parts of the condition of the assert in `line`."""
    with suppress(SyntaxError):  # the file is being edited
        for node in ast.walk(ast.parse("".join(linecache.getlines(frame.f_code.co_filename)))):
            if isinstance(node, ast.Assert) and node.lineno <= line <= (node.end_lineno or 0):
                yield from ast.walk(node.test)


def _odd_members(node: ast.AST, scope: dict[str, Any]) -> list[Any]:
    """Return the members of collections that make this part of a condition false."""

    def value_of(part: ast.expr) -> Any:
        code = compile(ast.fix_missing_locations(ast.Expression(part)), "<assert>", "eval")
        return eval(code, scope)  # noqa: S307 - a part of the user's rule, which has just run

    odd: list[Any] = []
    match node:
        case ast.Compare(left, [ast.In() | ast.NotIn()]) if not value_of(node):
            odd = [value_of(left)]
        case ast.Compare(
            ast.Call(ast.Name("len"), [left]), _, [ast.Call(ast.Name("len"), [right])]
        ):
            lists = [] if value_of(node) else [value_of(left), value_of(right)]
            odd = [value for each in lists for value in _surplus(each, {*each})]
        case ast.Compare(left, [ast.Eq()], [right]):
            odd = _difference(value_of(left), value_of(right))
        case (
            ast.Compare(part, [ast.LtE()], [whole])
            | ast.Compare(whole, [ast.GtE()], [part])
            | ast.Call(ast.Attribute(part, "issubset"), [whole])
            | ast.Call(ast.Attribute(whole, "issuperset"), [part])
        ):
            odd = _surplus(value_of(part), value_of(whole))
        case ast.UnaryOp(ast.Not(), operand):
            odd = _members(value_of(operand))
        case ast.Call(ast.Name("all"), [ast.GeneratorExp(test, loops) | ast.ListComp(test, loops)]):
            item = ast.parse(ast.unparse(loops[-1].target), mode="eval").body
            pairs = value_of(ast.ListComp(ast.Tuple([item, test], ast.Load()), loops))
            odd = [member for member, holds in pairs if not holds]
    return [[member.args, member.result] if isinstance(member, Call) else member for member in odd]


def _difference(left: Any, right: Any) -> list[Any]:
    return _surplus(left, right) + _surplus(right, left)


def _surplus(part: Any, whole: Any) -> list[Any]:
    """Return what `part` has more often than `whole`."""
    members = _members(part)
    extra = Counter(map(repr, members)) - Counter(map(repr, _members(whole)))
    return [member for member in members if repr(member) in extra]


def _members(value: object) -> list[Any]:
    if isinstance(value, str | bytes) or not isinstance(value, Collection):
        return []
    return sorted(value.items() if isinstance(value, Mapping) else value, key=repr)
