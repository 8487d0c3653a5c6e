"""The checker that holds the events which a system prints to the rules of Raft.

It reports the first violation of each rule. The properties of the paper break only some time after
a mistake, so beside the violation of a stricter rule in the same period theirs is no cause of its
own. Which of the two was printed first says nothing, since lines may be late.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from reprise.cluster.raft_events import UNMATCHED_MAP, SnapshotInstalled, UnreadLine
from reprise.cluster.raft_intent import malformed_among
from reprise.cluster.raft_lines import NO_OBJECT
from reprise.cluster.trace import Event, Reported
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, obstructed, untested
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.raft.causes import one_of_each_signature, with_first_as_cause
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
                caveat="{events_after_damage:event} of nodes with damaged files not checked",
                doubts=(
                    "{malformed_events:event} could not be read; `reprise lint` says why",
                    "{unmatched_maps:log} had no line for the map in raft_events",
                ),
                counter="raft_checks",
            ),
        ),
    )

    def __init__(self, periods: Periods) -> None:
        self._periods = periods

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its tick, of which ``raft_checks`` is by rule."""
        printed = [event for event in run.raft_events if type(event.body) is not UnreadLine]
        unmatched = [event.node for event in run.raft_events if event.body == UNMATCHED_MAP]
        malformed = _malformed(run.raft_events)
        prints_installs = any(type(event.body) is SnapshotInstalled for event in printed)
        checks: Counter[str] = Counter()
        found: list[Finding] = []
        for period in self._periods.of(run):
            firsts = _FirstViolations(period)
            NodeRules(period, firsts.add, checks, prints_installs=prints_installs).check()
            if period.disks == Disks.WHOLE:
                LogRules(period, firsts.add, checks).check()
            found += with_first_as_cause(firsts.by_distance(), _is_further_from_mistake)
        facts = {
            "raft_checks": dict(+checks),
            "raft_events": len(printed),
            "malformed_events": len(malformed),
        }
        rare = {
            "unmatched_maps": len(unmatched),
            "events_after_damage": self._periods.left_out(run),
        }
        facts |= {name: count for name, count in rare.items() if count}
        if not found and malformed:
            return obstructed(self.name, facts, _unreadable(malformed))
        if not found and unmatched:  # the other runs of a search may log such lines
            return untested(self.name, facts, f"at {unmatched[0]}, {UNMATCHED_MAP.error}")
        return Verdict(valid=not found, facts=facts, evidence=one_of_each_signature(found))


class _FirstViolations:
    """Keeps the earliest violation of each signature in a period."""

    def __init__(self, period: Period) -> None:
        self._period = period
        self._found: dict[tuple[str, object], Finding] = {}

    def add(
        self, rule: str, what: str, event: Event, other: Event | None = None, **fields: object
    ) -> None:
        """See `Report`."""
        signature = rule, fields.get("message")
        if signature not in self._found or event.at_ns < self._found[signature]["time_ns"]:
            what = with_quotes(f"{rule}: {in_group(self._period, what)}", event, other)
            self._found[signature] = Finding.of(
                finding(LoggedRules.name, rule, what, event, **fields)
            )

    def by_distance(self) -> list[Finding]:
        """Return them with the nearest to a mistake first."""
        return sorted(
            self._found.values(), key=lambda found: (_distance_from_mistake(found), found.time_ns)
        )


def in_group(period: Period, what: str) -> str:
    """Return `what` with the Raft group that it is about, if that has a name."""
    return f"in group {period.name}, {what}" if period.name else what


def _distance_from_mistake(found: Finding) -> int:
    return _CONSEQUENCES.index(found.invariant) if found.invariant in _CONSEQUENCES else -1


def _is_further_from_mistake(found: Finding, cause: Finding) -> bool:
    return _distance_from_mistake(found) > _distance_from_mistake(cause)


def _malformed(events: Sequence[Reported]) -> list[Reported]:
    processes = len({(event.node, event.incarnation) for event in events})
    wrong = (events[at] for at in malformed_among([event.body for event in events], processes))
    return [event for event in wrong if event.body != UNMATCHED_MAP]


def _unreadable(malformed: Sequence[Reported]) -> str:
    node, first = malformed[0].node, malformed[0].body
    assert isinstance(first, UnreadLine)
    return (
        f"{node} has printed a malformed event, so Raft's rules could not see all that it did: "
        f"{first.error or NO_OBJECT}. Mend it\n{first.line}"
    )
