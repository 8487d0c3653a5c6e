"""The page of a shrunk run: why it fails, everything that happens in it, and where it differs from
a run that passes.

It is made from the files in the folder ``shrunk``. A shrunk run is short enough to be listed
completely; its charts are in the report of the run, which is linked.
"""

import re
from collections.abc import Sequence
from itertools import takewhile, zip_longest
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from reprise.cluster.trace import (
    Event,
    FalseClaim,
    Halted,
    HitPoint,
    Installed,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
)
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.failure_cause import findings_of
from reprise.harness.records.shrunk import Shrunk, ShrunkFiles
from reprise.harness.store import RunFolder
from reprise.reports.fault_spans import is_fault
from reprise.reports.key_steps import KeySteps, key_steps
from reprise.reports.loading import read_run
from reprise.reports.page import ReportData, render_template
from reprise.reports.verdicts import failure_headline, portable_command
from reprise.reports.wording import INJECTOR, compact, event_phrase, injection_phrase, time_phrase

EVENTS_MAX: Final = 150
"""Maximum number of listed events before the failure, and after it. The page counts the others."""
_COMMON_MAX: Final = 6
_DIFFERING_MAX: Final = 12

_LISTED: Final = (Started, Stopped, Halted, HitPoint, SnapshotTaken, Installed, FalseClaim)
"""Events of nodes that are listed, besides a node that becomes leader."""

_KINDS: Final[dict[object, str]] = {
    **dict.fromkeys((Halted, FalseClaim, "error"), "failure"),
    **dict.fromkeys((HitPoint, "kill", "power"), "fault"),
}
"""Type of an event, or cause of an exit -> its kind, unless it is routine."""


class RunEvent(msgspec.Struct, frozen=True, kw_only=True):
    """One line of the list."""

    at: str
    who: str
    kind: str
    """``fault``, ``operation``, ``failure`` of a node, or ``routine``."""
    text: str
    at_us: int = 0


class Difference(NamedTuple):
    """The last steps that read the same in two runs, and those that follow in each."""

    common: Sequence[RunEvent] = ()
    here: Sequence[RunEvent] = ()
    there: Sequence[RunEvent] = ()


def write_shrink_page(folder: ShrunkFiles) -> None:
    """Write the page into the folder. Raise NotARunFolder for missing or damaged files."""
    data, shrunk = read_run(folder.run), folder.read()
    key, sibling = _key_steps(data, shrunk), shrunk.sibling
    lines = run_events(data.history, data.trace)
    until = sum(key is None or line.at_us <= key.card.at_us for line in lines)
    before, after = lines[:until][-EVENTS_MAX:], lines[until:][:EVENTS_MAX]
    passing = RunFolder(folder.passing)
    is_compared = sibling is not None and passing.results.exists()
    needed_faults = data.explanation.needed_faults
    links = {
        "the original run": "../report.html",
        "the run that passes": f"{folder.passing.name}/report.html" if is_compared else "",
        "the regression test": folder.test.name,
    }
    page = render_template(
        "shrink.html",
        shrunk=shrunk,
        key=key,
        headline=failure_headline(key.card, needed_faults) if key else shrunk.cause.words,
        before=before,
        after=after,
        earlier=until - len(before),
        later=len(lines) - until - len(after),
        difference=difference(data, read_run(passing)) if is_compared else Difference(),
        parted=time_phrase(sibling.parted_at_ns) if sibling else "",
        links={words: to for words, to in links.items() if (folder.run.path / to).is_file()},
        scenario=data.scenario.strip(),
        command=portable_command(data.results.command),
    )
    folder.page.write_text(page, encoding="utf-8")


def difference(failing: ReportData, passing: ReportData) -> Difference:
    """Return where two runs first read differently. Their traces may part earlier, in what no
    words show, such as the hash of a state.
    """
    here, there = _steps(failing), _steps(passing)
    pairs = zip(here, there, strict=False)
    same = sum(1 for _ in takewhile(lambda pair: _is_same(*pair), pairs))
    end = same + _DIFFERING_MAX
    return Difference(here[:same][-_COMMON_MAX:], here[same:end], there[same:end])


def _is_same(first: RunEvent, second: RunEvent) -> bool:
    """A snapshot of another size says nothing, and would push the real difference off the page."""
    one, other = (re.sub(r"[\d,]+ bytes", "", step.text) for step in (first, second))
    return (first.who, one) == (second.who, other)


def _steps(data: ReportData) -> list[RunEvent]:
    of_clients = (operation for operation in data.history if operation.process != NEMESIS)
    steps = [*map(_event, data.trace), *map(_operation, of_clients)]
    return sorted(steps, key=lambda step: step.at_us)


def run_events(history: Sequence[Operation], trace: Sequence[Event]) -> list[RunEvent]:
    """Return all operations, faults and events of nodes as sentences, in order of time."""
    lines = [
        (operation.time_ns, index, _operation(operation))
        for index, operation in enumerate(history)
        if operation.process != NEMESIS
    ]
    faults = [
        (index, operation)
        for index, operation in enumerate(history)
        if operation.process == NEMESIS
    ]
    # The nemesis acts one fault at a time: every second operation is the completion of the one
    # before.
    for (index, invoked), end in zip_longest(faults[::2], faults[1::2]):
        lines.append((invoked.time_ns, index, _fault(invoked, end[1] if end else None)))
    lines += [
        (event.at_ns, len(history) + index, _event(event))
        for index, event in enumerate(trace)
        if isinstance(event, _LISTED) or (type(event) is RoleChanged and event.role == "leader")
    ]
    return [line for _, _, line in sorted(lines, key=lambda entry: entry[:2])]


def _key_steps(data: ReportData, shrunk: Shrunk) -> KeySteps | None:
    """Return the timeline of the first finding with the cause that the run was shrunk for."""
    findings = findings_of(shrunk.cause, data.results)
    return key_steps(findings[0], data) if findings else None


def _operation(operation: Operation) -> RunEvent:
    types = {"invoke": "invoked", "ok": "ok", "fail": "failed", "info": "outcome unknown"}
    text = f"{operation.f} {types[operation.type]}: {compact(operation.value)}".rstrip(" :")
    if operation.error:
        text += f" ({operation.error})"
    who = f"client {operation.process}"
    return _line(operation.time_ns, who, "operation", text)


def _fault(invoked: Operation, completed: Operation | None) -> RunEvent:
    """Return one line for both ends of a fault."""
    last = completed or invoked
    text = injection_phrase(replace(last, value=last.value or invoked.value))
    return _line(invoked.time_ns, INJECTOR, "fault" if is_fault(invoked.f) else "routine", text)


def _event(event: Event) -> RunEvent:
    kind = _KINDS.get(event.cause if isinstance(event, Stopped) else type(event), "routine")
    return _line(event.at_ns, event.node, kind, event_phrase(event))


def _line(at_ns: int, who: str, kind: str, text: str) -> RunEvent:
    return RunEvent(at=time_phrase(at_ns), at_us=at_ns // 1000, who=who, kind=kind, text=text)
