"""List the kinds of operation that a workload can draw in a run, for built-in workloads and for
user-defined ones (promises).

The checkers in `harness.checkers.run.answer_counts` demand an answer for each kind, so that one
which never works cannot pass unnoticed.
"""

from collections.abc import Collection, Mapping
from typing import Any

from reprise.harness.checkers.run.operation_kinds import OperationKind
from reprise.workloads.jobs import AtLeastOnce
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.listed_values import listed_positions
from reprise.workloads.promise.parts import Earlier


def kinds_of_shipped(
    workload: str, options: Mapping[str, Any], methods: Collection[str], *, may_lag: bool
) -> list[OperationKind]:
    """Return the kinds that a run with these `options` and `methods` of the client can draw."""
    read = OperationKind("watch" if workload == "watch" else "read", reads=True, may_lag=may_lag)
    match workload:
        case "append":
            return [OperationKind("txn", may_lag=may_lag)]
        case "queue":
            return [OperationKind("enqueue"), OperationKind("dequeue")]
        case "repeat":
            return [OperationKind("add"), OperationKind("repeat"), read]
        case "lock":
            names = ["release", "write"] if "fenced_write" in methods else ["release"]
            with_token = [OperationKind(f, is_tried_again=True) for f in names]
            return [OperationKind("acquire"), *with_token]
    percent = {f: options.get(f"{f}_percent", 0) for f in ("cas", "compact", "delete")}
    further = [OperationKind(f, is_tried_again=True) for f in percent if percent[f]]
    if options.get("read_percent", 0) + sum(percent.values()) >= 100:
        return [read, *further]
    write = {"bank": "transfer", "counter": "add", "set": "add"}.get(workload, "write")
    return [OperationKind(write), read, *further]


def kinds_of_promise(definition: Definition) -> list[OperationKind]:
    """Return a kind for each operation of a promise."""
    kinds = []
    for name, action in definition.actions.items():
        earlier = [source for source in action.sources if isinstance(source, Earlier)]
        kind = OperationKind(
            name,
            reads=action.reads,
            is_tried_again=not action.reads,
            may_lag=bool(definition.rules_of(name, eventual=True)),
            is_users=not issubclass(definition.kind, AtLeastOnce),
            refusals=action.refusals,
            listed=listed_positions(action),
            needs_result_of=tuple(
                source.action.name for source in earlier if source.position is None
            ),
            needs_argument_of=tuple(
                source.action.name for source in earlier if source.position is not None
            ),
        )
        kinds.append(kind)
    return kinds
