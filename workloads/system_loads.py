"""Generators that adapt the built-in workloads to systems which are seen only through their
clients.

`readers` gives each node a client that only reads. `with_spares` adds overwrites and deletes of
*spare* keys, which belong to no workload, so that replicas can differ in those too.

Three loads differ from those on Reprise's own reference cluster: the set's, which must stay cheap
in long runs; the counter's, whose distinct amounts show an increment that counts twice; and that of
registers with stale reads.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

import msgspec

from reprise.harness.generator import (
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    Generatorish,
    RandomSource,
    Sleep,
    cycle,
    each_thread,
    generator,
)
from reprise.harness.generator.base import Wrapper
from reprise.harness.history.operation import REVISION, SPARE_DELETE, SPARE_WRITE, Operation
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed

_LIFE_OF_A_KEY = (SPARE_WRITE, SPARE_WRITE, SPARE_DELETE, SPARE_WRITE, SPARE_DELETE)
_SPARES_AMONG = 18
"""Each step of the spare operations comes once among so many operations."""
_LAG = 2
"""So whenever a node leaves, it has keys that are deleted while it is away."""

_PAUSE_MIN_NS, _PAUSE_MAX_NS = SECOND_NS // 10, SECOND_NS
_PAUSE_IN_READS = 10
_SMALL_SET = 200
_AMOUNTS = 10_007
_SCATTER = 6_185
_WRITES_OF_A_KEY, _KEYS_AT_THAT_PACE, _LATER_WRITES_OF_A_KEY = 4, 500, 40
_SEEN_KEPT = 20


class _Reader(msgspec.Struct, frozen=True):
    """Reads and pauses in turn. The pause grows with the time of a read, so large reads
    are rare.
    """

    reads: Generator
    least_ns: int
    pause_ns: int
    read_ns: int = -1
    """When the last read began; -1 after the pause."""

    def operation(self, context: Context) -> Answer:
        process = context.some_free_process()
        if process is not None and self.read_ns >= 0:
            pause = Sleep(context.time_ns, process, self.pause_ns)
            return pause, _Reader(self.reads, self.least_ns, self.pause_ns)
        answer = self.reads.operation(context)
        if answer is None or answer is PENDING:
            return answer
        return answer[0], _Reader(answer[1], self.least_ns, self.pause_ns, context.time_ns)

    def update(self, context: Context, event: Operation) -> Generator:
        if event.type != "ok":
            return self
        pause_ns = _PAUSE_IN_READS * (event.time_ns - self.read_ns)
        pause_ns = min(max(pause_ns, self.least_ns), _PAUSE_MAX_NS)
        return _Reader(self.reads, self.least_ns, pause_ns, self.read_ns)


def readers(reads: Generatorish, slower: int = 1) -> Generator:
    """Return a generator in which every thread repeats `reads`, up to ten times in `slower`
    seconds.
    """
    return each_thread(_Reader(cycle(reads), slower * _PAUSE_MIN_NS, slower * _PAUSE_MIN_NS))


class _WithSpares(Wrapper, frozen=True):
    """`number` counts the spare operations. Each round of `steps` has a key of its own, so that a
    node which misses a delete keeps the key. The last delete is that of the key `_LAG` rounds back.
    """

    inner: Generator
    steps: tuple[str, ...]
    number: int = 0

    def operation(self, context: Context) -> Answer:
        process = context.some_free_process()
        if process is not None and context.random.below(_SPARES_AMONG) < len(self.steps):
            key, step = divmod(self.number, len(self.steps))
            f = self.steps[step]
            key = max(0, key - _LAG) if step == len(_LIFE_OF_A_KEY) - 1 else key
            value = {SPARE_WRITE: [f"spare{key}", self.number], SPARE_DELETE: [f"spare{key}"]}
            spare = Operation(time_ns=context.time_ns, process=process, f=f, value=value.get(f))
            return spare, _WithSpares(self.inner, self.steps, self.number + 1)
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        return answer[0], _WithSpares(answer[1], self.steps, self.number)


def with_spares(load: Generatorish, methods: Collection[str]) -> Generator:
    """Return `load` with overwrites and deletes of spare keys and reads of the revision, as far as
    a client with `methods` has them.
    """
    steps = _LIFE_OF_A_KEY if {"write", "delete"} <= {*methods} else ()
    reads = (REVISION,) if "newest_revision" in methods else ()
    return _WithSpares(generator(load), (*steps, *reads))


def set_load(options: Mapping[str, Any]) -> Generator:
    """Return additions and reads. Reads become rarer as the set grows, or they would take all the
    time.
    """

    def make(random: RandomSource, number: int) -> NextOperation:
        if random.below(100 * max(number, _SMALL_SET)) < options["read_percent"] * _SMALL_SET:
            return NextOperation("read")
        return NextOperation("add", number, 1)

    return Mix(make, NumbersUsed(), 0)


def counter_load(options: Mapping[str, Any]) -> Generator:
    """Return reads and increments. Of 10,007 amounts in a row no two are equal, and none is the sum
    of others; 140,000 of them fit into 32 bits.
    """

    def make(random: RandomSource, number: int) -> NextOperation:
        if random.below(100) < options["read_percent"]:
            return NextOperation("read")
        return NextOperation("add", _AMOUNTS + pow(_SCATTER, number, _AMOUNTS), 1)

    return Mix(make, NumbersUsed())


class RetiringRegisters(msgspec.Struct, frozen=True):
    """The load of registers whose reads may be stale. Only a final read proves a write lost, and
    only if none came after it, so each key is left alone after a few writes.

    `seen` has the newest [key, value] that were written, for compare-and-sets.
    """

    options: Mapping[str, Any]
    number: int = 1
    seen: tuple[tuple[str, int], ...] = ()

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        process = context.some_free_process()
        if process is None:
            return PENDING
        key = f"r{_oldest_key(self.number) + context.random.below(self.options['keys'])}"
        percent = context.random.below(100) - self.options["read_percent"]
        value: Any
        f, value = ("read", None) if percent < 0 else ("write", self.number)
        if 0 <= percent < self.options["cas_percent"] and (old := dict(self.seen).get(key)):
            f, value = "cas", [old, self.number]
        operation = Operation(time_ns=context.time_ns, process=process, f=f, value=[key, value])
        return operation, msgspec.structs.replace(self, number=self.number + (f != "read"))

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        if event.type != "ok" or event.f not in ("write", "cas"):
            return self
        key, value = event.value
        written = (key, value[1] if event.f == "cas" else value)
        return msgspec.structs.replace(self, seen=(*self.seen[-_SEEN_KEPT:], written))


def _oldest_key(number: int) -> int:
    """Return the oldest key in use after `number` writes. Later ones last longer, or the final
    reads would take longer than the load.
    """
    later = max(0, number - _WRITES_OF_A_KEY * _KEYS_AT_THAT_PACE)
    return (number - later) // _WRITES_OF_A_KEY + later // _LATER_WRITES_OF_A_KEY
