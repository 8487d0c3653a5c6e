"""Account for every run that a search began. Pure.

Each seed has one run that gives it its verdict. All other runs are *set aside*: they are counted by
their outcome, and the first of each kind that was not valid is kept.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec

from commands.campaign.search.run_brief import CUT_OFF, NOT_STARTED, UNCHECKED, Aside, RunBrief
from harness.checkers.checker import verdict_word
from harness.checkers.run import cut_off

OUTCOMES: Final = ("valid", "invalid", "unknown", "not_started", "cut_off")
_WITHOUT_VERDICT: Final = {CUT_OFF: "cut_off", UNCHECKED: "cut_off", NOT_STARTED: "not_started"}


class SetAside(msgspec.Struct, frozen=True):
    """Runs that were set aside for one reason, `why`, and have one `outcome` and `cause`; with the
    seed and the folder of the first that was kept, and what it says.
    """

    why: Aside
    outcome: str
    cause: str
    runs: int
    seed: int
    run: str
    what: str


def outcome_of(brief: RunBrief) -> str:
    """Return one of `OUTCOMES`."""
    return _WITHOUT_VERDICT.get(brief.aside) or verdict_word(brief.valid)


def accounts_of(seeds: Sequence[RunBrief], aside: Sequence[RunBrief]) -> dict[str, Any]:
    """Return the fields of a `harness.run_result.Summary` that account for these runs."""
    counts = Counter(map(outcome_of, [*seeds, *aside]))
    return {
        "runs": {"begun": counts.total(), **{outcome: counts[outcome] for outcome in OUTCOMES}},
        "set_aside": msgspec.to_builtins(_groups(aside)),
        "cut_off": counts["cut_off"],
    }


def kind_of(brief: RunBrief) -> tuple[str, ...]:
    """Return what runs that are set aside must share to be one group."""
    return brief.aside, outcome_of(brief), brief.cause, brief.what if brief.is_trial else ""


def _groups(briefs: Iterable[RunBrief]) -> list[SetAside]:
    """Return the groups of these runs, in the order in which they came."""
    groups: dict[tuple[str, ...], list[RunBrief]] = {}
    for brief in briefs:
        groups.setdefault(kind_of(brief), []).append(brief)
    found = []
    for runs in groups.values():
        one = next((brief for brief in runs if brief.run), runs[0])
        found.append(
            SetAside(one.aside, outcome_of(one), one.cause, len(runs), one.seed, one.run, one.what)
        )
    return found


def is_stuck(brief: RunBrief, others: Iterable[RunBrief]) -> bool:
    """Return whether a run had waited too long when it was cut off. One that was still in its first
    start is compared with the slowest start of the `others`.
    """
    if not brief.waited_s:
        return False
    start_s = brief.first_start_s or max((one.first_start_s for one in others), default=0.0)
    return bool(start_s) and cut_off.is_stuck(brief.waited_s, start_s)
