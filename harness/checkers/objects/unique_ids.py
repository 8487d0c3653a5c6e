"""Checks that no two ``generate`` operations returned the same identifier (Jepsen's unique-ids).

Crashed operations are ignored, as their identifiers are unknown.
"""

from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, concluded, finding
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, paired, shown
from reprise.harness.history.values import frozen, thawed


class UniqueIds:
    """Checks that identifiers are unique; see the module."""

    name = "unique-ids"
    traits = Traits(
        ticks=(
            Tick(
                "no identifier was returned twice",
                "{ids_acknowledged:identifier}",
                counter="ids_acknowledged",
            ),
        )
    )

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``ids_attempted``, ``ids_acknowledged``, ``ids_duplicated``.
        """
        operations = [operation for operation in paired(run.history) if operation.f == "generate"]
        by_id: dict[Any, list[Paired]] = {}
        for operation in operations:
            if operation.ok:
                by_id.setdefault(frozen(operation.result), []).append(operation)
        duplicated = {
            key: returned_by for key, returned_by in by_id.items() if len(returned_by) > 1
        }
        facts = {
            "ids_attempted": len(operations),
            "ids_acknowledged": sum(map(len, by_id.values())),
            "ids_duplicated": len(duplicated),
        }
        evidence = [
            finding(
                self.name,
                "duplicated",
                f"identifier {thawed(key)!r} was returned {len(returned_by)} times",
                identifier=thawed(key),
                **shown(*returned_by),
            )
            for key, returned_by in list(duplicated.items())[:EVIDENCE_MAX]
        ]
        idle = "" if by_id else "no identifier was returned"
        return concluded(self.name, facts, evidence, idle=idle)
