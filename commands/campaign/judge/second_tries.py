"""Decide which runs (*attempts*) of a search are tried a second time, and what the first try then
counts for. These are the runs that proved nothing, and controls whose failure may be a fault of
their recording.

No other attempt is ever replaced: a bug that needs luck would pass the second time.
"""

from __future__ import annotations

from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    CRASH_STATE,
    OF_RECORDINGS,
    REPLACED,
    RunRecord,
)


def needs_second_try(first: RunRecord) -> bool:
    """Return whether an attempt proved nothing, or is a control whose failure may be the
    recording's.
    """
    return first.may_be_replaced or (first.kind == CONTROL and first.outcome == "failed")


def after_second_try(first: RunRecord, second: RunRecord) -> RunRecord:
    """Return `first`, as it counts beside `second`."""
    if first.outcome == "failed":
        # If the same disks can recover, they lack nothing, and the program has a race.
        return replace(first, kind=CRASH_STATE) if second.outcome == "passed" else first
    # A state whose second try is cut off leaves its goal open, as if it had not begun.
    is_replaced = second.kind in OF_RECORDINGS or second.outcome not in ("error", "cut off")
    return replace(first, state=REPLACED) if is_replaced else first
