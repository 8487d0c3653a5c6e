"""Generators that depend on the clock: rates, time limits and pauses.

All durations and times are nanoseconds of the run. Rates are for the whole run, not per thread.
Names and semantics are Jepsen's, whose durations are seconds.
"""

from collections.abc import Callable

import msgspec

from reprise.harness.generator.base import (
    NOTHING,
    PENDING,
    Answer,
    Deaf,
    Generator,
    Generatorish,
    Item,
    LogLine,
    Sleep,
    Wrapper,
    generator,
    retimed,
)
from reprise.harness.generator.context import Context


class _Stagger(Wrapper, frozen=True, gc=False):
    """`next_ns` is the earliest time of the next item; None before the first. `begun` items of
    the present `burst` have begun.
    """

    double_ns: int
    inner: Generator
    next_ns: int | None = None
    burst: int = 1
    begun: int = 0
    hurry_ns: Callable[[], int] | None = None

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        next_ns = context.time_ns if self.next_ns is None else self.next_ns
        if item.time_ns < next_ns:
            item = retimed(item, next_ns)
        begun = (self.begun + 1) % self.burst
        following_ns = item.time_ns + (0 if begun else context.random.below(self.double_ns))
        if self.hurry_ns and (gap_ns := self.hurry_ns()):
            following_ns = min(following_ns, item.time_ns + gap_ns)
        return item, _Stagger(self.double_ns, left, following_ns, self.burst, begun, self.hurry_ns)


class _Delay(Wrapper, frozen=True, gc=False):
    """`next_ns` is the earliest time of the next item; None before the first."""

    interval_ns: int
    inner: Generator
    next_ns: int | None = None

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        if self.next_ns is not None and item.time_ns < self.next_ns:
            item = retimed(item, self.next_ns)
        return item, _Delay(self.interval_ns, left, item.time_ns + self.interval_ns)


class _TimeLimit(Wrapper, frozen=True, gc=False):
    """`end_ns` is set when the first item is returned."""

    limit_ns: int
    inner: Generator
    end_ns: int | None = None

    def operation(self, context: Context) -> Answer:
        end_ns = self.end_ns
        if end_ns is not None and context.time_ns >= end_ns:
            return None
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        if end_ns is None:
            end_ns = item.time_ns + self.limit_ns
        return (item, _TimeLimit(self.limit_ns, left, end_ns)) if item.time_ns < end_ns else None


class _Aside(Deaf, frozen=True, gc=False):
    """One item that is not an operation; time and process come from the context."""

    item: Sleep | LogLine

    def operation(self, context: Context) -> Answer:
        process = context.some_free_process()
        if process is None:
            return PENDING if context.all else None
        item: Item = msgspec.structs.replace(self.item, time_ns=context.time_ns, process=process)
        return item, NOTHING


def stagger(
    interval_ns: int,
    inner: Generatorish,
    *,
    burst: int = 1,
    hurry_ns: Callable[[], int] | None = None,
) -> Generator:
    """Put about `interval_ns` between the items of `inner`: a uniform time of 0 to 2 *
    `interval_ns`. With a `burst` so many begin at once, and the pause after them is as much longer.
    While `hurry_ns` returns a time, no pause is longer than that.
    """
    return _Stagger(
        max(1, 2 * interval_ns * burst), generator(inner), burst=burst, hurry_ns=hurry_ns
    )


def delay(interval_ns: int, inner: Generatorish) -> Generator:
    """Put `interval_ns` between the items of `inner`, or more if no thread is free."""
    return _Delay(interval_ns, generator(inner))


def time_limit(limit_ns: int, inner: Generatorish) -> Generator:
    """End `inner` `limit_ns` after its first item."""
    return _TimeLimit(limit_ns, generator(inner))


def sleep(duration_ns: int) -> Generator:
    """Keep the thread that takes the item busy for `duration_ns`, once."""
    return _Aside(Sleep(0, 0, duration_ns))


def log(message: str) -> Generator:
    """Write `message` to the run's log, once."""
    return _Aside(LogLine(0, 0, message))
