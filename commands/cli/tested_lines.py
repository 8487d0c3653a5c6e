"""Shorten the terminal output of a search that has passed, so that it fits a screen: the *ticks*
(one line for each guarantee that held), and the *gaps* (what was not tested).
"""

from collections.abc import Sequence
from typing import Final

from reprise.commands.cli.wrapping import wrapped
from reprise.harness.run_result import Summary
from reprise.reports.tested import gap_phrases
from reprise.reports.wording import counted

PASS_LINES: Final = 15
MAIN_LINES: Final = 5
"""The guarantees of a replicated store, which come first."""
_GAP_LINES_MIN, _GAP_LINES_MAX = 3, 6
_LINES_OF_A_GAP: Final = 2
_LABEL: Final = "  gaps:      "


def gap_lines(summary: Summary, free: int | None) -> list[str]:
    """Return the most important gaps in about `free` lines, and count the others; None: all."""
    most = None if free is None else _LINES_OF_A_GAP
    indent = " " * len(_LABEL)
    gaps = [
        wrapped(indent if number else _LABEL, phrase, most)
        for number, phrase in enumerate(gap_phrases(summary))
    ]
    lines = [line for gap in gaps for line in gap]
    free = len(lines) if free is None else min(max(free, _GAP_LINES_MIN), _GAP_LINES_MAX)
    if len(lines) <= free:
        return lines
    lines = []
    while len(lines) + len(gaps[0]) < free:
        lines += gaps.pop(0)
    return [
        *lines,
        f"{indent}and {counted(len(gaps), 'more gap')} in the report, or with --verbose",
    ]


def with_fewer_ticks(lines: Sequence[str], free: int, *, first: int = 1) -> list[str]:
    """Return the lines of guarantees. If too few are `free`, one line counts the last ticks. So
    many `first` lines stay in any case.
    """
    holding = [line for line in lines if line.lstrip().startswith("✓")]
    least = max(1, len({*holding} & {*lines[:first]}))
    hidden = holding[max(least, len(holding) - (len(lines) - free + 1)) :]
    if len(lines) <= free or len(hidden) < 2:
        return [*lines]
    more = f"  ✓ and {counted(len(hidden), 'more guarantee')} in the report"
    return [*(line for line in lines if line not in hidden), more]
