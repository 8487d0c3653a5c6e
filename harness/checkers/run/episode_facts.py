"""Counts what the episodes of a run achieved (`nemesis.episodes`). Always valid."""

from collections import Counter, defaultdict
from typing import Any

from harness.checkers.checker import Run, Verdict
from harness.checkers.traits import Traits
from harness.history.operation import NEMESIS

LAST_EPISODE = "last_episode_at_ns"
"""The fact for when the last episode began. That may be long after the time limit."""
OVERDUE = "runs whose faults ended early because work stood still"
"""One of the counts."""
ENTRY = "entry"
"""The field that names an episode on the list of everyday faults."""
NO_FAULT = "burst"
"""The one entry that is not meant to hit a node."""
ENTRIES_BEGUN, ENTRIES_DONE = "everyday_faults_begun", "everyday_faults_done"
ENTRIES_VOID = "everyday_faults_without_target"
"""The facts that count each entry. One is also done if it found no process or message to strike."""
MESSAGES_TRIED = "messages_tried"
"""The fact that has for each entry the kinds of message that have had their turn."""


def entry_name(service: str, fault: str) -> str:
    """Return the name of an entry."""
    return f"{service}: {fault}"


def service_and_fault(entry: str) -> tuple[str, str]:
    """Return the parts of an `entry_name`."""
    service, _, fault = entry.rpartition(": ")
    return service, fault


class EpisodeFacts:
    """Sums the ``counts`` in the completions of episodes."""

    name = "episodes"
    traits = Traits(promise="none", judges_part=True)

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``episodes`` is a table of what happened how often. The other
        facts are named above.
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
        return Verdict(valid=True, facts=facts | _of_entries(run))


def _of_entries(run: Run) -> dict[str, Any]:
    facts: defaultdict[str, dict[str, Any]] = defaultdict(dict)
    values = (one.value or {} for one in run.history if one.process == NEMESIS)
    for value in values:
        if ENTRY not in value or "counts" not in value:
            continue
        entry = value[ENTRY]
        facts[ENTRIES_BEGUN][entry] = 1
        if value.get("messages"):
            facts[MESSAGES_TRIED][entry] = dict.fromkeys(value["messages"], 1)
        if not value.get("is_cut_short") and not value.get("messages_left"):
            facts[ENTRIES_DONE][entry] = 1
            if not value["nodes"] and service_and_fault(entry)[1] != NO_FAULT:
                facts[ENTRIES_VOID][entry] = 1
    return facts
