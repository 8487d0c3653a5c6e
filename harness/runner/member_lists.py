"""Compare the nodes' lists of members during a run: ask each node, by the method `members` of the
client, until all lists are right or the time is over.

This happens before the load, after faults are healed, and at the end of the run. The last answers
go into the trace, and `harness.checkers.run.member_agreement` judges them.

Nodes are asked only while every member runs, because a store may remove a dead member by itself.
Runs on crash states compare no lists, because the crash may have cut off a change of members.
"""

from __future__ import annotations

import reprlib
from typing import TYPE_CHECKING, Any, Final, cast

from msgspec.structs import replace

from reprise.cluster.trace import MembersListed
from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import signals_of
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.member_agreement import METHOD, mistake_in
from reprise.harness.runner.node_states import AGAIN_NS, Connections, connected

if TYPE_CHECKING:
    from reprise.cluster.worlds.system.world import SystemWorld

_FIRST_NS: Final = 2_000_000_000
"""So long the nodes of a new cluster are asked before the load. They may know each other later."""


async def note_first_members(world: World) -> None:
    """Record what the nodes list before any load or fault. That shows what the method is for."""
    if limit_ns := settings_of(world).members_agree_ns:
        await _ask_until_right(world, min(limit_ns, _FIRST_NS), is_first=True)


async def compare_members(world: World) -> MembersListed | None:
    """Record and return the last answers. None: the client has no lists, or a fault or a finding
    keeps them from being judged.
    """
    if not (limit_ns := settings_of(world).members_agree_ns):
        return None
    found = await _ask_until_right(world, limit_ns, is_first=False)
    if found and (found.silent or mistake_in(found)):
        # One such wait is enough, and a later change could mend the lists.
        cast("SystemWorld", world).member_record.is_known = False
    return found


async def _ask_until_right(world: World, limit_ns: int, *, is_first: bool) -> MembersListed | None:
    system_world, signals = cast("SystemWorld", world), signals_of(world)
    record, began_ns = system_world.member_record, world.now_ns()
    if (due := record.due()) is None:
        return None
    system_world.awaited_since_ns = began_ns
    found = due
    with connected(world, [*due.members]) as connections:
        while len(connections) == len(due.members) and not signals.has_failed:
            late_ns = world.now_ns() - began_ns - limit_ns
            is_last = late_ns >= 0 and (is_first or late_ns >= system_world.grace_ns(limit_ns))
            found = await _with_answers(found, connections, limit_ns)
            if record.due() != due:
                break
            if is_last or not (found.silent or mistake_in(found)):
                found = replace(found, waited_ns=world.now_ns() - began_ns)
                record.record(found)
                return found
            await world.sleep(AGAIN_NS)
    return None


async def _with_answers(
    before: MembersListed, connections: Connections, limit_ns: int
) -> MembersListed:
    """Right lists stand, so the nodes need not all answer in one round."""
    lists = {} if mistake_in(before) else {**before.lists}
    silent = {}
    for node in [node for node in connections if node not in lists]:
        reply = await connections[node].invoke(METHOD, (), limit_ns)
        if reply.status != "ok":
            silent[node] = reply.message
        elif _is_list_of_entries(reply.value):
            lists[node] = sorted(map(str, reply.value))
        else:
            answer = reprlib.repr(reply.value)
            silent[node] = f"{METHOD} must return a list of texts or numbers, not {answer}"
    return replace(before, lists=lists, silent=silent)


def _is_list_of_entries(value: Any) -> bool:
    is_list = isinstance(value, list | tuple | set | frozenset)
    return is_list and all(isinstance(entry, str | int) for entry in value)
