"""Two phrases for the summary of passing runs of the reference cluster's workload ``registry``:
which rollbacks and replays they tried with encryption (under *data keys*), and what they left out.
Both come from the counts of the runs, so an option of the user changes them too.
"""

from collections.abc import Sequence
from typing import Final

from reprise.cluster.crash_points import KEY_POINTS
from reprise.harness.checkers.reference.registry.figures import (
    SEVERAL_GROUPS,
    TRIED_UNDER_KEYS,
    under_key,
)
from reprise.harness.checkers.reference.registry.key_model import KEY_AGES
from reprise.harness.checkers.run.fired_faults import fired_counts
from reprise.harness.run_result import RunResult

_TRIED: Final = dict(
    zip(
        TRIED_UNDER_KEYS,
        ("rollback", "replay of an equal epoch", "replay of an older epoch"),
        strict=True,
    )
)
_FAULTS: Final = {
    "changes of members": ("membership-change",),
    "bad links": ("degrade",),
    "wrong clocks": ("clock-rate", "clock-set"),
    "damaged files": ("disk-flip", "disk-truncate"),
}
"""What the cluster must survive beyond the usual faults -> its names in the record of faults."""


def keys_phrase(runs: Sequence[RunResult]) -> str:
    """Return under which data keys `runs` have had rollbacks and replays; ``""`` for none."""
    ages = [age for age in KEY_AGES if any(_has(runs, under_key(fact, age)) for fact in _TRIED)]
    if not ages:
        return ""
    missing = [
        f"no {description} under a {_listed(lacking, 'or')} key"
        for tried, description in _TRIED.items()
        if (lacking := [age for age in KEY_AGES if not _has(runs, under_key(tried, age))])
    ]
    if missing:
        return f"{_listed(ages, 'and')}, but {'; '.join(missing)}"
    return "rollbacks and replays under the first key, a newer one and a retired one"


def gaps_phrase(runs: Sequence[RunResult]) -> str:
    """Return what a job or search of ``registry`` has not tried."""
    fired = {fault for run in runs for fault, count in fired_counts(run.facts).items() if count}
    points = {point for run in runs for point in run.facts.get("crash_points_hit", ())}
    lacking = [description for description, faults in _FAULTS.items() if fired.isdisjoint(faults)]
    if not _has(runs, SEVERAL_GROUPS):
        lacking.append("second Raft group")
    gaps = [f"no {_listed([*lacking, 'other workloads'], 'or')} (search WORKLOAD)"]
    if not keys_phrase(runs):
        gaps.insert(0, "no data keys (-o data_key=in-turn, with the extra encryption)")
    elif points.isdisjoint(KEY_POINTS):
        gaps.insert(0, "no crash within a change of keys (search lifecycle)")
    return "; ".join(gaps)


def _has(runs: Sequence[RunResult], fact: str) -> bool:
    return any(run.facts.get(fact) for run in runs)


def _listed(items: Sequence[str], last: str) -> str:
    return f" {last} ".join(filter(None, [", ".join(items[:-1]), items[-1]]))
