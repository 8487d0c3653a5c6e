"""Reads once more what the nodes have answered differently at the end of a run.

The final reads of the nodes overlap. So if only some nodes have a write of unknown outcome, a
checker must assume that it took effect between their answers. A read that begins after all of them
has no such excuse.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Any, Final, TypeAlias

import msgspec
from msgspec.structs import replace

from reprise.harness.generator import Answer, Context, Generator, Generatorish, phases
from reprise.harness.history.operation import Operation

_READS: Final = ("read", "txn")

_Events: TypeAlias = "tuple[_Events, int, Operation] | None"
"""The earlier events, a thread and its event. A list would have to be copied for each."""


def with_disputed_reads(
    reads: Generator, again: Callable[[Generatorish], Generatorish]
) -> Generator:
    """Return the final `reads`, followed by `again` of those whose last answers differ."""
    return _Comparing(reads, again)


class _Comparing(msgspec.Struct, frozen=True):
    inner: Generator
    again: Callable[[Generatorish], Generatorish]
    events: _Events = None

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if isinstance(answer, tuple):
            item, inner = answer
            return item, replace(self, inner=inner)
        if answer is None and (disputed := _disputed(_in_order(self.events))):
            reads = [{"f": read.f, "value": read.value} for read in disputed]
            return phases(self.again(reads)).operation(context)
        return answer

    def update(self, context: Context, event: Operation) -> Generator:
        events = self.events
        if event.f in _READS:
            events = (events, context.thread_of(event.process), event)
        return replace(self, inner=self.inner.update(context, event), events=events)


def _in_order(events: _Events) -> Iterable[tuple[int, Operation]]:
    newest_first = []
    while events:
        events, thread, event = events
        newest_first.append((thread, event))
    return reversed(newest_first)


def _disputed(events: Iterable[tuple[int, Operation]]) -> list[Operation]:
    """Return an invocation of each read to which two threads have got different last answers."""
    invocations: dict[str, Operation] = {}
    asked: dict[int, str] = {}
    answers: defaultdict[str, dict[int, Any]] = defaultdict(dict)
    for thread, event in events:
        if event.type == "invoke":
            asked[thread] = arguments = repr(event.value)
            invocations[arguments] = event
        elif event.type == "ok":
            answers[asked[thread]][thread] = event.value
    return [invocations[arguments] for arguments in answers if _differ(answers[arguments].values())]


def _differ(answers: Iterable[Any]) -> bool:
    first, *others = answers
    return any(other != first for other in others)
