"""For shrinking: propose subsets of the operations of a failing run, chosen by the keys and clients
that its counterexample names. Only the operations of registers and transactions have keys.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from msgspec.structs import replace

from reprise.harness.history.joint import plain_name
from reprise.harness.history.operation import Operation
from reprise.workloads.exact import ExactStep


def loads_around(named: Sequence[Operation], steps: Sequence[ExactStep]) -> list[list[ExactStep]]:
    """Return ever more of `steps`: the `named` invocations; what their clients do on their keys, or
    the writes of these keys; everything on these keys; all.

    The step of the same client before a named one stays too. It may be the one that finds a
    connection broken.
    """
    times_ns = {operation.time_ns for operation in named}
    own = [step for step in steps if step.at_ns in times_ns]
    keys = {*keys_of(named)}
    clients = {step.client for step in own}
    needed: set[int] = set()
    previous: dict[int, int] = {}
    for position, step in enumerate(steps):
        if step.at_ns in times_ns:
            needed |= {position, previous.get(step.client, position)}
        previous[step.client] = position
    on_keys = [at for at, step in enumerate(steps) if not keys or keys & {*keys_of([step])}]
    of_clients = [at for at in on_keys if steps[at].client in clients]
    writes = [at for at in on_keys if plain_name(steps[at].f) != "read"]
    more: list[Sequence[int]] = [[], of_clients, writes, on_keys, range(len(steps))]
    return sorted(([steps[at] for at in sorted({*needed, *some})] for some in more), key=len)


def keys_of(operations: Iterable[ExactStep | Operation]) -> list[Any]:
    """Return the keys that `operations` read or write, each once."""
    keys = []
    for operation in operations:
        match plain_name(operation.f), operation.value:
            case "read" | "write" | "cas", [str(key), _]:
                keys.append(key)
            case "txn", [[_, int() | str(), _], *_]:
                keys += [part[1] for part in operation.value]
    return [*dict.fromkeys(keys)]


def on_first_keys(steps: Sequence[ExactStep]) -> tuple[ExactStep, ...]:
    """Return `steps` with their keys numbered from 0. After a listed load, the final reads ask only
    for the first keys.
    """
    numbers = {key: number for number, key in enumerate(keys_of(steps))}

    def renamed(step: ExactStep) -> ExactStep:
        if step.f == "txn":
            return replace(step, value=[[f, numbers[key], value] for f, key, value in step.value])
        key, value = step.value
        return replace(step, value=[f"r{numbers[key]}", value])

    return tuple(renamed(step) if keys_of([step]) else step for step in steps)
