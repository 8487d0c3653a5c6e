"""Counts what the episodes of a run achieved (`nemesis.episodes`). Always valid."""

from collections import Counter

from harness.checkers.checker import Run, Verdict
from harness.history.operation import NEMESIS


class EpisodeFacts:
    """Sums the ``counts`` in the completions of episodes."""

    name = "episodes"

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``episodes`` is a table of what happened how often."""
        counts: Counter[str] = Counter()
        for operation in run.history:
            if operation.process == NEMESIS and "counts" in (operation.value or ()):
                counts.update({"episodes": 1, **operation.value["counts"]})
        return Verdict(valid=True, facts={"episodes": dict(sorted(counts.items()))})
