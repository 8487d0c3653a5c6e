"""Add up the *facts* of the runs of a search. Facts are the counts that checkers report beside a
verdict, such as the number of kills or of acknowledged writes. Pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from reprise.commands.campaign.run.outcome import fact_total
from reprise.harness.checkers.run.episode_facts import LAST_EPISODE

_NOT_SUMMED: Final = ("latency_ns", "ok_fraction", LAST_EPISODE)


def sum_facts(total: dict[str, Any], facts: Mapping[str, Any]) -> None:
    """Add the counts among `facts` to `total`, tables entry by entry.

    A user's fact may be any JSON value, and another in each run. One that is a table in one run and
    a count in another is summed as a count.
    """
    for name, value in facts.items():
        if name in _NOT_SUMMED:
            continue
        if isinstance(value, dict) and isinstance(total.setdefault(name, {}), dict):
            sum_facts(total[name], value)
        elif isinstance(value, int | dict):
            total[name] = fact_total(total.get(name)) + fact_total(value)
