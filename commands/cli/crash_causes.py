"""Format the result of ``reprise explore`` for the terminal: the verdict, what was tried, and for
each cause of failure its symptom, the file operations that the crash kept and lost, and the advised
fix.
"""

from __future__ import annotations

import shlex
from typing import Final

from reprise.cluster.command_name import CALLED
from reprise.commands.cli.fitting import Block, Need, Verbatim, fitted, from_here
from reprise.commands.cli.headline import headline
from reprise.harness.log_gist import gist
from reprise.harness.records.crash_causes import NO_RECOVERY, CrashCause, Exploration
from reprise.reports.crash_page import cause_remarks, exploration_headline, tried_phrase

_CAUSES_SHOWN: Final = 5
_CALLERS_SHOWN: Final = 2


def exploration_lines(found: Exploration) -> list[str]:
    """Return the verdict, the causes, and what was tried."""
    failing = [cause for cause in found.causes if not cause.accepted]
    blocks = [Block(Need.ALWAYS, [headline(found.valid, found.name, exploration_headline(found))])]
    for number, cause in enumerate(failing[:_CAUSES_SHOWN]):
        lines = cause_lines(cause, "check", prepared="prepare" in found.steps)
        lines.append(Verbatim(f"    reproduce: {CALLED} replay {shlex.quote(cause.image)}"))
        blocks.append(Block(Need.EVIDENCE if number else Need.ALWAYS, lines))
    if more := len(failing[_CAUSES_SHOWN:]):
        blocks.append(Block(Need.ALWAYS, [f"  ! and {more} more in the report"]))
    rest = [
        *(Verbatim(f"  accepted:  {cause.entry}") for cause in found.causes if cause.accepted),
        *(f"  stale:     {entry}; it no longer occurs" for entry in found.stale),
        *(f"  unknown:   {reason}" for reason in found.unknown if found.valid is not False),
        f"  tried:     {tried_phrase(found)}",
        *(f"  left out:  {reason}" for reason in found.unknown if found.valid is False),
        *(f"  left out:  {what}" for what in found.left_out),
        *(f"  note:      {remark}" for remark in found.remarks),
    ]
    blocks += [Block(Need.CONTEXT, [line]) for line in rest]
    blocks.append(Block(Need.ALWAYS, [Verbatim(f"  report:    {found.report}")]))
    if found.valid is False:
        return fitted(blocks)
    return [from_here(line) for block in blocks for line in block.lines]


def cause_lines(cause: CrashCause, who: str, *, prepared: bool = True) -> list[str]:
    """Return the symptom that `who` has seen, the crash as a table, and the cure."""
    who = "run" if cause.kind == NO_RECOVERY else who
    label = max(len(line.label) for line in cause.story)
    width = max(len(line.operation) for line in cause.story)
    rows = []
    for line in cause.story:
        start = f"    {line.label:{label}}  {line.operation:{width}}  "
        rows.append(f"{start}{line.named_line}".rstrip())
        if line.named_line in cause.lines:
            around = [f"through {line.source[0]}"] if line.named else []
            around += [
                f"from {caller}" for caller in line.source[line.named + 1 :][:_CALLERS_SHOWN]
            ]
            rows += [f"{'':{len(start)}}  {text}" for text in around]
    return [
        f'  ! {who}: "{gist(cause.symptom)}"' if who else f"  ! {gist(cause.symptom)}",
        *rows,
        f"    {cause.kind}; {cause.advice}",
        *(f"    {remark}" for remark in cause_remarks(cause, prepared=prepared)),
    ]
