"""Tell which methods the client of a user's system has, from its source and without starting a
node, where that is possible. The methods decide which workloads can run.

That is no promise: a run looks at the client itself.
"""

from __future__ import annotations

import ast
import dis
import inspect
import textwrap
import typing
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from reprise.cluster.systems import maelstrom
from reprise.cluster.systems.client_methods import methods_of
from reprise.cluster.systems.described import DescribedService
from reprise.cluster.systems.services import has_client, services_of
from reprise.cluster.systems.system import Node, System
from reprise.workloads.on_systems import ON_SYSTEMS

_DYNAMIC = frozenset({"setattr", "vars", "__dict__", "__setattr__", "__class__"})
"""Code with one of these names may give a client methods that its class lacks."""


def known_methods(system: System) -> frozenset[str] | None:
    """Return the names that a client of `system` has; None if only a real client can tell."""
    kind = type(system)
    if any(map(has_client, services_of(system).values())):
        return None
    if not has_client(kind):  # it has test commands
        return frozenset()
    node = Node("n1", number=1, address="", port=0, data=Path(), folder=Path(), runs=_no_run)
    if kind.client is maelstrom.Maelstrom.client:
        return frozenset(dir(maelstrom.make_client(node, system.options)))
    if isinstance(system, DescribedService) and system.description.protocol:
        return system.protocol_of_run.methods(node)
    if (annotated := client_class(kind)) is not None:
        return methods_of(annotated)
    made = _class_made_by(kind.client)
    if made is None or any(
        vars(base).keys() & {"__dir__", "__new__"} for base in made.__mro__[:-1]
    ):
        return None
    asked = {
        name for variants in ON_SYSTEMS.values() for variant in variants for name in variant.methods
    }
    code = [kind.client, *(member for base in made.__mro__ for member in vars(base).values())]
    return None if _may_set(code, {*asked, *system.maintenance}) else methods_of(made)


def client_class(kind: type[System]) -> type | None:
    """Return the class of a system's clients if its method `client` is annotated with it."""
    try:
        client = typing.get_type_hints(kind.client).get("return")
    except (NameError, TypeError):
        return None
    if not inspect.isclass(client) or client in (Any, object):
        return None
    return None if issubclass(client, list | tuple) else client  # the command of a client program


def _no_run(_command: object) -> None:
    raise NotImplementedError("the node has not been started")


def _class_made_by(function: Callable[..., Any]) -> type | None:
    """Return the class `C` if `function` has one return, and that is of ``C(...)``."""
    if not inspect.isfunction(function) or hasattr(function, "__wrapped__"):
        return None
    try:
        parts = [*ast.walk(ast.parse(textwrap.dedent(inspect.getsource(function))))]
    except (OSError, SyntaxError, ValueError):
        return None
    returned = [part.value for part in parts if isinstance(part, ast.Return)]
    assigned = [
        (target.id, part.value)
        for part in parts
        if isinstance(part, ast.Assign)
        for target in part.targets
        if isinstance(target, ast.Name)
    ]
    if len(returned) == 1 and isinstance(name := returned[0], ast.Name):
        returned = [value for target, value in assigned if target == name.id]
    if len(returned) != 1 or not isinstance(call := returned[0], ast.Call):
        return None
    first, *attributes = ast.unparse(call.func).split(".")
    stored = [
        part.id for part in parts if isinstance(part, ast.Name) and type(part.ctx) is ast.Store
    ]
    imports: list[ast.stmt] = [
        part for part in parts if isinstance(part, ast.Import | ast.ImportFrom)
    ]
    names = dict(function.__globals__)
    try:
        exec(compile(ast.Module(imports, []), "<client>", "exec"), names)  # noqa: S102 - its own
        found = None if first in stored else names[first]
        for attribute in attributes:
            found = getattr(found, attribute)
    except Exception:  # noqa: BLE001 - the run reports it, with its line
        return None
    return found if type(found) is type else None


def _may_set(members: Iterable[object], names: set[str]) -> bool:
    """Return whether a function among `members` may set an attribute with one of `names`."""
    return any(
        step.argval in (names | _DYNAMIC if step.opname == "STORE_ATTR" else _DYNAMIC)
        for function in filter(inspect.isfunction, members)
        for step in dis.get_instructions(function)
        if isinstance(step.argval, str)
    )
