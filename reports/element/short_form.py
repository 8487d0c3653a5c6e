"""Shorten the *story* of a finding to a few lines for the terminal. The story is the list of
operations, faults and events that led to a violation, which the HTML report shows in full on the
finding's *card*.
"""

import textwrap
from typing import Final

from reprise.reports.code_locations import CALLED_IN
from reprise.reports.element.steps import (
    BEFORE_THE_END,
    DEAD_WAIT,
    LOG,
    MESSAGE,
    STALL,
    STUCK,
    WAIT,
    WRITE,
)
from reprise.reports.finding_operations import SOURCE
from reprise.reports.findings import Card, CardLine
from reprise.reports.reported_story import NOT_SYNCED, REPORTED

LINES_MAX: Final = 8
STEPS_MAX: Final = 3
"""For the reference cluster, whose steps have a second line each."""
_STUCK_MAX: Final = 2
_CALLS_MAX: Final = 3
_WIDTH: Final = 98
"""The terminal indents these lines by two more."""
_OUTCOMES: Final = ("ok", "info", "fail")


def short_story(card: Card) -> list[str]:
    """Return a heading and the most telling lines; nothing without an element or code."""
    if any(line.place for line in card.lines):
        return _last_steps(card)
    if any(line.here and line.sign == REPORTED for line in card.lines):
        return _formatted("the events", _around_wrong_event(card), card)
    if not card.subject and (answers := _around_wrong_value(card)):
        return _formatted("the wrong answer", answers, card)
    stuck = [line for line in card.lines if line.sign == STUCK][:_STUCK_MAX]
    rest = [line for line in card.lines if line.sign not in (STUCK, WAIT)]
    shown = [*stuck, *_most_telling(rest, card, LINES_MAX - len(stuck))]
    name = card.subject or ("who is stuck" if stuck else "the last crash")
    return _formatted(name, shown, card) if shown else []


def _around_wrong_value(card: Card) -> list[CardLine]:
    """Return the write of a wrong value, the wrong answer, and the two outcomes before that, which
    show what had replaced the value. Return nothing without such a write.
    """
    sources = [line for line in card.lines if line.text.endswith(SOURCE)]
    outcomes = [line for line in card.lines if line.sign in _OUTCOMES and line not in sources]
    last = [line for line in outcomes if line.at_us <= card.at_us][-3:]
    return [line for line in card.lines if line in (*sources, *last)] if sources else []


def _around_wrong_event(card: Card) -> list[CardLine]:
    """Return the printed events that contradict each other, and the crashes of their nodes."""
    nodes = {line.who for line in card.lines if line.is_quoted}

    def rank(line: CardLine) -> tuple[bool, bool, int]:
        is_telling = line.sign == "stopped" or NOT_SYNCED in line.text
        return not line.is_quoted, not is_telling, abs(line.at_us - card.at_us)

    last_us = max(line.at_us for line in card.lines if line.is_quoted)
    own = [line for line in card.lines if line.who in nodes and line.at_us <= last_us]
    own = [line for line in own if line.sign in (REPORTED, "stopped", "exited")]
    kept = {*map(id, sorted(own, key=rank)[:LINES_MAX])}
    return [line for line in own if id(line) in kept]


def _most_telling(all_lines: list[CardLine], card: Card, count: int) -> list[CardLine]:
    answers = _around_wrong_value(card)
    lines = [line for line in all_lines if line.sign != "invoke" or line in answers]
    if not card.subject:
        lines = [
            line for line in lines if line.stack and line.stack.own and line.sign != DEAD_WAIT
        ][-1:]
    if not lines:
        return []
    fault = next((line for line in lines if line.is_nearest_fault), lines[-1])
    request = next((line for line in lines if line.sign in _OUTCOMES), None)
    if request and fault.at_us < request.at_us and all_lines[0].sign == "invoke":
        # Its late answer alone would suggest that the request came after the fault.
        request = all_lines[0]
        lines = [request, *(line for line in lines if line is not request)]

    def rank(line: CardLine) -> tuple[int, int]:
        distance_us = abs(line.at_us - fault.at_us)
        if line in answers:
            return -1, distance_us
        if line.here or line is fault or line is request or line.sign in (STALL, DEAD_WAIT):
            return 0, distance_us
        if NOT_SYNCED in line.text:
            return 0, distance_us
        if line.sign == LOG and line.text.startswith(BEFORE_THE_END):
            return 2, distance_us
        if line.sign in (LOG, MESSAGE, WRITE):
            # A step that is done again explains a second effect, however much later it comes.
            same = [other for other in lines if _deed(other) == _deed(line)]
            if len(same) == 2:
                distance_us = min(abs(other.at_us - fault.at_us) for other in same)
            return (1 if line.who == fault.who else 2), distance_us
        return (2 if line.sign in ("stopped", "exited", *_OUTCOMES) else 3), distance_us

    kept = {*map(id, sorted(lines, key=rank)[:count])}
    return [line for line in lines if id(line) in kept]


def _last_steps(card: Card) -> list[str]:
    """Return the steps with which a node of the reference cluster came to the finding."""
    steps = [line for line in card.lines if line.place and line.at_us <= card.at_us]
    steps = [line for line in steps if line.who == card.node] or steps
    wrong = [at for at, line in enumerate(steps) if line.here]
    steps = steps[: wrong[-1] + 1] if wrong else steps
    shown = sorted([*steps[-STEPS_MAX:], *_around_wrong_value(card)], key=lambda line: line.at_us)
    return _formatted("the last steps", shown, card) if shown else []


def _formatted(name: str, shown: list[CardLine], card: Card) -> list[str]:
    width = max(len(line.who or "network") for line in shown)
    output = [f"{name} ({len(shown)} of {len(card.lines)} lines of the report)"]
    for line in shown:
        start = f"{line.at_us / 1e6:8.3f} s  {line.who or 'network':<{width}}  "
        rows = _fitted_rows(line, _WIDTH - len(start))
        output += [(" " * len(start) if at else start) + row for at, row in enumerate(rows)]
    return output


def _fitted_rows(line: CardLine, width: int) -> list[str]:
    """The wrong step and the place of a stuck thread are worth a second line each."""
    rows = [row.partition(CALLED_IN)[0] if len(row) > width else row for row in _rows(line)]
    if line.here or line.sign in (STUCK, DEAD_WAIT, REPORTED):
        return [part for row in rows for part in textwrap.wrap(_cut(row, 3 * width // 2), width)]
    return [_cut(row, width) for row in rows]


def _rows(line: CardLine) -> list[str]:
    """Return the text of a line, and the code behind it."""
    if line.sign in (STUCK, DEAD_WAIT) and line.stack:
        return [*line.text.split("; "), *(line.stack.own[-_CALLS_MAX:] or [line.stack.remark])]
    return [line.text, *([line.place] if line.place else line.stack.own[:1] if line.stack else [])]


def _deed(line: CardLine) -> tuple[str, str]:
    """Return who did what, without the fate of a write or a message."""
    return line.who, line.text.partition("; ")[0]


def _cut(text: str, width: int) -> str:
    """Leave out the middle, because the end tells the fate of a write."""
    text, half = " ".join(text.split()), (width - 1) // 2
    return text if len(text) <= width else f"{text[:half]}…{text[-half:]}"
