"""Judges the *disk control*, the run which shows that a system keeps its data on our disks.

A power loss, a disk fault or a restore reaches only the ``data`` folders. A store that keeps its
records elsewhere survives them all, even if it never syncs. So one short run writes, kills all
nodes, puts their disks back as they were before the first write, and reads. The data must be gone.

It would be gone too if the disks had only an index of the records. So if the load has changed files
in the nodes' folders, these are put back next, in place of the disks. The data must then be there.
"""

import reprlib
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from reprise.cluster.requests import MISSING
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import obstructed, untested
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.unused_disks import some_files
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import NEMESIS, READ_BACK, Operation
from reprise.harness.history.values import frozen
from reprise.harness.history.writes import may_have_written
from reprise.harness.scenario import workloads_in

KEEP_FILES: Final = "keep-files"
PUT_DISKS_BACK: Final = "put-disks-back"
PUT_FOLDERS_BACK: Final = "put-folders-back"
"""Operations of the control's nemesis."""
CHANGED_IN_FOLDERS: Final = "changed_in_folders"
"""The field in which `PUT_DISKS_BACK` names the files that the load has changed there."""

STARTS_EMPTY: Final = ("append", "bank", "counter", "queue", "register", "repeat", "set", "watch")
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


class _Reads(NamedTuple):
    """The reads that follow one state of the files."""

    behind: Mapping[str, str]
    """The nodes that did not serve, with the reason."""
    completions: list[Operation]
    with_data: list[Operation]
    """Those that show a value of a workload which `STARTS_EMPTY`."""
    answers: dict[Any, Any]
    """The last answer to each request of the other workloads. Nothing tells what these mean."""


class DiskControl:
    """Returns unknown unless the data of `workload` is on the disks, and needs nothing else."""

    name = "disk control"
    traits = Traits(promise="none", explains_unknown=True)

    def __init__(self, workload: str) -> None:
        self._workload = workload
        self._must_read = any(name in STARTS_EMPTY for name in workloads_in(workload))

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        history = run.history
        if not any(map(may_have_written, history)):
            return self._inconclusive("no write was acknowledged")
        before, without_disks, *_ = self._reads_in(history)
        if without_disks.behind:
            node, reason = next(iter(without_disks.behind.items()))
            return self._inconclusive(
                f"{node} does not start on the disk that it had before the load ({reason}), "
                f"so it needs a longer recovery_timeout_s, or depends on files elsewhere; {_ADVICE}"
            )
        if kept := _kept_data(before, without_disks):
            return obstructed(self.name, {}, not_on_disks(kept))
        reads = without_disks.completions
        if self._must_read and not reads:
            return self._inconclusive("nothing was read afterwards")
        if reads and not any(read.type == "ok" or read.error_code in _REFUSALS for read in reads):
            return self._inconclusive(f"no read got an answer afterwards ({reads[-1].error})")
        if changed_in_folders(history) and not self.is_data_back(history):
            what = (
                "the data is not on the disks that Reprise controls: it was gone when only "
                f"{some_files(changed_in_folders(history))} in the nodes' folders had lost the "
                f"load; {_ADVICE}"
            )
            return obstructed(self.name, {}, what)
        return Verdict(valid=True)

    def is_data_back(self, history: Sequence[Operation]) -> bool:
        """Return whether a read after `PUT_FOLDERS_BACK` has shown what went with the disks."""
        before, without_disks, without_folders = self._reads_in(history)
        return bool(without_folders.with_data) or any(
            without_folders.answers.get(request) == answer != without_disks.answers.get(request)
            for request, answer in before.answers.items()
        )

    def _inconclusive(self, reason: str) -> Verdict:
        what = f"the control could not show that the data is on the nodes' disks: {reason}"
        return untested(self.name, {}, what)

    def _reads_in(self, history: Sequence[Operation]) -> list[_Reads]:
        """Return the reads after the load, and those after each start on other files."""
        found: list[_Reads] = []
        requests: dict[int, Any] = {}
        for event in history:
            if event.process == NEMESIS:
                if event.f == CATCH_UP and event.value:
                    found.append(_Reads(event.value["behind"], [], [], {}))
            elif event.type == "invoke":
                requests[event.process] = (event.f, frozen(event.value))
            elif found:
                found[-1].completions.append(event)
                if event.type == "ok" and not self._starts_empty(event):
                    found[-1].answers[requests[event.process]] = frozen(event.value)
                elif event.type == "ok" and _shows_data(event):
                    found[-1].with_data.append(event)
        return found

    def _starts_empty(self, operation: Operation) -> bool:
        workload = workload_of(operation.f) or self._workload
        return operation.f == READ_BACK or workload in STARTS_EMPTY


def changed_in_folders(history: Sequence[Operation]) -> list[str]:
    """Return the files that the load has changed in the nodes' folders."""
    steps = (event.value for event in history if event.f == PUT_DISKS_BACK and event.value)
    return [name for value in steps for name in value[CHANGED_IN_FOLDERS]]


def _kept_data(before: _Reads, without_disks: _Reads) -> str:
    """Describe a read that shows data which should have gone; return ``""`` if none does."""
    if without_disks.with_data:
        read = without_disks.with_data[0]
        return f"{read.node} answered {read.f} with {reprlib.repr(read.value)}"
    if before.answers and before.answers.items() <= without_disks.answers.items():
        return "every read got the same answer as before"
    return ""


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
