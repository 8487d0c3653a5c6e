"""The server that `reprise new system` writes is correct, so a first search of it passes."""

from __future__ import annotations

from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main

pytestmark = [pytest.mark.slow, pytest.mark.real]

TEAR = 'printf "$0" > log'


@pytest.mark.long("runs", gate=['[[]"r0", 1'])
@pytest.mark.parametrize("torn", [r'["r0", 1', r"\0\0\0, 1]\n"])
def test_it_starts_again_after_a_torn_write(tmp_path: Path, monkeypatch, torn: str) -> None:
    """A power loss keeps the beginning of the last line, or only its end."""
    monkeypatch.chdir(tmp_path)
    assert main(["new", "system", "mydb"]) == 0
    system = tmp_path / "mydb.py"
    tearing = (
        f"\n    def prepare(self, node):\n        node.run(['sh', '-c', {TEAR!r}, {torn!r}])\n"
    )
    system.write_text(
        system.read_text().replace("    port = 7000\n", f"    port = 7000\n{tearing}")
    )
    load = {"nemesis": ["power"], "time_limit_s": 4, "rate": 5, "seed": 1}

    run = reprise.run("register", system=str(system), world="sim", store=tmp_path / "s", **load)

    assert run.valid is True
