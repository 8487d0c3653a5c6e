"""The pages about other programs name what there is, and nothing else."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from generator_runs import Draws, quick

import reprise
from reprise.cluster.systems.catalogue import SHIPPED
from reprise.cluster.systems.system import Node, System
from reprise.harness.generator import clients, new_context
from reprise.workloads.on_systems import ON_SYSTEMS

DOCS = Path(__file__).parents[3] / "docs"
PAGE, PYTHON, SHIPS = (
    (DOCS / name).read_text() for name in ("systems.md", "python.md", "shipped-systems.md")
)


def first_cells(heading: str, page: str = PAGE) -> set[str]:
    """The names in the first column of all tables below a heading."""
    part = page.partition(f"{heading}\n")[2].partition("\n## ")[0]
    return {
        name
        for row in re.findall(r"^\| (`.*?) \|", part, re.MULTILINE)
        for name in re.findall(r"`([\w-]+)", row)
    }


def test_every_part_of_a_system_is_explained() -> None:
    """Methods and attributes of `System` stand in the two tables."""
    parts = {name for name in dir(System) if not name.startswith("_")}

    assert first_cells("## A system in Python") == parts


def test_every_attribute_of_a_node_is_explained() -> None:
    """So are the methods."""
    line = next(line for line in PAGE.splitlines() if line.startswith("A node has `name`"))
    methods = {name for name in vars(Node) if not name.startswith("_") and name != "peers"}

    assert {"name", "number", "address", "port", "data", "folder", "version", "nodes", "peers"} == {
        *re.findall(r"`(\w+)`", line)
    }
    assert all(f"`node.{name}(" in PAGE for name in methods)


def test_every_public_name_is_listed() -> None:
    """The table of ``import reprise`` and `reprise.__all__` agree."""
    assert first_cells("# The Python interface", PYTHON) == {*reprise.__all__}


def test_every_shipped_system_and_workload_is_listed() -> None:
    """Each has a row."""
    assert {entry.name for entry in SHIPPED} <= first_cells("## Names and options", SHIPS)
    assert {*ON_SYSTEMS} <= first_cells("### Workloads")


GENERATORS = re.findall(
    r"^\| .*? \| `(.*?)` \| ([a-z, ]*)", PYTHON.partition("## Generators")[2], re.MULTILINE
)


@pytest.mark.parametrize(("example", "operations"), GENERATORS)
def test_each_generator_gives_what_its_row_says(example: str, operations: str) -> None:
    """The examples are evaluated with the public names."""
    value = eval(example, {name: getattr(reprise, name) for name in reprise.__all__})

    invoked = quick(clients(value), new_context(1, Draws()))

    assert ", ".join(operation.f for operation in invoked) == operations.strip()
