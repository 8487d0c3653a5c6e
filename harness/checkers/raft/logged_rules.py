"""The checker that holds the events which a system prints to the rules of Raft.

It reports the first violation of each rule. The properties of the paper break only some time after
a mistake, so beside the violation of a stricter rule theirs is no cause of its own.
"""

from collections import Counter
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from reprise.cluster.raft_events import SnapshotInstalled, UnreadLine
from reprise.cluster.trace import Event
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.raft.logged_logs import LogRules
from reprise.harness.checkers.raft.logged_nodes import NodeRules
from reprise.harness.checkers.raft.periods import Disks, Period, Periods
from reprise.harness.checkers.raft.violations import with_quotes
from reprise.harness.checkers.traits import Tick, Traits

KEPT_RULES: Final = "the events kept Raft's rules"

_CONSEQUENCES: Final = (
    "one vote per term",
    "election safety",
    "log matching",
    "leader completeness",
    "state machine safety",
    "stale read",
)
"""A violation of one of these may follow from those before it in this list, or from any other."""


class LoggedRules:
    """Checks each period of a run by itself."""

    name = "raft"
    traits = Traits(
        promise="nodes",
        judges_part=True,
        scope="the run",
        is_main=True,
        after_restore="goes on",
        ticks=(
            Tick(
                KEPT_RULES,
                "{raft_checks:check} of {raft_events:event}",
                doubts=("{malformed_events:event} could not be read; `reprise lint` says why",),
                counter="raft_checks",
            ),
        ),
    )

    def __init__(self, periods: Periods) -> None:
        self._periods = periods

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``raft_checks`` by rule, ``raft_events``, ``malformed_events``."""
        bodies = [event.body for event in run.raft_events]
        unread = [body for body in bodies if type(body) is UnreadLine]
        prints_installs = any(type(body) is SnapshotInstalled for body in bodies)
        checks: Counter[str] = Counter()
        firsts = _FirstViolations()
        for period in self._periods.of(run):
            report = partial(firsts.add, period)
            NodeRules(report, checks, prints_installs=prints_installs).check(period)
            if period.disks == Disks.WHOLE:
                LogRules(report, checks).check(period.steps)
        facts = {
            "raft_checks": dict(+checks),
            "raft_events": len(bodies) - len(unread),
            "malformed_events": sum(bool(line.error) for line in unread),
        }
        evidence = firsts.findings()
        return Verdict(valid=not evidence, facts=facts, evidence=evidence)


class _FirstViolations:
    """Keeps the earliest violation of each signature."""

    def __init__(self) -> None:
        self._found: dict[tuple[str, object], dict[str, Any]] = {}

    def add(
        self,
        period: Period,
        rule: str,
        what: str,
        event: Event,
        other: Event | None = None,
        **fields: object,
    ) -> None:
        """See `Report`."""
        signature = rule, fields.get("message")
        if signature not in self._found or event.at_ns < self._found[signature]["time_ns"]:
            what = with_quotes(f"{rule}: {in_group(period, what)}", event, other)
            self._found[signature] = finding(LoggedRules.name, rule, what, event, **fields)

    def findings(self) -> list[dict[str, Any]]:
        """Return them by time, with the consequences marked."""
        found = sorted(self._found.values(), key=lambda each: each["time_ns"])
        nearest = min(map(_distance_from_mistake, found), default=0)
        return [
            {**each, "is_consequence": True} if _distance_from_mistake(each) > nearest else each
            for each in found
        ]


def in_group(period: Period, what: str) -> str:
    """Return `what` with the Raft group that it is about, if that has a name."""
    return f"in group {period.name}, {what}" if period.name else what


def _distance_from_mistake(found: Mapping[str, Any]) -> int:
    rule = found["invariant"]
    return _CONSEQUENCES.index(rule) if rule in _CONSEQUENCES else -1
