"""The checker that compares the states which the nodes of a system print: equal index, equal state,
also after a replay or an install. A state that differs once goes on to differ, so only the first
of each replica is reported. One bug may strike several replicas, so the earliest is the cause.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, cast

from msgspec import UNSET

from reprise.cluster.raft_events import (
    EntriesApplied,
    NodeStarted,
    SnapshotInstalled,
    SnapshotSaved,
    is_below,
)
from reprise.cluster.trace import Reported
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.raft.causes import one_of_each_signature, with_first_as_cause
from reprise.harness.checkers.raft.logged_rules import in_group
from reprise.harness.checkers.raft.periods import Period, Periods
from reprise.harness.checkers.raft.states import StateReport, WrongState, wrong_states
from reprise.harness.checkers.raft.violations import with_quotes
from reprise.harness.checkers.run.node_agreement import AGREED, REPLAYS
from reprise.harness.checkers.traits import Tick, Traits

_BEFORE_FIRST: Final = -1
"""Where the states that have no entry stand, in the order of indexes."""
_AFTER_RESTART: Final = "after a restart"
_CASES: Final[dict[type, tuple[str, str]]] = {
    EntriesApplied: ("", "has another state after {entry}"),
    NodeStarted: (_AFTER_RESTART, "started with another state at {entry}"),
    SnapshotSaved: ("in a snapshot", "saved a snapshot at {entry} with another state"),
    SnapshotInstalled: (
        "after an install",
        "installed a snapshot at {entry} with another state",
    ),
}
"""Event -> the message that tells its cause from others, and the text of its finding."""
_REPLAY: Final = "applied {entry} again after its restart, and has another state"
_TWICE: Final = "started with entry {index} in its state, and applied it a second time"


class LoggedStates:
    """Compares the states within each period of a run."""

    name = "raft states"
    traits = Traits(
        promise="nodes",
        judges_part=True,
        scope="the run",
        is_main=True,
        after_restore="goes on",
        ticks=(
            Tick(
                AGREED,
                "{states_compared:state} at equal indexes",
                is_optional=True,
                counter="states_compared",
            ),
            Tick(
                REPLAYS,
                "{entries_replayed:entry/entries} replayed in {restarts_compared:restart}",
                is_optional=True,
                counter="restarts_compared",
            ),
        ),
    )

    def __init__(self, periods: Periods) -> None:
        self._periods = periods

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its ticks, unless no event has a state."""
        facts: Counter[str] = Counter()
        found: list[Finding] = []
        for period in self._periods.of(run):
            if reports := [*_reports(period)]:
                replays = _replays(reports)
                facts.update(_facts(reports, replays))
                firsts = _first_of_each_replica(wrong_states(reports))
                own = [self._finding(period, wrong, replays) for wrong in firsts]
                found += with_first_as_cause(own, lambda _later, _first: True)
        return Verdict(valid=not found, facts=dict(facts), evidence=one_of_each_signature(found))

    def _finding(
        self, period: Period, wrong: WrongState, replays: Sequence[StateReport]
    ) -> Finding:
        event, index = wrong.report.event, wrong.report.index
        assert isinstance(event, Reported)
        message, text = _CASES[type(event.body)]
        if isinstance(event.body, EntriesApplied) and wrong.report in replays:
            message, text = _AFTER_RESTART, _REPLAY
        entry = "the beginning of the log" if index == _BEFORE_FIRST else f"entry {index}"
        what = f"{text.format(entry=entry)} than {wrong.others}"
        right = min(wrong.right, key=lambda report: report.event.node == event.node).event
        doubt = wrong.doubt
        if isinstance(event.body, EntriesApplied) and (start := _own_start(wrong)):
            what, right, doubt = _TWICE.format(index=event.body.index), start, {}
        found = finding(
            self.name,
            "replicas-agree",
            with_quotes(in_group(period, f"{event.node} {what}"), event, right),
            event,
            index=None if index == _BEFORE_FIRST else index,
            message=message,
            guarantee=REPLAYS if message == _AFTER_RESTART else AGREED,
            **doubt,
        )
        return Finding.of(found)


def _own_start(wrong: WrongState) -> Reported | None:
    """Return the start of the same process, if that had the right state at this index."""
    process = wrong.report.event.node, wrong.report.event.incarnation
    for event in (report.event for report in wrong.right):
        is_start = isinstance(event, Reported) and isinstance(event.body, NodeStarted)
        if is_start and (event.node, event.incarnation) == process:
            return cast("Reported", event)
    return None


def _first_of_each_replica(wrong: Sequence[WrongState]) -> Iterator[WrongState]:
    """Leave out the installs after the first: they may have come from a wrong replica."""
    nodes: set[str] = set()
    for each in wrong:
        event = each.report.event
        is_install = isinstance(event, Reported) and isinstance(event.body, SnapshotInstalled)
        if event.node not in nodes and not (nodes and is_install):
            yield each
        nodes.add(event.node)


def _reports(period: Period) -> Iterator[StateReport]:
    """States are compared as text, since a logger may write a number as a string."""
    for step in period.steps:
        event = step.event
        match body := event.body:
            case EntriesApplied() if body.state is not None:
                # An entry that it had at its start must leave the state as it was then.
                index = max(body.index, _position(step.replay_end))
                yield StateReport(event, index, str(body.state), "applied")
            case SnapshotSaved() if body.state is not None:
                yield StateReport(event, _position(body.index), str(body.state), "saved")
            case SnapshotInstalled(index=int(index)) if body.state is not None:
                yield StateReport(event, index, str(body.state), "loaded")
            case NodeStarted() if body.state is not None and body.applied is not UNSET:
                if not (body.applied == 0 and period.zero_may_be_nothing):
                    yield StateReport(event, _position(body.applied), str(body.state), "loaded")


def _position(index: int | None) -> int:
    return _BEFORE_FIRST if index is None else index


def _replays(reports: Sequence[StateReport]) -> list[StateReport]:
    """Return the reports of restarted nodes: of their starts, and of the entries that an earlier
    process had applied.
    """
    highest: dict[str, int] = {}
    before_process: dict[tuple[str, int], int | None] = {}
    replays = []
    for report in reports:
        event, node = report.event, report.event.node
        passed = before_process.setdefault((node, event.incarnation), highest.get(node))
        is_replay = report.origin == "applied" and not is_below(passed, report.index)
        if is_replay or (_is_start(report) and passed is not None and not _is_initial(report)):
            replays.append(report)
        if not _is_initial(report):
            highest[node] = max(report.index, highest.get(node, report.index))
    return replays


def _is_start(report: StateReport) -> bool:
    return isinstance(report.event, Reported) and isinstance(report.event.body, NodeStarted)


def _is_initial(report: StateReport) -> bool:
    """Return whether a node may have this state without having applied anything."""
    return _is_start(report) and report.index <= 0


def _facts(reports: Sequence[StateReport], replays: Sequence[StateReport]) -> dict[str, int]:
    """Count the states that could have differed from that of another process. One state for all
    entries proves nothing, and neither do the states with which new nodes begin.
    """
    if len({report.state for report in reports}) < 2:
        reports = replays = ()
    first_nodes: dict[int, str] = {}
    counts = Counter(report.index for report in reports)
    compared = [report for report in replays if counts[report.index] > 1]
    return {
        "states_compared": sum(
            first_nodes.setdefault(report.index, report.event.node) != report.event.node
            for report in reports
            if not _is_initial(report)
        ),
        "restarts_compared": len({(each.event.node, each.event.incarnation) for each in compared}),
        "entries_replayed": sum(report.origin == "applied" for report in compared),
    }
