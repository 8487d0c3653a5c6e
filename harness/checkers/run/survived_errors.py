"""Count the backtraces that the nodes of a system have logged and survived.

A program may catch an error on purpose, so they are no finding. But a main loop that catches
everything hides real bugs in this way, so a pass lists them.
"""

from collections import Counter
from typing import Final

from reprise.cluster.error_line import signed_message
from reprise.cluster.trace import Backtrace
from reprise.harness.checkers.checker import Run

SURVIVED_TRACEBACKS: Final = "survived_tracebacks"
"""A fact: an error with its function -> how often it was logged."""


def survived_tracebacks(run: Run) -> dict[str, int]:
    """Return that fact. Errors that differ only in numbers, ids or nodes are one."""
    backtraces = [event for event in run.trace if isinstance(event, Backtrace)]
    fatal = {_key(event, run) for event in backtraces if event.is_fatal}
    counts: Counter[str] = Counter()
    for event in (event for event in backtraces if event.in_all):
        key = _key(event, run)
        counts[key[-1]] += event.in_all - (key in fatal)
    return dict(+counts)


def _key(event: Backtrace, run: Run) -> tuple[str, int, str]:
    place = f" in {event.place}" if event.place else ""
    return event.node, event.incarnation, signed_message(event.error, run.nodes) + place
