"""Generators that assign operations to threads.

Each restricts the context that its inner generators see, and passes an update only to the generator
whose thread caused it. Names and semantics are Jepsen's.
"""

from collections.abc import Callable, Iterable
from typing import Any

import msgspec

from reprise.harness.generator.base import (
    NOTHING,
    PENDING,
    Answer,
    Generator,
    Generatorish,
    generator,
)
from reprise.harness.generator.combine import Candidate, any_of, earliest
from reprise.harness.generator.context import CLIENTS_MASK, NEMESIS_MASK, Context, mask_of
from reprise.harness.history.operation import Operation


class _OnMask(msgspec.Struct, frozen=True, gc=False):
    mask: int
    inner: Generator

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context.restricted(self.mask))
        if answer is None or answer is PENDING:
            return answer
        return answer[0], _OnMask(self.mask, answer[1])

    def update(self, context: Context, event: Operation) -> Generator:
        if not self.mask >> (context.thread_of(event.process) + 1) & 1:
            return self
        inner = self.inner.update(context.restricted(self.mask), event)
        return self if inner is self.inner else _OnMask(self.mask, inner)


class _OnPredicate(msgspec.Struct, frozen=True):
    """Becomes an `_OnMask` with the first context, which has the threads of the run."""

    accepts: Callable[[int], bool]
    inner: Generator

    def operation(self, context: Context) -> Answer:
        return self._on_mask(context).operation(context)

    def update(self, context: Context, event: Operation) -> Generator:
        return self._on_mask(context).update(context, event)

    def _on_mask(self, context: Context) -> Generator:
        accepted = [thread for thread in range(-1, context.concurrency) if self.accepts(thread)]
        return _OnMask(mask_of(accepted), self.inner)


class _Each(msgspec.Struct, frozen=True, gc=False):
    """A copy of `fresh` for each thread. `copies[thread]` is what remains of it."""

    fresh: Generator
    copies: tuple[Generator, ...] = ()

    def operation(self, context: Context) -> Answer:
        candidates: list[Candidate] = []
        pending = False
        for thread in context.free_threads():
            answer = self._copy(thread).operation(context.restricted(1 << (thread + 1)))
            if answer is PENDING:
                pending = True
            elif answer is not None:
                candidates.append((answer[0], answer[1], thread, 1))
        if candidates:
            item, left, thread, _ = earliest(candidates, context.random)
            return item, self._with(context, thread, left)
        # The copy of a busy thread may have an operation when the thread is free again.
        return PENDING if pending or context.free != context.all else None

    def update(self, context: Context, event: Operation) -> Generator:
        thread = context.thread_of(event.process)
        copy = self._copy(thread)
        updated = copy.update(context.restricted(1 << (thread + 1)), event)
        return self if updated is copy else self._with(context, thread, updated)

    def _copy(self, thread: int) -> Generator:
        return self.copies[thread] if self.copies else self.fresh

    def _with(self, context: Context, thread: int, copy: Generator) -> Generator:
        copies = list(self.copies) or [self.fresh] * len(context.processes)
        copies[thread] = copy
        return _Each(self.fresh, tuple(copies))


class _Reserve(msgspec.Struct, frozen=True, gc=False):
    """`generators[i]` has the threads of `masks[i]`; the last mask has all other threads."""

    masks: tuple[int, ...]
    generators: tuple[Generator, ...]

    def operation(self, context: Context) -> Answer:
        candidates: list[Candidate] = []
        pending = False
        for position, mask in enumerate(self.masks):
            restricted = context.restricted(mask)
            answer = self.generators[position].operation(restricted)
            if answer is PENDING:
                pending = True
            elif answer is not None:
                candidates.append((answer[0], answer[1], position, restricted.all.bit_count()))
        if not candidates:
            return PENDING if pending else None
        item, left, position, _ = earliest(candidates, context.random)
        return item, self._with(position, left)

    def update(self, context: Context, event: Operation) -> Generator:
        bit = context.thread_of(event.process) + 1
        for position, mask in enumerate(self.masks):
            if mask >> bit & 1:
                child = self.generators[position]
                updated = child.update(context.restricted(mask), event)
                return self if updated is child else self._with(position, updated)
        raise AssertionError("the masks cover every thread")

    def _with(self, position: int, child: Generator) -> Generator:
        generators = self.generators
        return _Reserve(self.masks, (*generators[:position], child, *generators[position + 1 :]))


def on_threads(threads: Iterable[int] | Callable[[int], bool], inner: Generatorish) -> Generator:
    """Run `inner` on some threads only: given as numbers (the nemesis is -1), or by a function that
    accepts them.
    """
    if callable(threads):
        return _OnPredicate(threads, generator(inner))
    return _on_mask(mask_of(sorted(threads)), inner)


def clients(client_generator: Generatorish, nemesis_generator: Generatorish = None) -> Generator:
    """Run the first generator on client threads and the second on the nemesis."""
    return any_of(
        _on_mask(CLIENTS_MASK, client_generator), _on_mask(NEMESIS_MASK, nemesis_generator)
    )


def nemesis(nemesis_generator: Generatorish, client_generator: Generatorish = None) -> Generator:
    """Run the first generator on the nemesis and the second on client threads."""
    return clients(client_generator, nemesis_generator)


def each_thread(inner: Generatorish) -> Generator:
    """Run a separate copy of `inner` on every thread; a copy sees only its own thread."""
    return _Each(generator(inner))


def reserve(*counts_and_generators: Generatorish) -> Generator:
    """Assign threads to generators: with ``reserve(5, writes, 10, swaps, reads)`` 0-4 write, 5-14
    swap, all others read.

    Each generator sees only its own threads, so operations of one kind that hang cannot occupy all
    threads. Without a last generator the other threads do nothing.
    """
    *pairs, default = (
        counts_and_generators
        if len(counts_and_generators) % 2
        else (*counts_and_generators, NOTHING)
    )
    masks, first = [], 0
    counts: list[Any] = pairs[::2]
    for count in counts:
        masks.append(mask_of(list(range(first, first + count))))
        first += count
    masks.append(~mask_of(list(range(first))))
    return _Reserve(tuple(masks), tuple([generator(child) for child in (*pairs[1::2], default)]))


def _on_mask(mask: int, inner: Generatorish) -> Generator:
    converted = generator(inner)
    return converted if converted is NOTHING else _OnMask(mask, converted)
