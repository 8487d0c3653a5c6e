"""Reports answers of nodes that have no meaning, such as a text where a list was read."""

from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import EVIDENCE_MAX, finding
from harness.history.operation import WRONG_ANSWER


class WrongAnswers:
    """Returns invalid if a client could not interpret an answer (`harness.runner.client`)."""

    name = "answers"

    def check(self, run: Run) -> Verdict:
        """See `Checker`; fact ``wrong_answers``."""
        wrong = [operation for operation in run.history if operation.error.startswith(WRONG_ANSWER)]
        evidence = [
            finding(
                self.name,
                "answer",
                f"{operation.f}: {operation.error.removeprefix(WRONG_ANSWER)}",
                time_ns=operation.time_ns,
            )
            for operation in wrong[:EVIDENCE_MAX]
        ]
        return Verdict(valid=not wrong, facts={"wrong_answers": len(wrong)}, evidence=evidence)
