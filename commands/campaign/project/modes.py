"""Restore the executable bit of the programs that a stored run has copied from the user's project,
before a replay. A zip, as CI jobs make it, keeps no modes.
"""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Final

from reprise.commands.campaign.project.files import is_readable
from reprise.harness.errors import UserMistake
from reprise.harness.records.project import Project

_EXECUTE: Final = 0o111


def restore_modes(project: Project, copies: Path) -> None:
    """Let each file in the folder `copies` be executed if its original could be. Raises
    UserMistake if this user may not change one that needs it.
    """
    for name in project.executable:
        file = copies / name
        # A link may lead to a file that does not belong to the run.
        is_copy = is_readable(file) and file.resolve().is_relative_to(copies.resolve())
        if not is_copy or file.stat().st_mode & _EXECUTE:
            continue
        try:
            file.chmod(file.stat().st_mode | _EXECUTE)
        except OSError as error:
            raise UserMistake(
                f"a program of the run has lost its mode ({error.strerror}); copy the run to "
                f"a folder of yours, or let its owner run: chmod +x {shlex.quote(str(file))}"
            ) from None
