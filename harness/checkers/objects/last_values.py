"""Checks the keys that a workload writes and deletes but does not read: those of ``watch``, and the
spare ones. In the end each node must have what the last change of a key has left.

The operation ``read-back`` [key, value] reads them after the faults. It is repeated while a node
may lag, so only the last answer of each node counts.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any, NamedTuple

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import READ_BACK, SPARE_DELETE, SPARE_WRITE
from reprise.harness.history.paired import NEVER, Paired, paired, shown

_CHANGES = ("write", "delete", SPARE_WRITE, SPARE_DELETE)


class WriteOrDelete(NamedTuple):
    """A write, or with the value None a delete. One of unknown outcome has `NEVER` returned."""

    value: Any
    called: int
    returned: int


def possible_values(changes: Sequence[WriteOrDelete]) -> list[Any]:
    """Return what a key can hold after `changes`: no acknowledged one began after such a value."""
    newest = max((change.called for change in changes if change.returned != NEVER), default=-1)
    values = [change.value for change in changes if change.returned > newest]
    return values if newest >= 0 else [*values, None]


class LastValues:
    """Reports a key that has lost its last write, or has come back after its delete."""

    name = "last values"
    traits = Traits(
        scope="the run",
        ticks=(
            Tick("overwrites and deletes lasted", "{keys_read_back:key}", counter="keys_read_back"),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; fact ``keys_read_back``."""
        changes: defaultdict[Any, list[Paired]] = defaultdict(list)
        last: dict[tuple[str, Any], Paired] = {}
        may_lag = broken_at(run.trace)
        for operation in paired(run.history):
            if plain_name(operation.f) in _CHANGES and operation.possible:
                changes[operation.argument[0]].append(operation)
            elif (
                operation.f == READ_BACK
                and operation.ok
                and run.history[operation.returned].node not in may_lag
            ):
                last[run.history[operation.returned].node, operation.argument[0]] = operation
        evidence = [
            self._finding(node, read, changes[key])
            for (node, key), read in last.items()
            if read.result[1] not in possible_values([*map(_change, changes[key])])
        ]
        facts = {"keys_read_back": len({key for _, key in last})}
        return concluded(self.name, facts, evidence, idle="")

    def _finding(self, node: str, read: Paired, changes: Sequence[Paired]) -> dict[str, Any]:
        key, value = read.result
        newest = [change for change in changes if change.ok][-1:]
        if value not in (None, *(_change(change).value for change in changes)):
            message, reason = "unexpected", "no client wrote that"
        elif (due := _change(newest[0]).value) is None:
            message, reason = "delete lost", "its delete was acknowledged"
        else:
            message, reason = "write lost", f"a later write of {due!r} was acknowledged"
        what = f"in the end {node} has {value!r} for the key {key}, but {reason}"
        workload = workload_of(changes[0].f) if changes else ""
        fields = {"message": message, "key": key, "workload": workload, **shown(*newest, read)}
        return finding(self.name, "acknowledged-survives", what, **fields)


def _change(operation: Paired) -> WriteOrDelete:
    return WriteOrDelete([*operation.argument, None][1], operation.called, operation.returned)
