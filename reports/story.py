"""Choose the trace events that explain a checker's finding, out of the many that happened near it.
Reports show them as the finding's *story*.

For the finding's node: its last start and what had ended the process before, its last change of
role and of version, and the faults in force. For an election: everybody who voted. For a log entry:
who wrote it, committed it, removed it or restarted without it. An event far away that had no effect
here, such as the end of an earlier partition, is left out.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import dropwhile, islice
from typing import Any, Final

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.trace import (
    Appended,
    Applied,
    Committed,
    EpochBegun,
    Event,
    FalseClaim,
    Fault,
    Halted,
    HitPoint,
    Installed,
    KeysStored,
    MatchLost,
    ReadAnswered,
    ReadAsked,
    ReadConfirmed,
    Reconfigured,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
    Truncated,
    VersionStarted,
    VoteDecided,
)
from reprise.harness.checkers.run.paired_faults import faults_in_force
from reprise.harness.checkers.trace_views import once_per_trace, rare_events

EVENTS_MAX: Final = 24
"""Maximum events of one story; those nearest to the finding are kept."""

_ELECTED: Final = frozenset({"candidate", "leader"})
_OF_ELECTIONS: Final = (RoleChanged, VoteDecided)
_NEARBY: Final = 3
_SOON_NS: Final = 1_000_000_000
"""How long after a finding an event of its node can be a consequence."""
_NOTABLE: Final = (FalseClaim, Halted, HitPoint, Installed, MatchLost, Started, Stopped, Truncated)
"""Events of the finding's node that are shown if they are among the nearest."""
_NAMED_ALONE: Final = (Appended, EpochBegun, KeysStored, ReadAnswered, ReadConfirmed)
"""Routine events that are shown if the finding is about them."""


def story(found: Mapping[str, Any], at_ns: int, trace: Sequence[Event]) -> list[Event]:
    """Return the events that explain `found`, which was seen at `at_ns`, in order."""
    node, group = found.get("node") or "", found.get("group") or 0
    events = [
        event
        for event in _decisive(trace)
        if event.group == group or isinstance(event, (Stopped, Fault))
    ]
    before = [event for event in events if event.at_ns <= at_ns]
    chosen: list[Event] = []
    if node:
        own = [event for event in before if event.node == node]
        snapshots = [event for event in own if isinstance(event, SnapshotTaken)]
        chosen += snapshots[-2:]  # they replace a part of the log, and a restart begins there
        chosen += _last_start(own)
        chosen += _role(own, before, node)
        chosen += [event for event in own if isinstance(event, _NOTABLE)][-_NEARBY:]
        chosen += [event for event in own if isinstance(event, Reconfigured) and event.index][-2:]
        soon = [event for event in events if 0 < event.at_ns - at_ns < _SOON_NS]
        chosen += [event for event in soon if event.node == node and _is_consequence(event)][
            :_NEARBY
        ]
    text = str(found.get("what"))
    disputed = [int(term) for term in re.findall(r"\blead term (\d+)", text)]
    if disputed:
        roles = {event.node: event for event in before if type(event) is RoleChanged}
        chosen += [role for other, role in roles.items() if re.search(rf"\b{other}\b", text)]
    for term in dict.fromkeys([*disputed, *_elections(before, node, at_ns)]):
        chosen += _election(before, term)
    leader = _known_leader(before)
    recent = [
        event
        for event in before
        if isinstance(event, Fault) and leader and at_ns - event.at_ns < _SOON_NS
    ]
    involved = {node, leader}
    chosen += [
        event
        for event in (*faults_in_force(before), *recent)
        if not node or involved & {*event.target.replace(">", " ").split()}
    ]
    upgrades = [event for event in before if type(event) is VersionStarted and event.at_ns > 0]
    chosen += [event for event in upgrades if node in ("", event.node)][-_NEARBY:]
    if found.get("index"):
        of_group = [event for event in trace if event.group == group]
        chosen += _of_entry(of_group, int(found["index"]), node, at_ns)
    for other in found.get("other_nodes", ()):  # either side may be wrong
        chosen += _last_start([event for event in before if event.node == other])
    if "epoch_row" in found:  # A node decides on a registration by its own row alone.
        chosen = [
            event for event in chosen if event.node == node and not isinstance(event, _OF_ELECTIONS)
        ]
        chosen = [event for event in chosen if event.at_ns <= at_ns]
        chosen += halt_of(found, at_ns, trace)
    chosen.sort(key=lambda event: abs(event.at_ns - at_ns))
    chosen = [*_own_step(found, at_ns, trace), *_wrote_the_state(found, at_ns, trace), *chosen]
    kept = {id(event): event for event in _without_repetitions(chosen)}
    nearest = dict(list(kept.items())[:EVENTS_MAX])
    return [event for event in trace if id(event) in nearest]


def _own_step(found: Mapping[str, Any], at_ns: int, trace: Sequence[Event]) -> Sequence[Event]:
    """Return the event of a finding that no entry leads to, such as the answer to a read."""
    step = (found.get("node"), found.get("group") or 0, found.get("event"))
    return [
        event
        for event in trace
        if event.at_ns == at_ns and isinstance(event, _NAMED_ALONE)
        if (event.node, event.group, type(event).__struct_config__.tag) == step
    ][:1]


def halt_of(found: Mapping[str, Any], at_ns: int, trace: Sequence[Event]) -> list[Event]:
    """Return the halt that a finding is about, and the exit. A real process reports them a moment
    after the entry that it has refused.
    """
    if found.get("event") != "applied":
        return []
    own = (event for event in trace if event.node == found.get("node") and event.at_ns >= at_ns)
    steps = (event for event in own if isinstance(event, Applied | Halted | Stopped))
    first = [*islice(dropwhile(lambda event: not _is_entry(event, found), steps), 3)]
    if len(first) < 2 or not isinstance(first[1], Halted) or not _is_entry(first[1], found):
        return []
    exits = [event for event in first[2:] if isinstance(event, Stopped) and event.cause == "halt"]
    return [first[1], *exits]


def _is_entry(event: Event, found: Mapping[str, Any]) -> bool:
    entry = (found.get("group") or 0, found.get("index"))
    return isinstance(event, Applied | Halted) and (event.group, event.index) == entry


@once_per_trace
def _decisive(trace: Sequence[Event]) -> list[Event]:
    """Return the events that are not routine of log entries and reads."""
    routine = (ReadAnswered, ReadAsked, ReadConfirmed)
    return [event for event in rare_events(trace) if not isinstance(event, routine)]


def _wrote_the_state(found: Mapping[str, Any], at_ns: int, trace: Sequence[Event]) -> list[Event]:
    """Return where the finding's node last applied the entries that wrote the rows in question."""
    replica = (found.get("node"), found.get("group") or 0)
    own = [
        event for event in trace if type(event) is Applied and (event.node, event.group) == replica
    ]
    own = [event for event in own if event.at_ns <= at_ns]
    rows = {
        (_row_key(event), event.row_before)
        for event in own
        if event.index == found.get("index") and event.at_ns == at_ns
    }
    entries = {row["actual_entry"] for row in found.get("rows", ())}
    wrote = {
        event.index: event
        for event in own
        if event.index in entries
        or (event.row_writes and (_row_key(event), event.row_after) in rows)
    }
    return list(wrote.values())


def _row_key(event: Applied) -> tuple[int, int]:
    """Return the data key and the low 16 bits of the writer. Rows of other keys may be equal."""
    return event.dek_id, event.full_node_id & 0xFFFF


def _is_consequence(event: Event) -> bool:
    clean_stop = isinstance(event, Stopped) and event.cause == "stop"
    return isinstance(event, _NOTABLE) and not clean_stop


def _without_repetitions(chosen: Sequence[Event]) -> Iterator[Event]:
    """Yield the events, of equal failures of a process only the first: it may fail at
    each start.
    """
    failures: dict[tuple[str, str], None] = {}
    for event in chosen:
        if isinstance(event, Stopped) and event.cause == "error":
            failure = (event.node, event.message)
            if failure in failures:
                continue
            failures[failure] = None
        yield event


def _last(events: Sequence[Event], wanted: Callable[[Event], bool]) -> int:
    """Return the position of the last wanted event, -1 if there is none."""
    return next((at for at in range(len(events) - 1, -1, -1) if wanted(events[at])), -1)


def _last_start(own: Sequence[Event]) -> Iterator[Event]:
    """Yield the last start of a node, unless it was the first, and how the process had ended."""
    started = _last(own, lambda event: type(event) is Started)
    if started < 0 or own[started].incarnation < 2:
        return
    yield own[started]
    stopped = _last(own[:started], lambda event: type(event) is Stopped)
    if stopped >= 0:
        yield own[stopped]
        yield from (
            event for event in own[max(0, stopped - 3) : stopped] if type(event) is HitPoint
        )


def _role(own: Sequence[Event], before: Sequence[Event], node: str) -> Iterator[Event]:
    """Yield the last change of role of a node, and a later leader that had replaced it."""
    changed = _last(own, lambda event: type(event) is RoleChanged)
    if changed < 0:
        return
    role = own[changed]
    yield role
    for event in before:
        if (
            isinstance(event, RoleChanged)
            and isinstance(role, RoleChanged)
            and event.role == "leader"
            and event.node != node
            and event.term >= role.term
        ):
            yield event


def _known_leader(before: Sequence[Event]) -> str:
    """Return the last leader of another system, which may have answered for the finding's node."""
    led = [event for event in before if isinstance(event, RoleChanged) and event.role == "leader"]
    led = [event for event in led if service_of(event.node) == OWN]
    return led[-1].node if led and not led[-1].term else ""


def _elections(before: Sequence[Event], node: str, at_ns: int) -> list[int]:
    """Return the terms whose election matters: the one that `node` won, stood or voted in just
    then, and those with two leaders.
    """
    leaders: dict[int, dict[str, None]] = {}
    terms: dict[int, None] = {}
    for event in before:
        if isinstance(event, VoteDecided) and (event.at_ns, event.node) == (at_ns, node):
            terms[event.term] = None
        elif isinstance(event, RoleChanged):
            if event.role == "leader":
                leaders.setdefault(event.term, {})[event.node] = None
            if event.at_ns == at_ns and event.node == node:
                terms[event.term] = None
    return list(terms | {term: None for term, nodes in leaders.items() if len(nodes) > 1})


def _election(before: Sequence[Event], term: int) -> Iterator[Event]:
    """Yield who stood and who voted in `term`, also in the vote before it (pre-vote), and restarts
    of voters between two of their votes.
    """
    votes: dict[str, list[int]] = {}
    for at, event in enumerate(before):
        if isinstance(event, VoteDecided) and event.term == term:
            yield event
            if event.granted and not event.pre:
                votes.setdefault(event.node, []).append(at)
        elif isinstance(event, RoleChanged) and event.term == term and event.role in _ELECTED:
            yield event
            votes.setdefault(event.node, []).append(at)
    for node, indexes in votes.items():
        for event in before[indexes[0] : indexes[-1]]:
            if event.node == node and isinstance(event, (Started, Stopped, HitPoint)):
                yield event


def _of_entry(events: Sequence[Event], index: int, node: str, at_ns: int) -> Iterator[Event]:
    """Yield what happened to an entry: written, committed first, applied, removed, or gone after a
    restart.
    """
    holders: dict[tuple[str, int], None] = {}
    applied: dict[str, None] = {}
    committed = False
    for event in events:
        if isinstance(event, Appended):
            terms = [term for at, term, _ in event.entries if at == index]
            if terms and (event.node, terms[0]) not in holders:
                holders[event.node, terms[0]] = None
                yield event
        elif isinstance(event, Committed):
            if event.index >= index and not committed:
                committed = True
                yield event
        elif isinstance(event, (Applied, Halted, HitPoint, SnapshotTaken)):
            if event.index == index and (event.node == node or event.node not in applied):
                if isinstance(event, Applied):
                    applied[event.node] = None
                yield event
        elif event.at_ns > at_ns:
            continue
        elif isinstance(event, Truncated):
            if event.first <= index <= event.last:
                yield event
        elif isinstance(event, Started):
            held = [holder for holder in holders if holder[0] == event.node]
            if held and event.last_index < index:
                yield event
                for holder in held:
                    del holders[holder]
