"""Format the summary of a nightly run for the terminal: the bugs that it knows, and the entries of
its plan. If it has failed, that fits into one screen.
"""

from pathlib import Path
from typing import Final

from reprise.commands.cli.fitting import Block, Need, Verbatim, fitted, from_here, narrowed
from reprise.commands.cli.wrapping import wrapped
from reprise.reports.night_bug_rows import BugRow, bug_lines, bugs_phrase, symptoms_of
from reprise.reports.night_cause_rows import CauseRow, commit_lines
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
    blocks = [Block(Need.ALWAYS, [heading_of(view)])]
    if view.bugs:
        blocks.append(Block(Need.ALWAYS, [f"bugs: {bugs_phrase(view.bugs)}"]))
    for number, bug in enumerate(bug for bug in view.bugs if bug.is_listed):
        blocks += _of_bug(bug, symptoms_of(bug, view.causes), is_first=not number)
    for row in view.rows:
        blocks += [Block(Need.ALWAYS, wrapped("", row.tested_less))] if row.tested_less else []
    blocks += [Block(Need.EVIDENCE, ["entries:"])] if view.bugs else []
    for row in view.rows:
        blocks += _of_entry(view, row)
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


def _of_bug(bug: BugRow, symptoms: list[CauseRow], *, is_first: bool) -> list[Block]:
    heading, *below = bug_lines(bug)
    row = [Verbatim(heading), *(Verbatim(_INDENT + line.lstrip()) for line in below)]
    blocks = [Block(Need.ALWAYS if is_first else Need.EVIDENCE, row)]
    if not bug.fails_night:
        return blocks
    lead = symptoms[0]
    finding_lines = wrapped(_INDENT, " ".join(lead.what.split()), _LINES_OF_FINDING)
    finding_lines += wrapped(_INDENT, _last_fault(lead), 2)
    finding_lines += [text for line in lead.story.lines_of_crash for text in wrapped(_INDENT, line)]
    if lead.good_commit and not bug.blame:
        finding_lines.append(f"{_INDENT}last good commit: {lead.good_commit[:7]}")
    finding_lines += [_INDENT + line.strip() for line in commit_lines(lead)]
    signatures = dict.fromkeys(cause.signature for cause in symptoms)
    return [
        *blocks,
        Block(Need.ALWAYS if is_first else Need.DETAIL, finding_lines),
        Block(Need.DETAIL, [Verbatim(f"{_INDENT}cause: {text}") for text in signatures]),
        Block(Need.CONTEXT, wrapped(_INDENT, f"in {lead.entry}: {lead.status or lead.since}")),
    ]


def _last_fault(cause: CauseRow) -> str:
    """A crash point says more than the exit at the same moment."""
    faults = [step for step in cause.story.steps if step.sign in _SIGNS_OF_FAULTS]
    last = max(faults, key=lambda step: (step.at_us, step.sign == "hit"), default=None)
    return f"after: {last.who or 'network'}: {last.text}" if last else ""
