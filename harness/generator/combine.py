"""Combine generators: in sequence, as a choice of several, or with a limit on the number of items.

Nothing here depends on the clock (`pace`) or on single threads (`threads`). Where several
generators have an operation, the earliest wins; a weighted draw breaks ties, because a fixed order
would starve the later ones. Names and semantics are Jepsen's.
"""

from collections.abc import Sequence

import msgspec

from reprise.harness.generator.base import (
    NOTHING,
    PENDING,
    Answer,
    Deaf,
    Generator,
    Generatorish,
    Item,
    Wrapper,
    generator,
)
from reprise.harness.generator.context import Context, RandomSource
from reprise.harness.history.operation import Operation

FOREVER = -1

Candidate = tuple[Item, Generator, int, int]
"""The answer of one of several generators: item, remaining generator, position of the generator,
weight.
"""


def earliest(candidates: Sequence[Candidate], random: RandomSource) -> Candidate:
    """Return the candidate with the smallest time; there must be at least one.

    Ties are drawn in proportion to the weights.
    """
    if len(candidates) == 1:
        return candidates[0]
    time_ns = min([candidate[0].time_ns for candidate in candidates])
    ties = [candidate for candidate in candidates if candidate[0].time_ns == time_ns]
    if len(ties) == 1:
        return ties[0]
    draw = random.below(sum([candidate[3] for candidate in ties]))
    for candidate in ties:
        draw -= candidate[3]
        if draw < 0:
            return candidate
    raise AssertionError("a draw is below the sum of the weights")


class _AnyOf(msgspec.Struct, frozen=True, gc=False):
    """With `led`, all end with the first."""

    generators: tuple[Generator, ...]
    led: bool = False

    def operation(self, context: Context) -> Answer:
        candidates: list[Candidate] = []
        pending = False
        for position, child in enumerate(self.generators):
            answer = child.operation(context)
            if answer is PENDING:
                pending = True
            elif answer is not None:
                candidates.append((answer[0], answer[1], position, 1))
            elif self.led and position == 0:
                return None
        if not candidates:
            return PENDING if pending else None
        item, left, position, _ = earliest(candidates, context.random)
        return item, _AnyOf(_replaced(self.generators, position, left), self.led)

    def update(self, context: Context, event: Operation) -> Generator:
        generators = self.generators
        updated = tuple([child.update(context, event) for child in generators])
        for before, after in zip(generators, updated, strict=True):
            if before is not after:
                return _AnyOf(updated, self.led)
        return self


class _Mix(Deaf, frozen=True, gc=False):
    """`position` is the position of the next generator, None before the first draw."""

    generators: tuple[Generator, ...]
    position: int | None = None

    def operation(self, context: Context) -> Answer:
        generators, random = self.generators, context.random
        position = random.below(len(generators)) if self.position is None else self.position
        pending = False
        tried = 0
        while tried < len(generators):
            answer = generators[position].operation(context)
            if answer is None:
                generators = generators[:position] + generators[position + 1 :]
                if generators:
                    position = (
                        position % len(generators) if pending else random.below(len(generators))
                    )
            elif answer is PENDING:
                # Another generator may have an operation whose completion ends the wait.
                pending = True
                tried += 1
                position = (position + 1) % len(generators)
            else:
                item, left = answer
                following = _replaced(generators, position, left)
                return item, _Mix(following, random.below(len(following)))
        return PENDING if pending else None


class _Limit(Wrapper, frozen=True, gc=False):
    remaining: int
    inner: Generator

    def operation(self, context: Context) -> Answer:
        if self.remaining <= 0:
            return None
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        return answer[0], _Limit(self.remaining - 1, answer[1])


class _Repeat(Wrapper, frozen=True, gc=False):
    remaining: int
    inner: Generator

    def operation(self, context: Context) -> Answer:
        if self.remaining == 0:
            return None
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        if self.remaining == FOREVER:
            return answer[0], self
        return answer[0], _Repeat(self.remaining - 1, self.inner)


class _Cycle(Wrapper, frozen=True, gc=False):
    """`remaining` counts the rounds left, including the current one."""

    remaining: int
    fresh: Generator
    inner: Generator

    def operation(self, context: Context) -> Answer:
        remaining, inner = self.remaining, self.inner
        while remaining != 0:
            answer = inner.operation(context)
            if answer is PENDING:
                return PENDING
            if answer is not None:
                return answer[0], _Cycle(remaining, self.fresh, answer[1])
            if inner is self.fresh:
                # Every further round would be empty, too, and the loop endless.
                return None
            remaining = max(FOREVER, remaining - 1)
            inner = self.fresh
        return None


class _Synchronize(Wrapper, frozen=True, gc=False):
    inner: Generator

    def operation(self, context: Context) -> Answer:
        return self.inner.operation(context) if context.free == context.all else PENDING


class _FlipFlop(Deaf, frozen=True, gc=False):
    generators: tuple[Generator, Generator]
    position: int = 0

    def operation(self, context: Context) -> Answer:
        answer = self.generators[self.position].operation(context)
        if answer is None or answer is PENDING:
            return answer
        first, second = self.generators
        left = (answer[1], second) if self.position == 0 else (first, answer[1])
        return answer[0], _FlipFlop(left, 1 - self.position)


class _UntilOk(msgspec.Struct, frozen=True, gc=False):
    """`active` holds the processes that carry out an operation of `inner`."""

    inner: Generator
    active: frozenset[int] = frozenset()

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        active = self.active | {item.process} if type(item) is Operation else self.active
        return item, _UntilOk(left, active)

    def update(self, context: Context, event: Operation) -> Generator:
        inner = self.inner.update(context, event)
        active = self.active
        if event.type != "invoke" and event.process in active:
            if event.type == "ok":
                return NOTHING
            active = active - {event.process}
        elif inner is self.inner:
            return self
        return _UntilOk(inner, active)


def concat(*generators: Generatorish) -> Generator:
    """Run the generators one after the other.

    The next one begins while operations of the previous one may still be running.
    """
    return generator(generators)


def then(first: Generatorish, second: Generatorish) -> Generator:
    """Run `first`, then, once all threads are free, `second`."""
    return generator((first, synchronize(second)))


def synchronize(inner: Generatorish) -> Generator:
    """Delay `inner` until every thread of the context is free."""
    return _Synchronize(generator(inner))


def phases(*generators: Generatorish) -> Generator:
    """Run the generators one after the other; each begins when all threads are free."""
    return generator([synchronize(child) for child in generators])


def any_of(*generators: Generatorish) -> Generator:
    """Take the earliest operation of all generators each time; each generator sees every update."""
    live = [child for child in map(generator, generators) if child is not NOTHING]
    if len(live) < 2:
        return live[0] if live else NOTHING
    return _AnyOf(tuple(live))


def beside(leading: Generatorish, *others: Generatorish) -> Generator:
    """Take each item from the generator that has one first, until `leading` is exhausted."""
    return _AnyOf(tuple([generator(source) for source in (leading, *others)]), led=True)


def mix(*generators: Generatorish) -> Generator:
    """Take an operation of a generator chosen uniformly each time; an exhausted one is removed.

    Updates are ignored, and pending generators skipped. Pass a generator twice to double its share.
    """
    return _Mix(tuple([generator(child) for child in generators])) if generators else NOTHING


def limit(most: int, inner: Generatorish) -> Generator:
    """Limit `inner` to `most` items."""
    return _Limit(most, generator(inner))


def once(inner: Generatorish) -> Generator:
    """Limit `inner` to its first item."""
    return _Limit(1, generator(inner))


def repeat(inner: Generatorish, times: int = FOREVER) -> Generator:
    """Repeat the first item of `inner`, for ever or `times` times.

    `inner` is asked anew each time, so a function or a draw gives different items.
    """
    return _Repeat(times, generator(inner))


def cycle(inner: Generatorish, times: int = FOREVER) -> Generator:
    """Repeat all of `inner`, for ever or `times` times.

    Updates reach the current round only. Ends when a new round is empty.
    """
    fresh = generator(inner)
    return _Cycle(times, fresh, fresh)


def flip_flop(first: Generatorish, second: Generatorish) -> Generator:
    """Alternate between both generators until one is exhausted. Updates are ignored."""
    return _FlipFlop((generator(first), generator(second)))


def until_ok(inner: Generatorish) -> Generator:
    """Run `inner` until one of its operations ends ``ok``."""
    return _UntilOk(generator(inner))


def _replaced(
    generators: tuple[Generator, ...], position: int, child: Generator
) -> tuple[Generator, ...]:
    return (*generators[:position], child, *generators[position + 1 :])
