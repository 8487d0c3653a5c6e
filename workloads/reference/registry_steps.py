"""Building blocks for the scripted end of the workload ``registry`` on the reference cluster.

`registration` builds the operation that registers a *writer* (a node that encrypts) with an epoch
under a data key. `retried` and `after_acknowledged` are generators that repeat an operation until
it succeeds.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.harness.checkers.run.availability import RECOVERY_LIMIT_NS
from reprise.harness.generator import (
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    clients,
    delay,
    repeat,
    time_limit,
    until_ok,
)
from reprise.harness.history.operation import Operation

ENDING_DEK: Final = 9
"""The data key of the rows that the end of a run makes; the load never uses it."""

FILLER: Final = "x" * 8192
"""A value that fills a segment of the log, so that the next entry begins another."""

_RETRY_NS: Final = SECOND_NS // 5


def registration(f: str, dek_id: int, writer: str, epoch: int) -> dict[str, Any]:
    """Return the operation `f`, which registers `writer` under a data key."""
    identity = full_node_id(writer)
    return {"f": f, "value": {"dek_id": dek_id, "full_node_id": identity, "epoch": epoch}}


def retried(operation: dict[str, Any]) -> Generator:
    """Repeat `operation` until it succeeds or the time for recovery is over."""
    return time_limit(RECOVERY_LIMIT_NS + SECOND_NS, delay(_RETRY_NS, until_ok(repeat(operation))))


def after_acknowledged(operation: dict[str, Any], then: Generator) -> Generator:
    """Retry `operation`, and go on with `then` only if it succeeds.

    In a cluster that serves no more, each further step would wait out its own timeout.
    """
    return _AfterAcknowledged(clients(retried(operation)), then)


class _AfterAcknowledged(msgspec.Struct, frozen=True):
    attempts: Generator
    then: Generator
    has_asked: bool = False
    """Until then, an operation that completes is one of the phase before."""

    def operation(self, context: Context) -> Answer:
        # One attempt at a time, so that a slow cluster does not get the entry many times.
        if context.free != context.all:
            return PENDING
        answer = self.attempts.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, rest = answer
        return item, _AfterAcknowledged(rest, self.then, has_asked=True)

    def update(self, context: Context, event: Operation) -> Generator:
        return self.then if self.has_asked and event.type == "ok" else self
