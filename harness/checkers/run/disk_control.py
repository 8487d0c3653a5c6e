"""Judges the *disk control*, the run which shows that a system keeps its data on our disks.

A power loss, a disk fault or a restore reaches only the ``data`` folders. A store that keeps its
records elsewhere survives them all, even if it never syncs. So one short run writes, kills all
nodes, puts their disks back as they were before the first write, and reads. The data must be gone.
"""

import reprlib
from collections.abc import Mapping, Sequence
from typing import Any, Final

from cluster.requests import MISSING
from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import obstructed, untested
from harness.checkers.run.availability import CATCH_UP
from harness.checkers.traits import Traits
from harness.history.joint import plain_name, workload_of
from harness.history.operation import NEMESIS, READ_BACK, Operation
from harness.history.paired import other_ends
from harness.history.values import frozen
from harness.history.writes import may_have_written

KEEP_DISKS: Final = "keep-disks"
PUT_DISKS_BACK: Final = "put-disks-back"
"""Operations of the control's nemesis."""

STARTS_EMPTY: Final = ("append", "bank", "counter", "queue", "register", "set", "watch")
"""The workloads in which every value that a read returns stems from the load."""

_REFUSALS: Final = (MISSING, "failed")
_ADVICE: Final = (
    "let the program keep its data in {data} (node.data), "
    "or test it without power losses, disk faults and restores (--nemesis kill)"
)


def not_on_disks(observation: str) -> str:
    """Return the finding of a control after which the data was still there."""
    return (
        "the data is not on the disks that Reprise controls: all disks were put back as they were "
        f"before the first write, and yet {observation}; {_ADVICE}"
    )


class DiskControl:
    """Returns unknown unless the data of `workload` went with the disks."""

    name = "disk control"
    traits = Traits(promise="none", explains_unknown=True)

    def __init__(self, workload: str) -> None:
        self._workload = workload

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        history = run.history
        if not any(map(may_have_written, history[: _end_of(PUT_DISKS_BACK, history)])):
            return self._inconclusive("no write was acknowledged")
        if behind := history[_end_of(CATCH_UP, history)].value["behind"]:
            node, reason = next(iter(behind.items()))
            return self._inconclusive(
                f"{node} does not start on the disk that it had before the load ({reason}), "
                f"so it depends on files elsewhere; {_ADVICE}"
            )
        if kept := self._kept_data(history):
            return obstructed(self.name, {}, not_on_disks(kept))
        reads = _completions(history[_end_of(CATCH_UP, history) :])
        if reads and not any(read.type == "ok" or read.error_code in _REFUSALS for read in reads):
            return self._inconclusive(f"no read got an answer afterwards ({reads[-1].error})")
        return Verdict(valid=True)

    def _inconclusive(self, reason: str) -> Verdict:
        what = f"the control could not show that the data is on the nodes' disks: {reason}"
        return untested(self.name, {}, what)

    def _kept_data(self, history: Sequence[Operation]) -> str:
        """Describe a read that shows data which should have gone; return ``""`` if none does."""
        taken_back = _end_of(PUT_DISKS_BACK, history)
        for read in _completions(history[taken_back:]):
            if self._starts_empty(read) and read.type == "ok" and _shows_data(read):
                return f"{read.node} answered {read.f} with {reprlib.repr(read.value)}"
        # Nothing tells what the other answers mean, but some of them must have changed.
        before, after = self._answers(history[:taken_back]), self._answers(history)
        if before and all(after.get(request) == answer for request, answer in before.items()):
            return "every read got the same answer as before"
        return ""

    def _starts_empty(self, operation: Operation) -> bool:
        workload = workload_of(operation.f) or self._workload
        return operation.f == READ_BACK or workload in STARTS_EMPTY

    def _answers(self, history: Sequence[Operation]) -> Mapping[Any, Any]:
        """Return the last answer to each request among the reads that end `history`."""
        others = other_ends(history)
        return {
            (answer.f, frozen(history[others[position]].value)): frozen(answer.value)
            for position in range(_end_of(CATCH_UP, history), len(history))
            if (answer := history[position]).type == "ok" and not self._starts_empty(answer)
        }


def _end_of(step: str, history: Sequence[Operation]) -> int:
    """Return the position of the last event of a step of the nemesis."""
    steps = (at for at, event in enumerate(history) if (event.process, event.f) == (NEMESIS, step))
    return max(steps)


def _completions(events: Sequence[Operation]) -> list[Operation]:
    return [event for event in events if event.process != NEMESIS and event.type != "invoke"]


def _shows_data(read: Operation) -> bool:
    match plain_name(read.f), read.value:
        case f, [str(), value] if f in ("read", READ_BACK):
            return value is not None
        case "read", {**balances}:
            return any(balances.values())
        case "read", elements_or_count:
            return bool(elements_or_count)
        case "txn", [*steps]:
            return any(elements for _, _, elements in steps)
        case "watch", {"events": events}:
            return bool(events)
        case "dequeue", element:
            return element is not None
    return False
