"""Judge whether the seeds of a search had its workloads, and the faults that it draws. Pure.

A search in which none struck proves nothing about faults. One that ended before each kind had
struck passes, but is *thin*.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from math import ceil
from typing import Any, Final

from harness.checkers.run.crash_facts import KINDS_OF_FAULT, struck_kinds
from harness.run_result import Summary
from harness.verdict import STIMULI

SEEDS_FOR_ALL_KINDS: Final = 13
"""A search of a system has had each kind of run and of episode after about so many seeds."""


def with_faults_judged(
    summary: Summary, drawn: Collection[str], facts: Mapping[str, Any]
) -> Summary:
    """Return the `summary` of a search that draws these nemeses and has these summed `facts`: as
    unknown or as thin, if it was valid but lacks faults.
    """
    struck = struck_kinds(facts)
    missing = [name for name in KINDS_OF_FAULT if name in drawn and name not in struck]
    if summary.valid is not True or not missing:
        return summary
    budget = _sufficient_budget(summary.wall_s, summary.seeds)
    if struck or facts.get("crash_points_hit"):
        return summary.replace(thin={"missing": missing, "budget": budget})
    what = f"no run with faults has ended; search longer (--budget {budget})"
    return summary.replace(valid="unknown", evidence=[{"checker": STIMULI, "what": what}])


def with_workloads_judged(summary: Summary, owed: Collection[str]) -> Summary:
    """Return a valid `summary` as unknown if its search has `owed` a seed to some workloads."""
    if summary.valid is not True or not owed:
        return summary
    budget = _sufficient_budget(summary.wall_s, summary.seeds)
    what = f"no seed of {', '.join(owed)} has ended; search longer (--budget {budget})"
    return summary.replace(valid="unknown", evidence=[{"checker": STIMULI, "what": what}])


def _sufficient_budget(wall_s: float, seeds: int) -> str:
    """Return a budget in which a search should get to all kinds of fault, if so many `seeds` took
    `wall_s`: at least twice that, in whole minutes.
    """
    return f"{ceil(wall_s * max(2, SEEDS_FOR_ALL_KINDS / seeds) / 60)}m"
