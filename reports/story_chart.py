"""Mark a finding in the charts of a run's report: take the events that explain it (its *story*,
from the finding's *card*), and compute the period to zoom to.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from reprise.reports.findings import Card, CardLine
from reprise.reports.wording import INJECTOR

_MARGIN: Final = 0.08
_MARGIN_MIN_US: Final = 1_000
_MARGIN_OF_ONE_EVENT_US: Final = 500_000
_LONG_WAIT: Final = 4
"""A wait is long if it takes this many times as long as all that came before it."""
_OF_CLIENTS: Final = ("invoke", "ok", "fail", "info")
_ENDS: Final = ("started", "fault", "info", "fail")
"""The signs with which faults end, and operations that got no answer."""


class StoryEvent(msgspec.Struct, frozen=True):
    """A line of the story; `here` marks the violation itself."""

    at_us: int
    who: str
    text: str
    here: bool


class StoryChart(msgspec.Struct, frozen=True):
    """The `events` of the card with this `number`, and the period that shows them."""

    number: int
    at_us: int
    left_us: int
    right_us: int
    events: list[StoryEvent]


def story_chart(card: Card) -> StoryChart | None:
    """Return the marks of a card; None if neither its finding nor any of its lines has a time."""
    lines = [line for line in card.lines if line.at_us >= 0]
    events = [StoryEvent(line.at_us, line.who or "network", line.text, line.here) for line in lines]
    times_us = [line.at_us for line in lines]
    if card.at_us >= 0:
        # These may end long after the violation, and would squeeze all else into a corner.
        led = [line for line in lines if line.at_us <= card.at_us or line.sign not in _ENDS]
        times_us = [card.at_us, *(line.at_us for line in led)]
        times_us = _before_a_long_wait(led, card.at_us) or times_us
        if not any(event.here for event in events):
            events.append(StoryEvent(card.at_us, card.node or "checker", card.what, here=True))
    if not times_us:
        return None
    first_us, last_us = min(times_us), max(times_us)
    margin_us = max(_MARGIN_MIN_US, round((last_us - first_us) * _MARGIN))
    if first_us == last_us:
        margin_us = _MARGIN_OF_ONE_EVENT_US
    events.sort(key=lambda event: event.at_us)
    return StoryChart(card.number, card.at_us, first_us - margin_us, last_us + margin_us, events)


def _before_a_long_wait(lines: Sequence[CardLine], at_us: int) -> list[int]:
    """Return the times up to the last event at a node, if a client saw the result much later."""
    at_nodes = [line for line in lines if line.sign not in _OF_CLIENTS and line.who != INJECTOR]
    last_us = max((line.at_us for line in at_nodes), default=-1)
    early = [line for line in lines if line.at_us <= last_us]
    if not any(line.sign in _OF_CLIENTS for line in early):  # faults alone tell no story
        return []
    span_us = last_us - min(line.at_us for line in early)
    if at_us - last_us <= _LONG_WAIT * span_us:
        return []
    # An acknowledgement may follow that event closely.
    return [line.at_us for line in lines if line.at_us <= last_us + span_us]
