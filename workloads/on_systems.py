"""The workloads on other systems: which method of a client carries out which operation.

The reference cluster has a client of its own for each workload. Any other system has one client,
whose methods are called here; `ON_SYSTEMS` lists the methods that each workload needs. Load and
checkers are those of the workload, except for checkers that need the trace of the reference
cluster.
"""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

import msgspec

from cluster.systems.system import System
from harness.check.run_checker import LinearizableObject
from harness.checkers.checker import Checker
from harness.checkers.objects.bank import balances_of
from harness.checkers.objects.fenced_lock import FencedLock
from harness.checkers.objects.revisions import Revisions
from harness.checkers.objects.seen_appends import SeenAppends
from harness.checkers.objects.watch import Watch
from harness.checkers.raft.unexpected_exits import UnexpectedExits
from harness.checkers.run.assertions import Assertions
from harness.checkers.run.availability import Availability
from harness.checkers.run.circumstances import WithCircumstances
from harness.checkers.run.crash_facts import CrashFacts
from harness.checkers.run.logged_errors import LoggedErrors
from harness.checkers.run.node_agreement import NodeAgreement
from harness.checkers.run.recovery import Recovery
from harness.checkers.run.rejoin import Rejoin
from harness.checkers.run.stats import Stats
from harness.checkers.run.stuck_keys import StuckKeys
from harness.checkers.run.wrong_answers import WrongAnswers
from harness.errors import UserMistake
from harness.generator import (
    SECOND_NS,
    Generatorish,
    delay,
    each_thread,
    generator,
    numbered,
    on_threads,
    time_limit,
    until_ok,
)
from harness.history.operation import (
    BESIDE_THE_LOAD,
    COMPARE,
    REVISION,
    SPARE_DELETE,
    SPARE_WRITE,
    Operation,
)
from harness.runner.client import WrongAnswer
from harness.runner.test import Workload
from harness.runner.timeouts import ClientTimeouts, RecoveryLimits, recovery_limits
from workloads import bank, watch
from workloads.drain import drain
from workloads.lock import load_with_old_tokens, load_without_writes
from workloads.old_tokens import KEEP, LastOldToken
from workloads.operation_mix import NumbersUsed
from workloads.stuck_keys import KeyWrites
from workloads.system_client import Carry, Clients, NodeCaller, SystemClient, Unsuccessful
from workloads.system_loads import (
    RetiringRegisters,
    counter_load,
    readers,
    set_load,
    with_spares,
)
from workloads.system_promises import CONSTANT_TOTAL, PROMISES, isolation, one_of

__all__ = [
    "ANY_METHODS",
    "ON_SYSTEMS",
    "Clients",
    "OnSystem",
    "SystemClient",
    "node_checkers",
    "on_system",
    "variant_for",
]

RETRY_NS = SECOND_NS // 5
"""Time between two attempts of a final read."""
LAST_READS_NS = 2 * SECOND_NS
"""How much longer final reads are tried than a system may take to recover."""

_REPLACED = (Availability, CrashFacts, Stats, UnexpectedExits, WrongAnswers)
"""Every run of a system has its own form of these, also if a user's workload lists them."""


async def _register(caller: NodeCaller, operation: Operation) -> Any:
    key, value = operation.value
    if operation.f == "read":
        return [key, _as_written(await caller.ask("read", key, reads=True), "read")]
    if operation.f == "write":
        await caller.ask("write", key, value)
    elif await caller.ask("cas", key, *value) is False:
        raise Unsuccessful("fail", "another value was found")
    return operation.value


def _as_written(value: Any, method: str) -> Any:
    """Return a value that was read. Raises TypeError if the client did not turn it back into a
    number.
    """
    if value is None or isinstance(value, int):
        return value
    raise TypeError(
        f"the client's method {method} returned {value!r}, a {type(value).__name__}; "
        "it must return what "
        "was written, an int"
    )


async def _set(caller: NodeCaller, operation: Operation) -> Any:
    if operation.f == "add":
        await caller.ask("add", operation.value)
        return operation.value
    found = await caller.ask("elements", reads=True) or []
    return [_as_written(element, "elements") for element in found]


async def _set_of_keys(caller: NodeCaller, operation: Operation, *, any_value: bool = False) -> Any:
    """Carry out an operation on a set whose elements are keys. Each key must hold its element,
    unless `any_value` will do.
    """
    element = operation.value
    if operation.f == "add":
        caller.tried.sent[element] = None
        try:
            await caller.ask("write", f"e{element}", element)
        except Unsuccessful as outcome:
            if outcome.kind == "fail":
                del caller.tried.sent[element]
                caller.tried.refused.append(element)
            raise
        return element
    asked = [*caller.tried.sent, *caller.tried.refused]
    seen = await caller.read_all([f"e{element}" for element in asked])
    found = {one: value for one, value in zip(asked, seen, strict=True) if value is not None}
    for element, value in found.items():
        # Here a client may also return the text in which it has stored the number.
        is_text = not isinstance(value, int) and str(element) in str(value)
        if not (any_value or is_text) and _as_written(value, "read") != element:
            raise WrongAnswer(
                f"{caller.node} returned {value} for the key e{element}, where nobody wrote that"
            )
    return [*found]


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


async def _bank(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on accounts that begin at 0, so that none has to be created."""
    value = operation.value
    if operation.f == "transfer":
        await caller.ask("transfer", value["from"], value["to"], value["amount"])
        return value
    found = balances_of(await caller.ask("balances", reads=True) or {})
    return dict.fromkeys(value, 0) | {key: _as_written(found[key], "balances") for key in found}


async def _lock(caller: NodeCaller, operation: Operation) -> Any:
    if operation.f != "acquire":
        call = ["release", operation.value]
        method, *arguments = (
            call if operation.f == "release" else ["fenced_write", *operation.value]
        )
        if await caller.ask(method, *arguments) is False:
            raise Unsuccessful("fail", "the token was refused")
        return operation.value
    token = await caller.ask("acquire")
    if token is None or token is False:
        raise Unsuccessful("fail", "the lock is held")
    if type(token) is not int:
        raise TypeError(f"the client's method acquire returned {token!r}, not a token, an int")
    if caller.is_final and operation.value != KEEP:  # the clients of the other nodes wait for it
        with suppress(Unsuccessful):
            await caller.ask("release", token)
    return token


async def _any(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation of a user's workload: the method has its name, the value is given."""
    arguments = () if operation.value is None else (operation.value,)
    result = await caller.ask(operation.f, *arguments)
    return operation.value if result is None else result


async def _or_hook(carry: Carry, caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation that optional methods add to a workload, or one of its own."""
    if operation.f == COMPARE:
        return await caller.compare()
    if operation.f == REVISION:
        return await caller.ask("newest_revision", reads=True)
    if operation.f in (SPARE_WRITE, SPARE_DELETE):
        await caller.ask("write" if operation.f == SPARE_WRITE else "delete", *operation.value)
        return operation.value
    return await carry(caller, operation)


class OnSystem(msgspec.Struct, frozen=True, kw_only=True):
    """How a workload runs on systems whose client has certain methods.

    `promise` is what it checks if the system does not say what it promises. `checker` returns the
    checker of a promise, and raises UserMistake for an unknown one; it takes the place of the
    workload's checkers (None: the workload keeps its own).

    `fixed` are options that take the place of drawn ones, `least` the smallest values to
    draw. `final` returns final operations that end within a time, in place of the workload's;
    otherwise those only read. `load` takes the place of the workload's load. With
    `writes_keys` the run ends with `workloads.stuck_keys`. One thread runs the `epilogue` after
    the final operations. `first_rules` are the fields that differ under `FIRST_RULES` of
    `harness.scenario`.
    """

    methods: tuple[str, ...]
    carry: Carry
    promise: str = ""
    checker: Callable[[str], Checker] | None = None
    stimuli: Mapping[str, int] = {}
    fixed: Mapping[str, Any] = {}
    least: Mapping[str, int] = {}
    may_fail: tuple[str, ...] = ()
    final: Callable[[int], Generatorish] | None = None
    load: Callable[[Mapping[str, Any]], Generatorish] | None = None
    writes_keys: bool = False
    epilogue: Generatorish = None
    first_rules: Mapping[str, Any] = {}


ANY_METHODS = OnSystem(methods=(), carry=_any)
"""How a user's workload runs: each operation is the method with its name."""

_REGISTER = OnSystem(
    methods=("read", "write", "cas"),
    carry=_register,
    **one_of(PROMISES["register"]),
    stimuli={"operations_judged": 1},
    may_fail=("cas",),
    least={"cas_percent": 10},
    writes_keys=True,
)

_SET = OnSystem(
    methods=("add", "elements"),
    carry=_set,
    **one_of(PROMISES["set"]),
    stimuli={"elements_stable": 1},
    load=set_load,
)

_ONLY_TOKENS = {**one_of({"fencing-tokens": FencedLock}), "epilogue": None}

_LOCK = OnSystem(
    methods=("acquire", "release", "fenced_write"),
    carry=_lock,
    **one_of(PROMISES["lock"]),
    stimuli={"lock_grants": 2},
    fixed={"break_percent": 0},
    may_fail=("write", "release"),
    final=lambda _: each_thread({"f": "acquire"}),
    load=load_with_old_tokens,
    epilogue=LastOldToken(),
    first_rules={**_ONLY_TOKENS, "load": None},
)

_WATCH = OnSystem(
    methods=("write", "delete", "watch", "compact"),
    carry=watch.carry,
    **one_of(PROMISES["watch"]),
    first_rules={
        **one_of({"every-event": partial(Watch, by_key=False)}),
        "carry": watch.carry_by_first_rules,
    },
    may_fail=("compact",),
)

ON_SYSTEMS: dict[str, tuple[OnSystem, ...]] = {
    "append": (
        OnSystem(
            methods=("txn",),
            carry=_append,
            promise="strict-serializable",
            checker=lambda promise: SeenAppends(isolation(promise)),
            first_rules={"checker": isolation},
            stimuli={"isolation_transactions_judged": 1},
            writes_keys=True,
        ),
    ),
    "counter": (
        OnSystem(
            methods=("increment", "count"),
            carry=_counter,
            **one_of(PROMISES["counter"]),
            stimuli={"counter_reads": 1},
            load=counter_load,
        ),
    ),
    "queue": (
        OnSystem(
            methods=("enqueue", "dequeue"),
            carry=_queue,
            **one_of(PROMISES["queue"]),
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
            _SET,
            methods=("read", "write"),
            carry=_set_of_keys,
            fixed={"read_percent": 0},
            first_rules={"carry": partial(_set_of_keys, any_value=True)},
        ),
    ),
    "bank": (
        OnSystem(
            methods=("transfer", "balances"),
            carry=_bank,
            **one_of(PROMISES["bank"]),
            load=partial(bank.load, first_only_pays=True),
            first_rules={**one_of(CONSTANT_TOTAL), "load": None},
            stimuli={"bank_reads": 1, "bank_transfers": 1},
        ),
    ),
    "lock": (
        _LOCK,
        msgspec.structs.replace(
            _LOCK,
            methods=("acquire", "release"),
            load=load_without_writes,
            first_rules={},
            **_ONLY_TOKENS,
        ),
    ),
    "watch": (
        _WATCH,
        *(
            msgspec.structs.replace(
                _WATCH,
                methods=tuple(one for one in _WATCH.methods if one not in lacking),
                fixed={f"{one}_percent": 0 for one in lacking},
            )
            for lacking in (["compact"], ["delete"], ["compact", "delete"])
        ),
    ),
}
"""Workload -> its variants, the best first."""


def _with_stale_reads(variant: OnSystem, options: Mapping[str, Any]) -> OnSystem:
    """Return a variant of ``register`` for the promise ``durable``."""
    load = RetiringRegisters(options, NumbersUsed())
    return msgspec.structs.replace(
        variant,
        load=lambda _: load,
        final=lambda _: load.final_reads(),
    )


def variant_for(workload: str, methods: Collection[str]) -> OnSystem:
    """Return how `workload` runs with a client that has `methods`. Raises UserMistake with the
    methods that are missing.
    """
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
        # One that only adds optional methods is no other way.
        if not any({*other.methods} < {*variant.methods} for other in ON_SYSTEMS[workload])
    ]
    missing = " or ".join(dict.fromkeys(lacking))
    can = [name for name in ON_SYSTEMS if _runs(name, methods)]
    raise UserMistake(
        f"the workload {workload!r} needs more methods of the client: {missing}; "
        f"the client supports: {', '.join(can) or 'none'}"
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
    clients: Clients | None = None,
) -> tuple[Workload, tuple[str, ...]]:
    """Return `workload` for a system that promises `promise`, and the names of the checkers that
    step aside because they need the trace of the reference cluster.

    `limits` are the times in which it must recover; by default they follow from `first_start_ns`,
    the time of its first start. With `clients` the workload gets readers, and what their methods
    allow.
    """
    if variant.carry is _register and promise == "durable":
        variant = _with_stale_reads(variant, workload.options)
    limits = limits or recovery_limits(System, first_start_ns)
    timeouts = ClientTimeouts(timeout_ns) if isinstance(timeout_ns, int) else timeout_ns
    final = workload.final_generator if variant.final is None else variant.final(timeouts.final_ns)
    aside = tuple(one.name for one in workload.checkers if _needs_trace(one))
    stimuli = variant.stimuli or workload.stimuli
    if variant.checker is None:
        own = [
            one for one in workload.checkers if not _needs_trace(one) and type(one) not in _REPLACED
        ]
    else:
        of_promise = variant.checker(promise)
        own = [WithCircumstances(of_promise)]
        if isinstance(of_promise, LinearizableObject):  # whatever the object is
            stimuli = {"operations_judged": 1}
    checkers = (
        *own,
        Recovery(limits.serve_ns),
        Stats((*variant.may_fail, *BESIDE_THE_LOAD), limits.serve_ns),
        WrongAnswers(),
        *node_checkers(limits, may_exit=may_exit),
    )
    first = clients.first if clients else 0
    last_readers = range(first, first + nodes)
    adapted = msgspec.structs.replace(
        workload,
        client=SystemClient(variant.carry, timeouts),
        checkers=checkers,
        final_generator=generator(_last_reads(final, last_readers, limits.serve_ns, timeouts)),
        stimuli=stimuli,
    )
    if clients is None or variant.checker is None:
        return adapted, aside
    reads = final if variant.final is None and workload.options.get("read_percent") else None
    if variant.writes_keys:
        writes = KeyWrites(variant.carry, limits.serve_ns)
        variant = msgspec.structs.replace(variant, carry=writes)
        adapted = msgspec.structs.replace(
            adapted, epilogue=writes.epilogue(), checkers=(*adapted.checkers, StuckKeys())
        )
    return _with_hooks(adapted, variant, clients, timeouts, reads=reads, nodes=nodes), aside


def _needs_trace(checker: Checker) -> bool:
    return getattr(checker, "needs_trace", False)


def node_checkers(limits: RecoveryLimits, *, may_exit: bool) -> list[Checker]:
    """Return the checkers of what the nodes of any system do."""
    return [
        CrashFacts(),
        *([] if may_exit else [WithCircumstances(UnexpectedExits())]),
        WithCircumstances(LoggedErrors()),
        Assertions(),
        WithCircumstances(Rejoin(limits.rejoin_ns)),
    ]


def _with_hooks(
    workload: Workload,
    variant: OnSystem,
    clients: Clients,
    timeouts: ClientTimeouts,
    *,
    reads: Generatorish,
    nodes: int,
) -> Workload:
    """Return `workload` with a reader at each node if there are `reads`, and with the operations
    and checkers of revisions and of what nodes hold if the client has their methods. In a joint
    run only the first workload has those.
    """
    load = workload.generator if variant.load is None else variant.load(workload.options)
    methods = frozenset() if clients.first else clients.methods
    compares = "local_state" in methods and nodes > 1
    checkers: list[Checker] = [NodeAgreement()] if compares else []
    if "newest_revision" in methods:
        checkers.append(WithCircumstances(Revisions()))
    clients = msgspec.structs.replace(clients, readers=0 if reads is None else nodes)
    threads = range(clients.first, clients.first + clients.threads)
    beside = on_threads(range(threads.stop, threads.stop + nodes), readers(reads, clients.slower))
    epilogue = [variant.epilogue or workload.epilogue, *([{"f": COMPARE}] if compares else [])]
    return msgspec.structs.replace(
        workload,
        client=SystemClient(partial(_or_hook, variant.carry), timeouts, clients=clients),
        generator=on_threads(threads, with_spares(load, methods) if checkers else load),
        readers=workload.readers if reads is None else beside,
        epilogue=on_threads([clients.first], epilogue),
        checkers=(*workload.checkers, *checkers),
    )


def _last_reads(
    final: Generatorish, threads: range, recovery_ns: int, timeouts: ClientTimeouts
) -> Generatorish:
    """Return the final operations for the `threads`, one at each node.

    They are repeated until one succeeds, because the system may still recover, and then once more.
    """
    attempts = numbered(lambda _: None if timeouts.is_hopeless else final)
    again = each_thread(until_ok(delay(RETRY_NS, attempts)))
    return on_threads(threads, [time_limit(recovery_ns + LAST_READS_NS, again), final])
