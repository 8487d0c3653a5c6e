"""The final dequeues of the workload `queue` on a system under test, and the checkers that go with
them.

The queue may be long and slow, so it is drained only for as long as a final operation may take.
What is still in it then is not lost: if elements are missing and the queue was never found empty,
the verdict is unknown.
"""

import msgspec

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import obstructed, untested
from reprise.harness.checkers.objects.total_queue import TotalQueue
from reprise.harness.checkers.run.availability import RECOVERY_LIMIT_NS, healed_at_ns
from reprise.harness.checkers.traits import Tick
from reprise.harness.generator import PENDING, Answer, Context, Generator, each_thread, time_limit
from reprise.harness.history.operation import Operation


class _Drain(msgspec.Struct, frozen=True):
    """Dequeues until the queue is empty, or until dequeues have failed for `RECOVERY_LIMIT_NS`."""

    done: bool = False
    failing_since_ns: int = -1

    def operation(self, context: Context) -> Answer:
        if self.done:
            return None
        process = context.some_free_process()
        if process is None:
            return PENDING
        return Operation(time_ns=context.time_ns, process=process, f="dequeue"), self

    def update(self, context: Context, event: Operation) -> Generator:
        if self.done or event.type == "invoke" or event.f != "dequeue":
            return self
        if event.type == "ok":
            return _Drain(done=event.value is None)
        since_ns = event.time_ns if self.failing_since_ns < 0 else self.failing_since_ns
        return _Drain(event.time_ns - since_ns >= RECOVERY_LIMIT_NS, since_ns)


def drain(limit_ns: int) -> Generator:
    """Return a generator in which every thread dequeues until the queue is empty, at most for
    `limit_ns`.
    """
    return time_limit(limit_ns, each_thread(_Drain()))


class DrainedQueue(TotalQueue):
    """Like `TotalQueue`, but unknown if elements are missing and the queue was never
    found empty.
    """

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        verdict = super().check(run)
        healed_ns = healed_at_ns(run.history)
        found_empty = any(
            (operation.type, operation.f, operation.value) == ("ok", "dequeue", None)
            and operation.time_ns >= healed_ns
            for operation in run.history
        )
        if found_empty or verdict.facts["queue_unexpected"] or not verdict.facts["queue_lost"]:
            return verdict
        what = (
            "the queue was not empty when the run ended; a slow one needs a longer final_timeout_s"
        )
        facts = {**verdict.facts, "queue_lost": 0}
        ended = [
            operation
            for operation in run.history
            if operation.f == "dequeue" and operation.type != "invoke"
        ]
        if ended and ended[-1].error and ended[-1].time_ns >= healed_ns:
            return obstructed(self.name, facts, f"{what}; the last error: {ended[-1].error}")
        return untested(self.name, facts, what)


class AcknowledgedQueue(DrainedQueue):
    """Like `DrainedQueue`, but each dequeue of unknown outcome excuses one missing element: it may
    have acknowledged that element, and only its reply was lost.
    """

    traits = msgspec.structs.replace(
        TotalQueue.traits,
        ticks=(
            Tick(
                "acknowledged messages arrived",
                "{queue_arrived:message}, none lost",
                counter="queue_arrived",
            ),
            Tick(
                "dequeues without a reply can explain the rest",
                "{queue_excused:message}",
                is_optional=True,
                counter="queue_excused",
            ),
        ),
    )

    def __init__(self) -> None:
        super().__init__(redelivers=True)

    def check(self, run: Run) -> Verdict:
        """See `TotalQueue`; further facts ``queue_arrived`` and, unless 0, ``queue_excused``."""
        verdict = super().check(run)
        lost, facts = verdict.facts["queue_lost"], dict(verdict.facts)
        facts["queue_arrived"] = facts["queue_acknowledged"] - lost
        if 0 < lost <= facts["dequeues_crashed"] and not facts["queue_unexpected"]:
            return Verdict(valid=True, facts=facts | {"queue_lost": 0, "queue_excused": lost})
        return msgspec.structs.replace(verdict, facts=facts)
