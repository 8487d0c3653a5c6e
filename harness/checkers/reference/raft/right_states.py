"""Where replicas have different state hashes after one log entry, decide which hash is right, so
that the finding blames the right node. Pure.

A majority is no proof: after a crash of most nodes, most may have replayed an entry twice. A
*witness* has applied the entry to the right state, without a restart in between. Only witnesses
vote. Where there is none, all do.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence

from reprise.cluster.trace import Applied, Installed, SnapshotTaken

Report = Applied | Installed | SnapshotTaken
"""Events with a state hash."""
Position = tuple[int, int]
"""A Raft group, and an index of its log."""


def right_states(reports: Sequence[Report]) -> dict[Position, int]:
    """Return the right hash at each position. `reports` are in the order of the trace."""
    at_position: defaultdict[Position, list[Report]] = defaultdict(list)
    for report in reports:
        at_position[report.group, report.index].append(report)
    right: dict[Position, int] = {}
    was_right: dict[tuple[str, int, int], bool] = {}
    """Whether the last state of a replica was right. A restart makes a new replica."""
    for position, here in sorted(at_position.items()):
        witnesses = [
            report for report in here if type(report) is Applied and was_right.get(_replica(report))
        ]
        unproven = [report for report in here if was_right.get(_replica(report)) is not False]
        votes = Counter(report.state_hash for report in witnesses or unproven or here)
        right[position] = votes.most_common(1)[0][0]
        for report in here:
            is_right = report.state_hash == right[position]
            if type(report) is Applied:
                was_right[_replica(report)] = is_right and was_right.get(_replica(report), True)
            elif type(report) is Installed:
                was_right[_replica(report)] = is_right
    return right


def _replica(report: Report) -> tuple[str, int, int]:
    return report.node, report.incarnation, report.group
