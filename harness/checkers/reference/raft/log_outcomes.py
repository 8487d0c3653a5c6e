"""Decides from the committed log whether operations with unknown outcome took effect.

The history alone cannot tell; the log of the reference cluster can. An operation with unknown
outcome is the last of its process, so its request is identified by the name of the client and the
number of numbered requests that the process had made; the content must match too.

* A put or append whose request is committed took effect, exactly once thanks to sessions.
* An operation whose request is nowhere in the log never took effect, if every committed entry is
  known. If the client sent the same request under another number, the outcome stays unknown.
* A committed compare-and-set may have found another value, so its outcome stays unknown.
"""

from collections.abc import Sequence
from typing import Final

from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.reference.raft.committed_log import (
    GroupLog,
    committed_logs,
    kv_requests,
)
from reprise.harness.history.operation import NEMESIS, Operation

_OPS: Final = {"write": "put", "append": "append", "cas": "cas"}
"""f of an operation -> op of its request; all of these are numbered requests."""

_UNCONDITIONAL: Final = frozenset({"put", "append"})
"""Requests that take effect whenever they are committed."""


def outcomes_from_log(run: Run) -> dict[int, bool]:
    """Return position in the history -> whether the operation took effect, for each invocation that
    the log decides.
    """
    logs = committed_logs(run.trace)
    numbered, seen = set(), set()
    for log in logs.values():
        for _, request in kv_requests(log):
            request_key = (request.client, str(request.op), request.key, repr(request.value))
            numbered.add((*request_key, request.sequence))
            seen.add(request_key)
    complete = bool(logs) and all(_is_complete(log) for log in logs.values())
    decided = {}
    for position, sequence, operation in _indeterminate(run.history):
        op = _OPS[operation.f]
        key, argument = operation.value
        value = argument[1] if op == "cas" else argument
        request_key = (f"p{operation.process}", op, str(key), repr(value))
        if request_key not in seen and complete:
            decided[position] = False
        elif (*request_key, sequence) in numbered and op in _UNCONDITIONAL:
            decided[position] = True
    return decided


def _is_complete(log: GroupLog) -> bool:
    """Return whether the trace contains every committed entry."""
    return all(log.data(index) is not None for index in range(1, log.commit + 1))


def _indeterminate(history: Sequence[Operation]) -> list[tuple[int, int, Operation]]:
    """Return (position, request number, invocation) of each write with unknown outcome."""
    requests: dict[int, int] = {}
    pending: dict[int, tuple[int, int, Operation]] = {}
    for position, operation in enumerate(history):
        process = operation.process
        if process == NEMESIS or operation.f not in _OPS:
            continue
        if operation.type == "invoke":
            requests[process] = requests.get(process, 0) + 1
            pending[process] = (position, requests[process], operation)
        elif operation.type != "info":
            pending.pop(process, None)
    return list(pending.values())
