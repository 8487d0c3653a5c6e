"""Condense the events that led to a checker's finding into a timeline of a few steps, with the
state of each node at each of them. Its input is the finding's *card*, its section of the report.

The pages of a night and of a shrunk run draw it (``assets/parts.html``). Its steps are the most
telling lines of the finding's card.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from reprise.reports.element.steps import LOG, MESSAGE, WRITE
from reprise.reports.findings import Card, CardLine, cards
from reprise.reports.page import ReportData
from reprise.reports.replica_lanes import Lane, lanes
from reprise.reports.reported_story import NOT_SYNCED, REPORTED

STEPS_MAX: Final = 9

_ROUTINE: Final = (
    "started",
    "applied",
    "vote",
    "role",
    "snapshot",
    "committed",
    "appended",
    REPORTED,
    WRITE,
    LOG,
    MESSAGE,
)
"""Signs of lines that are left out when there are too many, the last of these first."""


class KeySteps(msgspec.Struct, frozen=True):
    """The `steps` up to a finding, which the last one shows. `states` has a row for each node and
    client.
    """

    card: Card
    steps: list[CardLine]
    states: dict[str, list[str]]


def key_steps(found: Mapping[str, Any], data: ReportData) -> KeySteps:
    """Return the timeline of a finding. One without a time is about the end of the run."""
    context = data.context
    [card] = cards([found], context)
    if card.at_us < 0 and data.history:
        [card] = cards([{**found, "time_ns": data.history[-1].time_ns}], context)
    lines = [line for line in card.lines if line.at_us <= card.at_us and line.sign != "invoke"]
    lines = [line for line in lines if line.here or line.text != "started (start 1)"]
    shown = [at for at, line in enumerate(lines) if line.here]
    shown = [at for at in shown if lines[at].sign not in _ROUTINE] or shown
    lines = lines[: shown[-1] + 1] if shown else lines  # routine may follow in the same instant
    if not any(line.here and (line.sign != "ok" or _is_read(line)) for line in lines[-1:]):
        at_us, who = max(card.at_us, 0), card.node or "checker"
        text = card.what.removeprefix(f"{who} ")  # the step names its node
        lines.append(CardLine(at_us=at_us, offset="", who=who, sign="", text=text, here=True))
    while len(lines) > STEPS_MAX:
        lines.remove(max(lines[:-1], key=_routine))
    replicas = lanes(
        data.trace,
        data.results.nodes,
        card.at_us * 1000 + 1_000_000,
        lambda event: any(halt.caused(event) for halt in context.planned),
        [card.raft_group],
    )
    states = {
        lane.node: [_state(lane, line) for line in lines]
        for lane in replicas
        if str(lane.group) == (card.raft_group if context.system else str(card.group))
    }
    others = {line.who: [""] * len(lines) for line in lines if line.who not in states}
    return KeySteps(card, lines, states | others)


def _is_read(line: CardLine) -> bool:
    return line.text.startswith("ok read") or " returned " in line.text


def _routine(line: CardLine) -> int:
    is_telling = line.here or NOT_SYNCED in line.text
    return _ROUTINE.index(line.sign) if line.sign in _ROUTINE and not is_telling else -1


def _state(lane: Lane, line: CardLine) -> str:
    """Return the state of a node at a step. One that it took may share its instant with its end."""
    before = [span.state for span in lane.spans if span.start_us <= line.at_us][-2:] or ["down"]
    if line.who == lane.node and line.sign in _ROUTINE:
        return next(
            (earlier for earlier in before[::-1] if earlier not in ("down", "halted", "planned")),
            "running",
        )
    return before[-1]
