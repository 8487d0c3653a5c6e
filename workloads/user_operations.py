"""Carry out the operations of a workload that a user has written with generators: each calls the
client's method with its name.

A method that returns None completes with its argument, as a write does. For reads and final
operations None is the answer itself.
"""

from collections.abc import Collection, Iterator
from typing import Any

import msgspec

from reprise.harness.generator import Generatorish
from reprise.harness.history.operation import Operation
from reprise.workloads.system_client import Carry, NodeCaller


async def with_argument_for_none(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation. A method that returns nothing completes with its argument."""
    result = await _call(caller, operation)
    return operation.value if result is None else result


def answering_operations(reads: Collection[str], final: Generatorish) -> set[str]:
    """Return the operations that are known to get an answer from the system."""
    return {*reads, *_names_in(final)}


def with_answers_of(reads: Collection[str], final: Generatorish) -> Carry:
    """Return a `Carry` for which None is an answer of the `reads` and of the `final` operations.

    With its argument in that place, a lookup that found nothing would look like one that did.
    """
    answering = answering_operations(reads, final)

    async def carry(caller: NodeCaller, operation: Operation) -> Any:
        if caller.is_final or operation.f in answering:
            return await _call(caller, operation)
        return await with_argument_for_none(caller, operation)

    return carry


async def _call(caller: NodeCaller, operation: Operation) -> Any:
    arguments = () if operation.value is None else (operation.value,)
    return await caller.ask(operation.f, *arguments)


def _names_in(part: Any) -> Iterator[str]:
    """Yield the operations that a generator spells out. A function of the user is not asked,
    because it may count its calls.
    """
    if isinstance(part, msgspec.Struct):
        part = msgspec.structs.asdict(part)
    if isinstance(part, dict) and "f" in part:
        yield part["f"]
    elif isinstance(part, dict | list | tuple):
        for inner in part.values() if isinstance(part, dict) else part:
            yield from _names_in(inner)
