"""Watches of a system: events come in order, and none is missing, repeated or invented.

Clients write and delete a few keys, and ``compact`` their history; `harness.checkers.objects.watch`
has the other operations. A ``watch`` goes on after the last event that its process got, or, with a
number as its value, begins anew so many acknowledged changes back. At the end a watcher at each
node must get all changes. The reference cluster has no watches.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Annotated, Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.checkers.objects.watch import Watch
from reprise.harness.generator import SECOND_NS, RandomSource, each_thread
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed
from reprise.workloads.system_client import NodeCaller

PREFIX = "watched"

_BACK = (None, None, 0, 1, 3, 10, 30, 100)
"""Where a watch of the load begins. With 0, a node that lags does not have the revision yet."""
FROM_THE_START = {"f": "watch", "value": 1 << 30}
"""Asks once for the first changes, without waiting for any."""
_POLL_NS = SECOND_NS // 20


async def carry(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation with the client's method of the same name."""
    if operation.f == "compact":
        await caller.ask("compact")
        return None
    acknowledged = caller.tried.revisions
    if operation.f != "watch":
        key, value = operation.value
        revision = await caller.ask(operation.f, *([key] if value is None else [key, value]))
        if type(revision) is int:
            acknowledged.append(revision)
        elif revision is not None or operation.f == "write":
            raise TypeError(
                f"the client's method {operation.f} returned {revision!r}; "
                "for the workload watch it must return the revision of the change, an int"
            )
        return [key, value, revision]
    if caller.is_final and operation.value is None:
        return await _all_events(caller, max(acknowledged, default=0))
    if (back := operation.value) is not None:
        caller.watched = acknowledged[-1 - back] if back < len(acknowledged) else 0
    got = await _next_events(caller, caller.watched)
    if "compacted" in got:
        return got | await _next_events(caller, caller.watched)
    return got


async def _next_events(caller: NodeCaller, after: int, *, reads_on: bool = False) -> dict[str, Any]:
    """Ask once. If the changes were compacted, the watcher goes on after the compaction."""
    ask = caller.read_on if reads_on else partial(caller.ask, reads=True)
    answer = await ask("watch", PREFIX, after)
    match answer:
        case {"compacted": int(compacted)}:
            caller.watched = max(after, compacted)
            return {"after": caller.watched, "events": [], "compacted": compacted}
        case [*events] if all(map(_is_event, events)):
            caller.watched = max([after, *(event[0] for event in events)])
            return {"after": after, "events": [[*event] for event in events]}
    raise TypeError(
        f"the client's method watch returned {answer!r:.100}; it must return a list of "
        '[revision, key, value] with int, str and int or None, or {"compacted": revision}'
    )


def _is_event(event: Any) -> bool:
    match event:
        case [int(), str(), int() | None]:
            return True
    return False


async def _all_events(caller: NodeCaller, newest: int) -> dict[str, Any]:
    """Watch until revision `newest`, from the beginning: a node may have lost events that it once
    sent.
    """
    after = caller.watched = 0
    events: list[Any] = []
    compaction: dict[str, int] = {}
    waited_ns, has_answered = 0, False
    while caller.watched < newest and waited_ns <= caller.patience_ns:
        before, began_ns = caller.watched, caller.world.now_ns()
        got = await _next_events(caller, before, reads_on=has_answered)
        has_answered = True
        if "compacted" in got:
            compaction = {"compacted": max(got["compacted"], compaction.get("compacted", 0))}
            if events:
                return {"after": after, "events": events, **compaction}
            after = got["after"]
        events += got["events"]
        if caller.watched > before:
            waited_ns = 0
        else:
            caller.require_healthy_node()
            await caller.world.sleep(_POLL_NS)
            waited_ns += caller.world.now_ns() - began_ns
    return {"after": after, "events": events, "until": newest, **compaction}


OPTIONS: dict[str, Any] = {
    "keys": Annotated[int, msgspec.Meta(ge=1, le=100)],
    "read_percent": Percent,
    "delete_percent": Percent,
    "compact_percent": Percent,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "keys": (1, 3, 10)[draw.below(3)],
        "read_percent": (5, 15)[draw.below(2)],
        "delete_percent": (20, 40)[draw.below(2)],
        "compact_percent": (0, 2, 5, 10)[draw.below(4)],
        **options,
    }


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `keys` (how many), `read_percent` (watches), `delete_percent`,
    `compact_percent`; the other operations are writes.
    """

    def make(random: RandomSource, number: int) -> NextOperation:
        key, percent = f"{PREFIX}{random.below(options['keys'])}", random.below(100)
        if percent < options["read_percent"]:
            return NextOperation("watch", _BACK[random.below(len(_BACK))])
        if percent < options["read_percent"] + options["delete_percent"]:
            return NextOperation("delete", [key, None])
        if percent >= 100 - options["compact_percent"]:
            return NextOperation("compact")
        return NextOperation("write", [key, number], 1)

    return Workload(
        name="watch",
        generator=Mix(make, NumbersUsed()),
        final_generator=each_thread({"f": "watch"}),
        checkers=(Watch(),),
        stimuli={"watch_events": 1},
        options=options,
    )
