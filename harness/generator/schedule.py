"""Generators for one exact moment: at a time, after an event of the run, or at a position in the
order of events.

They carry out the exact faults of a scenario (`harness.scenario.ExactFault`) and listed operations.
Jepsen has no equivalent.
"""

from collections.abc import Callable

import msgspec

from reprise.harness.generator.base import (
    PENDING,
    Answer,
    Generator,
    Generatorish,
    Wrapper,
    generator,
    retimed,
)
from reprise.harness.generator.context import Context
from reprise.harness.history.operation import NEMESIS, Kind, Operation

TRIGGER_PREFIX = "moment/"
"""Prefix of the `f` of events that report a trigger; no operation has such a name."""

_NO_LEADER = ("NotLeader:", "Unavailable:")


class _At(Wrapper, frozen=True, gc=False):
    time_ns: int
    inner: Generator

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        return (item if item.time_ns >= self.time_ns else retimed(item, self.time_ns)), left


class _After(msgspec.Struct, frozen=True, gc=False):
    """Waits for `nth` more events."""

    f: str
    type: Kind
    nth: int
    delay_ns: int
    inner: Generator

    def operation(self, context: Context) -> Answer:
        return PENDING

    def update(self, context: Context, event: Operation) -> Generator:
        if event.f != self.f or event.type != self.type:
            return self
        if self.nth == 1:
            return _At(event.time_ns + self.delay_ns, self.inner)
        return _After(self.f, self.type, self.nth - 1, self.delay_ns, self.inner)


class _OnTrigger(msgspec.Struct, frozen=True):
    f: str
    delay_ns: int
    make: Callable[[str], Generatorish]

    def operation(self, context: Context) -> Answer:
        return PENDING

    def update(self, context: Context, event: Operation) -> Generator:
        if event.f != self.f:
            return self
        return _At(event.time_ns + self.delay_ns, generator(self.make(event.node)))


Counts = tuple[int, int, int, int]
"""Operations invoked and completed by clients, faults begun and done."""


class _InOrder(msgspec.Struct, frozen=True, gc=False):
    """`missing` is how many events of each kind the run still needs; negative after more
    than that.
    """

    missing: Counts
    delay_ns: int
    inner: Generator

    def operation(self, context: Context) -> Answer:
        return PENDING

    def update(self, context: Context, event: Operation) -> Generator:
        if event.f.startswith(TRIGGER_PREFIX):
            return self
        invoked, completed, begun, done = self.missing
        if event.process != NEMESIS:
            if event.type == "invoke":
                invoked -= 1
            elif refused_without_leader(event):
                invoked += 1
            else:
                completed -= 1
        elif context.is_free(NEMESIS):
            done -= 1
        else:
            begun -= 1
        return _awaiting(
            (invoked, completed, begun, done), self.delay_ns, self.inner, event.time_ns
        )


def refused_without_leader(event: Operation) -> bool:
    """Return whether an operation was refused for want of a leader: it certainly had no effect."""
    return event.type == "fail" and event.error.startswith(_NO_LEADER)


def _awaiting(missing: Counts, delay_ns: int, inner: Generator, now_ns: int) -> Generator:
    """Return `inner` once nothing is `missing`."""
    if max(missing) > 0:
        return _InOrder(missing, delay_ns, inner)
    return _At(now_ns + delay_ns, inner)


def at(time_ns: int, inner: Generatorish) -> Generator:
    """Delay the first item of `inner` to `time_ns` of the run."""
    return _At(time_ns, generator(inner))


def after(f: str, kind: Kind, nth: int, inner: Generatorish, *, delay_ns: int = 0) -> Generator:
    """Delay the first item of `inner` until `delay_ns` after the `nth` event (from 1) with that `f`
    and type.

    The generator must see every event of the run, so combinators that filter updates (`clients`,
    `nemesis`, `mix` ...) must be inside it, not around it.
    """
    return _After(f, kind, nth, delay_ns, generator(inner))


def in_order(counts: Counts, inner: Generatorish, *, delay_ns: int = 0) -> Generator:
    """Delay the first item of `inner` until `delay_ns` after the run reached `counts`.

    Operations that were refused for want of a leader do not count as invoked, because clients retry
    them. The generator must see every event (see `after`).
    """
    return _awaiting(counts, delay_ns, generator(inner), 0)


def on_trigger(f: str, make: Callable[[str], Generatorish], *, delay_ns: int = 0) -> Generator:
    """Run ``make(node)`` `delay_ns` after the first event `f`, with the node of that event.

    The generator must see every event (see `after`).
    """
    return _OnTrigger(f, delay_ns, make)
