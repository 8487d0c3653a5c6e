"""A generator for the workload `lock` that lets some leases run out, if the client has the method
``stop_renewing``.

The holder then never gives the lock back, so the system must take it away, also across faults.
`workloads.old_tokens` later writes with that token, as a holder would that was paused meanwhile.
"""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.harness.generator import PENDING, Answer, Context, Generator
from reprise.harness.history.operation import RUNS_OUT, Operation

STOP_RENEWING: Final = "stop_renewing"
_GRANTS_BETWEEN: Final = 5
"""So many locks are given back before a lease runs out, and between two that do."""


class WithExpiringLeases(msgspec.Struct, frozen=True):
    """The load `inner` with such leases. After each, the lock is in normal use for as long as it
    was blocked, whatever the length of a lease is.
    """

    inner: Generator
    grants: int = 0
    """Since the last lease that was left to run out, at `left_ns`."""
    left_ns: int = -1
    not_before_ns: int = 0
    asking: frozenset[int] = frozenset()
    """The processes that wait for such a grant."""

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, inner = answer
        is_due = self.grants >= _GRANTS_BETWEEN and context.time_ns >= self.not_before_ns
        if is_due and not self.asking and type(item) is Operation and item.f == "acquire":
            asking = frozenset([item.process])
            return replace(item, value=RUNS_OUT), replace(self, inner=inner, asking=asking)
        return item, replace(self, inner=inner)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        updated = replace(self, inner=self.inner.update(context, event))
        if event.f != "acquire" or event.type == "invoke":
            return updated
        updated = replace(updated, asking=self.asking - {event.process})
        if event.type != "ok":
            return updated
        if event.process in self.asking:
            # To the load it is as if the holder had released the lock.
            inner = updated.inner.update(context, replace(event, f="release"))
            return replace(updated, inner=inner, grants=0, left_ns=event.time_ns)
        if not self.grants and self.left_ns >= 0:
            updated = replace(updated, not_before_ns=2 * event.time_ns - self.left_ns)
        return replace(updated, grants=self.grants + 1)
