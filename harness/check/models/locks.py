"""Locks: linearizable, released by anybody or only by the holder, who may take a reentrant one
again; and locks with fencing tokens.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from msgspec.structs import replace

from reprise.harness.check.models.record import each_key, linearizable_model
from reprise.harness.check.operations import (
    ACQUIRE,
    IGNORED,
    INTEGER,
    RELEASE,
    WHOLE,
    Form,
    OperationSpec,
    is_integer,
)
from reprise.harness.checkers.linearizable.calls import ANYONE, INFINITY
from reprise.harness.checkers.objects.fenced_lock import FencedLock
from reprise.harness.formats.reused_processes import PROCESS_OFFSET
from reprise.harness.history.columns import Codes
from reprise.harness.history.values import frozen

if TYPE_CHECKING:
    from reprise.harness.check.encoding import EncodedCalls
    from reprise.harness.check.request import CheckRequest
    from reprise.harness.history.columns import Columns


def _is_guarded(value: Any) -> bool:
    return isinstance(value, list) and len(value) == 2 and is_integer(value[0])


GUARDED = Form("a token and a value", _is_guarded)


def _columns_of_owners(request: CheckRequest) -> Columns:
    """Return columns in which a process keeps its number after ``info``."""
    columns = request.columns
    return (
        replace(columns, process=columns.process % PROCESS_OFFSET) if request.goes_on else columns
    )


def _with_clients(request: CheckRequest, encoded: EncodedCalls) -> EncodedCalls:
    """Return the calls of a reentrant lock, with the number of holds that an owner may have.

    In Jepsen's tests of Hazelcast a client outlives its process, and completions name it as
    ``:client``. Then it is the owner, and a process that only crashed can have been anyone.
    """
    clients = Codes()
    named: dict[int, int] = {}
    for operation in request.operations:
        value = operation.value
        value = value[-1] if request.keyed and isinstance(value, list) and value else value
        if isinstance(value, dict) and "client" in value:
            named[operation.process] = clients[frozen(value["client"])]
    calls, owners = encoded.calls, encoded.calls.value
    if named:
        processes = request.columns.process[encoded.rows].tolist()
        known = np.array([named.get(process, ANYONE) for process in processes], np.int64)
        owners = np.where(
            (known == ANYONE) & (calls.returned < INFINITY), owners + len(clients), known
        )
    limit = np.full(len(calls), min(request.settings.get("holds_max", 0), len(calls)), np.int64)
    return replace(encoded, calls=replace(calls, value=owners, value_to=limit))


_PROTECTED_WRITE = OperationSpec(effect=IGNORED)
"""A write to what the lock protects."""

CONVENTIONS = {
    "mutex": {
        "acquire": OperationSpec(effect=ACQUIRE),
        "release": OperationSpec(effect=RELEASE),
        "write": _PROTECTED_WRITE,
    },
    "owner-mutex": {
        "acquire": OperationSpec(effect=replace(ACQUIRE, owned=True)),
        "release": OperationSpec(effect=replace(RELEASE, owned=True)),
        "write": _PROTECTED_WRITE,
    },
    "fenced-lock": {
        "acquire": OperationSpec(result=WHOLE, completed=INTEGER),
        "release": OperationSpec(argument=WHOLE),
        "write": OperationSpec(argument=WHOLE, invoked=GUARDED),
    },
}

MODELS = {
    "mutex": linearizable_model("mutex", "linearizable locks", "mutex", any_initial=True),
    "owner-mutex": linearizable_model(
        "owner-mutex",
        "linearizable locks that their holders release",
        "mutex",
        columns=_columns_of_owners,
        any_initial=True,
    ),
    "reentrant-mutex": linearizable_model(
        "owner-mutex",
        "linearizable locks that their holders may take again",
        "reentrant-mutex",
        columns=_columns_of_owners,
        any_initial=True,
        settings=("holds_max",),
        completed=_with_clients,
    ),
    "fenced-lock": each_key(
        "fenced-lock",
        "fencing tokens that only rise",
        FencedLock,
        settings=("holds_max",),
        vacuous=False,
    ),
}
