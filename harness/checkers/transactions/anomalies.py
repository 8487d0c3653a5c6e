"""The anomalies found in a history, as text (`explain`) and as data (`evidence`).

Transactions are called T0, T1, ... by their number in the history. `picture` draws an anomaly.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec
import numpy as np

from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.transactions.graph import (
    KIND_NAMES,
    PROCESS,
    REALTIME,
    RW,
    VISIBLE,
    WR,
    WW,
    Graph,
)
from reprise.harness.checkers.transactions.history import INFINITY, WRITE, Flags, Transactions
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION

_ELEMENTS_SHOWN_MAX = 8
"""Elements of a list in a sentence: the last ones, as they distinguish versions."""

_STEPS_SHOWN_MAX = 20
"""Edges of a cycle in the text; the data hold all of them."""

_CYCLES_SHOWN_MAX = 4
"""Cycles shown in the text if no version order fits; the data hold all of them."""

NAMED_MAX = 10
"""Anomalies kept for each name."""

_STATUS_WORDS = ("ok", "info", "fail")


class CycleEdge(msgspec.Struct, frozen=True):
    """One edge of a cycle; positions are micro-operations, or `NO_MICRO_OPERATION` for process
    order and real time.

    The `target_position` of a `VISIBLE` edge is the read, in a third transaction, that should have
    seen the write.
    """

    kind: int
    source: int
    target: int
    source_position: int
    target_position: int


class Anomaly(msgspec.Struct, frozen=True, kw_only=True):
    """One anomaly: a cycle (`steps`, the last of which closes it), or a description (`what`).

    `also` are further names of the same cycle. `cycles` is set if no version order fits: every
    order has one of them.
    """

    name: str
    transactions: tuple[int, ...]
    also: tuple[str, ...] = ()
    steps: tuple[CycleEdge, ...] = ()
    what: str = ""
    cycles: tuple[Anomaly, ...] = ()


class Inferred(msgspec.Struct, frozen=True):
    """The dependencies that follow from the versions of all keys, and the anomalies without a
    cycle.
    """

    graph: Graph
    anomalies: list[Anomaly]


def first_indices(flags: Flags) -> list[int]:
    """Return the first indices at which `flags` are set, at most `NAMED_MAX`."""
    found: list[int] = np.flatnonzero(flags)[:NAMED_MAX].tolist()
    return found


def rows_of(transactions: Transactions, *positions: int) -> tuple[int, ...]:
    """Return the transactions of micro-operations, without duplicates."""
    return tuple(dict.fromkeys(transactions.transaction[list(positions)].tolist()))


def direct_anomaly(name: str, what: str, transactions: Transactions, *positions: int) -> Anomaly:
    """Return an anomaly without a cycle, of the transactions of some micro-operations."""
    return Anomaly(name=name, transactions=rows_of(transactions, *positions), what=what)


def label(transaction: int) -> str:
    """Return the name of a transaction."""
    return f"T{transaction}"


def labels(transactions: Sequence[int]) -> str:
    """Return the names of several transactions, at most `NAMED_MAX` of them."""
    shown = ", ".join(map(label, transactions[:NAMED_MAX]))
    hidden = len(transactions) - NAMED_MAX
    return f"{shown} and {hidden} more" if hidden > 0 else shown


def shortened_list(value: Any) -> str:
    """Return a list as text; only the end of a long one."""
    if not isinstance(value, list) or len(value) <= _ELEMENTS_SHOWN_MAX:
        return repr(value)
    return f"[... {repr(value[-_ELEMENTS_SHOWN_MAX:])[1:]}"


def describe_micro_operation(transactions: Transactions, position: int) -> str:
    """Return one micro-operation as a clause: which transaction did what to which key."""
    name = label(int(transactions.transaction[position]))
    f, key, value = transactions.micro_operation(position)
    if f == "append":
        return f"{name} appended {value!r} to key {key!r}"
    if f == "w":
        return f"{name} wrote {value!r} to key {key!r}"
    return f"{name} read key {key!r} as {shortened_list(value)}"


def explain(anomaly: Anomaly, transactions: Transactions) -> str:
    """Return the anomaly as text, one sentence per line."""
    if not anomaly.steps:
        return f"{anomaly.name}: {anomaly.what}"
    also = f" (also {', '.join(anomaly.also)})" if anomaly.also else ""
    lines = [f"{anomaly.name}{also}: a cycle of {len(anomaly.steps)} transactions"]
    hidden = len(anomaly.steps) - _STEPS_SHOWN_MAX
    for number, step in enumerate(anomaly.steps, 1):
        if hidden > 0 and _STEPS_SHOWN_MAX <= number < len(anomaly.steps):
            if number == _STEPS_SHOWN_MAX:
                lines.append(f"... {hidden} more edges ...")
            continue
        order = f"{label(step.source)} comes before {label(step.target)}"
        lead = "but " if number == len(anomaly.steps) else "and " if number > 1 else ""
        lines.append(f"{lead}{order} ({KIND_NAMES[step.kind]}): {_why(step, transactions)}")
    return "\n".join(lines)


def _why(step: CycleEdge, transactions: Transactions) -> str:
    """Return the micro-operations or the order that an edge follows from."""
    if step.kind == PROCESS:
        process = int(transactions.process[step.source])
        return f"process {process} ran {label(step.source)} first"
    if step.kind == REALTIME:
        return f"{label(step.source)} had returned before {label(step.target)} was called"
    before = describe_micro_operation(transactions, step.source_position)
    if step.kind == VISIBLE:
        reader = label(int(transactions.transaction[step.target_position]))
        read = describe_micro_operation(transactions, step.target_position)
        return (
            f"{before}, and {reader} saw {label(step.source)}, "
            f"but {read}, which {label(step.target)} wrote"
        )
    after = describe_micro_operation(transactions, step.target_position)
    if step.kind == WR:
        return f"{before}, and {after}, which shows that write"
    if step.kind == WW:
        return f"{before}, and {after} after that"
    return f"{before}, before {after}"


def no_order_anomaly(
    model: str, cycles: tuple[Anomaly, ...], transactions: Transactions
) -> Anomaly:
    """Return the anomaly that no version order fits `model`: each order has one of `cycles`."""
    shown = cycles[:_CYCLES_SHOWN_MAX]
    lead = f"no version order fits {model}; each has at least one of {len(cycles)} cycles"
    if len(shown) < len(cycles):
        lead += f", of which the first {len(shown)} are"
    what = "\n".join([lead, *(explain(cycle, transactions) for cycle in shown)])
    rows = tuple(dict.fromkeys(row for cycle in cycles for row in cycle.transactions))
    return Anomaly(name=f"no-order-for-{model}", transactions=rows, what=what, cycles=cycles)


def evidence(checker: str, anomaly: Anomaly, transactions: Transactions) -> dict[str, Any]:
    """Return the anomaly as a finding: text, operations, and the edges of a cycle."""
    fields: dict[str, Any] = {"operations": _operations(anomaly.transactions, transactions)}
    if anomaly.also:
        fields["also"] = list(anomaly.also)
    if anomaly.cycles:
        fields["cycles"] = [
            [_step_as_data(step, transactions) for step in cycle.steps] for cycle in anomaly.cycles
        ]
    if anomaly.steps:
        fields["steps"] = [_step_as_data(step, transactions) for step in anomaly.steps]
    return finding(checker, anomaly.name, explain(anomaly, transactions), **fields)


def _operations(rows: Iterable[int], transactions: Transactions) -> list[dict[str, Any]]:
    return [
        {
            "name": label(row),
            "process": int(transactions.process[row]),
            "type": _STATUS_WORDS[transactions.status[row]],
            "invoked_index": int(transactions.called[row]),
            "completed_index": int(transactions.returned[row])
            if transactions.returned[row] < INFINITY
            else -1,
            "value": [
                transactions.micro_operation(position)
                for position in range(
                    int(transactions.begin[row]), int(transactions.begin[row + 1])
                )
            ],
        }
        for row in rows
    ]


def _step_as_data(step: CycleEdge, transactions: Transactions) -> dict[str, Any]:
    data: dict[str, Any] = {
        "type": KIND_NAMES[step.kind],
        "from": label(step.source),
        "to": label(step.target),
        "why": _why(step, transactions),
    }
    if step.source_position == NO_MICRO_OPERATION:
        return data
    data["key"] = transactions.keys[transactions.key[step.source_position]]
    if step.kind == VISIBLE:
        data["reader"] = label(int(transactions.transaction[step.target_position]))
        return data
    data["from_micro_operation"] = step.source_position - int(transactions.begin[step.source])
    data["to_micro_operation"] = step.target_position - int(transactions.begin[step.target])
    position = step.source_position if step.kind == RW else step.target_position
    writes = transactions.f[position] == WRITE
    data["value"] = (
        transactions.name(int(transactions.value[position]))
        if writes
        else transactions.read(position)
    )
    return data
