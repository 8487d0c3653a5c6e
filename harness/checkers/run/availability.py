"""Checks that an operation succeeds soon after the last fault was undone, and that the cluster
takes the write that ends the run (`nemesis.reference.last_write`).

The last action of the nemesis before that write counts as "the heal", except waiting for the
cluster to catch up. A run without one is judged from its start. Only operations invoked after the
heal count and, where the scenario proposes a log entry that halts the cluster on purpose (a
*poison*), only those before it. The limit starts at the first such operation, because the run may
first have waited until the cluster caught up. A run that ended before the limit without a success
is unknown.
"""

from collections.abc import Sequence
from itertools import takewhile
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, untested
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS, Operation

_SECOND_NS = 1_000_000_000
RECOVERY_LIMIT_NS = 15 * _SECOND_NS
_SLOWER = 2

CATCH_UP = "catch-up"
"""The nemesis operation that waits until the cluster has caught up."""
LAST_WRITE = "last-write"
"""The nemesis operation that writes to each Raft group after the final operations."""
RESTART_HALTED = "restart-halted"
"""The nemesis operation that waits for the halts after a poison, and restarts the nodes."""


def recovery_limit_ns(first_start_ns: int) -> int:
    """Return how long a system may take to serve again if its first start took `first_start_ns`.

    On a busy machine both take longer.
    """
    return max(RECOVERY_LIMIT_NS, _SLOWER * first_start_ns)


def rejoin_limit_ns(first_start_ns: int) -> int:
    """Return how long a single node may take to serve again: it may have to repair its files first,
    while the others serve.
    """
    return 2 * recovery_limit_ns(first_start_ns)


def healed_at_ns(history: Sequence[Operation]) -> int:
    """Return when the nemesis last acted (except waiting) before the last write and any poison; 0
    if it never did. A later restart must not count: it could cure a node that was stuck.
    """
    healed_ns = 0
    for operation in history:
        if operation.f in ("propose_raw", LAST_WRITE):
            break
        if operation.process == NEMESIS and operation.f != CATCH_UP:
            healed_ns = max(healed_ns, operation.time_ns)
    return healed_ns


class Availability:
    """Checks that the cluster serves clients again after the last fault."""

    name = "availability"
    traits = Traits(promise="progress", scope="each workload")

    def __init__(self, limit_ns: int = RECOVERY_LIMIT_NS, *, aside: tuple[str, ...] = ()) -> None:
        """Create the checker.

        `limit_ns`: time after the heal within which an operation must succeed. `aside`: operations
        that only inspect single nodes; their success says nothing about the cluster.
        """
        self._limit_ns = limit_ns
        self._aside = aside

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``healed_at_ns``, ``recovered_after_ns`` (-1: never)."""
        healed_ns = healed_at_ns(run.history)
        invoked: dict[int, Operation] = {}
        tried = 0
        first_tried_ns = first_ok_ns = -1
        for operation in run.history:
            if operation.f == "propose_raw":
                break
            if operation.process == NEMESIS or operation.f in self._aside:
                continue
            if operation.type == "invoke" and operation.time_ns >= healed_ns:
                invoked[operation.process] = operation
                tried += 1
                if first_tried_ns < 0:
                    first_tried_ns = operation.time_ns
            elif operation.type == "ok" and invoked.pop(operation.process, None) is not None:
                first_ok_ns = operation.time_ns
                break
        facts = {
            "healed_at_ns": healed_ns,
            "recovered_after_ns": first_ok_ns - healed_ns if first_ok_ns >= 0 else -1,
        }
        refusals = self._refusals(run.history, healed_ns)
        if refusals and (first_ok_ns >= 0 or not tried):
            return Verdict(valid=False, facts=facts, evidence=refusals)
        if not tried:
            what = (
                "no operation was invoked after the last fault was undone; a workload of your own "
                "needs a final_generator, such as a read of everything"
            )
            return untested(self.name, facts, what)
        if 0 <= first_ok_ns <= first_tried_ns + self._limit_ns:
            return Verdict(valid=True, facts=facts)
        if first_ok_ns < 0 and run.history[-1].time_ns < healed_ns + self._limit_ns:
            what = "the run ended before the time limit for recovery"
            return untested(self.name, facts, what)
        seconds = self._limit_ns / _SECOND_NS
        what = (
            f"no operation succeeded within {seconds:g} s after the last fault was undone "
            f"({tried} tried)"
        )
        return Verdict(
            valid=False,
            facts=facts,
            evidence=[finding(self.name, "cluster-recovers", what, time_ns=healed_ns)],
        )

    def _refusals(self, history: Sequence[Operation], healed_ns: int) -> list[dict[str, Any]]:
        """Return a finding for each group that did not take the last write, before any poison."""
        healthy = takewhile(lambda operation: operation.f != "propose_raw", history)
        seconds = RECOVERY_LIMIT_NS / _SECOND_NS
        return [
            finding(
                self.name,
                "cluster-recovers",
                f"after the last fault was undone, the cluster took no write for {seconds:g} s, "
                f"although a quorum ran; {refusal['error']}",
                group=refusal["group"],
                time_ns=healed_ns,
                operations=[operation.index],
            )
            for operation in healthy
            if operation.f == LAST_WRITE and operation.value
            for refusal in operation.value["refused"]
        ]
