"""Explain why a system has stopped making progress, from the stacks and connections of its threads.
Pure.

A thread may wait for ever on a *dead* TCP connection, as when its peer has lost power without
closing it. This module finds such waits in what was seen of the nodes, and adds them to the
findings about overdue work or refused clients. A dead connection alone blames no node: it may lie
idle in a pool.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.trace import Event, Started, Stopped
from reprise.cluster.worlds.look import ConnectionView
from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.exits import exit_that_keeps_down
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.circumstances import UNSYNCED, ZEROS
from reprise.harness.checkers.run.recovery import is_about_recovery, longer_wait
from reprise.harness.checkers.traits import Traits
from reprise.harness.records.explanation import StackFrame

WAITS: Final = "waits"
"""The field of a finding that has a list of `ThreadWait`."""
WAITS_MAX: Final = 4
"""For each node."""
_QUIET_NS: Final = 1_000_000_000
"""The two ends of a connection are not seen at the same moment, so it may just have been closed."""
_TICK_NS: Final = 20_000_000
_USER: Final = "/"
_LIBRARY: Final = re.compile(r"-packages/([^/]+)")


class SeenThread(msgspec.Struct, frozen=True, kw_only=True):
    """The connections that a thread waits for, and its stack, innermost first."""

    awaited: tuple[ConnectionView, ...] = ()
    may_accept: bool = False
    """Whether it waits for new connections, or is running."""
    frames: tuple[StackFrame, ...] = ()
    why_missing: str = ""


class SeenNode(msgspec.Struct, frozen=True, kw_only=True):
    """The threads of all processes of a node at `time_ns`, and all their connections."""

    node: str
    time_ns: int
    threads: tuple[SeenThread, ...]
    connections: tuple[ConnectionView, ...] = ()


class ThreadWait(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Where so many `threads` of a node stood at `time_ns`, perhaps waiting on a `dead` connection.

    `power_lost_ns` is when its peer lost power after that fell quiet.
    """

    node: str
    time_ns: int
    frames: tuple[StackFrame, ...] = ()
    why_missing: str = ""
    threads: int = 1
    dead: ConnectionView | None = None
    power_lost_ns: int | None = None
    is_stuck: bool = False


def waits_in(found: Mapping[str, Any]) -> list[ThreadWait]:
    """Return the waits of a finding."""
    return msgspec.convert(found.get(WAITS, []), list[ThreadWait])


def with_waits(
    verdict: Verdict, traits: Traits, *, seen: Sequence[SeenNode], trace: Sequence[Event]
) -> Verdict:
    """Return `verdict`; its findings about overdue work or refused clients get the waits."""
    if verdict.valid is not False:
        return verdict

    def with_its_waits(found: Finding) -> dict[str, Any]:
        at_ns = found.time_ns or 0
        is_unserved = traits.promise in ("recovery", "progress") and not found.event
        if not (found.advice or is_unserved) or exit_that_keeps_down(trace, found.node, at_ns):
            return found
        if is_about_recovery(found) and not found.advice:
            found = found.replace(advice=longer_wait())
        waits = [wait for look in _nearest(seen, at_ns, trace) for wait in waits_of(look, trace)]
        waits = [wait for wait in waits if not wait.dead or wait.dead.quiet_since_ns <= at_ns]
        if not waits:
            return found
        waits.sort(key=lambda wait: (not wait.is_stuck, wait.node != found.node))
        fields = {**found, WAITS: msgspec.to_builtins(waits)}
        if waits[0].is_stuck:
            fields = {name: fields[name] for name in fields if name not in (UNSYNCED, ZEROS)}
            fields |= {"is_stuck": True, **_signed(found, waits[0].frames)}
        return fields

    return replace(
        verdict, evidence=[with_its_waits(Finding.of(found)) for found in verdict.evidence]
    )


def _nearest(seen: Sequence[SeenNode], at_ns: int, trace: Sequence[Event]) -> Iterator[SeenNode]:
    """Yield the nodes of the look nearest to a finding, unless they were restarted in between."""
    look_ns = min(
        (look.time_ns for look in seen), key=lambda time_ns: abs(time_ns - at_ns), default=at_ns
    )
    since_ns, until_ns = sorted((look_ns, at_ns))
    starts = (
        event for event in trace if isinstance(event, Started) and since_ns < event.at_ns < until_ns
    )
    restarted = {start.node for start in starts}
    return (look for look in seen if look.time_ns == look_ns and look.node not in restarted)


def waits_of(seen: SeenNode, trace: Sequence[Event]) -> list[ThreadWait]:
    """Return the most telling waits of a node. Threads that wait alike are one of them."""
    alike: dict[object, ThreadWait] = {}
    for thread in seen.threads:
        dead = [connection for connection in thread.awaited if _is_dead(connection, seen)]
        blocking = [connection for connection in dead if _holds_up(connection, thread, seen)]
        # A server has a thread for each client that has vanished, and is none the worse for it.
        reported = next(
            iter(blocking or [connection for connection in dead if not connection.is_incoming]),
            None,
        )
        wait = ThreadWait(
            node=seen.node,
            time_ns=seen.time_ns,
            frames=thread.frames,
            why_missing=thread.why_missing,
            threads=0,
            dead=reported,
            power_lost_ns=_power_loss_ns(reported, trace) if reported else None,
            is_stuck=bool(blocking),
        )
        key = (thread.frames, thread.why_missing, reported and reported.peer, wait.is_stuck)
        wait = alike.get(key, wait)
        alike[key] = replace(wait, threads=wait.threads + 1)

    def rank(wait: ThreadWait) -> tuple[bool, ...]:
        is_unanswered = bool(wait.dead and wait.dead.is_unanswered)
        is_own = any(frame.is_own for frame in wait.frames)
        return wait.is_stuck, is_unanswered, bool(wait.dead), is_own, bool(telling(wait.frames))

    return sorted(alike.values(), key=rank, reverse=True)[:WAITS_MAX]


def _is_dead(connection: ConnectionView, seen: SeenNode) -> bool:
    return connection.is_dead and connection.quiet_since_ns <= seen.time_ns - _QUIET_NS


def _holds_up(dead: ConnectionView, thread: SeenThread, seen: SeenNode) -> bool:
    """Return whether the wait of `thread` on a dead connection keeps its node from working."""
    if dead.is_incoming:
        return not any(other.may_accept for other in seen.threads)
    # Without an open request it may be a subscription, or an idle one that an event loop watches.
    has_another = any(
        connection.peer == dead.peer and not connection.is_dead for connection in seen.connections
    )
    return dead.is_unanswered or not (has_another or thread.may_accept)


def _power_loss_ns(dead: ConnectionView, trace: Sequence[Event]) -> int | None:
    ends = (event for event in trace if isinstance(event, Stopped) and event.node == dead.peer)
    first = next((stop for stop in ends if stop.at_ns >= dead.quiet_since_ns - _TICK_NS), None)
    return first.at_ns if first and first.cause == "power" else None


def telling(frames: Sequence[StackFrame]) -> list[StackFrame]:
    """Return the innermost call of each library, up to that of the user's code. Without such code
    they end with the outermost library, which the user has chosen. Standard libraries are left out.
    """
    owned = [(_owner(frame), frame) for frame in frames if _owner(frame)]
    # The top of a script may only start a library.
    owners = [name for name, frame in owned if (name, frame.function) != (_USER, "<module>")]
    last = _USER if _USER in owners or not owners else owners[-1]
    firsts: dict[str, StackFrame] = {}
    for name, frame in owned:
        firsts.setdefault(name, frame)
        if name == last:
            break
    return [*firsts.values()]


def _owner(frame: StackFrame) -> str:
    library = _LIBRARY.search(frame.file)
    return _USER if frame.is_own else library[1] if library else ""


def _signed(found: Finding, frames: Sequence[StackFrame]) -> dict[str, str]:
    """Return what a signature gets of a stuck thread. Only Python has a stack in every world."""
    calls = [frame for frame in telling(frames) if frame.file.endswith(".py")]
    location = calls[-1].function if calls else "a wait on a dead connection"
    if found.signed_message or found.message:
        return {"signed_place": location}
    return {"signed_message": f"stuck in {location}"}
