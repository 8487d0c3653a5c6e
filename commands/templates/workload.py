"""Unique ids: no two operations get the same one."""

from collections.abc import Mapping
from typing import Any

from reprise import Run, Verdict, Workload, finding, repeat

METHODS = ("new_id",)
"""What a system's client needs."""


class UniqueIds:
    """Checks the history of a run."""

    name = "unique ids"

    def check(self, run: Run) -> Verdict:
        """Return the verdict, with a finding for each id that was given out twice."""
        ids = [one.value for one in run.history if one.f == "new_id" and one.type == "ok"]
        twice = sorted({one for one in ids if ids.count(one) > 1})
        evidence = [
            finding(self.name, "unique", f"the id {one} was given out twice") for one in twice
        ]
        return Verdict(
            valid=not twice if ids else "unknown", facts={"ids": len(ids)}, evidence=evidence
        )


def workload(_options: Mapping[str, Any]) -> Workload:
    """Return the load and its checkers."""
    return Workload(
        name="new-name",
        generator=repeat({"f": "new_id"}),
        final_generator={"f": "new_id"},
        checkers=(UniqueIds(),),
    )
