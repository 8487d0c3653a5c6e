"""Replay the faults in a run's trace to find when a healthy majority of the nodes existed. Pure.

That is a time in which faults keep a minority out (down, paused or cut off), and leave all other
nodes alone. The checker `harness.checkers.run.majority` demands that writes succeed then.
`undisturbed` names the nodes at which no fault can excuse a failure.
"""

from collections import deque
from collections.abc import Collection, Iterable, Iterator
from math import inf
from typing import Final, NamedTuple

from reprise.cluster.node_names import is_majority
from reprise.cluster.trace import (
    DRIFT_ENDED,
    LIMIT_LIFTED,
    NEW_IDENTITY,
    Event,
    Fault,
    Started,
    Stopped,
)
from reprise.harness.checkers.disk_faults import DISK_HEALED, is_file_damage
from reprise.harness.checkers.run.paired_faults import is_fault

_UNDOES: Final = {
    "heal": ("degrade", "cut-clients", "hold-connection", "slice-messages"),
    DISK_HEALED: ("disk-",),
    "clock-right": ("clock-set",),
    DRIFT_ENDED: ("clock-rate",),
    LIMIT_LIFTED: ("limit",),
    "add": ("remove", "add-learner"),
}
"""An action -> how the names of the faults begin that it ends."""
_LASTING_MARKS: Final = ("damage", "kill-process")
_NOT_OTHERS: Final = ("cut", "kill", "power", NEW_IDENTITY)
"""These have a record of their own, or come while their node is down and excuse nothing later."""
_AILING_DISKS: Final = ("disk-slow", "disk-eio", "disk-full", "disk-small")


class MajoritySpan(NamedTuple):
    """An unbroken time in which `nodes` are the healthy majority.

    It `follows_restart` if the start of a node has made it one, while all others are down. The
    `ailing` nodes are out only because their disks stall or fail, so they may still take writes.
    """

    nodes: tuple[str, ...]
    begin_ns: int
    end_ns: float = inf
    follows_restart: bool = False
    ailing: tuple[str, ...] = ()


def majority_spans(events: Iterable[Event], members: Collection[str]) -> Iterator[MajoritySpan]:
    """Yield the spans of a trace, in order."""
    faults, span = _InForce(), MajoritySpan((), 0)
    for event in events:
        faults.see(event)
        ailing = faults.ailing()
        nodes = faults.healthy_majority(members, also_out=ailing)
        ailing = tuple(node for node in ailing if node not in faults.down)
        if (nodes, ailing) != (span.nodes, span.ailing):
            if span.nodes:
                yield span._replace(end_ns=event.at_ns)
            is_needed = isinstance(event, Started) and not is_majority(nodes[1:], members)
            is_alone = {*members} - {*nodes} == faults.down
            span = MajoritySpan(
                nodes, event.at_ns, follows_restart=is_needed and is_alone, ailing=ailing
            )
    if span.nodes:
        yield span


def undisturbed(
    events: Iterable[Event], members: Collection[str], elsewhere: Collection[str], since_ns: int
) -> tuple[str, ...]:
    """Return the nodes at which no fault explains a failure at the end of `events`.

    Without a fault in force these are all, also those of other services, which are `elsewhere`.
    With one they are the healthy majority. There are none if a fault has begun or ended since
    `since_ns`, when the system was last seen to work.
    """
    faults = _InForce()
    for event in events:
        if isinstance(event, (Fault, Started, Stopped)):
            before = faults.names()
            faults.see(event)
            if event.at_ns >= since_ns and faults.names() != before:
                return ()
    marked = faults.forget_brief_faults()
    healthy = faults.healthy_majority(members) if faults.names() else (*members, *elsewhere)
    return tuple(node for node in healthy if node not in marked)


def takes_part(
    node: str, times_ns: Iterable[int], events: Iterable[Event], members: Collection[str]
) -> bool:
    """Return whether, at one of these ascending times, no fault kept `node` from its peers."""
    faults, coming = _InForce(), deque(events)
    for time_ns in times_ns:
        while coming and coming[0].at_ns <= time_ns:
            faults.see(coming.popleft())
        if not faults.touches(node) or node in faults.healthy_majority(members):
            return True
    return False


class _InForce:
    def __init__(self) -> None:
        self.down: set[str] = set()
        self._paused: set[str] = set()
        self._cut: set[str] = set()
        self._others: list[tuple[str, str]] = []
        """Node and name of each other fault."""

    def names(self) -> set[object]:
        return {*self.down, *self._paused, *self._cut, *self._others}

    def forget_brief_faults(self) -> set[str]:
        """Forget those that no event ends. Return the nodes on which they have left a mark."""
        marked = {node for node, name in self._others if name in _LASTING_MARKS}
        brief = (*_LASTING_MARKS, "hold", "disk-keep")
        self._others = [(node, name) for node, name in self._others if name not in brief]
        return marked

    def ailing(self) -> tuple[str, ...]:
        """Return the nodes whose disks stall or fail. Beside a partition there are none: such a
        node still talks, so it matters who hears it.
        """
        nodes = {node for node, name in self._others if name in _AILING_DISKS}
        return () if self._cut else tuple(sorted(nodes))

    def touches(self, node: str) -> bool:
        cut = {end for link in self._cut for end in link.split(">")}
        return node in {*self.down, *self._paused, *cut}

    def see(self, event: Event) -> None:
        if isinstance(event, Started):
            self.down.discard(event.node)
            self._paused.discard(event.node)
            self._undo(event.node, ("exit", "kill-process"))
        elif isinstance(event, Stopped):
            self.down.add(event.node)
            if event.cause == "error":  # other checkers judge what follows from that
                self._others.append((event.node, "exit"))
        elif isinstance(event, Fault):
            self._see_fault(event)

    def _see_fault(self, fault: Fault) -> None:
        node, action = fault.node, fault.action
        if action in ("cut", "heal"):
            self._cut = {*fault.target.split()}
        if action in _UNDOES:
            self._undo(node, _UNDOES[action])
        elif action == "clean-stop":
            self.down.add(node)
        elif action == "pause":
            self._paused.add(node)
        elif action == "resume":
            self._paused.discard(node)
        elif is_fault(action) and fault.target and action not in _NOT_OTHERS:
            self._others.append((node, "damage" if is_file_damage(fault) else action))

    def _undo(self, node: str, names: tuple[str, ...]) -> None:
        self._others = [
            (at, name)
            for at, name in self._others
            if node not in ("", at) or not name.startswith(names)
        ]

    def healthy_majority(
        self, members: Collection[str], also_out: Collection[str] = ()
    ) -> tuple[str, ...]:
        """Return its nodes; nothing if there is none, or if all members are healthy. The nodes
        that are `also_out` may have ailing disks.
        """
        out = {*self.down, *self._paused, *also_out}
        has_other_faults = any(
            node not in also_out or name not in _AILING_DISKS for node, name in self._others
        )
        if has_other_faults or not out <= {*members}:
            return ()
        running = [node for node in members if node not in out]
        for node in running:
            side = tuple(peer for peer in running if f"{node}>{peer}" not in self._cut)
            if is_majority(side, members) and len(side) < len(members):
                return side if self._is_clean(side, running, members) else ()
        return ()

    def _is_clean(
        self, side: Collection[str], running: Collection[str], members: Collection[str]
    ) -> bool:
        """Return whether `side` has lost all links to the minority, and no other. A node that is
        heard but does not hear can disturb elections for ever.
        """
        minority = {*members} - {*side}
        across = [(member, other) for member in side for other in running if other in minority]
        is_apart = all(
            {f"{member}>{other}", f"{other}>{member}"} <= self._cut for member, other in across
        )
        return is_apart and all(minority & {*link.split(">")} for link in sorted(self._cut))
