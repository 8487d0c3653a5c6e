"""The cause of a failure, so that shrinking does not replace one bug by another.

A cause is a checker, the kind of anomaly that it reports, and the crash point that preceded it, if
the finding has one. A run fails alike if the cause of the original run is among its own causes. The
earliest cause of a run is the main one; later ones are often its consequences.

Some checkers conclude from what is missing at the end of a history, and assume that the workload
asked for everything. `PRESUMED` has their condition, because shrinking leaves operations out.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec

from harness.checkers.invariant_names import named_cause
from harness.history.joint import part_of
from harness.history.operation import Operation
from harness.run_result import RunResult

_NO_ANOMALY = frozenset({"", "stimulus"})
_LATER = 2**63


class Cause(msgspec.Struct, frozen=True):
    """Why a run is invalid. `code_point` is empty if no crash preceded the anomaly or the checker
    does not report one.
    """

    checker: str
    anomaly: str
    code_point: str = ""

    @property
    def words(self) -> str:
        """The cause as output and pages show it."""
        return named_cause(self.stored)

    @property
    def stored(self) -> str:
        """The cause as results store it, with the code of its invariant."""
        after = f", after {self.code_point}" if self.code_point else ""
        return f"{self.checker}: {self.anomaly}{after}"


def causes_of(results: Mapping[str, Any]) -> list[Cause]:
    """Return the causes for which a run with these results is invalid, each once; none if it is not
    invalid.

    The earliest comes first, findings without a time last; those of the same time keep the order of
    their checkers.
    """
    found = [
        (_when(piece), _cause(name, piece))
        for name, checker in RunResult.of(results).checkers.items()
        if checker.valid is False
        for piece in checker.evidence
        if piece.get("invariant", "") not in _NO_ANOMALY
    ]
    found.sort(key=lambda entry: entry[0])
    return list(dict.fromkeys([cause for _, cause in found]))


def main_cause(results: Mapping[str, Any]) -> Cause | None:
    """Return the first cause of a run with these results, None if it is not invalid."""
    return next(iter(causes_of(results)), None)


def findings_of(cause: Cause, results: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the findings that have `cause`, of a run that fails for it."""
    evidence = RunResult.of(results).checkers[cause.checker].evidence
    return [one for one in evidence if "invariant" in one and _cause(cause.checker, one) == cause]


def fails_for(cause: Cause, results: Mapping[str, Any], history: Sequence[Operation]) -> bool:
    """Return whether a run with these results and this history fails for `cause`, and its checker
    may conclude so.
    """
    presumed = PRESUMED.get(cause.checker)
    return cause in causes_of(results) and (presumed is None or presumed(history))


def _ends_drained(history: Sequence[Operation]) -> bool:
    """Return whether, after the last enqueue completed, a dequeue was invoked that found the queue
    empty.
    """
    history = part_of(history, "queue", places=False)
    last = max(
        [position for position, event in enumerate(history) if event.f == "enqueue"], default=-1
    )
    dequeues = [event for event in history[last + 1 :] if event.f == "dequeue"]
    invoked = {event.process for event in dequeues if event.type == "invoke"}
    return any(
        event.type == "ok" and event.value is None and event.process in invoked
        for event in dequeues
    )


PRESUMED: dict[str, Callable[[Sequence[Operation]], bool]] = {"total-queue": _ends_drained}
"""Checker -> condition on the history under which its conclusions hold."""


def _cause(checker: str, piece: Mapping[str, Any]) -> Cause:
    return Cause(checker, str(piece["invariant"]), str(piece.get("crash_point") or ""))


def _when(piece: Mapping[str, Any]) -> int:
    """Return the time of a finding in nanoseconds: its own, or that of the last operation that it
    shows.
    """
    time_ns = piece.get("time_ns")
    if isinstance(time_ns, int):
        return time_ns
    operations = [shown for shown in piece.get("operations") or () if isinstance(shown, Mapping)]
    return max([shown["time_ns"] for shown in operations if "time_ns" in shown], default=_LATER)
