"""Adds to the findings about a system where their operations ran, and which faults lay between
them.

Files that were not fsynced are named only if they can explain a loss: a majority of the nodes lost
changes with their power after the data was last seen and before it was missed.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from cluster.trace import Event, Fault, Stopped, WorkLost
from harness.checkers.checker import Checker, Run, Verdict
from harness.checkers.raft.replica_state import is_disk_fault, is_file_damage
from harness.history.paired import Paired, paired

CIRCUMSTANCES, UNSYNCED = "circumstances", "unsynced"
"""The fields that a finding gets: words, and a list of files."""

_KINDS_MAX = 3
"""More kinds of faults than these point at no cause."""
_CRASHES = {"kill": "a kill", "power": "a power loss"}
_LASTING = {
    "cut": ("a partition", "heal"),
    "degrade": ("bad links", "heal"),
    "pause": ("a pause", "resume"),
    "clock-set": ("a wrong clock", "clock-right"),
}
"""Action -> its words, and the action that ends it."""


class WithCircumstances:
    """Judges like another checker, whose findings name operations."""

    def __init__(self, checker: Checker) -> None:
        self.name = checker.name
        self._checker = checker

    def check(self, run: Run) -> Verdict:
        verdict = self._checker.check(run)
        if verdict.valid is not False:
            return verdict
        operations = {end: one for one in paired(run.history) for end in (one.called, one.index)}
        evidence = [{**one, **_circumstances(one, operations, run)} for one in verdict.evidence]
        return msgspec.structs.replace(verdict, evidence=evidence)


def _circumstances(
    found: Mapping[str, Any], operations: Mapping[int, Paired], run: Run
) -> dict[str, Any]:
    shown = found.get("operations", ())
    ends = [one.get("called", -1) if isinstance(one, dict) else one for one in shown]
    named = sorted(
        (operations[end] for end in ends if end in operations), key=lambda one: one.index
    )
    if len(named) < 2:
        return {}
    first, last = named[-2:]
    if "element" in found and last.f == "read" and found["element"] not in last.result:
        reads = (one for one in operations.values() if one.f == "read" and one.ok)
        later = (one for one in reads if one.called > first.returned)
        last = next((one for one in later if found["element"] not in one.result), last)
    since_ns, until_ns = first.called_ns, max(last.called_ns, last.returned_ns)
    words = ", then ".join(f"{one.f} at {run.history[one.index].node}" for one in (first, last))
    faults = _faults(run.trace, since_ns, until_ns)
    if 0 < len(faults) <= _KINDS_MAX:
        words += f", with {' and '.join(faults)} in between"
    lost = [
        one
        for one in run.trace
        if isinstance(one, WorkLost) and one.files and since_ns < one.at_ns <= until_ns
    ]
    files = [*dict.fromkeys(path for one in lost for path, _, _ in one.files)]
    explains = 2 * len({one.node for one in lost}) > len(run.nodes)
    return {CIRCUMSTANCES: words, UNSYNCED: files if explains else []}


def _faults(trace: Sequence[Event], since_ns: int, until_ns: int) -> list[str]:
    """Return each kind of fault that struck or lasted in this time, with its nodes."""
    struck: dict[tuple[str, str], str] = {}
    """Words and node -> the action that ends it."""
    for event in trace:
        if event.at_ns > until_ns:
            break
        if isinstance(event, Stopped) and event.cause in _CRASHES and event.at_ns > since_ns:
            struck[_CRASHES[event.cause], event.node] = ""
        elif not isinstance(event, Fault):
            continue
        elif is_file_damage(event):
            struck["damaged files", event.node] = ""
        elif is_disk_fault(event):
            struck["a failing disk", event.node] = "disk-heal"
        elif event.action in _LASTING and event.target:
            words, end = _LASTING[event.action]
            struck[words, event.node] = end
        elif event.at_ns <= since_ns:
            ended = (event.action, event.node)
            struck = {key: end for key, end in struck.items() if (end, key[1]) != ended}
    nodes = {words: sorted(node for kind, node in struck if kind == words) for words, _ in struck}
    return [f"{words} of {', '.join(hit)}" if any(hit) else words for words, hit in nodes.items()]
