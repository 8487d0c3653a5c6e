"""Fixtures for the command line: pages of ``check`` are written to a folder of the test."""

from __future__ import annotations

from pathlib import Path

import pytest

from reprise.commands.cli import check
from reprise.harness.checkers.linearizable import compiled


@pytest.fixture(autouse=True)
def store_of_the_test(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the store be in the test's own folder where none is named."""
    option = next(parameter for parameter in check.command.params if parameter.name == "store")
    monkeypatch.setattr(option, "default", tmp_path / "store")


@pytest.fixture(autouse=True)
def silent_compilation(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the line about compiling out of the output: which test compiles depends on those before
    it.
    """
    monkeypatch.setattr(compiled, "_listeners", [])
    monkeypatch.setattr(check, "_print_compiling", lambda: None)
