"""Look up in the history the client operations that a checker's finding names, pair each completion
with its invocation, and word them for the *card*, the section of a report that explains the
finding.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from reprise.harness.checkers.run.circumstances import compared, elements_of, steps_of_loss
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.reports.finding_context import FindingContext
from reprise.reports.operation_context import answer_to
from reprise.reports.wording import ROLES, compact, counted, injection_phrase

OPERATIONS_MAX: Final = 12
"""Maximum number of operations on a card."""
SOURCE: Final = "; the wrong answer has this value"
"""How the line of a `SourceWrite` ends."""


class NamedOperation(NamedTuple):
    """An operation; both ends are the same if only one is known."""

    invoked: Operation
    ended: Operation


class SourceWrite(NamedOperation):
    """The operation that wrote the value of a wrong answer."""

    __slots__ = ()


def completion_of(position: int, history: Sequence[Operation]) -> Operation:
    """Return the completion of the invocation at `position`, or that itself if it has none."""
    later = (history[at] for at in range(position + 1, len(history)))
    return next(
        (operation for operation in later if operation.process == history[position].process),
        history[position],
    )


def named_operations(
    found: Mapping[str, Any], history: Sequence[Operation]
) -> list[NamedOperation]:
    """Return the operations of a finding, in its order.

    It names them by an index, a dict from results.json, or a transaction with indexes.
    """
    names = steps_of_loss(found, history) or found.get("operations") or ()
    return [operation for name in names if (operation := _named(name, history))]


def operations_behind(found: Mapping[str, Any], context: FindingContext) -> list[NamedOperation]:
    """Return the read that the node of a finding has answered, or the operations whose requests are
    in its log entry. That of a snapshot is merely its last.
    """
    if found.get("event") == "read":
        return [*islice(_reads_answered(found["node"], found["time_ns"], context), 1)]
    if found.get("event") in ("snapshot", "installed"):
        return []
    return [
        NamedOperation(request.invoked, request.ended)
        for request in context.requests
        if request.group == (found.get("group") or 0) and found.get("index") in request.indexes
    ][:OPERATIONS_MAX]


def _reads_answered(node: str, at_ns: int, context: FindingContext) -> Iterator[NamedOperation]:
    for position, ended in enumerate(context.history):
        is_later = ended.node == node and ended.time_ns >= at_ns
        if is_later and (read := _named(position, context.history)):
            answer = answer_to(ended, read.invoked.time_ns, context.trace)
            if answer and answer.at_ns == at_ns:
                yield read


def failed_after(at_ns: int, history: Sequence[Operation]) -> list[NamedOperation]:
    """Return the first operation of a client from `at_ns` on that did not succeed, if any."""
    begun = (
        NamedOperation(operation, completion_of(position, history))
        for position, operation in enumerate(history)
        if operation.type == "invoke" and operation.process != NEMESIS
        if operation.time_ns >= at_ns
    )
    return [*islice((operation for operation in begun if operation.ended.type != "ok"), 1)]


def compared_operations(
    found: Mapping[str, Any], named: Sequence[NamedOperation]
) -> list[NamedOperation]:
    """Return the two operations that the headline names; none if the finding has none."""
    spans_ns = [(operation.invoked.time_ns, operation.ended.time_ns) for operation in named]
    return [named[position] for position in compared(found, spans_ns)] if named else []


def shown_operations(
    found: Mapping[str, Any], named: Sequence[NamedOperation]
) -> list[NamedOperation]:
    """Return the operations that a card has room for: the two of the headline, and the first
    others.
    """
    kept = [*dict.fromkeys(map(id, (*compared_operations(found, named), *named)))][:OPERATIONS_MAX]
    return [operation for operation in named if id(operation) in kept]


def _named(name: Any, history: Sequence[Operation]) -> NamedOperation | None:
    if isinstance(name, Operation):
        return NamedOperation(name, name)
    if isinstance(name, Mapping) and "f" in name:
        return _described(name, history)
    positions = (
        (name.get("completed_index"), name.get("invoked_index"))
        if isinstance(name, Mapping)
        else (name,)
    )
    position = next((index for index in positions if isinstance(index, int) and index >= 0), -1)
    if not 0 <= position < len(history):
        return None
    ended = history[position]
    earlier = (history[at] for at in range(position, -1, -1))
    invocations = (
        operation
        for operation in earlier
        if (operation.process, operation.type) == (ended.process, "invoke")
    )
    return NamedOperation(next(invocations, ended), ended)


def _described(name: Mapping[str, Any], history: Sequence[Operation]) -> NamedOperation:
    times = (name.get("completed_ns"), name.get("time_ns"), name.get("invoked_ns"), 0)
    time_ns = next(time for time in times if time is not None and time >= 0)
    ended = msgspec.convert({**name, "time_ns": time_ns}, Operation)
    position = name.get("invoked_index")
    if (
        isinstance(position, int)
        and 0 <= position < len(history)
        and history[position].type == "invoke"
    ):
        if ended.type == "info":  # a finding has only the invocation, without node and error
            last = completion_of(position, history)
            ended = replace(ended, time_ns=last.time_ns, node=last.node, error=last.error)
        return NamedOperation(history[position], ended)
    invoked_ns = int(name.get("invoked_ns") or time_ns)
    if invoked_ns == time_ns:
        return NamedOperation(ended, ended)
    invoked = replace(ended, type="invoke", time_ns=invoked_ns, value=None, error="")
    return NamedOperation(invoked, ended)


def invocation_phrase(operation: NamedOperation) -> str:
    """Return ``invoke write 5 at n1``; a history has the node only in the completion."""
    return _operation_phrase(replace(operation.invoked, node=operation.ended.node))


def _operation_phrase(operation: Operation) -> str:
    """Return ``ok write 5 at n1``."""
    if operation.process == NEMESIS:
        return injection_phrase(operation)
    text = f"{operation.type} {operation.f} {compact(operation.value)}".rstrip()
    if (operation.type, operation.f, operation.value) == ("ok", "read", None):
        text += " nothing"
    text += f" ({operation.error})" if operation.error else ""
    return text + (f" at {operation.node}" if operation.node else "")


def completion_phrase(
    found: Mapping[str, Any], operation: NamedOperation, context: FindingContext
) -> str:
    """Return how an operation ended, with what the trace knows of it."""
    ended, invoked_ns = operation.ended, operation.invoked.time_ns
    text = _read_phrase(found, ended) or _operation_phrase(ended)
    if answer := answer_to(ended, invoked_ns, context.trace):
        role = ROLES.get(answer.role, answer.role)
        text += f"; answered as {role} of term {answer.term:,} at applied index {answer.applied:,}"
    else:
        text += "".join(
            f"; {request.phrase}"
            for request in context.requests
            if (request.invoked.process, request.invoked.time_ns) == (ended.process, invoked_ns)
        )
    return text + SOURCE if isinstance(operation, SourceWrite) else text


def _read_phrase(found: Mapping[str, Any], operation: Operation) -> str:
    """Return whether a read of a set had the element of the finding; ``""`` for other
    operations.
    """
    read = elements_of(operation) if "element" in found else None
    if read is None:
        return ""
    element, (_, elements) = found["element"], read
    times = elements.count(element)
    there = {0: "is missing", 1: "is among them"}.get(times, f"is there {times} times")
    who = operation.node or "the read"
    return f"{who} returned {counted(len(elements), 'element')}; {compact(element)} {there}"
