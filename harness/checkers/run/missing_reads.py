"""Finds a read of acknowledged data that was refused as missing, and succeeded later.

No checker of data sees a failed read. Other refusals, such as those of a busy node, claim nothing
about the data.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any, Final

from reprise.cluster.requests import MISSING
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.kinds import Kind
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.history.paired import Paired, paired
from reprise.harness.history.promised import ARGS, RESULT, call_words, is_call
from reprise.harness.history.values import frozen

_ALL_DATA: Final = object()
"""The subject of a read without arguments, and one of each write."""
_ADVICE: Final = (
    "to have that judged, let the client return it, as with answers={404: None}; "
    "to allow it, set missing = () in the HttpClient, or raise a plain Fail"
)


def missing_for_a_while(kinds: Sequence[Kind], run: Run) -> str:
    """Return words about the first such read, or ``""``."""
    history = run.history
    if not any(one.error and one.error_code == MISSING for one in history):
        return ""
    declared = {kind.name: kind for kind in kinds}
    writes: defaultdict[Any, list[Paired]] = defaultdict(list)
    answers: defaultdict[Any, list[Paired]] = defaultdict(list)
    refused = []

    def asked(read: Paired, subject: Any) -> Any:
        whole = frozen(read.argument) if is_call(read.argument) else subject
        return history[read.returned].node, read.f, whole

    for one in paired(history):
        if one.f not in declared:
            continue
        if not _only_reads(declared[one.f], one):
            for subject in (_ALL_DATA, *_written(one)) if one.possible else ():
                writes[subject].append(one)
        elif one.ok:
            for subject in _read(one):
                answers[asked(one, subject)].append(one)
        elif one.type == "fail" and history[one.returned].error_code == MISSING:
            refused.append(one)
    for one in refused:
        was_there = all(
            _was_there(declared[one.f], one, writes[subject], answers[asked(one, subject)])
            for subject in _read(one)
        )
        if was_there and not broken_at(run.trace, one.returned_ns):
            words = call_words(one.f, one.argument) if is_call(one.argument) else one.f
            return (
                f"at {one.returned_ns / 1e9:.2f} s, {words} was {history[one.returned].error}; but "
                f"its data had been acknowledged, and was found later; {_ADVICE}"
            )
    return ""


def _was_there(
    kind: Kind, refused: Paired, writes: Sequence[Paired], answers: Sequence[Paired]
) -> bool:
    """Return whether the `writes` and `answers` of a subject show that it should have been read."""
    found = next((one for one in answers if one.called > refused.returned), None)
    if found is None or not any(one.returned < refused.called for one in writes):
        return False
    since = refused.called
    if kind.may_lag:  # it is due only once it has shown
        seen = [one.called for one in answers if one.returned < refused.called]
        if not seen:
            return False
        since = seen[-1]
    is_written = any(one.called < found.returned and one.returned > since for one in writes)
    return not (kind.is_users and is_written)


def _is_transaction(one: Paired) -> bool:
    return one.f == "txn" and not is_call(one.argument)


def _only_reads(kind: Kind, one: Paired) -> bool:
    return not _written(one) if _is_transaction(one) else kind.reads


def _read(one: Paired) -> list[Any]:
    """Return the subjects of a read: its keys, or its first argument."""
    if is_call(one.argument):
        return [*map(frozen, one.argument[ARGS][:1])] or [_ALL_DATA]
    if _is_transaction(one):
        return [key for _, key, _ in one.argument]
    match one.argument:
        case [key, None]:
            return [key]
    return [_ALL_DATA]


def _written(one: Paired) -> list[Any]:
    """Return the subjects that a write may be about."""
    if is_call(one.argument):
        return [*map(frozen, [*one.argument[ARGS], *([one.result[RESULT]] if one.ok else [])])]
    if _is_transaction(one):
        return [key for f, key, _ in one.argument if f != "r"]
    return [one.argument[0]] if one.f in ("write", "cas") else []
