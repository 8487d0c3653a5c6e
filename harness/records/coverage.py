"""Coverage of a run: the situations that it reached, as *cells*, computed from its trace.

*Crash* cells: the crash point, what was done there, the node's role, its phase, and the operation
in progress. *Raft* cells: what happened to a node and what happened to it before; its role, term
and log compared with the others'; how many of the others are up, lead and campaign. *Entry* cells:
the outcome of an applied entry. Cells are coarse on purpose: one that every run reaches
distinguishes nothing, and so does one that no two runs share.

Frequent events only update the state of their node; the situation is evaluated for rare events, so
that this costs little compared with the run (benchmarks/default_scenario.py). Sources: the edges of
American fuzzy lop; abstract states of Raft as in Mallory (Meng et al. 2023) and ModelFuzz.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeAlias

from reprise.cluster.trace import (
    Appended,
    Applied,
    Committed,
    Event,
    Fault,
    Halted,
    HitPoint,
    Installed,
    Reconfigured,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
    Transferred,
)

Cell: TypeAlias = tuple[str | int, ...]
"""The kind (`CRASH`, `RAFT`, `ENTRY`), then the fields of that kind."""

CRASH: Final = "crash"
RAFT: Final = "raft"
ENTRY: Final = "entry"

FEW = 3
"""Up to this many entries count as few."""


class _Node:
    """The state of one replica. It has slots because it is used for every event."""

    __slots__ = (
        "applied",
        "before",
        "commit",
        "last_index",
        "last_term",
        "replays_to",
        "role",
        "term",
        "up",
    )

    def __init__(self) -> None:
        self.up = False
        self.role = "follower"
        self.term = self.last_index = self.last_term = 0
        self.commit = self.applied = self.replays_to = 0
        self.before = "nothing"


_Nodes: TypeAlias = dict[tuple[str, int], _Node]


def cells_of(trace: Sequence[Event]) -> list[Cell]:
    """Return the cells that a run with this trace reached, each once, in the order of the run."""
    nodes: _Nodes = defaultdict(_Node)
    found: dict[Cell, None] = {}
    for event in trace:
        kind = type(event)
        node = nodes[event.node, event.group]
        if isinstance(event, Applied):
            node.applied = event.index
            cell: Cell | None = (
                ENTRY,
                event.opcode,
                event.decision,
                event.error_class,
                "replayed" if event.replay else "first",
                node.role,
            )
        elif isinstance(event, Committed):
            node.commit = max(node.commit, event.index)
            continue
        elif isinstance(event, Appended):
            cell = _appended(node, event, nodes)
        else:
            cell = _rare(kind, node, event, nodes)
        if cell is not None:
            found[cell] = None
    return list(found)


def _appended(node: _Node, event: Appended, nodes: _Nodes) -> Cell | None:
    first, last = event.entries[0], event.entries[-1]
    overwritten = node.last_index + 1 - first[0]
    node.last_index, node.last_term = last[0], last[1]
    if overwritten <= 0:
        return None
    return (RAFT, "overwritten", _amount(overwritten), *_situation(node, nodes))


def _rare(kind: type, node: _Node, event: Any, nodes: _Nodes) -> Cell | None:
    describe = _WHAT.get(kind)
    what = describe(event) if describe is not None else None
    if what is None:
        return None
    if kind is HitPoint:
        phase = _phase(node, nodes)
        node.before = "hit"
        return (CRASH, event.point, event.action, event.role, phase, event.opcode)
    if isinstance(event, Started):
        what = f"{what}{_lost(node, event)}"
    cell = (RAFT, what, node.before, *_situation(node, nodes))
    _update(kind, node, event)
    if kind is not Fault:
        node.before = what.partition(" ")[0]
    return cell


def _update(kind: type, node: _Node, event: Any) -> None:
    """Apply a rare event to the state of its node."""
    if kind is RoleChanged:
        node.role, node.term = event.role, event.term
        node.last_index, node.last_term = event.last_index, event.last_term
    elif kind is Started:
        node.up, node.role = True, "follower"
        node.last_index, node.replays_to = event.last_index, max(event.commit, event.row_horizon)
        node.commit, node.applied = event.commit, event.have
    elif kind is Stopped:
        node.up = False


def _situation(node: _Node, nodes: _Nodes) -> tuple[str | int, ...]:
    """Return the state of the node compared with the others, and the state of the others."""
    up = leaders = rivals = 0
    top_term = best_term = best_index = commit = 0
    for other in nodes.values():
        if other.up:
            up += 1
            top_term = max(top_term, other.term)
            leaders += other.role == "leader"
            rivals += other.role in ("candidate", "pre_candidate")
        best_term, best_index = max((best_term, best_index), (other.last_term, other.last_index))
        commit = max(commit, other.commit)
    if node.last_term == best_term:
        log = "best" if node.last_index == best_index else "shorter"
    else:
        log = "older" if node.last_index <= best_index else "apart"
    return (
        node.role,
        "top" if node.term >= top_term else "behind",
        log,
        _amount(best_index - commit),
        min(leaders, 2),
        min(rivals, 2),
        "most" if 2 * up > len(nodes) else "few",
    )


def _phase(node: _Node, nodes: _Nodes) -> str:
    """Return what the node is doing: ``replaying``, ``serving`` or ``electing``."""
    if node.applied < node.replays_to:
        return "replaying"
    if any(other.up and other.role == "leader" for other in nodes.values()):
        return "serving"
    return "electing"


def _amount(count: int) -> str:
    return "none" if count <= 0 else "few" if count <= FEW else "many"


def _started(event: Started) -> str:
    torn = " torn" if event.torn_bytes else ""
    restored = " restored" if event.restored else ""
    return f"started {_amount(event.commit - event.have)}{restored}{torn}"


def _lost(node: _Node, event: Started) -> str:
    """Return how much of its log the node lost with its disk's unsynced writes."""
    return f" lost {_amount(node.last_index - event.last_index)}"


def _reconfigured(event: Reconfigured) -> str:
    return f"reconfigured{' joint' if event.outgoing else ''}{' applied' if event.applied else ''}"


_WHAT: dict[type, Callable[[Any], str | None]] = {
    RoleChanged: lambda event: event.role,
    Started: _started,
    Stopped: lambda event: f"stopped {event.cause}",
    Halted: lambda event: f"halted {event.error_class}",
    SnapshotTaken: lambda _event: "snapshot",
    Installed: lambda _event: "installed",
    Reconfigured: _reconfigured,
    Transferred: lambda _event: "transferred",
    HitPoint: lambda event: event.point,
    Fault: lambda event: None if event.action == "dropped" else f"fault {event.action}",
}
