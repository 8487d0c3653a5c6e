"""Judges the *disk control*, the run which shows that a system keeps its data on our disks.

A power loss, a disk fault or a restore reaches only the ``data`` folders. A store that keeps its
records elsewhere survives them all, even if it never syncs. So one short run writes, kills all
nodes, puts their disks back as they were before the first write, and reads. The data must be gone.

It would be gone too if the disks had only an index of the records, or all but the ids of requests.
So if the load has changed files in the nodes' folders, these are put back next, in place of the
disks. The workload's own ending follows, and its own checkers must find nothing. Files that lie
anywhere else are not ours to put back, so the control cannot decide about them.
"""

import reprlib
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from reprise.cluster.requests import MISSING
from reprise.harness.checkers.checker import Checker, Run, Verdict, check_safely
from reprise.harness.checkers.evidence import obstructed, untested
from reprise.harness.checkers.finding_order import summary
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.read_back import ReadBack
from reprise.harness.checkers.run.stuck_keys import StuckKeys
from reprise.harness.checkers.run.unused_disks import some_files
from reprise.harness.checkers.traits import Traits, traits_of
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
CHANGED_ELSEWHERE: Final = "changed_elsewhere"
"""The same for the files outside of the disks and the folders."""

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

    def __init__(self, workload: str, checkers: Sequence[Checker] = ()) -> None:
        """`checkers` are those of the workload."""
        self._workload = workload
        self._checkers = [*filter(_judges_what_is_stored, checkers)]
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
        if changed_in_folders(history) and (doubt := self._without_folders(run)) is not None:
            return doubt
        if files := _changed(history, CHANGED_ELSEWHERE):
            what = (
                "the control could not show that the data is on the nodes' disks: the load has "
                f"changed {some_files(files)}, which no power loss reaches; keep data in "
                "{data} (node.data), and all other files in {folder} (node.folder)"
            )
            return obstructed(self.name, {}, what)
        return Verdict(valid=True)

    def _without_folders(self, run: Run) -> Verdict | None:
        """Judge the workload's ending on the disks alone; return None if nothing is lacking."""
        files = some_files(changed_in_folders(run.history))
        when = f"when only {files} in the nodes' folders had lost the load"
        for node, reason in self._reads_in(run.history)[-1].behind.items():
            return self._inconclusive(f"{node} did not start {when} ({reason}); {_ADVICE}")
        own_run = replace(run, history=_without_first_disks(run.history))
        verdicts = [check_safely(checker, own_run) for checker in self._checkers]
        for verdict in verdicts:
            if verdict.valid is False:
                what = (
                    f"the data is not on the disks that Reprise controls: it was gone {when}: "
                    f"{summary(verdict.evidence[0])}; {_ADVICE}"
                )
                return obstructed(self.name, {}, what)
        for verdict in verdicts:
            if verdict.valid is not True:
                return self._inconclusive(f"{when}, {summary(verdict.evidence[0])}")
        if not self._has_answered_after_restart(run.history):
            return self._inconclusive(f"no request got an answer {when}; {_ADVICE}")
        return None

    def _has_answered_after_restart(self, history: Sequence[Operation]) -> bool:
        """A workload of the user's may have no final operations."""
        completions = self._reads_in(history)[-1].completions
        if not completions:
            return not self._must_read
        return any(completion.type == "ok" for completion in completions)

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
    return _changed(history, CHANGED_IN_FOLDERS)


def _changed(history: Sequence[Operation], field: str) -> list[str]:
    steps = (event.value for event in history if event.f == PUT_DISKS_BACK and event.value)
    return [name for value in steps for name in value[field]]


def _judges_what_is_stored(checker: Checker) -> bool:
    """The others would judge what the nodes did on the disks that were put back."""
    is_of_ending = checker.name.rpartition("/")[2] in (ReadBack.name, StuckKeys.name)
    return is_of_ending or traits_of(checker).promise == "data"


def _without_first_disks(history: Sequence[Operation]) -> list[Operation]:
    """Return the history of the last disks: as if the first had never been put back."""
    steps = [event.f for event in history]
    kept = [*history[: steps.index(PUT_DISKS_BACK)], *history[steps.index(PUT_FOLDERS_BACK) :]]
    return [replace(event, index=index) for index, event in enumerate(kept)]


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
