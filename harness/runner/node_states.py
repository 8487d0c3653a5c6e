"""Compare the replicas of a system during a run: ask each node for its own copy of the data, by the
method `local_state` of the client, until all agree or the time is over.

This happens after faults are healed, and at the end of the run. The result goes into the history,
and `harness.checkers.run.node_agreement` judges it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Final, Protocol, cast, runtime_checkable

from reprise.cluster.raft_lines import without_events
from reprise.cluster.requests import BAD_REPLY, Reply
from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import signals_of
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.node_agreement import (
    DIGEST,
    NEVER_AT_REST,
    UNCHANGED,
    WITHOUT_INSTALL,
    differences,
    digest_of,
)
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.run.replica_outlook import AFTERWARDS, complaints
from reprise.harness.generator import SECOND_NS
from reprise.harness.runner.client import WrongAnswer
from reprise.harness.runner.in_step import InStep

if TYPE_CHECKING:
    from reprise.cluster.worlds.system.connection import SystemConnection

AGAIN_NS: Final = SECOND_NS // 5

AFTERWARDS_NS: Final = 3 * SECOND_NS // 2
"""How long nodes that differ for good are watched, before and again after a further write."""

_UNUSED_LIST: Final = 99_900
_TRIES: Final = 6
"""How often a look that is not repeated asks a node. A correct one may refuse some requests."""

Connections = Mapping[str, "SystemConnection"]


@runtime_checkable
class Replicas(Protocol):
    """A world that sees the logs and files of its nodes."""

    def newest_log(self, node: str) -> list[str]:
        """Return the last lines that the present process of `node` has logged."""

    def restarted_without_install(self, nodes: Sequence[str]) -> list[str] | None:
        """Return those that have started again since the last call, and got no snapshot since then;
        None if nothing tells that.
        """


def client_nodes(world: World) -> Sequence[str]:
    """Return the nodes to which clients go: not those of a service without a client."""
    return getattr(world, "client_nodes", world.nodes)


def given_up(world: World) -> list[str]:
    """Return the nodes for which the run waits no more; the checker ``rejoin`` judges that."""
    is_given_up = getattr(world, "is_given_up", None)
    return [node for node in world.nodes if is_given_up and is_given_up(node)]


@contextmanager
def connected(world: World, nodes: Sequence[str]) -> Iterator[Connections]:
    """Connect to `nodes`, but for those whose disks were broken or that were given up."""
    left_out = [*broken_at(world.trace()), *given_up(world)]
    with ExitStack() as stack:
        yield {
            node: cast("SystemConnection", stack.enter_context(closing(world.connect(node))))
            for node in nodes
            if node not in left_out
        }


async def write_last(
    connections: Iterable[SystemConnection], limit_ns: int, value: int = 1, method: str = "write"
) -> bool:
    """Write a key of no workload at the first node that takes it: some nodes learn only from the
    next write what is committed.
    """
    arguments = ("last", value) if method == "write" else ([["append", _UNUSED_LIST, value]],)
    for connection in connections:
        if (await connection.invoke(method, arguments, limit_ns)).status == "ok":
            return True
    return False


def new_writes(connections: Connections, method: str = "write") -> Callable[[], Awaitable[bool]]:
    """Return a function that calls `write_last`, each time with a value that no other call has."""
    values = count(3)
    return lambda: write_last(connections.values(), AFTERWARDS_NS, next(values), method)


def in_step(
    world: World, connections: Connections, write: Callable[[], Awaitable[bool]]
) -> InStep | None:
    """Return the test for wrong data, if these nodes have one log. Those of other stores may catch
    up slowly and in any order, so only the end of the wait can tell.
    """
    if not settings_of(world).with_one_log >= connections.keys():
        return None
    return InStep(world, partial(_states, connections, AFTERWARDS_NS), write)


async def with_wrong_data(
    world: World, connections: Connections, test: InStep | None
) -> dict[str, Any] | None:
    """Return the last `comparison` of a wait that `test` ends early; None while it must go on."""
    if test is None or not await test.differ_for_good():
        return None
    found = comparison(await _look(connections))
    if found["silent"] or not found["differing"]:
        return None
    afterwards = {"moving": [], "following": [*found["held"]], "silent": []}
    return found | _with_complaints(world, connections, afterwards) | _replayed(world, connections)


def comparison(replies: Mapping[str, Reply]) -> dict[str, Any]:
    """Return the `differences`, and the errors of the nodes that were ``silent``. A node that
    answers None is left out.
    """
    silent = {node: reply.message for node, reply in replies.items() if reply.status != "ok"}
    answers = {node: reply.value for node, reply in replies.items() if node not in silent}
    states = {node: state for node, state in answers.items() if state is not None}
    return {**differences(states), "silent": silent, DIGEST: digest_of(states)}


async def note_first_states(world: World, stores: Iterable[Sequence[str]]) -> None:
    """Before the load, ask one node of each store, to tell later whether the writes have shown."""
    for nodes in stores:
        with connected(world, nodes[:1]) as connections:
            found = comparison(await _look(connections))
        if found["held"]:
            signals_of(world).first_states |= dict.fromkeys(nodes, found[DIGEST])


def keep_changing(before: Mapping[str, Any], now: Mapping[str, Any]) -> bool:
    """Return whether all that differs has changed on every node between two comparisons. A replica
    that is stuck or wrong stands still, whatever the others do. One that differs in more keys than
    a comparison lists is behind, and not merely a moment ahead.
    """
    listed = {key for held in now["held"].values() for key in held}
    if not before or not 0 < now["differing"] <= len(listed):
        return False
    old, new = before["held"], now["held"]
    lasting = listed & {key for held in old.values() for key in held}
    return all(old.get(node, {}).get(key) != new[node].get(key) for node in new for key in lasting)


async def observations(
    world: World, connections: Connections, found: Mapping[str, Any], *, may_write: bool
) -> dict[str, Any]:
    """Return the further fields of the comparison with which a wait has ended."""
    if not isinstance(world, Replicas) or found.get(NEVER_AT_REST):
        return {}
    replayed = _replayed(world, connections)
    if not found["differing"]:
        first = signals_of(world).first_states
        before = [first.setdefault(node, found[DIGEST]) for node in found["held"]]
        unchanged = {UNCHANGED: True} if found[DIGEST] in before else {}
        return {**unchanged, **replayed}
    afterwards = await _afterwards(world, connections, may_write=may_write)
    return {**_with_complaints(world, connections, afterwards), **replayed}


def _replayed(world: World, connections: Connections) -> dict[str, Any]:
    """Return the field `WITHOUT_INSTALL`, if the world can tell."""
    if not isinstance(world, Replicas):
        return {}
    nodes = world.restarted_without_install([*connections])
    return {} if nodes is None else {WITHOUT_INSTALL: nodes}


def _with_complaints(
    world: World, nodes: Iterable[str], afterwards: Mapping[str, Any]
) -> dict[str, Any]:
    logs = {node: world.newest_log(node) for node in nodes} if isinstance(world, Replicas) else {}
    # Only a leader prints some kinds of event, again and again, and they are no complaint.
    logs = {node: without_events("\n".join(lines)).split("\n") for node, lines in logs.items()}
    return {AFTERWARDS: {**afterwards, "complaints": complaints(logs)}}


async def _afterwards(world: World, connections: Connections, *, may_write: bool) -> dict[str, Any]:
    began_ns = world.now_ns()
    seen: dict[str, Any] = {"moving": [], "following": []}
    now = await _look(connections)
    silent = comparison(now)["silent"]
    for field, nodes in seen.items():
        if field == "following" and not (
            may_write and await write_last(connections.values(), AFTERWARDS_NS, value=2)
        ):
            break
        await world.sleep(AFTERWARDS_NS)
        before, now = now, await _look(connections)
        found = comparison(now)
        silent |= found["silent"]
        if not (found["differing"] or found["silent"]):
            return {"agreed_after_ns": world.now_ns() - began_ns}
        for node in connections:
            if comparison({"before": before[node], "now": now[node]})["differing"]:
                nodes.append(node)
    return {**seen, "silent": [*silent]}


async def _states(connections: Connections, limit_ns: int) -> dict[str, Reply]:
    return {
        node: await connection.invoke("local_state", (), limit_ns)
        for node, connection in connections.items()
    }


async def _look(connections: Connections) -> dict[str, Reply]:
    """Return the `_states` at one moment. A node that refuses is asked again at once."""
    replies = await _states(connections, AFTERWARDS_NS)
    for _ in range(_TRIES - 1):
        refusing = {
            node: connections[node] for node in replies if replies[node].status == "refused"
        }
        replies |= await _states(refusing, AFTERWARDS_NS)
    return replies


async def compare_once(world: World) -> dict[str, Any]:
    """Return a `comparison` of nodes that have differed before, and so get no further wait."""
    with connected(world, client_nodes(world)) as connections:
        return comparison(await _look(connections))


async def compare_nodes(world: World, limit_ns: int, methods: Collection[str]) -> dict[str, Any]:
    """After the load, ask until all nodes answer and agree, at most for `limit_ns`; return the last
    `comparison`. If the client's `methods` have ``write``, a write comes first.
    """
    must_write = writes = "write" in methods
    method = next((name for name in ("write", "txn") if name in methods), "")
    end_ns = world.now_ns() + limit_ns
    found: dict[str, Any] = {}
    with connected(world, client_nodes(world)) as connections:
        test = in_step(world, connections, new_writes(connections, method)) if method else None
        while True:
            is_last = world.now_ns() >= end_ns
            if must_write and not is_last:
                must_write = not await write_last(connections.values(), limit_ns)
            replies = await _states(connections, limit_ns)
            for reply in replies.values():
                if reply.code == BAD_REPLY:
                    raise WrongAnswer(reply.message)
            before, found = found, comparison(replies)
            if is_last or not (found["silent"] or found["differing"]):
                if keep_changing(before, found):
                    found[NEVER_AT_REST] = True
                return found | await observations(world, connections, found, may_write=writes)
            if wrong := await with_wrong_data(world, connections, test):
                return wrong
            await world.sleep(AGAIN_NS)
