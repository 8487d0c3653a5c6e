"""The causes of an exploration, as lines for the console."""

from __future__ import annotations

import shlex
from typing import Final

from cluster.command_name import CALLED
from harness.checkers.checker import verdict_word
from harness.records.crash_causes import NO_RECOVERY, CrashCause, Exploration
from reports.crash_page import cause_remarks, exploration_headline, tried_phrase

_CAUSES_SHOWN: Final = 5


def exploration_lines(found: Exploration) -> list[str]:
    """Return the verdict, the causes, and what was tried."""
    lines = [f"{verdict_word(found.valid).upper()}  {found.name}: {exploration_headline(found)}"]
    for cause in found.causes[:_CAUSES_SHOWN]:
        lines += cause_lines(cause, "check", prepared="prepare" in found.steps)
        lines.append(f"    image:     {cause.image}")
        lines.append(f"    reproduce: {CALLED} replay {shlex.quote(cause.image)}")
    if more := len(found.causes[_CAUSES_SHOWN:]):
        lines.append(f"  ! and {more} more in the report")
    return [
        *lines,
        *(f"  unknown:   {reason}" for reason in found.unknown if found.valid is not False),
        f"  tried:     {tried_phrase(found)}",
        *(f"  left out:  {reason}" for reason in found.unknown if found.valid is False),
        *(f"  left out:  {what}" for what in found.left_out),
        *(f"  note:      {remark}" for remark in found.remarks),
        f"  report:    {found.report}",
    ]


def cause_lines(cause: CrashCause, who: str, *, prepared: bool = True) -> list[str]:
    """Return the symptom that `who` has seen, the crash as a table, and the cure."""
    who = "run" if cause.kind == NO_RECOVERY else who
    label = max(len(line.label) for line in cause.story)
    width = max(len(line.operation) for line in cause.story)
    rows = [
        f"    {line.label:{label}}  {line.operation:{width}}  {''.join(line.source[:1])}".rstrip()
        for line in cause.story
    ]
    return [
        f'  ! {who}: "{cause.symptom}"' if who else f"  ! {cause.symptom}",
        *rows,
        f"    {cause.kind}; {cause.advice}",
        *(f"    {remark}" for remark in cause_remarks(cause, prepared=prepared)),
    ]
