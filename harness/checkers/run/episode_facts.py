"""Counts what the episodes of a run achieved (`nemesis.episodes`). Always valid."""

from collections import Counter

from harness.checkers.checker import Run, Verdict
from harness.checkers.traits import Traits
from harness.history.operation import NEMESIS

LAST_EPISODE = "last_episode_at_ns"
"""The fact for when the last episode began. That may be long after the time limit."""


class EpisodeFacts:
    """Sums the ``counts`` in the completions of episodes."""

    name = "episodes"
    traits = Traits(promise="none", judges_part=True)

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``episodes`` is a table of what happened how often. The other
        fact is `LAST_EPISODE`.
        """
        counts: Counter[str] = Counter()
        began_ns = last_began_ns = 0
        for operation in run.history:
            if operation.process != NEMESIS:
                continue
            if "counts" in (operation.value or ()):
                counts.update({"episodes": 1, **operation.value["counts"]})
                last_began_ns = began_ns
            began_ns = operation.time_ns
        facts = {"episodes": dict(sorted(counts.items())), LAST_EPISODE: last_began_ns}
        return Verdict(valid=True, facts=facts)
