"""``reprise lint``: read the Raft events that the nodes of a system have printed while its client
was checked, and find out whether they hold events back in a buffer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from reprise.cluster.node_names import service_of
from reprise.cluster.raft_events import UNMATCHED_MAP
from reprise.cluster.raft_lines import events_in
from reprise.cluster.raft_maps import LogMap
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.worlds.event_watch import EventWatch
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.commands.campaign.systems.event_verdicts import EventLint, EventProblem, judge_events
from reprise.commands.campaign.systems.fault_list import is_application
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.waits import wait_until

_READ_BYTES: Final = 16 << 20
"""The beginning of a log has each kind of event, and reading more would take long."""
_FLUSH_S: Final = 2
"""How long an event may take to come after a write, or after the signal to stop."""
_OF_EACH_WRITE: Final = ("appended", "acknowledged", "committed", "applied")
_AT_EXIT: Final = "events arrive only when a node exits, so a kill loses them; flush each line"
_LATE: Final = (
    f"no event came within {_FLUSH_S} s of a write; if the output is buffered, flush each line, "
    "or crashes cannot be aimed at events"
)

Write = Callable[[], Awaitable[bool]]
"""Changes something in the store, and returns whether it could."""


async def lint_events(world: SystemWorld, write: Write) -> EventLint | None:
    """Return the verdict on the events of running nodes, which may be stopped afterwards. None
    means that the system prints none, and is not replicated either.
    """
    slots = [slot for slot in world.slots.values() if not isinstance(slot.service, Dependency)]
    found = _judge(slots)
    if _has_lines(found):
        kinds = [kind for kind in _OF_EACH_WRITE if kind in found.seen]
        is_late = bool(kinds) and await _are_late(world, slots, kinds, write)
        return replace(found, advice=[*[_LATE] * is_late, *found.advice])
    if not found.problems and (world.system.nodes == 1 or is_application(world.system)):
        return None
    with suppress(TimeoutError):  # those that ignore the signal are killed at the end
        async with asyncio.timeout(_FLUSH_S):
            await asyncio.gather(*(world.stop(slot.name) for slot in slots))
    found = _judge(slots)
    if _has_lines(found):
        return replace(found, problems=[EventProblem(_AT_EXIT), *found.problems])
    return found


def _has_lines(found: EventLint) -> bool:
    return bool(found.seen) or any(problem.lines for problem in found.problems)


def _judge(slots: Sequence[NodeSlot]) -> EventLint:
    maps = {slot.name: LogMap(slot.service.raft_events or "") for slot in slots}
    logs = {slot.name: _whole_lines(slot) for slot in slots if slot.log_end()}
    found = judge_events((log, events_in(log, maps[node])) for node, log in logs.items())
    mapped = {service_of(node) for node, log_map in maps.items() if log_map}
    matched = {service_of(node) for node, log_map in maps.items() if log_map.has_matched}
    unmatched = [EventProblem(UNMATCHED_MAP.error)] if mapped - matched else []
    return replace(found, problems=[*found.problems, *unmatched])


def _whole_lines(slot: NodeSlot) -> bytes:
    with slot.host.log.open("rb") as log:
        return log.read(_READ_BYTES).rpartition(b"\n")[0]


async def _are_late(
    world: SystemWorld, slots: Sequence[NodeSlot], kinds: Sequence[str], write: Write
) -> bool:
    watches = [EventWatch(slot.next_event(kind)) for slot in slots for kind in kinds]

    def has_come() -> bool:
        return any(watch.has_come() for watch in watches)

    return await write() and not await wait_until(world, has_come, _FLUSH_S * SECOND_NS)
