"""The workloads on other systems: which method of a client carries out which operation.

The reference cluster has a client of its own for each workload. Any other system has one client, whose
methods are called here; `ON_SYSTEMS` lists the methods that each workload needs. Load and checkers
are those of the workload, except for checkers that need the trace of the reference cluster.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

import msgspec

from cluster.systems.system import System
from cluster.worlds.world import Mailbox, World
from harness.check.run_checker import Linearizability
from harness.checkers.checker import Checker
from harness.checkers.objects.set_full import SetFull
from harness.checkers.raft.unexpected_exits import UnexpectedExits
from harness.checkers.run.crash_facts import CrashFacts
from harness.checkers.run.logged_errors import LoggedErrors
from harness.checkers.run.recovery import Recovery
from harness.checkers.run.rejoin import Rejoin
from harness.checkers.run.stats import Stats
from harness.errors import UserMistake, allowed_names
from harness.generator import (
    SECOND_NS,
    Generatorish,
    cycle,
    delay,
    each_thread,
    generator,
    on_threads,
    time_limit,
    until_ok,
)
from harness.history.operation import Operation
from harness.runner.test import Workload
from harness.runner.timeouts import ClientTimeouts, RecoveryLimits, recovery_limits
from workloads.drain import DrainedQueue, drain

if TYPE_CHECKING:
    from cluster.worlds.system.connection import SystemConnection

__all__ = ["ANY_METHODS", "ON_SYSTEMS", "OnSystem", "SystemClient", "on_system", "variant_for"]

RETRY_NS = SECOND_NS // 5
"""Time between two attempts of a final read."""
LAST_READS_NS = 2 * SECOND_NS
"""How much longer final reads are tried than a system may take to recover."""

READERS = 16
"""Connections that read many keys at the same time: a slow system would need as long for each read
of the whole set as for all writes together, times the number of clients.
"""
READS_EACH = 20
"""With fewer keys for each, another connection is not worth opening."""
REFUSED_READ = 30
"""How many of the elements that were refused are read, the newest ones: while a node is down there may be
thousands.
"""


class _Unsuccessful(Exception):
    """A call did not succeed: `kind` is ``fail`` or ``info``."""

    def __init__(self, kind: Any, words: str) -> None:
        super().__init__(words)
        self.kind = kind


class _Tried:
    """Elements that processes have tried to add, for systems that cannot list them."""

    def __init__(self) -> None:
        self.sent: dict[Any, None] = {}
        self.refused: deque[Any] = deque(maxlen=REFUSED_READ)


class NodeCaller:
    """One process's connection to its node."""

    def __init__(self, world: World, node: str, timeouts: ClientTimeouts, tried: _Tried) -> None:
        self.node = node
        self.tried = tried
        self._world = world
        self._connection = self._connect()
        self._timeouts = timeouts

    async def ask(self, method: str, *arguments: Any, reads: bool = False) -> Any:
        """Call a method of the client and return its result.

        With `reads` the call changes nothing, so an unknown outcome is a failure.
        """
        return await self._ask(self._connection, method, arguments, reads=reads)

    async def read_all(self, keys: Sequence[str]) -> list[Any]:
        """Read many keys over several connections. Raises what the first failed read raises."""
        readers = max(1, min(READERS, len(keys) // READS_EACH))
        if readers == 1:
            return [await self.ask("read", key, reads=True) for key in keys]
        found: dict[str, Any] = {}
        failed: list[Exception] = []
        ended: Mailbox[None] = self._world.mailbox()

        async def read(part: Sequence[str]) -> None:
            connection = self._connect()
            try:
                for key in part:
                    if failed:
                        break
                    found[key] = await self._ask(connection, "read", (key,), reads=True)
            except Exception as error:  # noqa: BLE001 - raised again below
                failed.append(error)
            finally:
                connection.close()
                ended.put(None)

        for number in range(readers):
            self._world.spawn(read(keys[number::readers]))
        for _ in range(readers):
            await ended.get(None)
        if failed:
            raise failed[0]
        return [found[key] for key in keys]

    async def _ask(
        self, connection: SystemConnection, method: str, arguments: Sequence[Any], *, reads: bool
    ) -> Any:
        began_ns = self._now_ns()
        timeout_ns = self._timeouts.of_call(self.node, began_ns)
        reply = await connection.invoke(method, arguments, timeout_ns)
        took_ns = self._now_ns() - began_ns
        self._timeouts.record(self.node, took_ns, succeeded=reply.status == "ok")
        if reply.status == "ok":
            return reply.value
        definite = reply.definite or reads
        raise _Unsuccessful("fail" if definite else "info", f"{reply.code}: {reply.message}")

    def _connect(self) -> SystemConnection:
        return cast("SystemConnection", self._world.connect(self.node))

    def _now_ns(self) -> int:
        """Return the time, which only the timeouts of final operations depend on."""
        return self._world.now_ns() if self._timeouts.is_final else 0

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


Carry = Callable[[NodeCaller, Operation], Awaitable[Any]]
"""Carries out an operation and returns the value of its completion."""


class SystemClient:
    """Carries out operations by calls of a system's client. See `harness.runner.client.Client`."""

    def __init__(
        self, carry: Carry, timeout_ns: int | ClientTimeouts, caller: NodeCaller | None = None
    ) -> None:
        self._carry = carry
        self._timeouts = ClientTimeouts(timeout_ns) if isinstance(timeout_ns, int) else timeout_ns
        self._caller = caller
        self._tried = _Tried()

    async def open(self, world: World, node: str, process: int) -> SystemClient:
        """See `Client`."""
        caller = NodeCaller(world, node, self._timeouts, self._tried)
        return SystemClient(self._carry, self._timeouts, caller)

    async def invoke(self, operation: Operation) -> Operation:
        """See `Client`."""
        assert self._caller is not None, "open it first"
        try:
            value = await self._carry(self._caller, operation)
        except _Unsuccessful as outcome:
            return operation.completed(outcome.kind, error=str(outcome), node=self._caller.node)
        completed = operation.completed("ok", node=self._caller.node)
        return msgspec.structs.replace(completed, value=value)

    def close(self) -> None:
        """See `Client`."""
        if self._caller is not None:
            self._caller.close()


async def _register(caller: NodeCaller, operation: Operation) -> Any:
    key, value = operation.value
    if operation.f == "read":
        return [key, _as_written(await caller.ask("read", key, reads=True), "read")]
    if operation.f == "write":
        await caller.ask("write", key, value)
    elif await caller.ask("cas", key, *value) is False:
        raise _Unsuccessful("fail", "another value was found")
    return operation.value


def _as_written(value: Any, method: str) -> Any:
    """Return a value that was read. Raises TypeError if the client did not turn it back into a number."""
    if value is None or isinstance(value, int):
        return value
    raise TypeError(
        f"the client's method {method} returned {value!r}, a {type(value).__name__}; it must return what "
        "was written, an int"
    )


async def _set(caller: NodeCaller, operation: Operation) -> Any:
    if operation.f == "add":
        await caller.ask("add", operation.value)
        return operation.value
    found = await caller.ask("elements", reads=True) or []
    return [_as_written(element, "elements") for element in found]


async def _set_of_keys(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on a set whose elements are keys."""
    element = operation.value
    if operation.f == "add":
        caller.tried.sent[element] = None
        try:
            await caller.ask("write", f"e{element}", element)
        except _Unsuccessful as outcome:
            if outcome.kind == "fail":
                del caller.tried.sent[element]
                caller.tried.refused.append(element)
            raise
        return element
    asked = [*caller.tried.sent, *caller.tried.refused]
    seen = await caller.read_all([f"e{element}" for element in asked])
    return [element for element, value in zip(asked, seen, strict=True) if value is not None]


async def _append(caller: NodeCaller, operation: Operation) -> Any:
    reads = all(f == "r" for f, _, _ in operation.value)
    return [list(one) for one in await caller.ask("txn", operation.value, reads=reads)]


async def _counter(caller: NodeCaller, operation: Operation) -> Any:
    if operation.f == "add":
        await caller.ask("increment", operation.value)
        return operation.value
    return await caller.ask("count", reads=True) or 0


async def _queue(caller: NodeCaller, operation: Operation) -> Any:
    if operation.f == "enqueue":
        await caller.ask("enqueue", operation.value)
        return operation.value
    return await caller.ask("dequeue")


async def _any(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation of a user's workload: the method has its name, the value is given."""
    arguments = () if operation.value is None else (operation.value,)
    result = await caller.ask(operation.f, *arguments)
    return operation.value if result is None else result


def _isolation(promise: str) -> Checker:
    from harness.checkers.transactions.judge import Isolation  # noqa: PLC0415 - loads numpy

    return Isolation((promise,))


def _linearizable(promise: str) -> Checker:
    _check_promise(promise, ("linearizable",))
    return Linearizability("register")


def _elements(promise: str) -> Checker:
    _check_promise(promise, ("linearizable", "durable"))
    return SetFull(linearizable=promise == "linearizable")


def _count(promise: str) -> Checker:
    from harness.check.run_checker import LinearizableObject  # noqa: PLC0415 - loads numpy

    _check_promise(promise, ("linearizable",))
    return LinearizableObject("counter")


def _deliveries(promise: str) -> Checker:
    from harness.check.run_checker import LinearizableObject  # noqa: PLC0415 - loads numpy

    _check_promise(promise, ("linearizable", "at-least-once"))
    return (
        LinearizableObject("queue") if promise == "linearizable" else DrainedQueue(redelivers=True)
    )


def _check_promise(promise: str, allowed: tuple[str, ...]) -> None:
    if promise not in allowed:
        raise UserMistake(f"the promise {promise!r} is unknown; {allowed_names(promise, allowed)}")


class OnSystem(msgspec.Struct, frozen=True, kw_only=True):
    """How a workload runs on systems whose client has certain methods.

    `promise` is what it checks if the system does not say what it promises. `checker` returns the
    checker of a promise, and raises UserMistake for an unknown one; it takes the place of the
    workload's checkers with the same name and of those in `without` (None: the workload has its
    own). `fixed` are options that take the place of drawn ones, `least` the smallest values to draw.
    `final` returns final operations that end within a time, in place of the workload's.
    """

    methods: tuple[str, ...]
    carry: Carry
    promise: str = ""
    checker: Callable[[str], Checker] | None = None
    without: tuple[str, ...] = ()
    stimuli: Mapping[str, int] = {}
    fixed: Mapping[str, Any] = {}
    least: Mapping[str, int] = {}
    may_fail: tuple[str, ...] = ()
    final: Callable[[int], Generatorish] | None = None


ANY_METHODS = OnSystem(methods=(), carry=_any)
"""How a user's workload runs: each operation is the method with its name."""

_REGISTER = OnSystem(
    methods=("read", "write", "cas"),
    carry=_register,
    promise="linearizable",
    checker=_linearizable,
    stimuli={"operations_judged": 1},
    may_fail=("cas",),
    least={"cas_percent": 10},
)

_SET = OnSystem(
    methods=("add", "elements"),
    carry=_set,
    promise="linearizable",
    checker=_elements,
    stimuli={"elements_stable": 1},
)

ON_SYSTEMS: dict[str, tuple[OnSystem, ...]] = {
    "append": (
        OnSystem(
            methods=("txn",),
            carry=_append,
            promise="strict-serializable",
            checker=_isolation,
            stimuli={"isolation_transactions_judged": 1},
        ),
    ),
    "counter": (
        OnSystem(
            methods=("increment", "count"),
            carry=_counter,
            promise="linearizable",
            checker=_count,
            stimuli={"counter_reads": 1},
        ),
    ),
    "queue": (
        OnSystem(
            methods=("enqueue", "dequeue"),
            carry=_queue,
            promise="linearizable",
            checker=_deliveries,
            without=("linearizable", "total-queue"),
            stimuli={"queue_delivered": 1},
            final=drain,
        ),
    ),
    "register": (
        _REGISTER,
        msgspec.structs.replace(
            _REGISTER, methods=("read", "write"), fixed={"cas_percent": 0}, least={}
        ),
    ),
    "set": (
        _SET,
        msgspec.structs.replace(
            _SET, methods=("read", "write"), carry=_set_of_keys, fixed={"read_percent": 0}
        ),
    ),
}
"""Workload -> its variants, the best first."""


def variant_for(workload: str, methods: Collection[str]) -> OnSystem:
    """Return how `workload` runs with a client that has `methods`. Raises UserMistake with the methods that are missing."""
    if workload not in ON_SYSTEMS:
        raise UserMistake(
            f"the workload {workload!r} runs on the reference cluster only; on other systems run: "
            f"{', '.join(ON_SYSTEMS)}"
        )
    for variant in ON_SYSTEMS[workload]:
        if all(method in methods for method in variant.methods):
            return variant
    lacking = [
        ", ".join(method for method in variant.methods if method not in methods)
        for variant in reversed(ON_SYSTEMS[workload])
    ]
    missing = " or ".join(dict.fromkeys(lacking))
    can = [name for name in ON_SYSTEMS if _runs(name, methods)]
    raise UserMistake(
        f"the workload {workload!r} needs more methods of the client: {missing}; "
        f"with those that it has run: {', '.join(can) or 'none'}"
    )


def _runs(workload: str, methods: Collection[str]) -> bool:
    return any({*variant.methods} <= {*methods} for variant in ON_SYSTEMS[workload])


def on_system(
    workload: Workload,
    variant: OnSystem,
    *,
    promise: str,
    may_exit: bool,
    timeout_ns: int | ClientTimeouts,
    first_start_ns: int,
    nodes: int,
    limits: RecoveryLimits | None = None,
) -> tuple[Workload, tuple[str, ...]]:
    """Return `workload` for a system that promises `promise`, and the names of the checkers that
    step aside because they need the trace of the reference cluster.

    `limits` are the times in which it must recover; by default they follow from `first_start_ns`, the
    time of its first start.
    """
    limits = limits or recovery_limits(System, first_start_ns)
    timeouts = ClientTimeouts(timeout_ns) if isinstance(timeout_ns, int) else timeout_ns
    final = workload.final_generator if variant.final is None else variant.final(timeouts.final_ns)
    own = {checker.name: checker for checker in workload.checkers}
    aside = tuple(name for name, checker in own.items() if getattr(checker, "needs_trace", False))
    kept = {
        name: checker for name, checker in own.items() if name not in {*aside, *variant.without}
    }
    stimuli = variant.stimuli or workload.stimuli
    if variant.checker is not None:
        judge = variant.checker(promise)
        kept[judge.name] = judge
        if judge.name == "linearizable":  # whatever the object is
            stimuli = {"operations_judged": 1}
    kept |= {
        "crashes": CrashFacts(),
        "errors": UnexpectedExits(),
        "stats": Stats(variant.may_fail),
        "log": LoggedErrors(),
    }
    kept["availability"] = Recovery(limits.serve_ns)
    kept["rejoin"] = Rejoin(limits.rejoin_ns)
    if may_exit:
        kept.pop("errors", None)
    adapted = msgspec.structs.replace(
        workload,
        client=SystemClient(variant.carry, timeouts),
        checkers=tuple(kept.values()),
        final_generator=generator(_last_reads(final, nodes, limits.serve_ns)),
        stimuli=stimuli,
    )
    return adapted, aside


def _last_reads(final: Generatorish, nodes: int, recovery_ns: int) -> Generatorish:
    """Return the final operations for one client of each node.

    They are repeated until one succeeds, because the system may still recover, and then once more.
    """
    again = each_thread(until_ok(delay(RETRY_NS, cycle(final))))
    return on_threads(range(nodes), [time_limit(recovery_ns + LAST_READS_NS, again), final])
