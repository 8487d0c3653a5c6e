"""Checks that a queue loses no elements and invents none (Jepsen's total-queue).

Operations: ``enqueue`` x, ``dequeue`` -> x (None if empty), ``drain`` -> list. The order does not
matter, and a value may be enqueued several times; only counts are compared. The history must end
with a drained queue.

* *lost*: delivered less often than acknowledged;
* *unexpected*: delivered, but no enqueue that may have taken effect had been invoked;
* *duplicated*: delivered more often than enqueued. Queues deliver at least once, so this is a fact
  and no violation, as in Jepsen;
* *recovered*: delivered although the outcome of its enqueue was unknown.

A crashed dequeue may have removed an element, and a crashed drain any number. If there are no more
lost elements than that can explain, the verdict is unknown. That does not hold for a queue that
delivers an element again until its consumer acknowledges it (`redelivers`).
"""

from collections import Counter
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import capped, finding, untested
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, describe_failure, paired, shown
from reprise.harness.history.values import frozen, frozen_all, thawed


class _Counts:
    """Enqueued and delivered values with their counts, and the first operation for each value."""

    def __init__(self, operations: list[Paired]) -> None:
        self.attempted: Counter[Any] = Counter()
        self.acknowledged: Counter[Any] = Counter()
        self.delivered: Counter[Any] = Counter()
        self.enqueues: dict[Any, Paired] = {}
        self.failed: dict[Any, Paired] = {}
        self.deliveries: dict[Any, Paired] = {}
        """The delivery of each value that returned first."""
        self.dequeues_crashed = 0
        self.drains_crashed = 0
        for operation in operations:
            if operation.f == "enqueue":
                self._enqueue(operation)
            elif operation.ok and operation.f in ("dequeue", "drain"):
                self._deliver(operation)
            elif operation.possible:
                self.dequeues_crashed += operation.f == "dequeue"
                self.drains_crashed += operation.f == "drain"

    def _enqueue(self, operation: Paired) -> None:
        key = frozen(operation.argument)
        if operation.possible:
            self.attempted[key] += 1
            self.enqueues.setdefault(key, operation)
        else:
            self.failed.setdefault(key, operation)
        if operation.ok:
            self.acknowledged[key] += 1

    def _deliver(self, operation: Paired) -> None:
        taken = [operation.result] if operation.f == "dequeue" else operation.result
        for key in frozen_all([value for value in taken or [] if value is not None]):
            self.delivered[key] += 1
            first = self.deliveries.setdefault(key, operation)
            if operation.returned < first.returned:
                self.deliveries[key] = operation

    def unexpected(self) -> list[Any]:
        """Return values that were delivered without an enqueue, or before it was invoked."""
        return [
            key
            for key, delivery in self.deliveries.items()
            if key not in self.enqueues or self.enqueues[key].called > delivery.returned
        ]


class TotalQueue:
    """Checks a queue by counts; see the module."""

    name = "total-queue"
    traits = Traits(
        judges_part=True,
        presumes="total-queue",
        ticks=(
            Tick(
                "acknowledged messages arrived",
                "{queue_acknowledged:message}, none lost",
                counter="queue_acknowledged",
            ),
        ),
        is_about_crashes=True,
        kept_by_restore=("dequeue", "drain"),
    )

    def __init__(self, *, redelivers: bool = False) -> None:
        self._redelivers = redelivers

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``queue_attempted``, ``_acknowledged``, ``_delivered``, ``_lost``, ``_unexpected``,
        ``_duplicated``, ``_recovered``, ``dequeues_crashed``.
        """
        counts = _Counts(paired(run.history))
        # The queue of a run that was cut off is not drained.
        lost = Counter() if run.is_cut_off else counts.acknowledged - counts.delivered
        unexpected = counts.unexpected()
        duplicated = {
            key: extra
            for key, extra in (counts.delivered - counts.attempted).items()
            if key in counts.attempted
        }
        recovered = (counts.delivered & counts.attempted) - counts.acknowledged
        facts = {
            "queue_attempted": counts.attempted.total(),
            "queue_acknowledged": counts.acknowledged.total(),
            "queue_delivered": counts.delivered.total(),
            "queue_lost": lost.total(),
            "queue_unexpected": len(unexpected),
            "queue_duplicated": sum(duplicated.values()),
            "queue_recovered": recovered.total(),
            "dequeues_crashed": counts.dequeues_crashed + counts.drains_crashed,
        }
        evidence = [self._unexpected(key, counts) for key in unexpected]
        evidence += [self._lost(key, counts) for key in lost]
        explained = not self._redelivers and (
            counts.drains_crashed or lost.total() <= counts.dequeues_crashed
        )
        if unexpected or (lost and not explained):
            return Verdict(valid=False, facts=facts, evidence=capped(evidence))
        if lost:
            return Verdict(valid="unknown", facts=facts, evidence=capped(evidence))
        if not counts.delivered:
            return untested(self.name, facts, "the queue delivered no element")
        return Verdict(valid=True, facts=facts)

    def _lost(self, key: Any, counts: _Counts) -> dict[str, Any]:
        what = f"{thawed(key)!r} was enqueued but never delivered"
        if counts.acknowledged[key] > 1:
            enqueued, delivered = counts.acknowledged[key], counts.delivered[key]
            what = f"{thawed(key)!r} was enqueued {enqueued} times but delivered {delivered} times"
        if not self._redelivers and (counts.drains_crashed or counts.dequeues_crashed):
            what += ", unless a crashed dequeue removed it"
        return finding(self.name, "lost", what, element=thawed(key), **shown(counts.enqueues[key]))

    def _unexpected(self, key: Any, counts: _Counts) -> dict[str, Any]:
        known = key in counts.enqueues
        when = "before its enqueue was invoked" if known else "but never enqueued"
        what = f"{thawed(key)!r} was delivered {when}"
        named, failed = [counts.deliveries[key]], counts.failed.get(key)
        if failed is not None and failed.called < named[0].returned:
            what = f"{thawed(key)!r} was delivered, but {describe_failure(failed)}"
            named.append(failed)
        return finding(self.name, "unexpected", what, element=thawed(key), **shown(*named))
