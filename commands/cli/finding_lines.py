"""Format the *findings* of a run, the violations that its checkers report, for the terminal: the
first of each kind, with the number of others like it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from reprise.commands.cli.accepted_lines import CAUSES_SHOWN
from reprise.commands.cli.fitting import Block, Need
from reprise.commands.cli.wrapping import wrapped
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import FindingKind, alike, is_cause
from reprise.harness.checkers.finding_order import summary as summary_of
from reprise.harness.checkers.run.circumstances import where_it_showed
from reprise.harness.checkers.run.recovery import is_about_recovery
from reprise.harness.checkers.signature import error_and_location
from reprise.harness.run_result import RunResult
from reprise.harness.verdict import STIMULI
from reprise.reports.incidents import incidents
from reprise.reports.totals import CAPPED, is_capped, shown_kinds
from reprise.reports.wording import counted

if TYPE_CHECKING:
    from reprise.reports.findings import Card

FINDINGS_SHOWN = 3
_LINES_OF_FIRST, _LINES_OF_OTHERS = 6, 3


def finding_lines(results: RunResult) -> list[str]:
    """Return the first finding of each kind, wrapped, with the number of others like it."""
    return [line for block in finding_blocks(results) for line in block.lines]


def finding_blocks(results: RunResult, card: Card | None = None) -> list[Block]:
    """Return `finding_lines` as blocks; with the `card` of the first finding, also what its node
    went through.
    """
    kinds = shown_kinds(results) if results.valid is False else []
    kinds = kinds or alike(results.evidence)
    excused = [
        kind
        for incident in incidents(kinds)
        if incident.is_accepted
        for kind in incident.consequences
    ]
    kinds = [kind for kind in kinds if matters(kind.first, results) and kind not in excused]
    followers = [kind for kind in kinds if kind.first.follows or _repeats(kind, kinds[0])]
    kinds = [kind for kind in kinds if kind not in followers]
    causes = sum(is_cause(kind.first) for kind in kinds) if results.valid is False else 0
    shown = max(FINDINGS_SHOWN, min(causes, CAUSES_SHOWN))
    blocks = []
    for number, kind in enumerate(kinds[:shown]):
        lines = _lines_of(kind, results, _LINES_OF_OTHERS if number else _LINES_OF_FIRST)
        if number:
            blocks.append(Block(Need.EVIDENCE if is_cause(kind.first) else Need.CONTEXT, lines))
        else:
            blocks.append(
                Block(Need.ALWAYS, lines + (_past_lines(kind.first, card) if card else []))
            )
    counts = []
    if followers:
        counts.append(f"  ! with {counted(len(followers), 'consequence')} in the report")
    if more := len(kinds[shown:]):
        counts.append(f"  ! and {counted(more, 'more kind')} of finding in the report")
    broken = _broken_checkers(results) if results.valid is False else []
    return [*blocks, Block(Need.DETAIL, counts), Block(Need.EVIDENCE, broken)]


def _repeats(kind: FindingKind, first: FindingKind) -> bool:
    """A node's fatal error is an exit, and also a line of its log."""
    message = error_and_location(kind.first)
    is_same = bool(message[0]) and message == error_and_location(first.first)
    return kind is not first and kind.first.is_consequence and is_same


def _lines_of(kind: FindingKind, results: RunResult, most: int) -> list[str]:
    found, checker = kind.first, kind.first["checker"]
    text = ("" if checker == STIMULI else f"{checker}: ") + summary_of(found)
    text += f"; {where}" if (where := where_it_showed(found)) else ""
    if kind.others:
        cap = f"; {CAPPED}" if is_capped(results, checker) else ""
        text += f" (and {len(kind.others):,} more like it{cap})"
    if found.advice and is_cause(found) and not is_about_recovery(found):
        text += f"; {found.advice}"
    rule = wrapped("  broken:    ", found.meaning) if is_cause(found) else []
    return rule + wrapped("  ! ", text, most if results.valid is False else None)


def _past_lines(found: Finding, card: Card) -> list[str]:
    return [
        *wrapped("  after:     ", card.past.done, 3),
        *wrapped("  last log:  ", card.past.last_message, 3),
        *wrapped("  slow:      ", card.past.advice if is_about_recovery(found) else ""),
    ]


def matters(found: Finding, results: RunResult) -> bool:
    """Return whether a finding has a part in the verdict. Accepted causes are listed apart."""
    return not found.is_accepted and (results.valid is False or not found.is_consequence)


def _broken_checkers(results: RunResult) -> list[str]:
    """Return why checkers could not judge an invalid run, which may thus have further causes."""
    lines = []
    for name, checker in results.checkers.items():
        for found in map(Finding.of, checker.evidence[:1]):
            if checker.valid == "unknown" and found.blocks_pass and not found.invariant:
                lines += wrapped("  ! ", f"{name}: {summary_of(found)}")
    return lines
