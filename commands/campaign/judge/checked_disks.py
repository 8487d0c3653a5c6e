"""The verdict on the *crash states* of one program: the disks that a crash could leave, each of
which was checked without a full test run.

``explore --run``, ``--phase start`` and ``--phase load`` ask for it. They have no history, and so
no `RunRecord`. This module imports little: each module makes the fork of every check slower.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from reprise.harness.checkers.checker import Valid


class DiskVerdict(NamedTuple):
    """A verdict, and all `reasons` against a pass other than failures."""

    valid: Valid
    reasons: list[str]


def judge_disks(*, has_failure: bool, gaps: Sequence[str], disk_doubt: str = "") -> DiskVerdict:
    """Return the verdict on all crash states that were checked.

    Each of the `gaps` says why too little was tried for a pass. `disk_doubt` says how the disk has
    differed from ext4: a failure may then be the fault of the disk, and is unknown.
    """
    reasons = [*dict.fromkeys(gaps)]
    if has_failure and disk_doubt:
        return DiskVerdict("unknown", [disk_doubt, *reasons])
    if has_failure:
        return DiskVerdict(valid=False, reasons=reasons)
    return DiskVerdict("unknown" if reasons else True, reasons)
