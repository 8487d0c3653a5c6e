"""Find a read of acknowledged data that the system refused as "not found", although a later read
found it.

No checker of data sees a failed read, so the run would pass; with such a read its verdict is
unknown. Other refusals, such as those of a busy node, claim nothing about the data.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any, Final

from reprise.cluster.requests import MISSING
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.operation_kinds import OperationKind
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.history.paired import Paired, paired
from reprise.harness.history.promise_calls import ARGS, RESULT, describe_call, is_call
from reprise.harness.history.values import frozen

_ALL_DATA: Final = object()
"""The subject of a read without arguments, and one of each write."""
_ADVICE: Final = (
    "to have that judged, let the client return it, as with answers={404: None}; "
    "to allow it, set missing = () in the HttpClient, or raise a plain Fail"
)


def missing_for_a_while(kinds: Sequence[OperationKind], run: Run) -> str:
    """Return a message about the first such read, or ``""``."""
    history = run.history
    if not any(operation.error and operation.error_code == MISSING for operation in history):
        return ""
    declared = {kind.name: kind for kind in kinds}
    writes: defaultdict[Any, list[Paired]] = defaultdict(list)
    answers: defaultdict[Any, list[Paired]] = defaultdict(list)
    refused = []

    def asked(read: Paired, subject: Any) -> Any:
        whole = frozen(read.argument) if is_call(read.argument) else subject
        return history[read.returned].node, read.f, whole

    for operation in paired(history):
        if operation.f not in declared:
            continue
        if not _only_reads(declared[operation.f], operation):
            for subject in (_ALL_DATA, *_written(operation)) if operation.possible else ():
                writes[subject].append(operation)
        elif operation.ok:
            for subject in _read(operation):
                answers[asked(operation, subject)].append(operation)
        elif operation.type == "fail" and history[operation.returned].error_code == MISSING:
            refused.append(operation)
    for refusal in refused:
        was_there = all(
            _was_there(
                declared[refusal.f], refusal, writes[subject], answers[asked(refusal, subject)]
            )
            for subject in _read(refusal)
        )
        if was_there and not broken_at(run.trace, refusal.returned_ns):
            call = (
                describe_call(refusal.f, refusal.argument)
                if is_call(refusal.argument)
                else refusal.f
            )
            error = history[refusal.returned].error
            return (
                f"at {refusal.returned_ns / 1e9:.2f} s, {call} was {error}; but "
                f"its data had been acknowledged, and was found later; {_ADVICE}"
            )
    return ""


def _was_there(
    kind: OperationKind, refused: Paired, writes: Sequence[Paired], answers: Sequence[Paired]
) -> bool:
    """Return whether the `writes` and `answers` of a subject show that it should have been read."""
    found = next((answer for answer in answers if answer.called > refused.returned), None)
    if found is None or not any(write.returned < refused.called for write in writes):
        return False
    since = refused.called
    if kind.may_lag:  # it is due only once it has shown
        seen = [answer.called for answer in answers if answer.returned < refused.called]
        if not seen:
            return False
        since = seen[-1]
    is_written = any(write.called < found.returned and write.returned > since for write in writes)
    return not (kind.is_users and is_written)


def _is_transaction(operation: Paired) -> bool:
    return operation.f == "txn" and not is_call(operation.argument)


def _only_reads(kind: OperationKind, operation: Paired) -> bool:
    return not _written(operation) if _is_transaction(operation) else kind.reads


def _read(operation: Paired) -> list[Any]:
    """Return the subjects of a read: its keys, or its first argument."""
    if is_call(operation.argument):
        return [*map(frozen, operation.argument[ARGS][:1])] or [_ALL_DATA]
    if _is_transaction(operation):
        return [key for _, key, _ in operation.argument]
    match operation.argument:
        case [key, None]:
            return [key]
    return [_ALL_DATA]


def _written(operation: Paired) -> list[Any]:
    """Return the subjects that a write may be about."""
    if is_call(operation.argument):
        return [
            *map(
                frozen,
                [*operation.argument[ARGS], *([operation.result[RESULT]] if operation.ok else [])],
            )
        ]
    if _is_transaction(operation):
        return [key for f, key, _ in operation.argument if f != "r"]
    return [operation.argument[0]] if operation.f in ("write", "cas") else []
