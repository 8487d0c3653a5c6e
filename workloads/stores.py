"""The load of a system with several stores, such as PostgreSQL and Redis in one compose file.

Each store has a whole workload, which sees only its own nodes and threads, as if it ran alone.
The stores share the rate and the faults.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, NamedTuple, cast

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.world import World
from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.composition import compose_checkers
from reprise.harness.checkers.run.of_store import OfStore, fact_of
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.generator import PENDING, Answer, Context, Generator, any_of, generator
from reprise.harness.generator.context import NEMESIS_MASK
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.stores import StoreThreads
from reprise.harness.runner.client import Client
from reprise.harness.runner.test import Workload
from reprise.workloads.joint import SharedLoad


class StoreLoad(NamedTuple):
    """The workload of one store, whose clients go to `nodes`."""

    store: StoreThreads
    nodes: Sequence[str]
    workload: Workload


def side_by_side(loads: Sequence[StoreLoad], burst: int, of_the_run: Collection[str]) -> Workload:
    """Return the workload that runs all `loads`. The checkers named in `of_the_run` judge all
    stores at once.
    """

    def of_each(field: str) -> tuple[Generator, ...]:
        return tuple(
            _AtStore(load.store, generator(getattr(load.workload, field))) for load in loads
        )

    first = loads[0].workload
    checkers: list[Checker] = [
        OfStore(checker, load.store, load.workload.options)
        for load in loads
        for checker in compose_checkers(load.workload.checkers)
        if checker.name not in of_the_run
    ]
    checkers += [checker for checker in first.checkers if checker.name in of_the_run]
    return replace(
        first,
        client=_StoreClient(loads),
        generator=SharedLoad(
            of_each("generator"), tuple(load.store.threads for load in loads), burst
        ),
        readers=any_of(*of_each("readers")),
        final_generator=any_of(*of_each("final_generator")),
        epilogue=any_of(*of_each("epilogue")),
        own_ending=any_of(*of_each("own_ending")),
        checkers=(*checkers, Stats(only_counts=True)),
        stimuli={
            fact_of(load.store.name, fact): least
            for load in loads
            for fact, least in load.workload.stimuli.items()
        },
    )


class _AtStore(msgspec.Struct, frozen=True):
    """Runs `inner` on the threads of `store`, which it sees numbered from zero."""

    store: StoreThreads
    inner: Generator

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(self._inside(context))
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        return replace(item, process=self.store.outside(item.process)), _AtStore(self.store, left)

    def update(self, context: Context, event: Operation) -> Generator:
        if not self.store.has(event.process):
            return self
        event = replace(event, process=self.store.inside(event.process))
        inner = self.inner.update(self._inside(context), event)
        return self if inner is self.inner else _AtStore(self.store, inner)

    def _inside(self, context: Context) -> Context:
        threads = self.store.threads
        own_clients = ((1 << len(threads)) - 1) << 1

        def shifted(mask: int) -> int:
            return (mask >> threads.start & own_clients) | (mask & NEMESIS_MASK)

        processes = map(self.store.inside, context.processes[threads.start : threads.stop])
        return replace(
            context,
            free=shifted(context.free),
            all=shifted(context.all),
            processes=(*processes, NEMESIS),
            turn=(context.turn - threads.start) % (len(threads) + 1),
        )


class _WorldOfStore:
    """A world in which clients go only to `client_nodes`."""

    def __init__(self, world: World, client_nodes: Sequence[str]) -> None:
        self._world, self.client_nodes = world, client_nodes

    def __getattr__(self, name: str) -> Any:
        return getattr(self._world, name)


class _StoreClient:
    """Opens the client of the store that a process belongs to. See `Client`."""

    def __init__(self, loads: Sequence[StoreLoad], opened: Client | None = None) -> None:
        self._loads, self._opened = loads, opened

    async def open(self, world: World, node: str, process: int) -> _StoreClient:
        [own] = [load for load in self._loads if load.store.has(process)]
        seen = cast("World", _WorldOfStore(world, own.nodes))
        opened = await own.workload.client.open(seen, node, own.store.inside(process))
        return _StoreClient([own], opened)

    async def invoke(self, operation: Operation) -> Operation:
        assert self._opened is not None, "open it first"
        process = self._loads[0].store.inside(operation.process)
        completed = await self._opened.invoke(replace(operation, process=process))
        return replace(completed, process=operation.process)

    def close(self) -> None:
        if self._opened is not None:
            self._opened.close()
