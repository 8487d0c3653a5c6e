"""The rule that replicas have equal states at an equal index, and who is wrong if they have not.

A majority is no proof: after a crash of most nodes, most may have replayed an entry twice. A
*witness* has applied the entry to the right state, without a restart in between. Only witnesses
vote. Where there is none, all do. The vote proves a replica wrong only if there are witnesses, and
they agree: otherwise it merely names the larger side.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from typing import Literal, NamedTuple

import msgspec

from reprise.cluster.trace import Event

Origin = Literal["applied", "loaded", "saved"]


class StateReport(msgspec.Struct, frozen=True, gc=False):
    """The hash of a replica's `state` after the entry `index`. The replica has just applied that
    entry, has loaded this state from its disk or a peer, or has saved it in a snapshot.
    """

    event: Event
    index: int
    state: Hashable
    origin: Origin


class WrongState(NamedTuple):
    """A report that differs from the `right` ones at its index."""

    report: StateReport
    right: Sequence[StateReport]
    is_proved: bool

    @property
    def doubt(self) -> dict[str, list[str]]:
        """The field of a finding that names the other side, unless that is proved right."""
        return {"other_nodes": self._nodes} if self._nodes and not self.is_proved else {}

    @property
    def others(self) -> str:
        """Who has the right state, for the end of "another state than"."""
        return ", ".join(self._nodes) or "before"

    @property
    def _nodes(self) -> list[str]:
        nodes = dict.fromkeys(report.event.node for report in self.right)
        return [node for node in nodes if node != self.report.event.node]


def wrong_states(reports: Sequence[StateReport]) -> list[WrongState]:
    """Return the wrong ones among the `reports` of one group. Both are in the order of time."""
    first: dict[int, Hashable] = {}
    if all(first.setdefault(report.index, report.state) == report.state for report in reports):
        return []
    right, proved = _right_reports(reports)
    return [
        WrongState(report, right[report.index], report.index in proved)
        for report in reports
        if report.state != right[report.index][0].state
    ]


def _right_reports(reports: Sequence[StateReport]) -> tuple[dict[int, list[StateReport]], set[int]]:
    """Return the reports that win the vote at each index, and where that is a proof."""
    proved: set[int] = set()
    is_split = False  # once witnesses have differed, nobody is known to have the right state
    at_index: defaultdict[int, list[StateReport]] = defaultdict(list)
    for report in reports:
        at_index[report.index].append(report)
    right: dict[int, list[StateReport]] = {}
    # Whether the last state of a replica was right. A restart makes a new replica.
    was_right: dict[tuple[str, int], bool] = {}
    for index, here in sorted(at_index.items()):
        applied = [report for report in here if report.origin == "applied"]
        witnesses = [report for report in applied if was_right.get(_replica(report))]
        unproven = [report for report in here if was_right.get(_replica(report)) is not False]
        votes = Counter(report.state for report in witnesses or unproven or here)
        [(state, _)] = votes.most_common(1)
        is_split |= bool(witnesses) and len(votes) > 1
        if witnesses and not is_split:
            proved.add(index)
        right[index] = [report for report in here if report.state == state]
        for report in here:
            replica, is_right = _replica(report), report.state == state
            if report.origin == "applied":
                was_right[replica] = is_right and was_right.get(replica, True)
            elif report.origin == "loaded":
                was_right[replica] = is_right
    return right, proved


def _replica(report: StateReport) -> tuple[str, int]:
    return report.event.node, report.event.incarnation
