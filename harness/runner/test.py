"""`Test`: everything that a run needs, complete and immutable. `Workload`: what ``workloads/*.py``
contribute to it.

A workload module has a function ``workload(options: Mapping[str, Any]) -> Workload``. `arrange`
combines load, faults, healing and final generator in the order that all tests share.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from reprise.cluster.worlds.run_signals import RunSignals
from reprise.harness.checkers.checker import Checker
from reprise.harness.generator import (
    NOTHING,
    SECOND_NS,
    Generator,
    Generatorish,
    after,
    any_of,
    at,
    beside,
    clients,
    in_order,
    nemesis,
    on_trigger,
    phases,
    sleep,
    stagger,
    time_limit,
)
from reprise.harness.runner.client import NO_CLIENT, Client, Nemesis
from reprise.harness.runner.signalled import ThinInWaits, UntilFailed
from reprise.harness.scenario import THERE, After, At, ExactFault, InOrder, OnEvent
from reprise.harness.triggers import Trigger, trigger_event

AFTER_FAULTS_NS = SECOND_NS // 2
"""Load after the last fault, if the load lasts as long as the faults."""

OVERTIME_NS = 300 * SECOND_NS
"""How long after the time limit a run counts as stuck."""


class Workload(msgspec.Struct, frozen=True, kw_only=True):
    """The operations of the clients, and the checkers of their results.

    `client` is the prototype whose `open` creates the real clients; a workload without one runs on
    systems whose client has its operations as methods. `generator` is the load without
    rate and time limit, which `arrange` adds; `final_generator` runs at the end, when all faults
    are healed, and `epilogue` after it. `stimuli` are facts with the smallest value at which a pass
    counts (see `harness.verdict`). `options` are the workload's options including defaults, for the
    checkers. `readers` run beside the load, at a pace and on threads of their own. The load
    begins `burst` operations at once. With `outlasts_healing` the healing does not wait for its
    operations, which may be waiting for the healing.

    In a disk control the final generator and the epilogue only read. `own_ending` then has what the
    two are in any other run.
    """

    name: str
    client: Client = NO_CLIENT
    generator: Generatorish
    readers: Generatorish = NOTHING
    final_generator: Generatorish = NOTHING
    epilogue: Generatorish = NOTHING
    own_ending: Generatorish = NOTHING
    checkers: tuple[Checker, ...] = ()
    stimuli: Mapping[str, int] = {}
    options: Mapping[str, Any] = {}
    burst: int = 1
    outlasts_healing: bool = False


class Test(msgspec.Struct, frozen=True, kw_only=True):
    """One complete test.

    Client thread i talks to ``nodes[i % len(nodes)]``, or so to `client_nodes` if there are any.
    The load ends at `time_limit_ns`; `overtime_ns` later the run counts as stuck. The generator is
    updated when one of `triggers` fires.
    """

    __test__ = False  # pytest would collect the class because of its name

    name: str
    workload: str
    nodes: tuple[str, ...]
    concurrency: int
    client: Client
    nemesis: Nemesis
    generator: Generator
    checkers: tuple[Checker, ...] = ()
    options: Mapping[str, Any] = {}
    stimuli: Mapping[str, int] = {}
    time_limit_ns: int
    overtime_ns: int = OVERTIME_NS
    triggers: tuple[Trigger, ...] = ()
    client_nodes: tuple[str, ...] = ()


def arrange(
    workload: Workload,
    *,
    rate_hz: float,
    time_limit_ns: int,
    faults: Generatorish = None,
    exact: Generatorish = None,
    outlasts: bool = False,
    opening: Generatorish = None,
    closing: Generatorish = None,
    healing: Generatorish = None,
    ending: Generatorish = None,
    signals: RunSignals | None = None,
    waiting_hz: float = 0.0,
) -> Generator:
    """Return the generator of a whole test: load and faults until the limit, `healing`, the final
    generator, `ending`, the epilogue.

    `rate_hz` is operations per second of all clients together. `faults`, `healing` and `ending` are
    operations of the nemesis; `exact` (see `exact_faults`) sees every event of the run. Each part
    begins when all operations of the previous one have completed.

    With `outlasts` the load ends `AFTER_FAULTS_NS` after the last fault is done, and the
    limit is for their beginning; `opening` comes before it and `closing` after it. `signals` end
    the faults of a run that has failed, and hold the load to `waiting_hz` in a wait.
    """

    def until_failed(inner: Generator) -> Generator:
        return UntilFailed(signals, inner) if signals else inner

    hurry_ns = (lambda: signals.gap_ns) if signals else None
    paced = stagger(
        round(SECOND_NS / rate_hz), workload.generator, burst=workload.burst, hurry_ns=hurry_ns
    )
    load = clients(any_of(paced, workload.readers))
    if signals and waiting_hz:
        load = ThinInWaits(signals, round(SECOND_NS / waiting_hz), load)
    limited = until_failed(time_limit(time_limit_ns, any_of(load, nemesis(faults), exact)))
    if outlasts:
        all_faults = [time_limit(time_limit_ns, any_of(nemesis(faults), exact)), nemesis(closing)]
        # Each waits for the one before.
        rest = [nemesis(sleep(AFTER_FAULTS_NS)), nemesis(sleep(0))]
        # Only the head of a list sees events, and an exact fault may be waiting for one.
        first = [] if opening is None else [nemesis(opening)]
        limited = beside([*first, *map(until_failed, all_faults), *rest], load)
    until_healed = [limited, nemesis(healing)]
    return phases(
        *([until_healed] if workload.outlasts_healing else until_healed),
        clients(workload.final_generator),
        nemesis(ending),
        workload.epilogue,
    )


def exact_faults(entries: Sequence[ExactFault]) -> Generator:
    """Return a generator for the faults of a scenario, each at its moment; simultaneous ones keep
    the order of the file, and those with a time the order of their times, also if they are late.

    An operation has the entry's value, with the targets under ``"targets"``.
    """
    by_moment: dict[At | After | OnEvent | InOrder, list[ExactFault]] = {}
    for entry in entries:
        by_moment.setdefault(entry.when, []).append(entry)
    triggers = triggers_of(entries)
    moments = {when: _at_moment(when, triggers, faults) for when, faults in by_moment.items()}
    times = sorted([when for when in moments if isinstance(when, At)], key=lambda at: at.time_s)
    timed = [moments.pop(when) for when in times]
    return any_of(timed, *moments.values())


def triggers_of(entries: Sequence[ExactFault]) -> tuple[OnEvent, ...]:
    """Return the triggers that `entries` wait for, each once; `Test.triggers` must contain them."""
    return tuple(
        dict.fromkeys([entry.when for entry in entries if isinstance(entry.when, OnEvent)])
    )


def _at_moment(
    when: At | After | OnEvent | InOrder, triggers: Sequence[OnEvent], entries: Sequence[ExactFault]
) -> Generator:
    if isinstance(when, OnEvent):
        return on_trigger(
            trigger_event(triggers.index(when)),
            lambda node: _operations(entries, node),
            delay_ns=round(when.delay_s * SECOND_NS),
        )
    operations = _operations(entries, "")
    if isinstance(when, At):
        return at(round(when.time_s * SECOND_NS), operations)
    delay_ns = round(when.delay_s * SECOND_NS)
    if isinstance(when, InOrder):
        counts = (when.invoked, when.completed, when.begun, when.done)
        return in_order(counts, operations, delay_ns=delay_ns)
    return after(when.f, when.type, when.nth, operations, delay_ns=delay_ns)


def _operations(entries: Sequence[ExactFault], there: str) -> Generator:
    """Return the operations of simultaneous faults; `there` is the node at which the awaited event
    happened.
    """
    return nemesis(
        [
            {
                "f": entry.f,
                "value": {
                    "targets": [there if target == THERE else target for target in entry.targets],
                    **entry.value,
                },
            }
            for entry in entries
        ]
    )
