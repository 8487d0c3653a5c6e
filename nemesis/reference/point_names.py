"""Check and look up the names of crash points that a scenario uses, before its run starts.

A crash point is a named line in the code of the reference cluster, Reprise's own Raft store, such
as ``snap.renamed``. A scenario names one in a *trigger*, which starts a fault when a node passes
the point, or as a shell pattern in a step that arms a crash there.
"""

import fnmatch
import shlex
from collections.abc import Sequence

from reprise.cluster.reference.node.crash_points import ALL_POINTS, FAILURE_POINTS
from reprise.harness.errors import UserMistake
from reprise.harness.triggers import Trigger, chain_of
from reprise.nemesis.episodes.steps import EPISODE, VERBS
from reprise.nemesis.fault_arguments import check_word

_NOT_PASSED = FAILURE_POINTS | {"wal.torn_tail"}
"""Names of what a crash order does. They are no places in the code, so no node passes them."""


WATCHABLE = tuple(point for point in ALL_POINTS if point not in _NOT_PASSED)
"""Crash points that nodes can report each time they pass one."""


def points_to_watch(triggers: Sequence[Trigger]) -> tuple[str, ...]:
    """Return the crash points that nodes must report for `triggers`, in the order of
    the catalogue.
    """
    chained = [part for trigger in triggers for part in chain_of(trigger)]
    named = {part.point for part in chained if part.event == "point"}
    return tuple(point for point in ALL_POINTS if point in named)


def points_matching(pattern: str) -> list[str]:
    """Return the points at which a node can crash that match a shell pattern."""
    return [point for point in fnmatch.filter(ALL_POINTS, pattern) if point not in FAILURE_POINTS]


def check_trigger_point(trigger: Trigger) -> None:
    """Raise UserMistake if no node reports the crash point of `trigger`."""
    points = WATCHABLE if trigger.event == "point" else tuple(ALL_POINTS)
    check_word(f"{trigger.event}: point", trigger.point, points)


def check_step_points(steps: Sequence[str]) -> None:
    """Raise UserMistake for a pattern that matches no crash point. The `steps` are well-formed."""
    for text in steps:
        verb, *arguments = shlex.split(text)
        for kind, word in zip(VERBS[verb].arguments, arguments, strict=False):
            if kind == "POINT" and not points_matching(word):
                raise UserMistake(
                    f"{EPISODE}: step {text!r}: {word!r} matches no crash point; "
                    "see docs/reference-cluster.md#named-crash-points"
                )
