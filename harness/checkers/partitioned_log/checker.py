"""The checker of logs: which anomalies are violations, and the verdict.

Some anomalies are reported but are no violations. Sends of concurrent transactions may interleave
(*int-send-skip*). A consumer that subscribed may be reassigned to other keys at any time, so if any
client subscribed, polls may skip or go backwards. Jepsen knows which keys were reassigned during an
operation and allows only those; a history does not contain that.

A message that took effect but that no poll reached (*unseen*) may be lost or not yet polled, so the
verdict is unknown. Jepsen counts it as lost, as its workload polls to the end.
"""

from collections import Counter
from typing import Final

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, finding
from reprise.harness.checkers.partitioned_log.anomalies import ANOMALIES, LogAnomaly
from reprise.harness.checkers.partitioned_log.messages import log_operations
from reprise.harness.checkers.partitioned_log.orders import reconstruct_log
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.paired import paired, shown

ALLOWED: Final = frozenset(["int-send-skip"])
"""Anomalies that are never a violation."""
MOVED: Final = frozenset(
    ["poll-skip", "nonmonotonic-poll", "int-poll-skip", "int-nonmonotonic-poll"]
)
"""Anomalies that are no violation if any client subscribed."""

UNKNOWN: Final = frozenset(["unseen"])
"""Anomalies that make the verdict unknown."""


class LogOrder:
    """Checks the order of messages in a log; see the module."""

    name = "log"
    traits = Traits()

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``log_sends``, ``log_polls``, ``log_messages``, ``log_anomalies`` (name -> count).
        """
        operations = log_operations(paired(run.history))
        log = reconstruct_log(operations)
        found = [anomaly for search in ANOMALIES for anomaly in search(log)]
        subscribed = any(each.operation.f == "subscribe" for each in operations)
        allowed = ALLOWED | MOVED if subscribed else ALLOWED
        facts = {
            "log_sends": sum(each.ok for each in operations if each.sent),
            "log_polls": sum(each.ok for each in operations if each.polled),
            "log_messages": sum(map(len, log.shown.values())),
            "log_anomalies": dict(Counter(anomaly.name for anomaly in found)),
        }
        violations = [anomaly for anomaly in found if anomaly.name not in allowed | UNKNOWN]
        unseen = [anomaly for anomaly in found if anomaly.name in UNKNOWN]
        others = [anomaly for anomaly in found if anomaly.name in allowed]
        shown_first = violations + unseen + others
        evidence = [self._finding(anomaly) for anomaly in shown_first[:EVIDENCE_MAX]]
        if violations:
            return Verdict(valid=False, facts=facts, evidence=evidence)
        if not facts["log_messages"]:
            evidence.append(finding(self.name, "stimulus", "no message was polled"))
            return Verdict(valid="unknown", facts=facts, evidence=evidence)
        return Verdict(valid="unknown" if unseen else True, facts=facts, evidence=evidence)

    def _finding(self, anomaly: LogAnomaly) -> dict[str, object]:
        fields = {"key": anomaly.key, "values": anomaly.values, **shown(*anomaly.operations)}
        return finding(self.name, anomaly.name, anomaly.what, **fields)
