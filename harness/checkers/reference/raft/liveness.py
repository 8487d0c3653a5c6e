"""Checks that every running member catches up after the last fault was undone.

Within the limit each member must have applied everything that was committed at the heal, or the
first commit if there was none by then; `availability` only checks that some operation succeeds. A
node is excused if at the end it is down, paused, cut off, limited, stalled at a crash point or has
a failing disk, or if its group has no quorum. The fact ``held_back`` names these reasons; other
checkers judge whether they are legitimate. If the run ends before the limit while a node is behind
without an excuse, the verdict is unknown. This is rare, because runs wait with their last reads
until all nodes have caught up (`nemesis.reference.catch_up`).

The run ends at its last operation; what the world does afterwards for cleanup is ignored. Other
events of nodes count even if they are later, because in simulation the clock of a node runs ahead
while it works or is stalled.

`availability.healed_at_ns` defines the heal. If a *poison*, an entry at which every replica must
halt, was proposed before any fault, its time is used instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from reprise.cluster.crash_points import point_phrase
from reprise.cluster.trace import (
    Applied,
    Committed,
    Event,
    Fault,
    Halted,
    HitPoint,
    Installed,
    Reconfigured,
    Started,
    Stopped,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.run.availability import RECOVERY_LIMIT_NS, healed_at_ns
from reprise.harness.checkers.traits import Traits
from reprise.harness.fault_names import fault_name
from reprise.harness.history.operation import Operation

UNDONE_BY = {
    "pause": "resume",
    "cut": "heal",
    "degrade": "heal",
    "disk-eio": "disk-heal",
    "disk-full": "disk-heal",
    "disk-slow": "disk-heal",
    "disk-small": "disk-heal",
    "limit": "",
    "limit-files": "",
}
"""Lasting fault -> the action that undoes it; ``""`` if the fault lasts until the end of
the run.
"""

_WORLD_EVENTS = frozenset({Fault, Started, Stopped})
"""Events that the world causes."""

_Replica = tuple[str, int]


class Liveness:
    """Reports members that do not catch up after the heal although no fault holds them back."""

    name = "liveness"
    traits = Traits(promise="progress")
    needs_trace = True

    def __init__(self, limit_ns: int = RECOVERY_LIMIT_NS) -> None:
        """Create the checker. `limit_ns` is the time after the heal within which nodes must catch
        up.
        """
        self._limit_ns = limit_ns

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``caught_up`` (number of nodes), ``caught_up_after_ns`` (of the last
        one; -1 if none), ``held_back``.
        """
        healed_ns = healed_at_ns(run.history) or _poisoned_at_ns(run.history)
        end_ns = run.history[-1].time_ns if run.history else 0
        state = _EndState(
            [
                event
                for event in run.trace
                if event.at_ns <= end_ns or type(event) not in _WORLD_EVENTS
            ],
            healed_ns,
        )
        facts: dict[str, Any] = {
            "caught_up": 0,
            "caught_up_after_ns": -1,
            "held_back": dict[str, str](),
        }
        evidence: list[dict[str, Any]] = []
        violated = False
        for (node, group), goal in state.goals().items():
            replica = (node, group)
            reached_ns = state.reached_ns(replica, goal)
            if reached_ns >= 0:
                facts["caught_up"] += 1
                late_ns = reached_ns - healed_ns
                facts["caught_up_after_ns"] = max(facts["caught_up_after_ns"], late_ns)
            elif excuse := state.excuse(node, group):
                facts["held_back"][node] = excuse
            if 0 <= reached_ns <= healed_ns + self._limit_ns or (reached_ns < 0 and excuse):
                continue
            is_violation = reached_ns >= 0 or end_ns >= healed_ns + self._limit_ns
            violated |= is_violation
            evidence.append(
                self._finding(replica, goal, state, is_violation=is_violation, healed_ns=healed_ns)
            )
        valid: Any = False if violated else "unknown" if evidence else True
        if valid is True and not facts["caught_up"]:
            what = "no entry was committed, or no node could catch up"
            return Verdict(
                valid="unknown", facts=facts, evidence=[finding(self.name, "stimulus", what)]
            )
        return Verdict(valid=valid, facts=facts, evidence=evidence)

    def _finding(
        self, replica: _Replica, goal: int, state: _EndState, *, is_violation: bool, healed_ns: int
    ) -> dict[str, Any]:
        node, group = replica
        seconds = self._limit_ns / 1_000_000_000
        end = (
            f"within {seconds:g} s"
            if is_violation
            else "before the run ended, which was before the time limit"
        )
        what = (
            f"{node} had not applied entry {goal}, committed when the last fault was undone, "
            f"{end}; "
            f"it was at {state.applied.get(replica, 0)}, and no fault remained that held it back"
        )
        fields = {"node": node, "group": group, "index": goal, "time_ns": healed_ns}
        invariant = "cluster-recovers" if is_violation else "stimulus"
        return {**finding(self.name, invariant, what), **fields}


def _poisoned_at_ns(history: Sequence[Operation]) -> int:
    """Return when a poison was proposed; 0 if never."""
    return next((operation.time_ns for operation in history if operation.f == "propose_raw"), 0)


class _EndState:
    """Applied indexes, configurations and lasting faults of the nodes at the end of the run."""

    def __init__(self, trace: Sequence[Event], healed_ns: int) -> None:
        self.applied: dict[_Replica, int] = {}
        self._reached: dict[_Replica, list[tuple[int, int]]] = {}
        """(node, group) -> (time, applied index) since the heal, each index higher than the one
        before.
        """
        self._committed: dict[int, int] = {}
        self._configurations: dict[int, Reconfigured] = {}
        """Group -> the newest applied configuration, or the initial one. One that is not
        committed may still be undone."""
        self._stalled: dict[str, str] = {}
        """Node -> the crash point at which it stalled, if that was its last event."""
        self._down: dict[str, str] = {}
        self._halted: dict[_Replica, str] = {}
        """Replicas that halted since their last start. Their nodes may serve other groups."""
        self._faults: dict[str, dict[str, str]] = {}
        """Action that undoes it -> node or links -> fault, for each lasting fault."""
        self._healed_ns = healed_ns
        for event in trace:
            self._observe(event)

    def goals(self) -> dict[_Replica, int]:
        """Return the index that each member must apply."""
        return {
            (node, group): index
            for group, index in self._committed.items()
            for node in self._members(group)
        }

    def reached_ns(self, replica: _Replica, goal: int) -> int:
        """Return when the node reached `goal`, counted from the heal on; -1 if never."""
        return next((at_ns for at_ns, index in self._reached.get(replica, []) if index >= goal), -1)

    def excuse(self, node: str, group: int) -> str:
        """Return the reason why `node` could not catch up, or ``""``."""
        if node in self._down:
            return self._down[node]
        if (node, group) in self._halted:
            return self._halted[node, group]
        if node in self._stalled:
            return f"it was stalled at {point_phrase(self._stalled[node])}"
        for faults in self._faults.values():
            for target, action in faults.items():
                if node in target.replace(">", " ").split():
                    return f"{fault_name(action)} of {target} was not undone"
        return self._missing_quorum(group)

    def _missing_quorum(self, group: int) -> str:
        """Return why the group has no quorum, or ``""``."""
        now = self._configurations[group]
        for voters in (now.voters, now.outgoing):
            down = [name for name in voters if name in self._down or (name, group) in self._halted]
            if down and 2 * len(down) >= len(voters):
                return f"no quorum ran: {', '.join(down)} did not"
        return ""

    def _members(self, group: int) -> tuple[str, ...]:
        now = self._configurations.get(group)
        return tuple(dict.fromkeys((*now.voters, *now.outgoing, *now.learners))) if now else ()

    def _observe(self, event: Event) -> None:
        replica = (event.node, event.group)
        if type(event) is not Fault:
            self._stalled.pop(event.node, None)
        if type(event) is HitPoint and event.action == "stall":
            self._stalled[event.node] = event.point
        elif type(event) is Applied:
            if event.decision != "halt":
                self._note_applied(replica, event.index, event.at_ns)
        elif type(event) is Committed:
            if event.at_ns <= self._healed_ns or event.group not in self._committed:
                self._committed[event.group] = max(event.index, self._committed.get(event.group, 0))
        elif type(event) is Installed:
            self._note_applied(replica, event.index, event.at_ns)
        elif type(event) is Started:
            self._down.pop(event.node, None)
            self._halted.pop(replica, None)
            self._note_applied(
                replica, event.snapshot_index if event.restored else event.have, event.at_ns
            )
        elif type(event) is Stopped:
            if event.cause != "stop":
                self._down[event.node] = f"it ended by {event.cause} and did not come back"
        elif type(event) is Halted:
            self._halted[replica] = f"it halted at entry {event.index}"
        elif type(event) is Reconfigured:
            known = self._configurations.get(event.group)
            if event.voters and (known is None or (event.applied and event.index >= known.index)):
                self._configurations[event.group] = event
        elif type(event) is Fault:
            self._note_fault(event)

    def _note_applied(self, replica: _Replica, index: int, at_ns: int) -> None:
        self.applied[replica] = index
        reached = self._reached.setdefault(replica, [])
        if at_ns < self._healed_ns:
            reached[:] = [(self._healed_ns, index)]
        elif not reached or index > reached[-1][1]:
            reached.append((at_ns, index))

    def _note_fault(self, fault: Fault) -> None:
        undone_by = UNDONE_BY.get(fault.action)
        if undone_by is not None:
            self._faults.setdefault(undone_by, {})[fault.target] = fault.action
        elif fault.action == "heal":
            self._faults.pop("heal", None)
        elif fault.action in self._faults:
            self._faults[fault.action].pop(fault.target, None)
