"""For the checker of a user-defined workload (a `Promise`): find work that one final read has shown
as done, and a later read at the same node no longer shows.

If every write makes a new item, none can make an old item pending again. One such answer then
breaks an *eventual* rule, such as "every order is shipped". For other promises it takes several,
see `workloads.promise.relapses`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from reprise.harness.history.operation import Operation
from reprise.harness.history.paired import Paired
from reprise.harness.history.values import frozen
from reprise.workloads.promise.calls import CallLog, CallView, call_of
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.parts import Action, Earlier, PromiseRule, Unique
from reprise.workloads.promise.rules import Breach, PromiseMistake, breach_of


def vanished_work(
    definition: Definition, log: CallLog, answers: Iterable[Paired], history: Sequence[Operation]
) -> Iterator[tuple[PromiseRule, Breach, Paired]]:
    """Yield the final answers that break a rule for calls for which it has held at their node."""
    if not all(map(_makes_new_item, definition.writes)):
        return
    held: dict[Any, Paired] = {}
    for answer in answers:
        for rule in definition.rules_of(answer.f, eventual=True):
            asked = (rule, history[answer.returned].node, frozen(answer.argument))
            if not breach_of(
                definition, rule, CallView(log, answer.called, answer.returned), call_of(answer)
            ):
                held[asked] = answer
            elif asked in held and (breach := _loss(definition, rule, log, held[asked], answer)):
                yield rule, breach, answer


def _makes_new_item(write: Action[Any]) -> bool:
    takes_old_value = any(isinstance(source, Earlier) for source in write.sources)
    return bool(write.sources) and isinstance(write.sources[0], Unique) and not takes_old_value


def _loss(
    definition: Definition, rule: PromiseRule, log: CallLog, good: Paired, bad: Paired
) -> Breach | None:
    """Return how `bad` breaks the rule because of calls that were acknowledged before `good`."""
    call = call_of(bad)
    try:
        # A rule such as "the queue is empty" fails without these calls too, for any new work.
        if breach_of(definition, rule, CallView(log, 0, bad.returned), call):
            return None
        log.asked.clear()
        breach = breach_of(definition, rule, CallView(log, good.called, bad.returned), call)
    except PromiseMistake:  # the rule relies on calls that these views leave out
        return None
    # The work of a write that the rule ignores may have begun after the good answer.
    return breach if log.asked >= {write.name for write in definition.writes} else None
