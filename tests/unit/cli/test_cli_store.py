"""A store that cannot be written is refused before the first seed."""

from __future__ import annotations

import errno
from pathlib import Path

import pytest

from reprise.commands.campaign.run import store_check
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit


@pytest.mark.parametrize("command", [["run", "set"], ["search", "set", "--seeds", "1"]])
@pytest.mark.parametrize(
    "refusal", [OSError(errno.ENOSPC, "No space left on device"), OSError(errno.EROFS, "")]
)
def test_full_or_read_only_store_is_refused(
    command: list[str], refusal: OSError, tmp_path: Path, monkeypatch, capsys
) -> None:
    """No seed runs whose results could not be kept."""

    def refuse(**_: object) -> None:
        raise refusal

    monkeypatch.setattr(store_check.tempfile, "TemporaryFile", refuse)

    assert main([*command, "--store", str(tmp_path / "store")]) == Exit.MISTAKE
    message = capsys.readouterr().err
    assert message.startswith("reprise: cannot write runs to ")
    assert (refusal.strerror or "is not writable") in message
    assert not (tmp_path / "store").exists()


def test_store_stays_as_it_was(tmp_path: Path) -> None:
    """Trying a store leaves nothing in it."""
    store_check.check_store(tmp_path / "store")

    assert list(tmp_path.iterdir()) == []
