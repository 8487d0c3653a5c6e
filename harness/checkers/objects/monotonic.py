"""Checks values that only increase: all operations must fit into one order.

As in Jepsen's monotonic-cycle and TiDB's monotonic. Operations: ``inc`` and ``read``, completed
with {key: number}, or with a number if there is only one value. An operation that saw a smaller
value of some key precedes one that saw a greater value, and operations of a process keep their
order. If that order has a cycle, no sequence of increasing states explains the reads.

An extra node after all operations that saw the same value of a key links them to those that saw a
greater one, which keeps the graph linear. Operations that ended ``info`` or ``fail`` are ignored.
"""

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, untested
from reprise.harness.checkers.objects.acyclic import topological_order
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, paired, shown
from reprise.harness.history.values import frozen


class Monotonic:
    """Checks values that only increase; see the module."""

    name = "monotonic"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "values never went back",
                "{monotonic_operations:operation}",
                counter="monotonic_operations",
            ),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``monotonic_operations``, ``monotonic_values``.
        """
        seen = [each for each in paired(run.history) if each.ok and each.result is not None]
        levels = _levels(seen)
        count = len(seen) + sum(map(len, levels.values()))
        _, cycle = topological_order(count, [*_processes(seen), *_increasing(levels, len(seen))])
        facts = {
            "monotonic_operations": len(seen),
            "monotonic_values": sum(map(len, levels.values())),
        }
        if cycle:
            operations = [seen[node] for node in cycle if node < len(seen)]
            return Verdict(valid=False, facts=facts, evidence=[self._cycle(operations)])
        if not any(len(level) > 1 for level in levels.values()):
            return untested(self.name, facts, "no read shows an increased value")
        return Verdict(valid=True, facts=facts)

    def _cycle(self, operations: list[Paired]) -> dict[str, Any]:
        steps = [_why(a, b) for a, b in pairwise([*operations, operations[0]])]
        what = "\n".join(["no order fits values that only increase:", *steps])
        return finding(self.name, "cycle", what, **shown(*operations))


def _values(operation: Paired) -> dict[Any, Any]:
    """Return the values that an operation saw, by key; a single value has the key None."""
    return operation.result if isinstance(operation.result, dict) else {None: operation.result}


def _levels(seen: list[Paired]) -> dict[Any, dict[Any, list[int]]]:
    """Return key -> value, in increasing order -> operations that saw it."""
    found: dict[Any, dict[Any, list[int]]] = {}
    for node, operation in enumerate(seen):
        for key, value in _values(operation).items():
            if value is not None:
                found.setdefault(frozen(key), {}).setdefault(value, []).append(node)
    return {key: dict(sorted(level.items())) for key, level in found.items()}


def _processes(seen: list[Paired]) -> Iterator[tuple[int, int]]:
    """Yield the pairs of successive operations of each process."""
    last: dict[int, int] = {}
    for node, operation in enumerate(seen):
        if operation.process in last:
            yield last[operation.process], node
        last[operation.process] = node


def _increasing(levels: dict[Any, dict[Any, list[int]]], node: int) -> Iterator[tuple[int, int]]:
    """Yield edges from each value to the next greater one, through extra nodes from `node` on."""
    for level in levels.values():
        for before, after in pairwise([*level.values(), []]):
            yield from ((operation, node) for operation in before)
            yield from ((node, operation) for operation in after)
            if after:
                yield node, node + 1
            node += 1


def _why(first: Paired, second: Paired) -> str:
    """Return why `first` precedes `second`."""
    more = _values(second)
    for key, value in _values(first).items():
        if value is not None and more.get(key) is not None and value < more[key]:
            of = "" if key is None else f" of {key!r}"
            return (
                f"process {first.process} saw {value}{of} before process {second.process} saw "
                f"{more[key]}"
            )
    return f"process {first.process} saw {first.result!r} before it saw {second.result!r}"
