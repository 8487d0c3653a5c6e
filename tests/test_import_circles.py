"""No module of the source imports itself by way of others."""

from __future__ import annotations

import ast
import sys
import tomllib
from graphlib import TopologicalSorter
from pathlib import Path

import grimp
import pytest

SETTINGS = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())


@pytest.mark.slow
def test_the_source_has_no_import_circle() -> None:
    """All modules have an order, counting imports inside functions and those for type checkers."""
    graph = grimp.build_graph(*SETTINGS["tool"]["importlinter"]["root_packages"], cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}

    order = list(TopologicalSorter(imports).static_order())  # its error names the circle

    assert order.index("harness.errors") < order.index("harness.store")


@pytest.mark.slow
def test_no_folders_import_each_other_in_a_circle() -> None:
    """The folders within each folder have an order."""
    graph = grimp.build_graph(*SETTINGS["tool"]["importlinter"]["root_packages"], cache_dir=None)
    folders = {module.rpartition(".")[0] for module in graph.modules} - {""}
    imports = {
        folder: {
            sibling
            for sibling in folders - {folder}
            if sibling.rpartition(".")[0] == folder.rpartition(".")[0]
            and graph.direct_import_exists(importer=folder, imported=sibling, as_packages=True)
        }
        for folder in folders
    }

    order = list(TopologicalSorter(imports).static_order())  # its error names the circle

    assert order.index("cluster.worlds.linux") < order.index("cluster.worlds.hosts")


def test_the_module_that_starts_the_child_imports_no_package() -> None:
    """`commands` imports it, and so does pytest beside a user's packages of the same names."""
    tree = ast.parse((Path(__file__).parents[1] / "reprise_child.py").read_text())
    imports = [node for node in ast.walk(tree) if isinstance(node, ast.Import | ast.ImportFrom)]
    modules = {getattr(node, "module", node.names[0].name).partition(".")[0] for node in imports}

    assert modules <= sys.stdlib_module_names
