"""How many clean runs show that a bug is gone. Pure.

A rate that was measured on few runs is itself uncertain: one failure in one run does not mean that
every run fails. So the chance of a miss is averaged over all rates, each weighted by how well it
explains the measurement (the beta-binomial distribution with a uniform prior).
"""

from bisect import bisect_left
from math import exp, lgamma
from typing import Final

CONFIDENCE: Final = 0.95
_CLEAN_RUNS_MAX: Final = 10**12


def chance_of_missing(hits: int, runs: int, clean_runs: int) -> float:
    """Return the chance of so many `clean_runs` in a row although the bug is there, if it has shown
    in `hits` of `runs` before.
    """
    misses = runs - hits
    return exp(
        lgamma(misses + clean_runs + 1)
        - lgamma(misses + 1)
        + lgamma(runs + 2)
        - lgamma(runs + clean_runs + 2)
    )


def clean_runs_needed(hits: int, runs: int, confidence: float = CONFIDENCE) -> int:
    """Return after how many clean runs a bug is gone that has shown in `hits` of `runs`."""
    return bisect_left(
        range(_CLEAN_RUNS_MAX),
        True,
        key=lambda clean_runs: chance_of_missing(hits, runs, clean_runs) <= 1 - confidence,
    )
