"""Faults as spans of time, for the fault chart.

A fault in the trace begins a span and its opposite ends it; a fault without an opposite is a
moment. A process that was killed is down until it starts again. Without a trace (a run against a
foreign system), the nemesis operations are used.

The row of a fault is its kind in `harness.checkers.run.paired_faults`.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from reprise.cluster.trace import (
    LIMIT_LIFTED,
    Event,
    Fault,
    HitPoint,
    Started,
    Stopped,
    effective_ns,
)
from reprise.harness.checkers.run.paired_faults import (
    CUTS,
    ENDING,
    IGNORED,
    OF_TARGET,
    is_fault,
    is_lasting,
    kind_of,
)
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.reports.wording import compact, crash_point_phrase, links_phrase

__all__ = [
    "KINDS",
    "FaultSpan",
    "collect_fault_spans",
    "crash_point_labels",
    "is_fault",
]

KINDS: Final = ("crash points", "processes", "network", "disk", "clock", "membership", "other")
"""The rows of the chart, in order. Rows without a fault are left out."""


class FaultSpan(msgspec.Struct, frozen=True, kw_only=True):
    """One fault. `kind` is one of `KINDS`; for a moment, `end_us` equals `start_us`."""

    kind: str
    start_us: int
    end_us: int
    label: str
    target: str


def collect_fault_spans(
    trace: Sequence[Event],
    history: Iterable[Operation],
    end_ns: int,
    record: Sequence[Mapping[str, Any]] | None = None,
) -> list[FaultSpan]:
    """Return all faults in order of their start. A fault lasts until `end_ns` unless undone.

    With the run's `record` of the faults that took effect, the others are left out.
    """
    spans = _OpenSpans()
    fired = {(fault["fault"], fault["at_ns"], fault.get("target")) for fault in record or ()}
    if not trace:
        for operation in history:
            if operation.process == NEMESIS and operation.type != "invoke":
                spans.act(operation.time_ns, operation.f, compact(operation.value))
    for event in trace:
        if type(event) is Fault:
            is_known_idle = (
                record is not None and (event.action, event.at_ns, event.target) not in fired
            )
            if not (is_known_idle and is_fault(event.action)):
                spans.act(effective_ns(event), event.action, event.target)
            elif event.action in CUTS:  # it still replaces the cut before it
                spans.end_label(effective_ns(event), event.action)
        elif type(event) is HitPoint:
            spans.moment(event.at_ns, "crash points", _label(event), event.node)
        elif type(event) is Stopped and event.cause in {"kill", "power"}:
            spans.open(event.at_ns, "processes", event.cause, event.node)
        elif type(event) is Started:
            spans.close(event.at_ns, "processes", event.node)
    return spans.finished(end_ns)


def crash_point_labels(trace: Sequence[Event]) -> dict[str, str]:
    """Return the words for the label of each span that is a crash point."""
    return {_label(hit): crash_point_phrase(hit) for hit in trace if type(hit) is HitPoint}


def _label(hit: HitPoint) -> str:
    return f"{hit.point}: {hit.action}"


class _OpenSpans:
    """Collects spans, with the open ones by kind and target."""

    def __init__(self) -> None:
        self._open: dict[tuple[str, str], tuple[int, str]] = {}
        self._finished: list[FaultSpan] = []

    def act(self, at_ns: int, action: str, target: str) -> None:
        """Add an action of the world or the nemesis."""
        name = action.replace("_", "-")
        if name in IGNORED or name == LIMIT_LIFTED:
            return
        if name in ENDING or name.startswith("stop-"):
            kind = ENDING.get(name) or kind_of(name.removeprefix("stop-"))
            self.close(at_ns, kind, target if name in OF_TARGET else "")
            return
        kind = kind_of(name)
        if is_lasting(name):
            description = links_phrase(target) if kind == "network" else target
            self.open(at_ns, kind, name.removeprefix("start-"), description)
        else:
            self.moment(at_ns, kind, name, target)

    def open(self, at_ns: int, kind: str, label: str, target: str) -> None:
        """Begin a span. An open one with the same kind and target ends here."""
        self._end((kind, target), at_ns)
        self._open[kind, target] = (at_ns, label)

    def close(self, at_ns: int, kind: str, target: str) -> None:
        """End the spans of `kind` at `target`, or at every target if it is ``""``."""
        for key in [key for key in self._open if key[0] == kind and target in ("", key[1])]:
            self._end(key, at_ns)

    def end_label(self, at_ns: int, label: str) -> None:
        """End the spans with this `label`, whatever their targets."""
        for key in [key for key, (_, open_label) in self._open.items() if open_label == label]:
            self._end(key, at_ns)

    def moment(self, at_ns: int, kind: str, label: str, target: str) -> None:
        """Add a fault without a duration."""
        self._add(kind, at_ns, at_ns, label, target)

    def finished(self, end_ns: int) -> list[FaultSpan]:
        """Return all spans; those still open end at `end_ns`."""
        for key in list(self._open):
            self._end(key, end_ns)
        return sorted(self._finished, key=lambda band: (band.start_us, band.kind, band.target))

    def _end(self, key: tuple[str, str], at_ns: int) -> None:
        if key in self._open:
            start_ns, label = self._open.pop(key)
            self._add(key[0], start_ns, max(start_ns, at_ns), label, key[1])

    def _add(self, kind: str, start_ns: int, end_ns: int, label: str, target: str) -> None:
        self._finished.append(
            FaultSpan(
                kind=kind,
                start_us=start_ns // 1000,
                end_us=end_ns // 1000,
                label=label,
                target=target,
            )
        )
