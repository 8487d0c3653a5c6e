"""Background for a finding about a node, such as one that did not come back: the last faults and
repairs that hit it, the last line that it logged, and whether it was only slow. Reports and the
terminal show that below the finding.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import dropwhile, pairwise
from typing import Final, NamedTuple

from reprise.cluster.error_line import signed_message, tells_of_trouble
from reprise.cluster.log_record import plain_text, read_record
from reprise.cluster.trace import Event, Fault, Repaired, Restored, Started, Stopped, VersionStarted
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.fired_faults import CRASHES
from reprise.harness.checkers.run.paired_faults import paired_faults
from reprise.harness.checkers.run.recovery import is_about_recovery
from reprise.harness.checkers.trace_views import once_per_trace, rare_events
from reprise.harness.fault_names import fault_name
from reprise.harness.log_gist import gist
from reprise.reports.fault_counts import FAULT_NAMES
from reprise.reports.finding_context import FindingContext
from reprise.reports.node_log import NodeLog, ReadLimit
from reprise.reports.wording import duration_phrase, links_phrase

_DEEDS_MAX: Final = 3
_ROOM: Final = ReadLimit(lines=300, size=200_000)
_SILENT_NS: Final = 1_000_000_000
_SHARE: Final = re.compile(r"\d[\d.,]*(?: ?%|(?: of |/)\d+)")
"""How a program tells how far it has come."""
_faults = once_per_trace(paired_faults)


class NodePast(NamedTuple):
    """Phrases about one node. `advice` is that of the finding, unless the node has hung."""

    done: str = ""
    last_message: str = ""
    advice: str = ""


class _LoggedLine(NamedTuple):
    at_ns: int
    line: str


def past_of(found: Finding, at_ns: int, context: FindingContext) -> NodePast:
    """Return the past of the node of a finding. If the whole system does not serve, any may be
    slow.
    """
    advice = "" if is_about_recovery(found) else found.advice
    if at_ns < 0 or not (found.node or is_about_recovery(found)):
        return NodePast(advice=advice)
    logs = [log for log in context.logs if log.times and found.node in ("", log.node)]
    done = _last_done(found.node, at_ns, context.trace)
    if found.event or not context.system:  # it quotes the node's last words itself
        return NodePast(done, advice=advice)
    last_message, is_slow = "", False
    for log in logs:
        since_ns, until_ns = _process_span_ns(log.node, at_ns, context)
        until_ns = until_ns if is_about_recovery(found) else at_ns
        lines = [*_lines(log, since_ns, until_ns)]
        is_slow |= _gets_on(lines, (since_ns + until_ns) // 2)
        last_message = _last_message(log.node, lines, until_ns) if found.node else ""
    if is_slow and found.advice and is_about_recovery(found):
        advice = f"the log still showed progress; {found.advice}"
    return NodePast(done, last_message, advice)


def _last_done(node: str, at_ns: int, trace: Sequence[Event]) -> str:
    events = [event for event in rare_events(trace) if event.at_ns <= at_ns]
    deeds = [fault.begin for fault in _faults(trace) if fault.begin.at_ns <= at_ns]
    deeds += [event for event in events if isinstance(event, Repaired | Restored)]
    deeds = sorted((deed for deed in deeds if _hits(deed, node)), key=lambda deed: deed.at_ns)
    if not deeds:
        return f"nothing was done to {node}" if node else ""
    # All later data rests on a restore, however long ago it was.
    restores = [deed for deed in deeds[:-_DEEDS_MAX] if isinstance(deed, Restored)]
    shown = [_deed(deed, with_node=not node) for deed in (*restores[-1:], *deeds[-_DEEDS_MAX:])]
    # A node may start and crash in one instant, so the order of events decides, not their time.
    since = dropwhile(lambda event: event is not deeds[-1], events)
    again = [event.at_ns for event in since if isinstance(event, Started) and event.node == node]
    started = f"; started at {_seconds(again[0])}{_change_of(node, events)}" if again else ""
    return (f"{node}: " if node else "") + ", ".join(shown) + started


def _change_of(node: str, events: Sequence[Event]) -> str:
    """Return the last change of the node's version, if it has had one."""
    own = [
        event.version
        for event in events
        if isinstance(event, VersionStarted) and event.node == node
    ]
    changes = [(before, after) for before, after in pairwise(own) if before != after]
    if not changes:
        return ""
    return f"; its version went from {changes[-1][0]} to {changes[-1][1]}"


def _hits(event: Event, node: str) -> bool:
    targets = re.split(r"[ >]", event.target) if isinstance(event, Fault) else []
    return not node or node in (event.node, *targets)


def _deed(event: Event, *, with_node: bool) -> str:
    noun = "repair" if isinstance(event, Repaired) else "restore of a backup"
    if isinstance(event, Stopped) and event.cause in CRASHES:
        noun = FAULT_NAMES[event.cause]
    elif isinstance(event, Fault):
        noun = FAULT_NAMES.get(event.action) or fault_name(event.action)
        noun += "" if event.node else f" {links_phrase(event.target)}"
    whose = f" of {event.node}" if with_node and event.node else ""
    return f"{noun}{whose} at {_seconds(event.at_ns)}"


def _process_span_ns(node: str, at_ns: int, context: FindingContext) -> tuple[int, int]:
    """Return when the process of a node began, and when something ended it after `at_ns`."""
    own = [event for event in rare_events(context.trace) if event.node == node]
    starts = [event.at_ns for event in own if isinstance(event, Started) and event.at_ns <= at_ns]
    ends = [
        event.at_ns
        for event in own
        if event.at_ns > at_ns
        and (
            isinstance(event, Stopped)
            or (isinstance(event, Fault) and event.action == "clean-stop")
        )
    ]
    last_ns = max(at_ns, context.history[-1].time_ns) if context.history else at_ns
    return max(starts, default=0), min([*ends, last_ns])


def _lines(log: NodeLog, since_ns: int, until_ns: int) -> Iterator[_LoggedLine]:
    for offset, data in log.before(log.offset_at(until_ns), _ROOM):
        line = plain_text(data.decode(errors="replace")).strip()
        # The start is noted a moment after the program has begun to run.
        if line and (at_ns := log.time_of(offset)) >= since_ns - _SILENT_NS // 10:
            yield _LoggedLine(at_ns, line)


def _gets_on(lines: Sequence[_LoggedLine], after_ns: int) -> bool:
    """Return whether a later line tells of a new step or share. A node that hangs may say the same
    again and again, with other numbers.
    """
    seen: set[object] = set()
    for number, (at_ns, line) in enumerate(lines):
        level, message = read_record(line)
        step = (signed_message(line), *_SHARE.findall(message))
        is_good = level in ("", "info") and not tells_of_trouble(message)
        # Of a long log only the end was read, whose first lines merely look new.
        is_new = step not in seen and (len(lines) < _ROOM.lines or number > _ROOM.lines // 2)
        if at_ns > after_ns and is_good and is_new:
            return True
        seen.add(step)
    return False


def _last_message(node: str, lines: Sequence[_LoggedLine], until_ns: int) -> str:
    if not lines:
        return f"{node} has logged nothing since its start"
    at_ns, line = lines[-1]
    last_message = f'{node} at {_seconds(max(at_ns, 0))}: "{gist(line)}"'
    if until_ns - at_ns < _SILENT_NS:
        return last_message
    return f"{last_message}, and then nothing for {duration_phrase(until_ns - at_ns)}"


def _seconds(time_ns: int) -> str:
    return f"{time_ns / 1e9:.2f} s"
