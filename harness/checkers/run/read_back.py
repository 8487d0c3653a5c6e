"""Checks that every final read got an answer: data that cannot be read has not survived.

After all faults are healed, a run repeats each read for the recovery timeout (`workloads.ending`).
One that still fails is a finding if no node answers it, or if all nodes served before the first
fault. A system or a node that answers nothing at all is reported by
`harness.checkers.run.recovery`.
"""

from collections.abc import Sequence
from typing import Any, Final

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding, obstructed, untested
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.recovery import served_everywhere
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import READ_BACK, Operation
from reprise.harness.history.promise_calls import describe_call, is_call, is_read
from reprise.harness.history.shown import brief

_READS: Final = ("read", "txn", "watch", "dequeue", READ_BACK)

READS_WORKED: Final = "no longer readable"
ALL_NODES_DID: Final = "no longer readable here"
"""The error codes of a final read where the history has no reads of the load: some node had
answered a read then, or all had.
"""


def end_of_faults(history: Sequence[Operation]) -> int:
    """Return the position after which the ending of a run begins."""
    return max(
        (at for at, operation in enumerate(history) if operation.f == CATCH_UP),
        default=len(history),
    )


class _FinalReads:
    """The outcome of each final read, which is known by its name and its argument."""

    def __init__(self, history: Sequence[Operation]) -> None:
        self.answers: list[Operation] = []
        self.complete: set[str] = set()
        self.failures: dict[tuple[str, str], list[Operation]] = {}
        """By read and node: the failures since its last answer there."""
        asked: dict[int, str] = {}
        for operation in history[end_of_faults(history) :]:
            if not (
                is_read(operation.value)
                if is_call(operation.value)
                else plain_name(operation.f) in _READS
            ):
                continue
            if operation.type == "invoke":
                asked[operation.process] = f"{operation.f} {operation.value}"
            elif operation.type != "ok":
                self.failures.setdefault((asked[operation.process], operation.node), []).append(
                    operation
                )
            else:
                self.answers.append(operation)
                self.failures.pop((asked[operation.process], operation.node), None)
                if plain_name(operation.f) != "dequeue" or operation.value is None:
                    self.complete.add(asked[operation.process])


class ReadBack:
    """Reports what stays unreadable for `limit_ns`."""

    name = "read-back"
    traits = Traits(
        promise="progress",
        scope="the run",
        ticks=(
            Tick(
                "the data was read back after the faults",
                "{final_reads:read}",
                counter="final_reads",
            ),
        ),
    )

    def __init__(self, limit_ns: int) -> None:
        self._limit_ns = limit_ns

    def check(self, run: Run) -> Verdict:
        """See `Checker`; fact ``final_reads``."""
        reads, broken = _FinalReads(run.history), broken_at(run.trace)
        serving = {(answer.node, answer.f) for answer in reads.answers}
        answered = {f for _, f in serving}
        everywhere = served_everywhere(run) if reads.failures else set()
        evidence, idle = [], ""
        for (read, node), failures in reads.failures.items():
            last = failures[-1]
            if last.time_ns - failures[0].time_ns < self._limit_ns or node in broken:
                continue
            if last.error_code in (READS_WORKED, ALL_NODES_DID):
                is_due = read not in reads.complete or last.error_code == ALL_NODES_DID
                is_due &= all_became_ready(run.history)  # or the cause is a node that did not
            elif is_call(last.value):
                is_due = _is_due_in_promise(
                    run, reads, last, everywhere if read in reads.complete else None
                )
            elif read in reads.complete:
                # A node gets to the further keys only when it has answered the workload's reads.
                is_due = (last.f in everywhere or last.f == READ_BACK) and (node, last.f) in serving
            else:
                is_due = last.f in answered or last.f == READ_BACK
            if is_due and broken:
                idle = f"{_text(last)} kept failing, but a node with a broken disk may own that"
            elif is_due:
                evidence.append(self._finding(last))
        dequeued = [answer.value for answer in reads.answers if plain_name(answer.f) == "dequeue"]
        if dequeued and None not in dequeued:
            idle = "the queue was never found empty; a slow one needs a longer final_timeout_s"
        return concluded(self.name, {"final_reads": len(reads.answers)}, evidence, idle=idle)

    def _finding(self, last: Operation) -> dict[str, Any]:
        what = (
            f"{_text(last)} failed at {last.node} for {self._limit_ns / 1e9:.0f} s after the last "
            f"fault, although other reads succeeded; the last error: {last.error}"
        )
        found = finding(self.name, "data-is-readable", what, time_ns=last.time_ns)
        return found | {"workload": workload_of(last.f)}


class FinalAnswers:
    """Returns unknown if a final operation of a user's workload has only failed, at a node that had
    answered another. It may be refused with good reason, but has then shown nothing.
    """

    name = ReadBack.name
    traits = Traits(promise="none", scope="the run")

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        asked: dict[int, str] = {}
        answered: set[str] = set()
        serving: set[str] = set()
        failures: dict[str, Operation] = {}
        for final in run.history[end_of_faults(run.history) :]:
            if final.type == "invoke":
                asked[final.process] = f"{final.f} {final.value}"
            elif final.type == "ok" and final.process in asked:
                answered.add(asked[final.process])
                serving.add(final.node)
            elif final.node in serving and final.process in asked:
                failures[asked[final.process]] = final
        for operation, last in failures.items():
            if operation not in answered:
                what = f"the final operation {_text(last)} got no answer; its error: {last.error}"
                if broken_at(run.trace):
                    return untested(self.name, {}, what)
                return obstructed(self.name, {}, what)
        return Verdict(valid=True, facts={})


def _is_due_in_promise(
    run: Run, reads: _FinalReads, failed: Operation, everywhere: set[str] | None
) -> bool:
    """Return whether a read of a promise had to succeed. Unlike other workloads, it may have
    several kinds. `everywhere` are those that all nodes serve; None if no node has answered it.
    """
    workload = workload_of(failed.f)
    serving = {answer.node for answer in reads.answers if workload_of(answer.f) == workload}
    if everywhere is not None:
        return failed.f in everywhere and failed.node in serving
    return bool(serving) and any(
        operation.f == failed.f and operation.type == "ok" for operation in run.history
    )


def all_became_ready(history: Sequence[Operation]) -> bool:
    """Return whether all nodes were ready when the ending of a run began."""
    return not (history[end_of_faults(history)].value or {}).get("behind")


def all_can_serve(run: Run) -> bool:
    """Return whether no node was down or had a broken disk when the ending of a run began."""
    return all_became_ready(run.history) and not broken_at(run.trace)


def _text(read: Operation) -> str:
    if is_call(read.value):
        return describe_call(read.f, read.value)
    return read.f if read.value is None else f"{read.f} {brief(read.value)}"
