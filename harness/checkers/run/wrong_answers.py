"""Reports answers of nodes that have no meaning, such as a text where a list was read."""

from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, finding
from reprise.harness.checkers.run.joint import WORKLOAD
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.joint import workload_of
from reprise.harness.history.operation import WRONG_ANSWER, Operation


class WrongAnswers:
    """Returns invalid if a client could not interpret an answer (`harness.runner.client`)."""

    name = "answers"
    traits = Traits(promise="nodes", judges_part=True, scope="the run")

    def check(self, run: Run) -> Verdict:
        """See `Checker`; fact ``wrong_answers``."""
        wrong = [operation for operation in run.history if operation.is_wrong_answer]
        evidence = [
            finding(
                self.name,
                "answer",
                f"{operation.f}: {operation.error.removeprefix(WRONG_ANSWER)}",
                time_ns=operation.time_ns,
                operations=[operation.index],
                **_location(operation),
            )
            for operation in wrong[:EVIDENCE_MAX]
        ]
        return Verdict(valid=not wrong, facts={"wrong_answers": len(wrong)}, evidence=evidence)


def _location(operation: Operation) -> dict[str, Any]:
    """Return the node and, in a joint run, the workload, as fields of a finding."""
    fields = {"node": operation.node, WORKLOAD: workload_of(operation.f)}
    return {name: value for name, value in fields.items() if value}
