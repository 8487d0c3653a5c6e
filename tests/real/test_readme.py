"""The commands of the README print what it shows."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]


def shown_after(command: str, page: str = "README.md") -> str:
    """The output that a page shows below a command."""
    text = (ROOT / page).read_text(encoding="utf-8")
    match = re.search(rf"(?ms)^\$ \./reprise {command}(?: +#[^\n]*)?\n(.*?)^(?:\$|```)", text)
    assert match is not None
    return match[1]


@pytest.mark.second_python
def test_the_first_command_prints_the_kills_and_the_three_guarantees(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """With fewer seeds, and on real processes, only the numbers differ."""
    monkeypatch.setattr("reprise.commands.campaign.search.choices.MAIN_JOB_SEEDS", 5)

    code = main(["run", "--store", str(tmp_path), "--quiet"])

    shown = re.sub(r"\d[\d,]*", "N", shown_after("run"))
    printed = re.sub(r"\d[\d,]*", "N", capsys.readouterr().out)
    # Once the quorum has halted, the last real replica may never learn of the entry.
    assert printed.replace("; for N the run ended before that", "").startswith(shown)
    assert (code, shown.count("✓")) == (0, 5)


@pytest.mark.long("pages")
@pytest.mark.second_python
def test_the_public_bug_is_found_as_shown(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Everything is equal but the seconds, the folder's time and how the command was called."""
    command = "run registry --compat original"
    monkeypatch.chdir(tmp_path)

    code = main([*command.split(), "--quiet"])

    def steady(text: str) -> str:
        text = text.partition("  after:")[0]  # the page leaves out the rest
        # A folder's name ends with a number if another worker has stored its seed first.
        return re.sub(r"[\d.]+ s\b|\d{8}T[\d.]+Z(-\d+)?|\.\.\.|\S*reprise(?= )", "", text)

    assert steady(capsys.readouterr().out.replace(f"{tmp_path}/", "")) == steady(
        shown_after(command, "docs/reference-cluster.md")
    )
    assert code == 1
