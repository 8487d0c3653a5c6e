"""Benchmarks use inner names of Reprise, and no test runs most of them."""

import ast
from collections.abc import Iterator
from pathlib import Path
from pkgutil import resolve_name

import pytest

ROOT = Path(__file__).parents[1]


def missing_names(source: str) -> Iterator[str]:
    """Yield what `source` imports from Reprise in vain."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] == "reprise":
            for name in (f"{node.module}.{alias.name}" for alias in node.names):
                try:
                    resolve_name(name.removesuffix(".*"))
                except (ImportError, AttributeError):
                    yield name


@pytest.mark.slow
def test_what_a_benchmark_imports_from_reprise_exists():
    """Otherwise a name that has moved would break it unnoticed."""
    missing = [
        f"{script.relative_to(ROOT)}: {name}"
        for script in ROOT.glob("benchmarks/**/*.py")
        for name in missing_names(script.read_text())
    ]

    assert missing == []


def test_a_missing_name_or_module_is_noticed():
    """Also inside a function."""
    source = "from reprise import run, gone\ndef main():\n    from reprise.nowhere import run\n"

    assert [*missing_names(source)] == ["reprise.gone", "reprise.nowhere.run"]
