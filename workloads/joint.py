"""Combine several workloads into one, named like ``append+register+set``, for a *joint* run of a
system.

Every fault then meets all their checkers. They share the rate and nothing else. Each has threads
and connections of its own, so one whose calls hang does not starve the others, and one that leaves
a transaction open does not swallow their writes. Their keys differ in names and in numbers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.run_signals import RunSignals
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.run.joint import ForEachWorkload, OfWorkloads
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.checkers.traits import traits_of
from reprise.harness.generator import (
    NOTHING,
    PENDING,
    Answer,
    Context,
    Generator,
    Generatorish,
    any_of,
    generator,
    phases,
)
from reprise.harness.generator.context import mask_of
from reprise.harness.history.joint import plain_name, qualified, workload_of
from reprise.harness.history.operation import BESIDE_THE_LOAD, NEMESIS, Operation
from reprise.harness.runner.client import Client
from reprise.harness.runner.test import Workload

FIRST_LIST, FIRST_ELEMENT = 100_000, 1_000_000
"""Keys of lists and elements of the set begin here. Some clients use an element as a key, or the
number in the name of a register.
"""
_OF_LINEARIZABILITY: Final = ("keys_judged", "operations_judged", "judged_by", "search_steps")
"""Facts that registers, the queue and the counter share. The first of these keeps their names."""


class JointPart(msgspec.Struct, frozen=True, kw_only=True):
    """One workload of a joint run. Its load has `threads`; its readers follow them. Its operations
    in `may_fail` need never succeed.
    """

    workload: Workload
    threads: range
    may_fail: tuple[str, ...]


def threads_each(concurrency: int, nodes: int) -> int:
    """Return how many threads each workload gets: its clients and a reader for each node, rounded
    up, so that its first thread is at the first node.
    """
    return -(-concurrency // nodes) * nodes + nodes


def joined(
    parts: Sequence[JointPart], threads: int, burst: int, signals: RunSignals | None
) -> Workload:
    """Return the workload that runs `parts` at once, each on so many `threads`. The load stays with
    one part for `burst` operations, and prefers those for whose operations the `signals` wait.
    """
    names = [part.workload.name for part in parts]

    def of_each(field: str) -> list[Generator]:
        loads = [getattr(part.workload, field) for part in parts]
        return [_qualified(name, load) for name, load in zip(names, loads, strict=True)]

    def awaited() -> list[int]:
        kinds = signals.awaited_kinds if signals else ()
        # The first part has the operations beside the load.
        wanted = {names[0] if f in BESIDE_THE_LOAD else workload_of(f) for f in kinds}
        return [position for position, name in enumerate(names) if name in wanted]

    checkers, stimuli = _checkers(parts)
    return Workload(
        name="+".join(names),
        client=_JointClient([part.workload.client for part in parts], threads),
        generator=SharedLoad(
            tuple(of_each("generator")), tuple(part.threads for part in parts), burst, awaited
        ),
        readers=any_of(*of_each("readers")),
        final_generator=any_of(*of_each("final_generator")),
        epilogue=phases(*reversed(of_each("epilogue"))),  # the first part compares the nodes
        own_ending=phases(*reversed(of_each("own_ending"))),
        checkers=checkers,
        stimuli=stimuli,
    )


def _checkers(parts: Sequence[JointPart]) -> tuple[tuple[Checker, ...], dict[str, int]]:
    """Return the checkers and the stimuli of all `parts`."""
    names = tuple(part.workload.name for part in parts)
    by_name: dict[str, dict[str, Checker]] = {}
    for part in parts:
        for checker in part.workload.checkers:
            by_name.setdefault(checker.name, {})[part.workload.name] = checker
    may_fail = [qualified(part.workload.name, f) for part in parts for f in part.may_fail]
    alike: list[str] = [name for name in ("register", "queue", "counter") if name in names]
    renamed = {name: {fact: f"{name}_{fact}" for fact in _OF_LINEARIZABILITY} for name in alike[1:]}
    checkers: list[Checker] = []
    for own in by_name.values():
        first = next(iter(own.values()))
        scope = traits_of(first).scope
        if isinstance(first, Stats):
            checkers.append(Stats((*may_fail, *BESIDE_THE_LOAD), first.limit_ns))
        elif scope == "each workload":
            checkers.append(ForEachWorkload(first, names))
        else:
            checkers.append(first if scope == "the run" else OfWorkloads(own, renamed))
    stimuli = {
        renamed.get(part.workload.name, {}).get(fact, fact): least
        for part in parts
        for fact, least in part.workload.stimuli.items()
    }
    # Findings about data come first, as in the run of one workload.
    checkers.sort(key=lambda checker: not isinstance(checker, OfWorkloads))
    return tuple(checkers), stimuli


def _qualified(workload: str, inner: Generatorish) -> Generator:
    return NOTHING if inner is NOTHING else _Qualified(workload, generator(inner))


class _Qualified(msgspec.Struct, frozen=True):
    """Gives the operations of `inner` the name of their workload, and numbers of their own."""

    workload: str
    inner: Generator

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        if type(item) is Operation and item.f not in BESIDE_THE_LOAD:
            item = replace(item, f=qualified(self.workload, item.f), value=self._moved(item))
        return item, _Qualified(self.workload, left)

    def update(self, context: Context, event: Operation) -> Generator:
        if event.f.startswith(qualified(self.workload, "")):
            event = replace(event, f=plain_name(event.f))
        elif event.f not in BESIDE_THE_LOAD:
            return self
        inner = self.inner.update(context, event)
        return self if inner is self.inner else _Qualified(self.workload, inner)

    def _moved(self, operation: Operation) -> Any:
        if (self.workload, operation.f) == ("append", "txn"):
            return [[f, key + FIRST_LIST, value] for f, key, value in operation.value]
        if (self.workload, operation.f) == ("set", "add"):
            return operation.value + FIRST_ELEMENT
        return operation.value


class SharedLoad(msgspec.Struct, frozen=True):
    """Takes `burst` operations from one of `loads`, then draws another. One whose `threads` are all
    busy is passed over. `left` operations are still to come from the load at `position`.

    The draw is only among the positions that are `awaited`, if there are any: the run stands still
    until these loads have come to a rare operation.
    """

    loads: tuple[Generator, ...]
    threads: tuple[range, ...]
    burst: int
    awaited: Callable[[], Sequence[int]] = tuple
    position: int = 0
    left: int = 0

    def operation(self, context: Context) -> Answer:
        count = len(self.loads)
        first = self.position
        if not self.left:
            among = self.awaited() or range(count)
            first = among[context.random.below(len(among))]
        for position in [*range(first, count), *range(first)]:
            own = self.threads[position]
            if not context.free & mask_of([*own]):
                continue
            # The run's turn mostly lies outside these threads, and would favour the first.
            turn = 1 + own[context.random.below(len(own))]
            answer = self.loads[position].operation(replace(context, turn=turn))
            if answer is not None and answer is not PENDING:
                loads = (*self.loads[:position], answer[1], *self.loads[position + 1 :])
                left = (self.left or self.burst) - 1
                return answer[0], replace(self, loads=loads, position=position, left=left)
        return PENDING

    def update(self, context: Context, event: Operation) -> Generator:
        if event.process == NEMESIS:
            return self
        loads = tuple([load.update(context, event) for load in self.loads])
        return replace(self, loads=loads)


class _JointClient:
    """Opens the client of the workload that a process belongs to. See `Client`."""

    def __init__(self, clients: Sequence[Client], threads: int) -> None:
        self._clients, self._threads = clients, threads

    async def open(self, world: World, node: str, process: int) -> _JointClient:
        own = self._clients[process // self._threads % len(self._clients)]
        return _JointClient([await own.open(world, node, process)], self._threads)

    async def invoke(self, operation: Operation) -> Operation:
        [own] = self._clients
        completed = await own.invoke(replace(operation, f=plain_name(operation.f)))
        return replace(completed, f=operation.f)

    def close(self) -> None:
        for client in self._clients:
            client.close()
