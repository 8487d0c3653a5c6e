"""A wrapper for the isolation checker of list-append transactions: it returns unknown, in place of
a pass, unless others have seen some append.

A store that refuses every append is strictly serializable, and one that throws each away at its
commit has read committed.
"""

from collections.abc import Sequence
from typing import Any

from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.evidence import untested
from reprise.harness.checkers.traits import traits_of
from reprise.harness.history.paired import NEVER, Paired, paired


class SeenAppends:
    """Judges like a checker of isolation, but returns unknown if no append had an effect."""

    def __init__(self, checker: Checker) -> None:
        self.name, self.traits = checker.name, traits_of(checker)
        self._checker = checker

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        verdict = self._checker.check(run)
        if verdict and (
            what := _idle([operation for operation in paired(run.history) if operation.f == "txn"])
        ):
            return untested(self.name, verdict.facts, what)
        return verdict


def _idle(transactions: Sequence[Paired]) -> str:
    """Return why `transactions` prove nothing, or ``""``."""
    first_commit: dict[Any, int] = {}
    was_tried = was_due = False
    for transaction in transactions:
        own = [(key, element) for f, key, element in transaction.argument if f == "append"]
        was_tried |= bool(own)
        for f, key, value in transaction.result if transaction.ok else ():
            if f == "append":
                first_commit.setdefault(key, transaction.returned)
            elif any((key, element) not in own for element in value or ()):
                return ""
            else:
                was_due |= first_commit.get(key, NEVER) < transaction.called
    if was_tried and not first_commit:
        return "no transaction with an append succeeded"
    return "appends were acknowledged, but no other transaction ever read one" if was_due else ""
