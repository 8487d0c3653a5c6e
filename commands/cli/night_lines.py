"""Format the summary of a nightly run for the terminal: the entries of its plan, and the causes of
failure that they found. If it has failed, that fits into one screen.
"""

from pathlib import Path
from typing import Final

from reprise.commands.cli.fitting import Block, Need, Verbatim, fitted, from_here, narrowed
from reprise.commands.cli.wrapping import wrapped
from reprise.reports.night_cause_rows import CauseRow, causes_phrase, commit_lines
from reprise.reports.night_page import entry_lines, heading_of, render_summary, tested_code_lines
from reprise.reports.night_summary import NightRow, NightView

_INDENT: Final = " " * 4
_LINES_OF_FINDING: Final = 4
_SIGNS_OF_FAULTS: Final = ("hit", "stopped", "fault")
_TO_COPY: Final = ("reproduce: ", "report: ")


def night_lines(view: NightView, index: Path) -> list[str]:
    """Return the lines for a `view` whose paths open from here."""
    if not view.counts.keys() & {"failed", "error"}:
        return [*map(from_here, render_summary(view, index, is_portable=False).splitlines())]
    listed = [cause for cause in view.causes if not cause.is_history and cause.state != "accepted"]
    blocks = [Block(Need.ALWAYS, [heading_of(view)])]
    for row in view.rows:
        blocks += _of_entry(view, row)
    if view.causes:
        blocks.append(Block(Need.ALWAYS, [f"causes: {causes_phrase(view.causes)}"]))
    for number, first in enumerate(cause for cause in listed if cause.leads_card):
        others = [cause for cause in listed if cause.card == first.id and cause is not first]
        blocks += _of_card(first, others, is_first=not number)
    blocks.append(Block(Need.SETTING, tested_code_lines(view)))
    blocks.append(Block(Need.ALWAYS, [Verbatim(f"  index: {index}")]))
    return fitted(blocks, more=", or summary.txt beside it")


def _of_entry(view: NightView, row: NightRow) -> list[Block]:
    first, *below = entry_lines(view, row, is_portable=False)
    below = [Verbatim(text) if text.lstrip().startswith(_TO_COPY) else text for text in below]
    if row.grade in ("passed", "skipped"):
        return [Block(Need.CONTEXT, narrowed([first])), Block(Need.SETTING, below)]
    is_explained = any(cause.entry == row.name and cause.fails_night for cause in view.causes)
    label = f"  {row.grade.upper():<10}  "
    lines = wrapped(label, first.removeprefix(label), 2 if is_explained else None)
    return [Block(Need.EVIDENCE, lines), Block(Need.EVIDENCE, below)]


def _of_card(cause: CauseRow, others: list[CauseRow], *, is_first: bool) -> list[Block]:
    signatures = [
        Verbatim(f"  {row.state.upper() if row.fails_night else row.state:<10}  {row.signature}")
        for row in (cause, *others)
    ]
    finding_lines = wrapped(_INDENT, " ".join(cause.what.split()), _LINES_OF_FINDING)
    if cause.state != "fixed":
        finding_lines += wrapped(_INDENT, _last_fault(cause), 2)
        if cause.good_commit:
            finding_lines.append(f"{_INDENT}last good commit: {cause.good_commit[:7]}")
        finding_lines += [_INDENT + line.strip() for line in commit_lines(cause)]
    if cause.fails_night and (command := cause.commands.get("reproduce")):
        finding_lines.append(Verbatim(f"{_INDENT}reproduce: {command}"))
    remarks = wrapped(_INDENT, f"in {cause.entry}: {cause.status or cause.since}")
    need = Need.ALWAYS if is_first else Need.DETAIL if cause.fails_night else Need.CONTEXT
    return [
        Block(max(need, Need.EVIDENCE), signatures[:1]),
        Block(need, finding_lines),
        Block(Need.DETAIL, [f"{_INDENT}on the same card:", *signatures[1:]] if others else []),
        Block(Need.CONTEXT, remarks),
    ]


def _last_fault(cause: CauseRow) -> str:
    """A crash point says more than the exit at the same moment."""
    faults = [step for step in cause.story.steps if step.sign in _SIGNS_OF_FAULTS]
    last = max(faults, key=lambda step: (step.at_us, step.sign == "hit"), default=None)
    return f"after: {last.who or 'network'}: {last.text}" if last else ""
