"""List public names with their parameters: ``python tests/compat/signatures.py CHECKOUT [MODULE
...] > names.txt``.

Without modules, those of all packages are listed.

One line a name: ``module name`` for a value, ``module name(parameters)`` for a function or class,
and ``module Class.method(parameters)``. A parameter is ``name``, ``name=`` with a default, behind
``*`` if it must be named; ``**`` takes any.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import pkgutil
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

PACKAGES = ("cluster", "harness", "nemesis", "reports", "workloads")


def parameters(called: Any) -> str | None:
    """Return the parameters of a function or class as text, or None if Python cannot tell."""
    try:
        found = inspect.signature(called).parameters.values()
    except (TypeError, ValueError):
        return None
    reported: list[str] = []
    named = False
    for one in found:
        if one.kind is one.VAR_POSITIONAL:
            named = True
            reported.append(f"*{one.name}")
            continue
        if one.kind is one.VAR_KEYWORD:
            reported.append("**")
            continue
        if one.kind is one.KEYWORD_ONLY and not named:
            named = True
            reported.append("*")
        reported.append(one.name + ("" if one.default is one.empty else "="))
    return ", ".join(reported)


def modules() -> Iterator[ModuleType]:
    """Import and yield every module of the packages but those that start a program."""
    for package in PACKAGES:
        top = importlib.import_module(package)
        yield top
        for found in pkgutil.walk_packages(top.__path__, f"{package}."):
            if not found.name.endswith("__main__"):
                yield importlib.import_module(found.name)


def public(module: ModuleType) -> list[str]:
    """Return the names that a module defines, or exports by ``__all__``."""
    found = set(getattr(module, "__all__", ()))
    for node in ast.parse(Path(module.__file__ or "").read_text(encoding="utf-8")).body:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            found.add(node.name)
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            found |= {one.id for one in targets if isinstance(one, ast.Name)}
    return sorted(name for name in found if not name.startswith("_") and hasattr(module, name))


def lines(listed: Iterable[ModuleType]) -> Iterator[str]:
    """Yield one line for each public name and method."""
    for module in listed:
        for name in public(module):
            value = getattr(module, name)
            if not callable(value) or (reported := parameters(value)) is None:
                yield f"{module.__name__} {name}"
                continue
            yield f"{module.__name__} {name}({reported})"
            if not inspect.isclass(value):
                continue
            for method in sorted(vars(value)):
                if method.startswith("_"):
                    continue
                called = getattr(value, method)
                reported = parameters(called) if callable(called) else None
                yield f"{module.__name__} {name}.{method}" + (
                    "" if reported is None else f"({reported})"
                )


if __name__ == "__main__":
    sys.path.insert(0, sys.argv[1])
    named = [importlib.import_module(name) for name in sys.argv[2:]]
    sys.stdout.writelines(f"{line}\n" for line in lines(named or modules()))
