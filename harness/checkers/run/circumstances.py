"""Add context to the findings (reported violations) about a system: at which nodes their operations
ran, and which faults lay between them. No verdict changes here.

Of the files that were not fsynced, those are named that explain the finding best: a majority of the
nodes lost changes with their power after the data was last seen and before it was missed, or a node
fails after a power loss that took changes from it. Any other finding gets `with_earlier_losses`.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from itertools import islice
from typing import Any

import msgspec

from reprise.cluster.node_names import is_majority
from reprise.cluster.old_disks import OLD_DISK, WIPED_DISK
from reprise.cluster.trace import Event, Fault, Repaired, Stopped, WorkLost, ZerosLeft
from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.disk_faults import is_disk_fault, is_file_damage
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.fired_faults import failed_stops
from reprise.harness.checkers.traits import traits_of
from reprise.harness.history.operation import Operation
from reprise.harness.history.paired import NEVER, Paired, paired

CIRCUMSTANCES, UNSYNCED = "circumstances", "unsynced"
"""The fields that a finding gets: a text, and a list of files."""
ZEROS = "zeros"
"""A further one, if power losses before the finding have left zeros: in which files."""

_FAULTS_NAMED = re.compile(r"(, with [^;]* in between|(^|; )before this, ).*", re.DOTALL)
"""How this module and `message_crashes` have named faults in every release."""
_KINDS_MAX = 3
"""More kinds of faults than these point at no cause."""
POWER_LOSS = "a power loss"
_CRASHES = {"kill": "a kill", "power": POWER_LOSS}
_LASTING = {
    "cut": ("a partition", "heal"),
    "degrade": ("bad links", "heal"),
    "hold-connection": ("a late request", "heal"),
    "slice-messages": ("sliced messages", "heal"),
    "pause": ("a pause", "resume"),
    "clock-set": ("a wrong clock", "clock-right"),
}
"""Action -> its phrase, and the action that ends it."""
_CLEAN_STOP = "a clean stop"
_PROCESS_KILL = "a kill of one process"
_DAMAGE = "damaged files"
_FAILING_DISK = "a failing disk"
_DISKS = {OLD_DISK: "an old disk", WIPED_DISK: "a wiped disk"}
REPAIR = "a repair"
CHANGES_OF_DISKS = frozenset({_DAMAGE, *_DISKS.values(), REPAIR})
"""The kinds of fault that can take even what was synced."""
FAULT_WORDS = (
    *_CRASHES.values(),
    *(words for words, _ in _LASTING.values()),
    *(_CLEAN_STOP, _PROCESS_KILL, _DAMAGE, _FAILING_DISK, *_DISKS.values(), REPAIR),
)
"""All kinds of fault that can be named with a finding."""


class WithCircumstances:
    """Judges like another checker, whose findings name operations or a node."""

    def __init__(self, checker: Checker) -> None:
        self.name, self.traits = checker.name, traits_of(checker)
        self.checker = checker

    def check(self, run: Run) -> Verdict:
        verdict = self.checker.check(run)
        if verdict.valid is not False:
            return verdict
        operations = _by_position(run.history)
        evidence = [
            {**finding, **_circumstances(finding, operations, run)} for finding in verdict.evidence
        ]
        return msgspec.structs.replace(verdict, evidence=evidence)


class FaultsBefore:
    """Tells after which kinds of fault the wrong data of a run showed."""

    def __init__(self, run: Run) -> None:
        self._history = run.history
        self._events = [
            event for event in run.trace if isinstance(event, Fault | Repaired | Stopped | WorkLost)
        ]

    @cached_property
    def _operations(self) -> dict[int, Paired]:
        return _by_position(self._history)

    def of(self, found: Finding) -> tuple[frozenset[str], frozenset[str]]:
        """Return the kinds of fault that may have caused a finding, and those of them to blame.

        All are to blame, unless a power loss has taken something: then the others only came along.
        """
        since_ns, until_ns = self.span_ns(found)
        kinds = frozenset(phrase for phrase, _ in _fired(self._events, since_ns, until_ns))
        losses = [event for event in self._events if isinstance(event, WorkLost)]
        if any(since_ns < loss.at_ns <= until_ns for loss in losses):
            kinds |= {POWER_LOSS}  # also if the node was down already
            return kinds, kinds & {POWER_LOSS, _DAMAGE, REPAIR}
        return kinds, kinds

    def operations_of(self, found: Finding) -> list[Paired]:
        """Return the operations that show a finding."""
        return _named(found, self._operations, self._history)

    def span_ns(self, found: Finding) -> tuple[int, int]:
        """Return when the data was last known to be right, and when it was seen to be wrong."""
        named = self.operations_of(found)
        if not named:
            return 0, found.time_ns if found.time_ns and found.time_ns > 0 else NEVER
        since_ns = min(operation.called_ns for operation in named)
        until_ns = max(max(operation.called_ns, operation.returned_ns) for operation in named)
        if len(named) > 1:
            return since_ns, until_ns
        # A single operation is a write that was lost later, or a read that shows earlier harm.
        return (since_ns, NEVER) if "lost" in (found.invariant, found.message) else (0, until_ns)


def with_earlier_losses(verdict: Verdict, trace: Sequence[Event]) -> Verdict:
    """Return the verdict of any checker. Each violation that names no unsynced files yet gets all
    from which a power loss had taken something by then; one about a node gets only its files.
    """
    if verdict.valid is not False:
        return verdict
    losses = [event for event in trace if isinstance(event, WorkLost)]

    def with_files(found: dict[str, Any]) -> dict[str, Any]:
        at_ns = found.get("time_ns", -1)
        earlier = [loss for loss in losses if at_ns in (None, -1) or loss.at_ns <= at_ns]
        earlier = [loss for loss in earlier if found.get("node") in (None, "", loss.node)]
        names = [name for loss in earlier for name in loss.names]
        files = found.get(UNSYNCED) or [*dict.fromkeys([*_files(earlier), *names])]
        return {**found, UNSYNCED: files} if files else found

    return msgspec.structs.replace(verdict, evidence=[*map(with_files, verdict.evidence)])


def where_it_showed(found: Mapping[str, Any]) -> str:
    """Return the part of `CIRCUMSTANCES` that a headline may have: ``add at n1, then read at n2``.

    The rest names faults that came before the finding, which does not show that it needs them.
    """
    return _FAULTS_NAMED.sub("", str(found.get(CIRCUMSTANCES, "")))


def steps_of_loss(found: Mapping[str, Any], history: Sequence[Operation]) -> list[int]:
    """Return the positions of the operations of a finding that a read lacks an element; else none.

    The last is the first read without the element since it was last known, because what took the
    element lies before that one. Headline and page both ask here, so they name the same read.
    """
    if "element" not in found:
        return []
    named = [index for index in found.get("operations", ()) if index in range(len(history))]
    reads = {at: read for at in named if (read := elements_of(history[at]))}
    lacking = [at for at, (_, elements) in reads.items() if found["element"] not in elements]
    known = sorted(at for at in named if at not in lacking)
    if not lacking or not known:
        return []
    last, (key, _) = lacking[-1], reads[lacking[-1]]
    for at in _completions(history, known[-1], history[last].f):
        if "store" in found and history[at].node != history[last].node:
            continue  # it may be a read of another store
        read = elements_of(history[at])
        if read and read[0] == key and found["element"] not in read[1]:
            return [*known, at]
    return [*known, last]


def compared(found: Mapping[str, Any], spans_ns: Sequence[tuple[int, int]]) -> tuple[int, int]:
    """Return the positions of the two operations of a finding that its headline names, given the
    invocation and the end of each: the last that was over when the wrong one began, and that one.

    The wrong one need not be the last: a counterexample may go on after it.
    """
    by_end = sorted(range(len(spans_ns)), key=lambda position: spans_ns[position][1])
    wrong = len(spans_ns) - 1 if "element" in found else found.get("contradicts")
    wrong = wrong if wrong in by_end else by_end[-1]
    others = [position for position in by_end if position != wrong]
    earlier = [position for position in others if spans_ns[position][1] <= spans_ns[wrong][0]]
    return (earlier or others or [wrong])[-1], wrong


def elements_of(operation: Operation) -> tuple[str | None, list[Any]] | None:
    """Return the key (None: there is one set) and the elements of a read of a set; else None."""
    match operation.value if operation.type == "ok" and operation.f != "add" else None:
        case [str(key), [*elements]]:
            return key, elements
        case [*elements]:
            return None, elements
    return None


def _completions(history: Sequence[Operation], since: int, f: str) -> Iterator[int]:
    """Yield where the operations `f` end that were invoked after `since`, by their invocations."""
    for called in range(since + 1, len(history)):
        if (history[called].type, history[called].f) == ("invoke", f):
            later, process = range(called + 1, len(history)), history[called].process
            yield from islice((at for at in later if history[at].process == process), 1)


def _by_position(history: Sequence[Operation]) -> dict[int, Paired]:
    return {
        end: operation
        for operation in paired(history)
        for end in (operation.called, operation.index)
    }


def _named(
    found: Mapping[str, Any], operations: Mapping[int, Paired], history: Sequence[Operation]
) -> list[Paired]:
    """Return the operations that show a finding."""
    shown = steps_of_loss(found, history) or found.get("operations", ())
    ends = [
        operation.get("called", -1) if isinstance(operation, dict) else operation
        for operation in shown
    ]
    return [operations[end] for end in ends if end in operations]


def _circumstances(
    found: Mapping[str, Any], operations: Mapping[int, Paired], run: Run
) -> dict[str, Any]:
    loss = steps_of_loss(found, run.history)
    named = _named(found, operations, run.history)
    if not named:
        zeros = _zeros(run.trace, found.get("time_ns", NEVER), found.get("node"))
        return {UNSYNCED: files, **zeros} if (files := _lost_by_node(found, run.trace)) else zeros
    if len(named) == 1:  # of a queue, no operation shows the loss
        lost = found.get("invariant") == "lost"
        files = _lost_by_majority(named[0].called_ns, NEVER, run) if lost else []
        return {UNSYNCED: files, **_zeros(run.trace, NEVER if lost else named[0].returned_ns)}
    spans_ns = [
        (operation.called_ns, max(operation.called_ns, operation.returned_ns))
        for operation in named
    ]
    first, last = (named[position] for position in compared(found, spans_ns))
    since_ns, until_ns = first.called_ns, max(last.called_ns, last.returned_ns)
    phrase = ", then ".join(
        f"{operation.f} at {run.history[operation.index].node}" for operation in (first, last)
    )
    faults = _faults(run.trace, since_ns, until_ns)
    if 0 < len(faults) <= _KINDS_MAX:
        phrase += f", with {' and '.join(faults)} in between"
    # An element that comes back, or should not be there, was not taken by a power loss.
    is_loss = "element" not in found or (loss and not _comes_back(found["element"], run))
    files = _lost_by_majority(since_ns, until_ns, run) if is_loss else []
    return {CIRCUMSTANCES: phrase, UNSYNCED: files, **_zeros(run.trace, until_ns)}


def _zeros(trace: Sequence[Event], until_ns: int, node: str | None = None) -> dict[str, Any]:
    """Return the field `ZEROS` for one `node` or all, unless it is empty.

    Every earlier power loss counts: zeros that one start overlooks can hide records from the next.
    """
    files = [
        path
        for event in trace
        if isinstance(event, ZerosLeft)
        and event.at_ns <= until_ns
        and (not node or event.node == node)
        for path in event.files
    ]
    return {ZEROS: [*dict.fromkeys(files)]} if files else {}


def _comes_back(element: Any, run: Run) -> bool:
    """Return whether the last read has `element`."""
    reads = (elements_of(operation) for operation in reversed(run.history) if operation.f == "read")
    return element in next(filter(None, reads), (None, ()))[1]


def _lost_by_majority(since_ns: int, until_ns: int, run: Run) -> list[str]:
    """Return the files that lost changes in this time, if a majority of the nodes had such."""
    lost = [
        event
        for event in run.trace
        if isinstance(event, WorkLost) and event.files and since_ns < event.at_ns <= until_ns
    ]
    return _files(lost) if is_majority({loss.node for loss in lost}, run.nodes) else []


def _lost_by_node(found: Mapping[str, Any], trace: Sequence[Event]) -> list[str]:
    """Return the files that lost changes at the last crash of the node of a finding. Those that
    its message names come first, since only the first few are shown.
    """
    own = [event for event in trace if event.node == found.get("node")]
    crashes = [
        event.incarnation
        for event in own
        if isinstance(event, Stopped)
        and event.cause in _CRASHES
        and event.at_ns < found.get("time_ns", NEVER)
    ]
    files = _files(
        [
            event
            for event in own
            if isinstance(event, WorkLost) and event.incarnation in crashes[-1:]
        ]
    )
    return sorted(files, key=lambda path: path.rpartition("/")[2] not in found.get("what", ""))


def _files(lost: Sequence[WorkLost]) -> list[str]:
    return [*dict.fromkeys(path for loss in lost for path, _, _ in loss.files)]


def _faults(trace: Sequence[Event], since_ns: int, until_ns: int) -> list[str]:
    """Return each kind of fault that fired or lasted in this time, with its nodes."""
    fired = _fired(trace, since_ns, until_ns)
    nodes = {phrase: sorted(node for kind, node in fired if kind == phrase) for phrase, _ in fired}
    return [
        f"{phrase} of {', '.join(hit)}" if any(hit) else phrase for phrase, hit in nodes.items()
    ]


def _fired(trace: Sequence[Event], since_ns: int, until_ns: int) -> list[tuple[str, str]]:
    """Return the phrase and the node of the faults that fired or lasted in this time."""
    fired: dict[tuple[str, str], str] = {}
    """Words and node -> the action that ends it."""
    failed = [*failed_stops(trace)]
    for event in trace:
        if event.at_ns > until_ns:
            break
        if isinstance(event, Stopped) and event.cause in _CRASHES and event.at_ns > since_ns:
            fired[_CRASHES[event.cause], event.node] = ""
        elif isinstance(event, Repaired) and event.at_ns > since_ns:
            fired[REPAIR, event.node] = ""
        elif not isinstance(event, Fault) or event in failed:
            continue
        elif event.action == "clean-stop" and event.at_ns > since_ns:
            fired[_CLEAN_STOP, event.node] = ""
        elif event.action == "kill-process" and event.at_ns > since_ns:
            fired[_PROCESS_KILL, event.node] = ""
        elif is_file_damage(event):
            fired[_DAMAGE, event.node] = ""
        elif is_disk_fault(event):
            phrase = _DISKS.get(event.action, _FAILING_DISK)
            fired[phrase, event.node] = "disk-heal"
        elif event.action in _LASTING and event.target:
            phrase, end = _LASTING[event.action]
            fired[phrase, event.node] = end
        elif event.at_ns <= since_ns:
            ended = (event.action, event.node)
            fired = {key: end for key, end in fired.items() if (end, key[1]) != ended}
    return [*fired]
