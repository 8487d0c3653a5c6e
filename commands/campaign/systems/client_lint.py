"""``reprise lint``: check how a system's client reports a lost reply. The outcome is unknown then,
so the client must neither report a failure nor send the request again.

Each method is called again and again; the first time its first reply is lost, then its second,
until it has no more. Each time the connection breaks; at the reply that confirms the effect, the
client is also left waiting. Another client looks what took effect.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.masking.records import masked_record
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import all_nodes, methods_at, stores_of
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts
from reprise.cluster.worlds.hosts.namespaces.namespaces import bridge_for
from reprise.cluster.worlds.hosts.namespaces.unprivileged import require_isolation
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.cluster.worlds.system.hooks import ask_hook
from reprise.cluster.worlds.system.leadership import names_of
from reprise.cluster.worlds.system.reply_cutter import ReplyCutter, why_no_redirection
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.commands.campaign.systems.event_lint import lint_events
from reprise.commands.campaign.systems.event_verdicts import EventLint
from reprise.commands.campaign.systems.lint_verdicts import (
    REPLIES_MAX,
    LostReply,
    MethodLint,
    problem_of,
    problem_of_repeat,
)
from reprise.commands.campaign.systems.options import VALUE_BYTES
from reprise.commands.campaign.systems.promise_lint import PromiseLint
from reprise.commands.campaign.systems.services import naming_the_port
from reprise.harness.user_files import describe_error, mistake_in_file
from reprise.workloads.client_calls import problem_with_answer
from reprise.workloads.promise.definition import Definition

_SETTLE_S = 0.05
"""How long a request that is sent again in the background may take."""
_DEFERRED_S = 5.0
"""The least time for which the effect of a job is awaited."""
_TIMEOUT_NS = 10_000_000_000
_ATTEMPTS = 20
_ATTEMPTS_S = 10.0
"""No further attempt begins after this time."""
_ROUNDS = 5
"""A busy store may refuse any request, so a call without an effect gets so many chances."""
_QUEUE_MAX = 1000
"""A queue with more elements is not emptied."""
_KEY = itertools.count(1_000_000)
"""New keys and elements, which no other trial uses."""


class ClientFails(Exception):
    """The client does not work without any fault either, so nothing can be checked."""


class _Probe(msgspec.Struct, frozen=True):
    """How to call a method, and how to see its effect."""

    needs: tuple[str, ...]
    """Other methods of the client that the probe uses."""
    prepare: Callable[[Any, int], Awaitable[list[Any]]]
    """With another client and a new number: return the arguments of the call."""
    count: Callable[[Any, int], Awaitable[int]]
    """Return a number that every effect of the operation increases by one."""
    undo: Callable[[Any, int], Awaitable[None]] | None = None
    """Change the value, so that a second effect can be seen."""
    is_deferred: bool = False
    """Whether its effect may come after its reply."""
    takes_id: bool = False
    """Whether a second call with the same arguments must change nothing."""


class _Caller:
    """Calls the methods of another client, without faults; those may block."""

    def __init__(self, connection: SystemConnection) -> None:
        self._connection = connection

    def reconnect(self) -> None:
        """Let the next call make a new client."""
        self._connection.close()

    async def ask(self, method: str, *arguments: Any) -> Any:
        """Call a method, again if it fails: other nodes may need a moment. Raises ClientFails."""
        end_s = time.monotonic() + _ATTEMPTS_S
        for _ in range(_ATTEMPTS):
            reply = await self._connection.invoke(method, arguments, _TIMEOUT_NS)
            if reply.status == "ok":
                return reply.value
            if time.monotonic() > end_s:
                break
            await asyncio.sleep(0.05)
        raise ClientFails(f"the client's {method} fails without any fault: {reply.message}")


_OLD, _NEW, _AMOUNT = 1, 2, 7


async def _write_old(caller: _Caller, number: int) -> None:
    await caller.ask("write", f"k{number}", _OLD)


async def _written(caller: _Caller, number: int) -> int:
    return int(await caller.ask("read", f"k{number}") == _NEW)


async def _prepare_write(caller: _Caller, number: int) -> list[Any]:
    await _write_old(caller, number)
    return [f"k{number}", _NEW]


async def _prepare_cas(caller: _Caller, number: int) -> list[Any]:
    await _write_old(caller, number)
    return [f"k{number}", _OLD, _NEW]


async def _prepare_add(_caller: _Caller, number: int) -> list[Any]:
    return [number]


async def _added(caller: _Caller, number: int) -> int:
    return [*(await caller.ask("elements") or ())].count(number)


async def _prepare_add_once(_caller: _Caller, number: int) -> list[Any]:
    return [number, 1, number]


async def _added_once(caller: _Caller, number: int) -> int:
    found = await caller.ask("added_once") or []
    if not isinstance(found, list | tuple):
        raise ClientFails("the client's added_once must return a list, which can show duplicates")
    return found.count(number)


async def _effects(caller: _Caller, number: int) -> int:
    return [*(await caller.ask("effects") or ())].count(number)


async def _prepare_increment(_caller: _Caller, _number: int) -> list[Any]:
    return [_AMOUNT]


async def _incremented(caller: _Caller, _number: int) -> int:
    count, rest = divmod(int(await caller.ask("count") or 0), _AMOUNT)
    if rest:
        raise ClientFails("the client's increment must add its amount")
    return count


async def _prepare_append(_caller: _Caller, number: int) -> list[Any]:
    return [[["append", number, number]]]


async def _appended(caller: _Caller, number: int) -> int:
    [[_, _, found]] = await caller.ask("txn", [["r", number, None]])
    return [*(found or [])].count(number)


async def _emptied(caller: _Caller) -> list[Any]:
    """Take everything out of the queue."""
    found: list[Any] = []
    while (element := await caller.ask("dequeue")) is not None:
        found.append(element)
        if len(found) > _QUEUE_MAX:
            raise ClientFails("the client's dequeue must return None when the queue is empty")
    return found


async def _queued(caller: _Caller, number: int) -> int:
    """Count `number` in the queue. That takes everything out, and puts it back."""
    found = await _emptied(caller)
    for element in found:
        await caller.ask("enqueue", element)
    return found.count(number)


async def _prepare_dequeue(caller: _Caller, number: int) -> list[Any]:
    await _emptied(caller)
    for _ in range(2):  # a second effect would take the second one
        await caller.ask("enqueue", number)
    return []


async def _dequeued(caller: _Caller, number: int) -> int:
    return -await _queued(caller, number)


async def _prepare_transfer(_caller: _Caller, _number: int) -> list[Any]:
    return ["a0", "a1", _AMOUNT]


async def _transferred(caller: _Caller, _number: int) -> int:
    return int(dict(await caller.ask("balances") or {}).get("a1", 0)) // _AMOUNT


METHODS: Mapping[str, _Probe] = {
    "write": _Probe(("read",), _prepare_write, _written, _write_old),
    "cas": _Probe(("read", "write"), _prepare_cas, _written, _write_old),
    "add": _Probe(("elements",), _prepare_add, _added),
    "add_once": _Probe(("added_once",), _prepare_add_once, _added_once, takes_id=True),
    "increment": _Probe(("count",), _prepare_increment, _incremented),
    "txn": _Probe((), _prepare_append, _appended),
    "enqueue": _Probe(("dequeue",), _prepare_add, _queued),
    "dequeue": _Probe(("enqueue",), _prepare_dequeue, _dequeued),
    "transfer": _Probe(("balances",), _prepare_transfer, _transferred),
    "submit": _Probe(("effects",), _prepare_add, _effects, is_deferred=True),
}
"""The methods that change something; see docs/systems.md#clients."""


async def lint_client(
    system: System,
    nodes: Sequence[Node],
    methods: Sequence[str],
    network: str = "",
    has: Collection[str] = (),
    *,
    promises: Sequence[Definition] = (),
) -> list[MethodLint]:
    """Check `methods` of the client of `system`, whose running nodes are `nodes`.

    `network` has the addresses of the nodes if they are isolated; `ReplyCutter.take_all` uses it.
    `has` are all methods of the client, if those without arguments are to be called too.
    """
    cutter = ReplyCutter()
    await (cutter.take_all(nodes, network) if network else cutter.open(nodes))
    leader = await _leader(system, nodes)
    direct = SystemConnection(system, nodes[leader], lambda _began_ns: None)
    try:
        found = [
            await _Method(system, cutter, leader, _Caller(direct), method).lint()
            for method in methods
        ]
        for promise in promises:
            found += await PromiseLint(promise, system, cutter, leader).lint()
        return found + (await _lint_hooks(system, nodes, has) if has else [])
    finally:
        direct.close()
        await cutter.close()


def lint_system(
    system: System,
    folder: Path,
    promises: Sequence[Definition] = (),
    take_events: Callable[[EventLint], None] | None = None,
) -> tuple[list[MethodLint], list[str]]:
    """Start `system` with its files in `folder`, and check its client, also for `promises`.
    `take_events` gets the verdict on its Raft events, if it prints some or is replicated.

    Return a verdict for each method, and the methods whose effect cannot be read back. Raises
    ClientFails if there is no client, WorldMissing and WorldFailed.
    """
    require_isolation()
    if obstacle := why_no_redirection():
        raise WorldMissing(obstacle)
    names = all_nodes(system, system.nodes)
    hosts = IsolatedHosts(names, folder, containers=containers_of(system))
    network = str(bridge_for(containers_of(system)).network)
    world = SystemWorld(system, names, hosts=hosts, folder=folder)
    found: list[MethodLint] = []
    unchecked: list[str] = []

    async def main() -> None:
        try:
            await world.up()
            try:
                own_store = next(iter(stores_of(system)), "")
                with naming_the_port(world.system):
                    has = methods_at(own_store, await world.client_methods())
            except WorldFailed as error:
                raise ClientFails(str(error)) from error
            own = {name for promise in promises for name in promise.actions}
            if missing := own - has:
                raise ClientFails(f"a promise needs the client's method {min(missing)}")
            rest = has - own
            known = [name for name, probe in METHODS.items() if rest >= {name, *probe.needs}]
            unchecked.extend(sorted({*METHODS} & rest - {*known}))
            nodes = world.places()
            verdicts = await lint_client(system, nodes, known, network, has, promises=promises)
            found.extend(masked_record(verdicts))
            write = partial(_change_something, system, world.places(), known)
            if take_events and (events := await lint_events(world, write)):
                take_events(masked_record(events))
        finally:
            await world.down()

    world.run(main())
    return found, unchecked


async def _change_something(system: System, nodes: Sequence[Node], methods: Sequence[str]) -> bool:
    """Call the first of `methods` without any fault, and return whether that worked."""
    if not methods:
        return False
    leader = nodes[await _leader(system, nodes)]
    with closing(SystemConnection(system, leader, lambda _began_ns: None)) as connection:
        caller = _Caller(connection)
        with suppress(ClientFails):  # the verdict on that method says so
            await caller.ask(methods[0], *await METHODS[methods[0]].prepare(caller, next(_KEY)))
            return True
    return False


async def _lint_hooks(
    system: System, nodes: Sequence[Node], has: Collection[str]
) -> list[MethodLint]:
    """Call the methods without arguments; return those that are missing or that no node carries
    out.
    """
    found = []
    optional = {*has} & {"local_state", "members", "newest_revision"}
    for method in (*sorted(optional), *system.maintenance):
        failure = f"maintenance names {method}, but the client has no such method"
        for node in [*nodes] * _ROUNDS if method in has else ():
            with closing(SystemConnection(system, node, lambda _began_ns: None)) as connection:
                reply = await connection.invoke(method, (), _TIMEOUT_NS)
            # A `members` that needs arguments serves something else, and no run relies on it.
            if reply.status == "ok" or (method == "members" and reply.code.endswith("TypeError")):
                break
            failure = (
                f"the client's {method} fails at every node without any fault: {reply.message}"
            )
        else:
            found.append(MethodLint(method, 0, 0, "", failure))
    return found


class _Method:
    """The check of one method."""

    def __init__(
        self, system: System, cutter: ReplyCutter, node: int, caller: _Caller, method: str
    ) -> None:
        self._system = system
        self._cutter = cutter
        self._node = cutter.nodes[node]
        self._caller = caller
        self._method = method
        self._probe = METHODS[method]
        self._reads = (*self._probe.needs, method)[0]

    async def lint(self) -> MethodLint:
        """Return the verdict about the method."""
        try:
            return await self._lose_all()
        except ClientFails as failure:
            return MethodLint(self._method, 0, 0, "", str(failure))

    async def _lose_all(self) -> MethodLint:
        """Raises ClientFails."""
        lost: list[LostReply] = []
        for _ in range(_ROUNDS):
            lost += await self._lose_each()
            if any(call.effects for call in lost):
                break
            await self._require_effect()
        problem = problem_of(lost) or await self._problem_with_drawn_values()
        if self._probe.takes_id and not problem:
            problem = await self._problem_with_repeat()
        confirmed = sum(bool(call.effects) for call in lost)
        return MethodLint(self._method, len(lost), confirmed, problem)

    async def _lose_each(self) -> list[LostReply]:
        """Lose one reply after the other. Raises ClientFails."""
        lost: list[LostReply] = []
        for number in range(1, REPLIES_MAX + 1):
            found = await self._lose(number, closes=True)
            if found is None:
                break
            confirms = bool(found.effects) and not any(call.effects for call in lost)
            # A client need not wait for later replies, such as the one to a goodbye.
            lost.append(found if confirms else msgspec.structs.replace(found, asked_again=True))
            if confirms:
                waited = await self._lose(number, closes=False)
                lost += [waited] if waited else []
        return lost

    async def _problem_with_repeat(self) -> str:
        """Send a request twice, the second time from a new client."""
        key = next(_KEY)
        arguments = await self._probe.prepare(self._caller, key)
        first = await self._caller.ask(self._method, *arguments)
        self._caller.reconnect()
        try:
            second = await self._caller.ask(self._method, *arguments)
        except ClientFails as failure:
            return f"must return its first answer again for a repeat, but then {failure}"
        effects = await self._count(key)
        return problem_with_answer(first) or problem_of_repeat(first, second, effects)

    async def _problem_with_drawn_values(self) -> str:
        """Call the method with each kind of value that a search uses, in a new client."""
        drawn = [*(("value_bytes", size) for size in sorted({*VALUE_BYTES})), ("slow", True)]
        for option, value in drawn:
            usual = getattr(self._system, option)
            try:
                setattr(self._system, option, value)
                self._caller.reconnect()
                await self._require_effect()
            except ClientFails as failure:
                return f"with {option}={str(value).lower()}, which a search sets, {failure}"
            finally:
                setattr(self._system, option, usual)
                self._caller.reconnect()
        return ""

    async def _require_effect(self) -> None:
        """Call the method without any fault. Raises ClientFails if it fails or has no effect."""
        key = next(_KEY)
        arguments = await self._probe.prepare(self._caller, key)
        before = await self._count(key)
        await self._caller.ask(self._method, *arguments)
        if await self._count_after_call(key) == before:
            raise ClientFails(
                f"the client's {self._reads} does not show what {self._method} did, without any "
                "fault; it must return values as they were written, with their type"
            )

    async def _count_after_call(self, key: int) -> int:
        """Return `_count`, after a wait for an effect that may come late."""
        if not self._probe.is_deferred:
            return await self._count(key)
        began_s = time.monotonic()
        end_s = began_s + max(_DEFERRED_S, self._system.settle_s)
        while not await self._count(key):
            if time.monotonic() > end_s:
                return 0
            await asyncio.sleep(_SETTLE_S)
        if self._system.promises.get("jobs") == "at-least-once":
            return 1
        # A second effect may take as long again.
        await asyncio.sleep(time.monotonic() - began_s + _SETTLE_S)
        return await self._count(key)

    async def _count(self, key: int) -> int:
        """Return how often the operation took effect. Raises ClientFails for a wrong answer."""
        try:
            return await self._probe.count(self._caller, key)
        except (TypeError, ValueError) as error:
            if mistake_in_file(error):
                raise
            raise ClientFails(
                f"the client's {self._reads} returns something else than it must: "
                f"{describe_error(error)}"
            ) from error

    async def _lose(self, number: int, *, closes: bool) -> LostReply | None:
        """Call the method and lose its reply `number`; None: it has not so many."""
        probe, caller, key = self._probe, self._caller, next(_KEY)
        arguments = await probe.prepare(caller, key)
        undone, before = 0, await self._count(key)

        async def meanwhile() -> None:
            nonlocal undone
            if probe.undo is not None and (undone := await self._count(key)):
                await probe.undo(caller, key)

        connection = SystemConnection(self._system, self._node, lambda _began_ns: None)
        with closing(connection):
            await self._connect(connection)
            self._cutter.arm(number, closes=closes, meanwhile=meanwhile)
            timeout_ns = round(self._system.timeout_s * 1e9)
            reply = await connection.invoke(self._method, arguments, timeout_ns)
            was_cut, asked_again = await self._cutter.disarm(), self._cutter.asked_again
        if not was_cut:
            return None
        await asyncio.sleep(_SETTLE_S)
        effects = undone + await self._count_after_call(key) - before
        return LostReply(reply.status, effects, asked_again)

    async def _connect(self, connection: SystemConnection) -> None:
        """Call something else first, so that the replies to come are those of the operation."""
        reads = {
            "txn": ("txn", [["r", 0, None]]),
            "add": ("elements",),
            "add_once": ("added_once",),
            "submit": ("effects",),
            "increment": ("count",),
            "enqueue": ("dequeue",),
            "dequeue": ("enqueue", 0),
        }
        method, *arguments = reads.get(self._method, ("read", "k0"))
        await _Caller(connection).ask(str(method), *arguments)


async def _leader(system: System, nodes: Sequence[Node]) -> int:
    """Return the position of the leader; the first node if the system names none."""
    name = ""
    with suppress(Exception):  # nobody may know the leader
        name = await ask_hook(system, system.failover_timeout_s, "leader", system.leader, nodes)
    return next((index for index, node in enumerate(nodes) if node.name in names_of(name)), 0)
