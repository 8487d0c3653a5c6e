"""Checks the revisions that a system returns: each write has its own, above all that were known
when it began, at whichever node. The operation ``revision`` returns no less than was known; all
others that have a revision are writes.
"""

from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, finding, obstructed, untested
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.operation import REVISION, Operation


class Revisions:
    """Reports a revision that is given twice or goes back."""

    name = "revisions"
    traits = Traits(
        judges_part=True,
        scope="the run",
        after_restore="begins anew",
        ticks=(
            Tick(
                "revisions were unique and rose",
                "{revisions_seen:revision}",
                counter="revisions_seen",
            ),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``revisions_seen``, ``revisions_wrong``."""
        newest = Operation(f=REVISION)
        known: dict[int, Operation] = {}
        """Process -> the newest when its operation began."""
        writes: dict[int, Operation] = {}
        wrong: list[tuple[Operation, Operation]] = []
        seen = 0
        for operation in run.history:
            if operation.type == "invoke":
                known[operation.process] = newest
            elif operation.revision:
                seen += 1
                before, wrote = known[operation.process], operation.f != REVISION
                if wrote and writes.setdefault(operation.revision, operation) is not operation:
                    wrong.append((writes[operation.revision], operation))
                elif operation.revision < before.revision + wrote:
                    wrong.append((before, operation))
                newest = operation if operation.revision > newest.revision else newest
        facts = {"revisions_seen": seen, "revisions_wrong": len(wrong)}
        if not seen and any(operation.f == REVISION for operation in run.history):
            what = "the client has newest_revision, but no operation returned a revision"
            answered = any(
                operation.f == REVISION and operation.type == "ok" for operation in run.history
            )
            if answered and not run.is_cut_off:
                return obstructed(self.name, facts, what)
            return untested(self.name, facts, what)
        evidence = [self._finding(*pair) for pair in wrong[:EVIDENCE_MAX]]
        return Verdict(valid=not wrong, facts=facts, evidence=evidence)

    def _finding(self, first: Operation, then: Operation) -> dict[str, Any]:
        what = f"the revision went back from {first.revision} to {then.revision}"
        if first.revision == then.revision:
            what = f"revision {then.revision} was given twice"
        shown = [first.index, then.index]
        return finding(self.name, "revisions-rise", what, operations=shown, time_ns=then.time_ns)
