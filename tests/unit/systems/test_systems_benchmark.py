"""The benchmark of docs/shipped-systems.md reads its commands from there."""

from __future__ import annotations

import importlib.util
from pathlib import Path

import pytest

from reprise.commands.campaign.project.systems import load_system

PATH = Path(__file__).parents[3] / "benchmarks" / "systems.py"


@pytest.fixture
def benchmark():
    spec = importlib.util.spec_from_file_location("benchmark_systems", PATH)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def test_a_control_is_the_failing_command_with_other_options(benchmark) -> None:
    """Options of the same name are replaced, the others stay; a whole command is taken as it is."""
    failing = ["run", "set", "-o", "a=1", "-o", "b=2", "--nemesis", "power"]

    assert benchmark.control(failing, ["-o", "a=3"]) == [
        *["run", "set", "-o", "b=2", "--nemesis", "power", "-o", "a=3"]
    ]
    assert benchmark.control(failing, ["--nemesis", "kill"])[-2:] == ["--nemesis", "kill"]
    assert "power" not in benchmark.control(failing, ["--nemesis", "kill"])
    assert benchmark.control(failing, ["run", "register"]) == ["run", "register"]


def test_every_row_of_the_page_is_run(benchmark) -> None:
    """Each system has a row, and each violation a control."""
    expected = benchmark.expectations()
    verdicts = [verdict for _, verdict in expected]

    assert len(benchmark.rows("system")) > 10
    assert verdicts.count("invalid") == len(benchmark.rows("fails", benchmark.WEAKNESSES_PAGE)) > 15
    assert {command[0] for command, _ in expected} == {"run", "explore"}


def test_the_commands_for_the_examples_name_files_that_load(benchmark) -> None:
    """Their programs are not needed for that."""
    commands = [command for command, _ in benchmark.example_expectations()]
    files = {word for command in commands for word in command if word.startswith("examples/")}

    assert len(files) == 5
    assert all((benchmark.ROOT / file).is_file() for file in files)
    for name in ("patroni", "consul", "vault", "couchdb", "minio"):
        assert load_system(str(benchmark.ROOT / "examples" / "systems" / f"{name}.py")).port
