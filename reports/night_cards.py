"""Group the causes of failure of a nightly run, so that its page shows one *card* (section) for
each bug. One bug may show as several causes, each with its own signature. Pure.

Causes are one bug if the same reverted hunks cure them. Until that is known, a cause stays with
another that its run shows too.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from reprise.harness.records.bisection import Bisection


class CardFacts(NamedTuple):
    """What decides the card of a cause."""

    id: str
    section: object
    """Only causes with an equal one can share a card."""
    bisection: Bisection | None
    in_its_run: Collection[str]
    """The ids of the causes that its reproducer shows."""


def first_of_cards(causes: Sequence[CardFacts]) -> Mapping[str, str]:
    """Return for each id that of the cause which leads its card: the first one whose guilty change
    is known best.
    """
    leaders: dict[str, CardFacts] = {}
    for cause in sorted(causes, key=lambda cause: (not _cure(cause), not _origin(cause))):
        others = (
            other for other in causes if other.id in leaders and other.section == cause.section
        )
        same = (
            leaders[other.id] for other in others if _is_same_bug(cause, other, leaders[other.id])
        )
        leaders[cause.id] = next(same, cause)
    return {name: leader.id for name, leader in leaders.items()}


def _is_same_bug(cause: CardFacts, other: CardFacts, leader: CardFacts) -> bool:
    if _cure(cause):
        return _cure(cause) == _cure(leader)
    shares_a_run = other.id in cause.in_its_run or cause.id in other.in_its_run
    return shares_a_run and _origin(cause) in ("", _origin(leader))


def _cure(cause: CardFacts) -> list[tuple[str, str]]:
    hunks = cause.bisection.guilty_hunks if cause.bisection else []
    return [(hunk.commit, hunk.place) for hunk in hunks]


def _origin(cause: CardFacts) -> str:
    """Return its commit, or that it is older than all; ``""`` if neither is known."""
    if cause.bisection and cause.bisection.end == "already there":
        return "older"
    return (cause.bisection and cause.bisection.commit) or ""
