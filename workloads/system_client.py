"""The adapter between the interpreter and the client that a system under test provides.

`SystemClient` is the Jepsen client of one process: it turns an operation into calls of the system's
own client, and their outcome into ``ok``, ``fail`` or ``info``. `NodeCaller` makes these calls,
with timeouts, and moves to another node if its own keeps refusing. Which calls make up an operation
is in `workloads.on_systems`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Any, cast

import msgspec

from reprise.cluster.requests import BAD_REPLY
from reprise.cluster.trace import Fault, Stopped
from reprise.cluster.worlds.run_signals import RunSignals, signals_of
from reprise.cluster.worlds.world import Mailbox, World
from reprise.harness.checkers.run.node_agreement import differ_at_rest
from reprise.harness.checkers.run.rejoin import broken_at, damaged_nodes
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import WRONG_ANSWER, Operation
from reprise.harness.runner.client import WrongAnswer
from reprise.harness.runner.node_states import client_nodes, compare_nodes, compare_once, given_up
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.workloads.pauses import growing_pauses

if TYPE_CHECKING:
    from reprise.cluster.worlds.system.connection import SystemConnection


READERS = 16
"""Connections that read many keys at the same time: a slow system would need as long for each read
of the whole set as for all writes together, times the number of clients.
"""
READS_EACH = 20
"""With fewer keys for each, another connection is not worth opening."""

REFUSAL_NS = 2 * SECOND_NS
"""So long a node may refuse one of the many reads of an operation."""

READER_IMPATIENCE = 4
"""The reader of a node waits this many times less than other clients, so that it asks again soon,
once that node has shown that it can answer so quickly. A single node has no peer to fall behind,
and would only pile up abandoned reads.
"""
FAILURES_AT_ONCE, BACKOFF_NS = 10, SECOND_NS // 20
"""After so many failures in a row at a node its clients wait, or they would use up the rate."""
IN_A_ROW = 10
"""If so many calls in a row succeed at the same node on average, the system serves at one node
only.
"""
_WRITES = ("write", "cas", "delete", "add", "increment", "enqueue")


class RunClients(msgspec.Struct, frozen=True, kw_only=True):
    """The clients of one run: their `methods` and `nodes`, the `threads` of the load and those of
    the `readers`, and how long nodes may take to agree.

    In a joint run they are those of one workload: its threads begin at `first`, those of the next
    come `period` later, and its readers pause `slower` times as long. In the disk control
    (`is_control`) a workload's epilogue has the reads after the disks were put back, and its final
    generator those with which they are compared.
    """

    methods: frozenset[str] = frozenset()
    nodes: tuple[str, ...] = ()
    threads: int = 1
    readers: int = 0
    agree_ns: int = 0
    first: int = 0
    period: int = 0
    slower: int = 1
    settle_ns: int = 0
    is_joint: bool = False
    is_control: bool = False
    signals: RunSignals | None = None


_PLAIN = RunClients()


class Unsuccessful(Exception):
    """A call did not succeed: `kind` is ``fail`` or ``info``."""

    def __init__(self, kind: Any, message: str) -> None:
        super().__init__(message)
        self.kind = kind


class _Servers:
    """Where calls succeed."""

    def __init__(self) -> None:
        self._newest = ""
        self._successes = self._changes = 0

    def add(self, node: str) -> None:
        self._successes += 1
        self._changes += node != self._newest
        self._newest = node

    def only_one(self) -> str:
        """Return the node that serves, if the others refuse as followers may; else ``""``."""
        return self._newest if self._successes >= IN_A_ROW * self._changes else ""


class _Tried:
    """Elements that processes have tried to add, for systems that cannot list them; how many calls
    in a row have failed at each node; where they succeed; and the revisions of watched changes.
    """

    def __init__(self) -> None:
        self.sent: dict[Any, None] = {}
        self.refused: list[Any] = []
        self.revisions: list[int] = []
        self.restores = 0
        self.failures: Counter[str] = Counter()
        self.read_at_first: dict[tuple[str, str], bool] = {}
        """A method that reads, and a node -> whether its first answer came before any fault."""
        self.quick: set[str] = set()
        """The nodes that have answered their reader within its short timeout."""
        self.sample: Any = None
        """An element that was acknowledged."""
        self.sampled: dict[str, bool] = {}
        """Node -> whether a read under load has found such an element."""
        self.final_calls = self.final_answers = 0
        self.last_readers: defaultdict[str, list[str]] = defaultdict(list)
        """A method that reads -> the nodes that have answered it after the load."""
        self.servers, self.read_servers = _Servers(), _Servers()
        """Followers may pass writes on, and yet refuse reads."""

    def succeeded(self, node: str, *, reads: bool) -> None:
        self.failures[node] = 0
        self.servers.add(node)
        if reads:
            self.read_servers.add(node)

    @property
    def is_silent(self) -> bool:
        """Whether all calls after the load have failed."""
        return self.final_calls > 0 and not self.final_answers


class NodeCaller:
    """One process's connection to its node."""

    def __init__(
        self,
        world: World,
        node: str,
        timeouts: ClientTimeouts,
        tried: _Tried,
        *,
        clients: RunClients = _PLAIN,
        process: int = 0,
    ) -> None:
        self.node = self._home = node
        self.revision = 0
        """That of the last call; 0: it returned none."""
        self.watched = 0
        """The revision after which its watch goes on."""
        self.patience_ns = clients.agree_ns
        """How long a node may take to catch up after the faults."""
        self._clients = clients
        self._thread = process % (clients.period or clients.threads + clients.readers)
        self._is_reader = self._thread >= clients.threads
        self._was_refused = False
        self._failed_read = ""
        """The method of its last call that failed, if that only reads."""
        self._restores = 0
        self._failures = 0
        """How many of its final calls in a row have failed."""
        self.tried = tried
        self.world = world
        self._connection = self._connect()
        self._timeouts = timeouts

    async def ask(self, method: str, *arguments: Any, reads: bool = False) -> Any:
        """Call a method of the client and return its result.

        With `reads` the call changes nothing, so an unknown outcome is a failure.
        """
        value = await self._ask(self._connection, method, arguments, reads=reads)
        numbered = "newest_revision" in self._clients.methods and type(value) is int
        self.revision = value if numbered and method in (*_WRITES, "newest_revision") else 0
        return value

    async def read_on(self, method: str, *arguments: Any) -> Any:
        """Like `ask`, for a further read of an operation that has had an answer already."""
        return await self._read_on(self._connection, method, arguments)

    @property
    def is_final(self) -> bool:
        """Whether the load is over."""
        return self._timeouts.is_final

    def all_nodes_answered(self, method: str) -> bool:
        """Return whether every node has answered this read before the first fault."""
        return all(
            self.tried.read_at_first.get((method, node)) for node in client_nodes(self.world)
        )

    def require_healthy_node(self) -> None:
        """Fail if the node need not catch up, so that waiting for it proves nothing."""
        excused = [*broken_at(self.world.trace()), *given_up(self.world)]
        if self._timeouts.is_hopeless or self.node in excused:
            raise Unsuccessful("fail", "the node is behind, and need not catch up")

    async def compare(self) -> dict[str, Any]:
        """See `compare_nodes`."""
        if self._timeouts.is_hopeless:
            raise Unsuccessful("fail", "most nodes did not come back")
        differing = signals_of(self.world).differing_replicas
        if differing.intersection(client_nodes(self.world)):
            return await compare_once(self.world)
        found = await compare_nodes(self.world, self._clients.agree_ns, self._clients.methods)
        if differ_at_rest(found):
            differing.update(found["held"])
        return found

    def at(self, node: str) -> NodeCaller:
        """Return another caller, at `node`, whose calls wait as long as those under load."""
        timeouts = ClientTimeouts(self._timeouts.usual_ns)
        return NodeCaller(self.world, node, timeouts, _Tried(), clients=self._clients)

    def move_on(self) -> None:
        """After a failure, go on at another node if asking this one is in vain.

        Where only one node serves, a refused client tries that one and its own in turn; but under
        load a writer and a reader stay at each node. After the load all leave nodes that are
        damaged or given up, and those that keep failing unless all have served before.
        """
        node, is_final = self.node, self._timeouts.is_final
        server = self.tried.servers.only_one()
        if is_final and self._failed_read:
            server = self._server_of_last_read(self._failed_read)
        if server and (is_final or (self._was_refused and not self._stays())):
            node = self._home if node == server else server
        lost = [*damaged_nodes(self.world.trace()), *given_up(self.world)] if is_final else []
        if node in lost:
            others = [other for other in client_nodes(self.world) if other not in lost] or [node]
            node = others[self.tried.failures.total() % len(others)]
        self.go_to(node)

    def _server_of_last_read(self, method: str) -> str:
        """Return the node to ask in place of its own; ``""`` if that must answer for itself."""
        tried, answered = self.tried, self.tried.last_readers[method]
        if self.all_nodes_answered(method):
            return ""
        if server := tried.servers.only_one() or tried.read_servers.only_one():
            return server
        # The history is too short to tell, or followers refuse only this kind of read.
        may_be_late = (method, self.node) in tried.read_at_first
        if self.node in answered or (may_be_late and self._failures <= FAILURES_AT_ONCE):
            return ""
        return "".join(answered[-1:])

    def go_to(self, node: str) -> None:
        """Send the next calls to `node`."""
        if node != self.node:
            self.close()
            self.node = node
            self._connection = self._connect()

    def _stays(self) -> bool:
        return self._is_reader or self._thread < len(client_nodes(self.world))

    async def read_all(self, keys: Sequence[str]) -> list[Any]:
        """Read many keys over several connections. Raises what a failed read raises."""
        if not keys:
            return []
        # The first key tells whether this node serves reads at all.
        first, *others = keys
        found = {first: await self.ask("read", first, reads=True)}
        readers = max(1, min(READERS, len(others) // READS_EACH))
        if readers == 1:
            return [found[first], *[await self.read_on("read", key) for key in others]]
        failed: list[Exception] = []
        ended: Mailbox[None] = self.world.mailbox()

        async def read(part: Sequence[str]) -> None:
            connection = self._connect()
            try:
                for key in part:
                    if failed:
                        break
                    found[key] = await self._read_on(connection, "read", (key,))
            except Exception as error:  # noqa: BLE001 - raised again below
                failed.append(error)
            finally:
                connection.close()
                ended.put(None)

        for number in range(readers):
            self.world.spawn(read(others[number::readers]))
        for _ in range(readers):
            await ended.get(None)
        if failed:
            raise next((error for error in failed if isinstance(error, WrongAnswer)), failed[0])
        return [found[key] for key in keys]

    async def _read_on(
        self, connection: SystemConnection, method: str, arguments: Sequence[Any]
    ) -> Any:
        """Try this read again if it fails. An operation that began anew at each refusal would
        never end at a busy node.
        """
        end_ns, pauses_ns = 0, growing_pauses()
        while True:
            try:
                return await self._ask(connection, method, arguments, reads=True)
            except Unsuccessful:
                end_ns = end_ns or self.world.now_ns() + REFUSAL_NS
                if self.world.now_ns() >= end_ns or self._timeouts.is_hopeless:
                    raise
            await self.world.sleep(next(pauses_ns))

    async def _ask(
        self, connection: SystemConnection, method: str, arguments: Sequence[Any], *, reads: bool
    ) -> Any:
        if may_go := getattr(connection, "reads_go" if reads else "writes_go", None):
            await may_go.wait()
        self._follow_restores()
        began_ns = self._now_ns()
        timeout_ns = self._timeouts.of_call(self.node, began_ns)
        short_ns = timeout_ns // READER_IMPATIENCE
        if self._is_impatient():
            timeout_ns = short_ns
        reply = await connection.invoke(method, arguments, timeout_ns)
        took_ns = self._now_ns() - began_ns
        self._timeouts.record(self.node, took_ns, succeeded=reply.status == "ok")
        self._note_call(method if reads else "", succeeded=reply.status == "ok")
        if reply.status == "ok":
            self.tried.succeeded(self.node, reads=reads)
            if self._is_reader and took_ns < short_ns:
                self.tried.quick.add(self.node)
            return reply.value
        if reply.code == BAD_REPLY:
            raise WrongAnswer(reply.message)
        self._was_refused, self._failed_read = reply.definite, method if reads else ""
        self.tried.failures[self.node] += 1
        if self.tried.failures[self.node] > FAILURES_AT_ONCE:
            await self.world.sleep(BACKOFF_NS)
        definite = reply.definite or reads
        raise Unsuccessful("fail" if definite else "info", f"{reply.code}: {reply.message}")

    def _follow_restores(self) -> None:
        """A client may have events or a login from before a restore, and revisions begin anew."""
        restores = self._clients.signals.restores if self._clients.signals else 0
        if self._restores != restores:
            self._restores = restores
            self._connection.close()  # its next call makes a new client
        if self.tried.restores != restores:
            self.tried.restores = restores
            self.tried.revisions.clear()

    def _is_impatient(self) -> bool:
        if not self._is_reader or self.is_final:
            return False
        # A node that has never answered quickly may just be slow, and a single one has no stand-in.
        return self.node in self.tried.quick and len(self._clients.nodes) > 1

    def _note_call(self, read: str, *, succeeded: bool) -> None:
        tried = self.tried
        if self.is_final:
            tried.final_calls += 1
            tried.final_answers += succeeded
            if read and succeeded and self.node not in tried.last_readers[read]:
                tried.last_readers[read].append(self.node)
            self._failures = 0 if succeeded else self._failures + 1
        elif read and succeeded and (read, self.node) not in tried.read_at_first:
            had_fault = any(isinstance(event, Fault | Stopped) for event in self.world.trace())
            tried.read_at_first[read, self.node] = not had_fault

    def _connect(self) -> SystemConnection:
        connection = cast("SystemConnection", self.world.connect(self.node))
        # A user's workload has no further `methods`, and may write values of any type.
        connection.checks_types = bool(self._clients.methods - {"local_state"})
        return connection

    def _now_ns(self) -> int:
        """Return the time, which only the timeouts of readers and final operations depend on."""
        return self.world.now_ns() if self.is_final or self._is_reader else 0

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


Carry = Callable[[NodeCaller, Operation], Awaitable[Any]]
"""Carries out an operation and returns the value of its completion."""


class SystemClient:
    """Carries out operations by calls of a system's client. See `harness.runner.client.Client`."""

    def __init__(
        self,
        carry: Carry,
        timeout_ns: int | ClientTimeouts,
        caller: NodeCaller | None = None,
        clients: RunClients = _PLAIN,
    ) -> None:
        self._clients = clients
        self._carry = carry
        self._timeouts = ClientTimeouts(timeout_ns) if isinstance(timeout_ns, int) else timeout_ns
        self._caller = caller
        self._tried = _Tried()

    async def open(self, world: World, node: str, process: int) -> SystemClient:
        """See `Client`."""
        caller = NodeCaller(
            world, node, self._timeouts, self._tried, clients=self._clients, process=process
        )
        return SystemClient(self._carry, self._timeouts, caller)

    async def invoke(self, operation: Operation) -> Operation:
        """See `Client`."""
        caller = self._caller
        assert caller is not None, "open it first"
        node, caller.revision = caller.node, 0
        try:
            value = await self._carry(caller, operation)
        except Unsuccessful as outcome:
            caller.move_on()
            return operation.completed(outcome.kind, error=str(outcome), node=node)
        except WrongAnswer as answer:
            return operation.completed("info", error=f"{WRONG_ANSWER}{answer}", node=node)
        completed = operation.completed("ok", node=node)
        return msgspec.structs.replace(completed, value=value, revision=caller.revision)

    def go_to(self, node: str) -> None:
        """See `NodeCaller`."""
        assert self._caller is not None, "open it first"
        self._caller.go_to(node)

    def close(self) -> None:
        """See `Client`."""
        if self._caller is not None:
            self._caller.close()
