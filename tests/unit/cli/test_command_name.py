"""Commands in the output begin with the program as it was called."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from reprise.cluster import command_name
from reprise.cluster.command_name import as_called
from reprise.commands.cli.output import print_summary
from reprise.harness.run_result import Summary


@pytest.mark.parametrize(
    ("script", "program", "called"),
    [
        ("reprise/reprise", "/x/__main__.py", "reprise/reprise"),
        ("/my tools/reprise", "/x/__main__.py", "'/my tools/reprise'"),
        ("", "{path}/reprise", "reprise"),
        ("", "venv/bin/reprise", "venv/bin/reprise"),
        ("", "/x/pytest", "./reprise"),
    ],
)
def test_a_program_is_named_as_it_was_called(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, program: str, called: str
) -> None:
    """The script says how; an installed program on the PATH needs no folder."""
    (tmp_path / "reprise").touch(mode=0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(sys, "argv", [program.format(path=tmp_path), "run"])
    if script:
        monkeypatch.setenv("REPRISE_CALLED_AS", script)

    assert command_name._called() == called


def test_a_stored_command_is_printed_as_it_works_here(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Runs store the same command, wherever the program was called; only the output differs."""
    monkeypatch.setattr(command_name, "CALLED", "tools/reprise")
    summary = {"valid": "unknown", "workload": "set", "world": "sim", "seed": 1, "evidence": []}
    print_summary(
        Summary.from_json({**summary, "report": "", "command": "./reprise replay /s/reprise run"})
    )

    assert "  reproduce: tools/reprise replay /s/reprise run\n" in capsys.readouterr().out
    assert as_called("reprise run set") == "tools/reprise run set"
