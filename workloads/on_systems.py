"""Assemble a workload for a *system*, any program under test other than Reprise's own reference
cluster: its load, its final operations and its checkers.

A system has one client, whose methods `workloads.client_calls` calls; `workloads.variants`
lists those of each workload. The system's *promise* is the guarantee that it claims, such as
``linearizable``, and selects the checker. Checkers that need the internal trace of the reference
cluster are left out.
"""

from collections.abc import Collection, Mapping
from functools import partial

from msgspec.structs import replace

from reprise.cluster.systems.system import System
from reprise.harness.check.run_checker import LinearizableObject
from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.objects.last_values import LastValues
from reprise.harness.checkers.objects.revisions import Revisions
from reprise.harness.checkers.objects.unanswered_repeats import UnansweredRepeats
from reprise.harness.checkers.run.answer_counts import AnswerCounts, WorksAgain
from reprise.harness.checkers.run.assertions import Assertions
from reprise.harness.checkers.run.availability import Availability
from reprise.harness.checkers.run.circumstances import WithCircumstances
from reprise.harness.checkers.run.client_doubts import ClientDoubts
from reprise.harness.checkers.run.crash_facts import CrashFacts
from reprise.harness.checkers.run.dead_replies import DeadReplies
from reprise.harness.checkers.run.logged_errors import LoggedErrors
from reprise.harness.checkers.run.node_agreement import NodeAgreement
from reprise.harness.checkers.run.operation_kinds import OperationKind
from reprise.harness.checkers.run.read_back import FinalAnswers, ReadBack
from reprise.harness.checkers.run.recovery import LockAwareRecovery, Recovery
from reprise.harness.checkers.run.rejoin import Rejoin
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.checkers.run.stuck_keys import StuckKeys
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.checkers.run.wrong_answers import WrongAnswers
from reprise.harness.generator import (
    NOTHING,
    Generatorish,
    generator,
    on_threads,
    phases,
)
from reprise.harness.history.operation import (
    BESIDE_THE_LOAD,
    COMPARE,
    SPARE_DELETE,
)
from reprise.harness.runner.test import Workload
from reprise.harness.runner.timeouts import ClientTimeouts, RecoveryLimits, recovery_limits
from reprise.workloads import jobs, watch
from reprise.workloads.acknowledged import Acknowledged
from reprise.workloads.client_calls import (
    carry_register,
    carry_with_comparison,
    carry_with_hooks,
)
from reprise.workloads.declared_kinds import kinds_of_promise, kinds_of_shipped
from reprise.workloads.ending import (
    LAST_READS_NS,
    ReadLimits,
    all_lists,
    all_registers,
    ending,
    once_at_each_node,
    plain_ending,
    repeats_and_reads,
    when_due,
)
from reprise.workloads.expiring_leases import STOP_RENEWING, WithExpiringLeases
from reprise.workloads.further_kinds import FurtherKinds
from reprise.workloads.joint import FIRST_LIST
from reprise.workloads.old_tokens import LastOldToken
from reprise.workloads.promise.checker import PromiseChecker, definition_in
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.ending import PromiseEnding, wait_limit_ns, watch_ns
from reprise.workloads.promise.load import PromiseLoad
from reprise.workloads.recognisable import BASE_OF_PROMISES, with_large_values
from reprise.workloads.stuck_keys import KeyWrites, LastWrite
from reprise.workloads.system_client import RunClients, SystemClient
from reprise.workloads.system_loads import (
    RetiringRegisters,
    readers,
    with_spares,
)
from reprise.workloads.system_promises import (
    MAY_BE_STALE,
    with_further_rules,
)
from reprise.workloads.user_operations import (
    answering_operations,
    with_answers_of,
)
from reprise.workloads.variants import ANY_METHODS, ON_SYSTEMS, OnSystem, can_run, variant_for

__all__ = [
    "ANY_METHODS",
    "ON_SYSTEMS",
    "OnSystem",
    "RunClients",
    "SystemClient",
    "can_run",
    "node_checkers",
    "on_system",
    "variant_for",
]

_MAY_BE_REFUSED = ("cas", "release", "compact", SPARE_DELETE)
"""Operations that a correct system refuses now and then, but not always."""

_REPLACED = (Availability, CrashFacts, Stats, UnexpectedExits, WrongAnswers)
"""Every run of a system has its own form of these, also if a user's workload lists them."""


def on_system(
    workload: Workload,
    variant: OnSystem,
    *,
    promise: str,
    timeout_ns: int | ClientTimeouts,
    first_start_ns: int,
    nodes: int,
    limits: RecoveryLimits | None = None,
    clients: RunClients,
) -> tuple[Workload, tuple[str, ...]]:
    """Return `workload` for a system that promises `promise`, and the names of the checkers that
    step aside because they need the trace of the reference cluster.

    `limits` are the times in which it must recover; by default they follow from `first_start_ns`,
    the time of its first start. The workload gets readers, and what the methods of `clients` allow.
    """
    if variant.carry is carry_register and promise == "durable":
        variant = replace(variant, load=RetiringRegisters, final=lambda _: None)
    limits = limits or recovery_limits(System, first_start_ns)
    timeouts = ClientTimeouts(timeout_ns) if isinstance(timeout_ns, int) else timeout_ns
    final = workload.final_generator if variant.final is None else variant.final(timeouts.final_ns)
    aside = tuple(checker.name for checker in workload.checkers if _needs_trace(checker))
    own, stimuli = _own_checkers(workload, variant, promise)
    definition = definition_in(own)
    is_built_in = variant.checker is not None and definition is None
    replies = definition.actions if definition else _needing_replies(variant, promise, final)
    checkers = (
        *own,
        *_client_checkers(variant, limits, is_built_in=is_built_in),
        DeadReplies(replies),
        *node_checkers(limits),
    )
    last_readers = range(clients.first, clients.first + nodes)
    adapted = replace(workload, checkers=checkers, final_generator=final, stimuli=stimuli)
    if definition is not None:
        read_limits = _read_limits("", promise, clients, timeouts, limits)
        return _as_promise(adapted, definition, clients, last_readers, read_limits), aside
    if not is_built_in:
        # Its own checkers would meet the operation of a last comparison, so only calms have one.
        compares = "local_state" in clients.methods and nodes > 1
        adapted = replace(
            adapted,
            client=SystemClient(with_answers_of(variant.reads, final), timeouts),
            final_generator=generator(plain_ending(final, last_readers, limits.serve_ns, timeouts)),
            checkers=(*checkers, FinalAnswers(), *([NodeAgreement()] if compares else [])),
        )
        if clients.is_control:
            adapted = _in_control(adapted, adapted.final_generator, adapted.final_generator)
        return adapted, aside
    variant = replace(variant, carry=partial(carry_with_hooks, variant.carry))
    read_limits = _read_limits(workload.name, promise, clients, timeouts, limits)
    adapted, variant, only_reads = _with_ending(
        adapted, variant, clients, last_readers, read_limits
    )
    reads = final if variant.final is None and workload.options.get("read_percent") else None
    adapted = _with_hooks(adapted, variant, clients, timeouts, reads=reads, nodes=nodes)
    if clients.is_control:  # these workloads begin empty, so there is nothing to compare with
        adapted = _in_control(adapted, NOTHING, only_reads)
    return adapted, aside


def _in_control(workload: Workload, before: Generatorish, after: Generatorish) -> Workload:
    """Return `workload` for a disk control, which reads `before` and `after` it puts disks back."""
    own_ending = phases(workload.final_generator, workload.epilogue)
    return replace(workload, final_generator=before, epilogue=after, own_ending=own_ending)


def _client_checkers(
    variant: OnSystem, limits: RecoveryLimits, *, is_built_in: bool
) -> list[Checker]:
    """Return the checkers of how the operations of any workload ended."""
    return [
        (LockAwareRecovery if is_built_in else Recovery)(limits.serve_ns),
        Stats((*variant.may_fail, *BESIDE_THE_LOAD), limits.serve_ns),
        WrongAnswers(),
        ClientDoubts(_MAY_BE_REFUSED if is_built_in else ()),
    ]


def _read_limits(
    workload: str,
    promise: str,
    clients: RunClients,
    timeouts: ClientTimeouts,
    limits: RecoveryLimits,
) -> ReadLimits:
    # A weaker model allows stale reads, so the system may not have said how long they last.
    has_old_snapshots = workload == "append" and promise != ON_SYSTEMS["append"][0].promise
    may_be_stale = promise in MAY_BE_STALE or has_old_snapshots
    return ReadLimits(
        timeouts=timeouts,
        recovery_ns=limits.serve_ns,
        settle_ns=max(clients.settle_ns, limits.serve_ns if has_old_snapshots else 0),
        may_be_stale=may_be_stale,
        # The other weak guarantees speak only of acknowledged writes.
        must_agree=not may_be_stale or workload == "bank",
    )


def _as_promise(
    workload: Workload,
    definition: Definition,
    clients: RunClients,
    threads: range,
    limits: ReadLimits,
) -> Workload:
    """Return `workload` with the load, the ending and the checkers of a `reprise.Promise`."""
    kinds = kinds_of_promise(definition)
    learns = any(kind.is_users for kind in kinds)
    load = PromiseLoad(definition, clients.signals, learns_refusals=learns, base=BASE_OF_PROMISES)
    is_eventual = any(rule.is_eventual for rule in definition.rules)
    if clients.signals and is_eventual:
        clients.signals.backlogs.append(load.backlog)
    wait_ns = wait_limit_ns(limits.recovery_ns, limits.settle_ns)
    rules = PromiseChecker(definition, wait_ns)
    checkers = (
        WithCircumstances(rules),
        *(checker for checker in workload.checkers if definition_in([checker]) is not definition),
        *([ReadBack(limits.recovery_ns)] if definition.reads else []),
        WorksAgain(kinds, limits.recovery_ns),
        AnswerCounts(definition.name, kinds),
    )
    linger_ns = 0 if definition.kind is jobs.AtLeastOnce else watch_ns(definition, limits)
    final = PromiseEnding(load, threads, limits, linger_ns, clients.signals)
    workload = replace(
        workload, generator=load.generator(), final_generator=final.generator(), checkers=checkers
    )
    # A method that is called `read` or `write` need not mean what it does in our workloads.
    hooks = {"local_state"} - definition.actions.keys()
    clients = replace(clients, methods=clients.methods & hooks)
    # Readers show early which nodes serve reads. A single node needs none.
    ready = [action for action in definition.reads if action.weight and load.can_draw(action)]
    reads = load.generator(ready) if ready and len(threads) > 1 else None
    variant = replace(ANY_METHODS, carry=load.carry)
    timeouts = limits.timeouts
    workload = _with_hooks(workload, variant, clients, timeouts, reads=reads, nodes=len(threads))
    if not clients.is_control:
        return workload
    # An application refuses to read what it has never heard of, so a failure is no reason to wait.
    impatient = replace(limits, recovery_ns=0)
    again = when_due(lambda: once_at_each_node([*load.final_reads()], threads, impatient))
    return _in_control(workload, final.first_reads(), again)


def _needing_replies(variant: OnSystem, promise: str, final: Generatorish) -> set[str]:
    """Return the operations that no correct client can complete by itself.

    It may have fetched events and elements of a queue ahead, and may cache what can be stale.
    """
    if variant.checker is None:
        return answering_operations(variant.reads, final)
    writes = {"acquire", "add", "cas", "enqueue", "transfer", "txn", "write"}
    return writes if promise in MAY_BE_STALE else {*writes, "read"}


def _own_checkers(
    workload: Workload, variant: OnSystem, promise: str
) -> tuple[list[Checker], Mapping[str, int]]:
    """Return the checkers of the workload's data, and the stimuli of a pass."""
    stimuli = variant.stimuli or workload.stimuli
    if variant.checker is None:
        own = [checker for checker in workload.checkers if not _needs_trace(checker)]
        return [checker for checker in own if type(checker) not in _REPLACED], stimuli
    checker = variant.checker(promise)
    if isinstance(checker, LinearizableObject):  # whatever the object is
        stimuli = {"operations_judged": 1}
    checker = with_further_rules(workload.name, promise, checker)
    return [WithCircumstances(checker)], stimuli


def _with_ending(
    workload: Workload,
    variant: OnSystem,
    clients: RunClients,
    threads: range,
    read_limits: ReadLimits,
) -> tuple[Workload, OnSystem, Generatorish]:
    """Return `workload` and its `variant` with `workloads.ending` and its checkers, and the reads
    that show whether any data is left.
    """
    known, limit_ns = Acknowledged(workload.name, variant.carry), read_limits.recovery_ns
    if clients.signals:
        clients.signals.memories.append(known)
    final = workload.final_generator
    if workload.name == "append":
        final = all_lists(known, FIRST_LIST if clients.is_joint else 0)
    elif variant.load is RetiringRegisters:
        final = all_registers(known)
    writes = (
        KeyWrites(known, limit_ns)
        if variant.writes_keys or workload.name == "watch"
        else LastWrite(known, limit_ns)
    )
    deletes = {"write", "delete"} <= _spare_methods(workload.name, clients)
    reads_keys = "read" in clients.methods and (deletes or workload.name == "watch")
    checkers = [*workload.checkers, *([WithCircumstances(LastValues())] if reads_keys else [])]
    if workload.name != "lock":  # it has nothing to read, and its final acquire is a write
        checkers += [ReadBack(limit_ns), StuckKeys()]
    variant = replace(variant, carry=writes)
    may_lag = read_limits.may_be_stale
    kinds = kinds_of_shipped(workload.name, workload.options, variant.methods, may_lag=may_lag)
    if deletes and workload.name == "register":
        kinds.append(OperationKind(SPARE_DELETE, is_tried_again=True))
    checkers += [WorksAgain(kinds, limit_ns), AnswerCounts(workload.name, kinds)]
    variant = _trying_again(variant, kinds, limit_ns)
    last_reads = ending(final, known, threads, read_limits, reads_keys=reads_keys)
    any_data = {"watch": watch.FROM_THE_START, "lock": None}.get(workload.name, final)
    only_reads = ending(any_data, known, threads, read_limits, reads_keys=reads_keys)
    if workload.name == "repeat":
        last_reads = phases(last_reads, repeats_and_reads(known, threads, read_limits))
        checkers.append(UnansweredRepeats(limit_ns))
    # In a joint run, its steps must not wait for the threads of the other workloads.
    own_threads = range(clients.first, max(threads.stop, clients.first + clients.threads))
    ended = replace(
        workload,
        final_generator=on_threads(own_threads, last_reads),
        epilogue=writes.epilogue(),
        checkers=tuple(checkers),
    )
    return ended, variant, on_threads(own_threads, only_reads) if any_data else NOTHING


def _trying_again(variant: OnSystem, kinds: Collection[OperationKind], limit_ns: int) -> OnSystem:
    """Return `variant` with an epilogue in which each of `kinds` has `limit_ns` to work again."""
    names = [kind.name for kind in kinds if kind.is_tried_again]
    if names and isinstance(variant.carry, KeyWrites):
        return replace(variant, carry=FurtherKinds(variant.carry, names, limit_ns))
    if "release" in names:
        last = LastOldToken(limit_ns=limit_ns + LAST_READS_NS, has_writes="write" in names)
        return replace(variant, epilogue=last)
    return variant


def _spare_methods(workload: str, clients: RunClients) -> frozenset[str]:
    """Return the methods for the spare operations of `workload`. In a joint run only one has any.

    Without revisions or states to compare, that is ``register``: beside another workload, further
    keys might show among its data.
    """
    if clients.methods.isdisjoint(("local_state", "newest_revision")):
        has_spares = workload == "register" and "delete" in clients.methods
    else:
        has_spares = not clients.first
    return clients.methods if has_spares else frozenset()


def _needs_trace(checker: Checker) -> bool:
    return getattr(checker, "needs_trace", False)


def node_checkers(limits: RecoveryLimits) -> list[Checker]:
    """Return the checkers of what the nodes of any system do."""
    return [
        CrashFacts(),
        WithCircumstances(UnexpectedExits()),
        WithCircumstances(LoggedErrors()),
        Assertions(),
        WithCircumstances(Rejoin(limits.rejoin_ns)),
    ]


def _with_hooks(
    workload: Workload,
    variant: OnSystem,
    clients: RunClients,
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
    if variant.checker is not None:
        load = with_large_values(load, workload.name, is_joint=clients.is_joint)
    if workload.name == "lock" and variant.checker and STOP_RENEWING in clients.methods:
        load = WithExpiringLeases(generator(load))
    methods = frozenset() if clients.first else clients.methods
    compares = "local_state" in methods and nodes > 1
    checkers: list[Checker] = [NodeAgreement(clients.nodes, workload.name)] if compares else []
    if "newest_revision" in methods:
        checkers.append(WithCircumstances(Revisions()))
    clients = replace(clients, readers=0 if reads is None else nodes)
    spares = _spare_methods(workload.name, clients)
    # The ending has a thread at each node, also where the load has fewer.
    clients = replace(
        clients, period=clients.period or max(clients.threads + clients.readers, nodes)
    )
    threads = range(clients.first, clients.first + clients.threads)
    beside = on_threads(range(threads.stop, threads.stop + nodes), readers(reads, clients.slower))
    epilogue = [variant.epilogue or workload.epilogue, *([{"f": COMPARE}] if compares else [])]
    return replace(
        workload,
        client=SystemClient(
            partial(carry_with_comparison, variant.carry), timeouts, clients=clients
        ),
        generator=on_threads(threads, with_spares(load, spares) if spares else load),
        readers=workload.readers if reads is None else beside,
        epilogue=on_threads([clients.first], epilogue),
        checkers=(*workload.checkers, *checkers),
    )
