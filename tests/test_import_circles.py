"""No module of the source imports itself by way of others."""

from __future__ import annotations

from graphlib import TopologicalSorter

import grimp
import pytest


@pytest.mark.slow
def test_the_source_has_no_import_circle() -> None:
    """All modules have an order, counting imports inside functions and those for type checkers."""
    graph = grimp.build_graph("reprise", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}

    order = list(TopologicalSorter(imports).static_order())  # its error names the circle

    assert order.index("reprise.harness.errors") < order.index("reprise.harness.store")


@pytest.mark.slow
def test_no_folders_import_each_other_in_a_circle() -> None:
    """The folders within each folder have an order."""
    graph = grimp.build_graph("reprise", cache_dir=None)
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

    assert order.index("reprise.cluster.worlds.linux") < order.index("reprise.cluster.worlds.hosts")
