"""Build the *story* that a report shows for a finding about one *element*, such as a lost write, a
job or a key. It follows that value through the history, the logs, and in a simulated run the
messages and disk writes, and adds the faults of that time.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

from reprise.cluster.node_names import OWN
from reprise.cluster.trace import Fault, Started, Stopped
from reprise.cluster.worlds.activity import DATA_BYTES
from reprise.harness.checkers.run.paired_faults import PairedFault, paired_faults
from reprise.harness.history.paired import NEVER
from reprise.harness.history.promise_calls import is_call
from reprise.harness.records.stuck_nodes import waits_in
from reprise.reports.element.in_activity import last_deeds, search_activity
from reprise.reports.element.in_history import (
    episodes,
    is_request,
    operations_like,
    other_names,
    turning_reads,
)
from reprise.reports.element.in_logs import last_lines, search_log, untimed_lines
from reprise.reports.element.needle import Needle
from reprise.reports.element.steps import (
    BEFORE_THE_END,
    LOG,
    MESSAGE,
    STALL,
    WRITE,
    Mentions,
    StoryStep,
)
from reprise.reports.element.subject import FollowedValue, subject_of
from reprise.reports.element.waits import wait_steps
from reprise.reports.finding_context import FindingContext
from reprise.reports.finding_operations import NamedOperation
from reprise.reports.wording import INJECTOR, compact
from reprise.workloads.recognisable import FOLLOWED, is_recognisable

_REQUESTS_MAX: Final = 4
_FAULTS_MAX: Final = 4
_FAULTS_OF_NODE: Final = 2
_SILENT_NODES_MAX: Final = 4
_SOON_NS: Final = 1_000_000_000
_LOG_LAG_NS: Final = 100_000_000
"""In real time, the length of a log is sampled, so a line may get a later time than it had."""
_NOUNS: Final = {LOG: "more log line", MESSAGE: "more message", WRITE: "more write"}
_NO_VALUE: Final = (
    "No single value can be followed, because the failed assertion has none that a call has "
    "written. Name the offending value in the message of the assert to get its story."
)


class ElementStory(msgspec.Struct, frozen=True, kw_only=True):
    """What a card gets beside the operations of its finding. `faults` has the nearest first, and
    `other_faults` are the rest of that time. `remarks` say what could not be seen.
    """

    subject: FollowedValue | None = None
    operations: list[NamedOperation] = []
    steps: list[StoryStep] = []
    faults: list[PairedFault] = []
    other_faults: list[PairedFault] = []
    left_out: dict[str, int] = {}
    remarks: list[str] = []


def element_story(
    found: Mapping[str, Any], named: Sequence[NamedOperation], at_ns: int, context: FindingContext
) -> ElementStory:
    """Return the story of a finding that was seen at `at_ns`; it is empty without an element, and
    without a look at the nodes.
    """
    story = _of_element(found, named, at_ns, context)
    waits = waits_in(found)
    losses_ns = {wait.power_lost_ns for wait in waits if wait.is_stuck}
    losses = [fault for fault in paired_faults(context.trace) if fault.begin.at_ns in losses_ns]
    faults = [*losses, *(fault for fault in story.faults if fault not in losses)]
    return msgspec.structs.replace(story, steps=[*story.steps, *wait_steps(waits)], faults=faults)


def _of_element(
    found: Mapping[str, Any], named: Sequence[NamedOperation], at_ns: int, context: FindingContext
) -> ElementStory:
    subject = subject_of(found, named)
    if subject is None:
        return _without_subject(found, named, at_ns, context)
    value, wrong = subject.value, named[-1] if named else None
    # No operation shows that a queue has lost an element.
    until_ns = NEVER if at_ns < 0 or found.get("invariant") == "lost" else at_ns
    operations = [*operations_like(wrong, context.history, by_store="store" in found)]
    requests = [
        operation
        for operation in operations
        if operation.invoked.time_ns <= until_ns and is_request(operation, value)
    ]
    shown = requests[-_REQUESTS_MAX:]
    since_ns = min((operation.invoked.time_ns for operation in shown), default=0)
    later = [operation for operation in operations if operation.ended.time_ns >= since_ns]
    reads = turning_reads(value, named[-1], later) if named else []
    needle = Needle([value, *other_names(value, requests)])
    mentions, last_messages = _search(needle, since_ns, until_ns, context)
    steps = mentions.chosen()
    hidden = mentions.counts - Counter(step.sign for step in steps)
    left_out = {_NOUNS[sign]: count for sign, count in hidden.items()}
    touches = [
        StoryStep(end.time_ns, operation.ended.node, "", "")
        for operation in (*shown, *reads)
        for end in operation
    ]
    faults, others = _faults([*touches, *steps], mentions, (since_ns, until_ns), context)
    steps += [step for fault in faults[:1] for step in _before_the_end(fault, steps, context)]
    if _is_overdue(found):
        stall, causes = _stall(until_ns, context)
        faults += [
            cause for cause in causes if all(cause.begin.node != own.begin.node for own in faults)
        ]
        cleared = _not_suspected(found, shown, context)
        steps += [*stall, *_last_signs(mentions, last_messages, cleared, until_ns, context)]
    return ElementStory(
        subject=subject,
        operations=[*shown, *reads],
        steps=steps,
        faults=faults,
        other_faults=others,
        left_out=left_out | {"earlier request": len(requests) - len(shown)},
        remarks=[*_remarks(subject, needle, mentions, since_ns, context)],
    )


def _without_subject(
    found: Mapping[str, Any], named: Sequence[NamedOperation], at_ns: int, context: FindingContext
) -> ElementStory:
    is_of_rule = "(rule: " in str(found.get("what")) and all(
        is_call(operation.ended.value) for operation in named
    )
    if FOLLOWED not in found and not is_of_rule:
        return ElementStory()
    remark = (
        _NO_VALUE if FOLLOWED in found else "This run has not kept the values of the assertion."
    )
    until_ns = NEVER if at_ns < 0 else at_ns
    faults = [
        fault for fault in paired_faults(context.trace)[::-1] if fault.begin.at_ns <= until_ns
    ]
    steps = []
    if _is_overdue(found):
        cleared = _not_suspected(found, named, context)
        steps = [
            *_stall(until_ns, context)[0],
            *_last_signs(Mentions(), {}, cleared, at_ns, context),
        ]
    return ElementStory(
        steps=steps,
        faults=faults[:_FAULTS_MAX],
        other_faults=faults[_FAULTS_MAX:],
        remarks=[remark],
    )


def _is_overdue(found: Mapping[str, Any]) -> bool:
    """Only the words of the finding tell it."""
    return "after a wait of " in str(found.get("what"))


def _search(
    needle: Needle, since_ns: int, until_ns: int, context: FindingContext
) -> tuple[Mentions, dict[str, StoryStep]]:
    """Return the steps that name a value, and the last message of each node."""
    mentions = Mentions()
    lag_ns = 0 if context.simulated else _LOG_LAG_NS
    for log in context.logs:
        if log.times is not None:
            search_log(log, needle, (since_ns - lag_ns, until_ns + lag_ns), mentions)
    if context.activity is None:
        return mentions, {}
    return mentions, search_activity(context.activity, needle, (since_ns, until_ns), mentions)


def _faults(
    steps: Sequence[StoryStep],
    mentions: Mentions,
    span_ns: tuple[int, int],
    context: FindingContext,
) -> tuple[list[PairedFault], list[PairedFault]]:
    """Return the faults that came soonest after their node had handled the value, and the others.

    A node may handle it unseen. So the fault of any node counts if it came soon after a step, or
    if the world shows no messages.
    """
    handlers = {*mentions.last_ns, *(step.node for step in steps)}

    def distance_ns(fault: PairedFault) -> int:
        begin = fault.begin
        hit = {begin.node}
        if isinstance(begin, Fault):
            hit.update(begin.target.replace(">", " ").split())
        distances_ns = [NEVER]
        for step in steps:
            is_own = bool(hit & ({step.node, step.peer} - {""}))
            after_ns = begin.at_ns - step.at_ns
            is_loss = step.lost_ns >= 0 and abs(step.lost_ns - begin.at_ns) < _LOG_LAG_NS
            if is_own and is_loss and isinstance(begin, Stopped):
                return 0
            if fault.touches(step.at_ns, step.at_ns) and after_ns < 0:
                after_ns = min(-after_ns, _SOON_NS // 2)
            may_matter = hit & handlers or after_ns < _SOON_NS or not mentions.counts[MESSAGE]
            if after_ns >= 0 and may_matter:
                distances_ns.append(after_ns if is_own else after_ns + _SOON_NS)
        return min(distances_ns)

    during = [fault for fault in paired_faults(context.trace) if fault.touches(*span_ns)]
    during.sort(key=distance_ns)
    nearest: list[PairedFault] = []
    for fault in during:
        of_node = sum(other.begin.node == fault.begin.node for other in nearest)
        if len(nearest) < _FAULTS_MAX and of_node < _FAULTS_OF_NODE and distance_ns(fault) < NEVER:
            nearest.append(fault)
    return nearest, [other for other in during if other not in nearest]


def _before_the_end(
    fault: PairedFault, steps: Sequence[StoryStep], context: FindingContext
) -> list[StoryStep]:
    """Return what a process did last, after it had handled the value: it may have stored an offset
    or cut a log, which names no element.
    """
    node = fault.begin.node
    if isinstance(fault.begin, Stopped):
        end_ns = fault.begin.at_ns
    elif isinstance(fault.end, Started):
        stops = [
            event for event in context.trace if isinstance(event, Stopped) and event.node == node
        ]
        ends_ns = (stop.at_ns for stop in stops if stop.at_ns >= fault.begin.at_ns)
        end_ns = next(ends_ns, fault.end.at_ns)
    else:
        return []
    own_ns = [
        step.at_ns for step in steps if node in (step.node, step.peer) and step.at_ns <= end_ns
    ]
    if not own_ns:
        return []
    logs = [log for log in context.logs if log.node == node and log.times]
    last = [line for log in logs for line in last_lines(log, end_ns, f"{BEFORE_THE_END} logged")]
    if context.activity:
        last += last_deeds(context.activity, node, (max(own_ns), end_ns))
    return [line for line in last if line.at_ns > max(own_ns)]


def _stall(until_ns: int, context: FindingContext) -> tuple[list[StoryStep], list[PairedFault]]:
    """Return after which episode work stalled, and its last faults, or else the run's last."""
    faults = [fault for fault in paired_faults(context.trace) if fault.begin.at_ns <= until_ns]
    for began_ns, ended_ns, episode in episodes(context.history):
        if episode.get("is_overdue") and ended_ns <= until_ns:
            step = StoryStep(
                ended_ns, INJECTOR, STALL, f"work is overdue after {_episode(episode)}"
            )
            return [step], [fault for fault in faults if fault.touches(began_ns, ended_ns)][-2:]
    return [], faults[-1:]


def _episode(value: Mapping[str, Any]) -> str:
    """Name an entry of the list. The faults of other episodes have their own lines."""
    service, _, fault = value.get("entry", "").partition(": ")
    if not fault:
        return "an episode of faults"
    service, space, role = service.partition(" ")
    return f"the episode: {'main nodes' if service == OWN else service}{space}{role}: {fault}"


def _not_suspected(
    found: Mapping[str, Any], operations: Sequence[NamedOperation], context: FindingContext
) -> set[str]:
    """Return the nodes whose last signs say nothing: all that are not stuck, if one is. Else those
    that have served, and the dependencies, at which no look is taken.
    """
    waits, nodes = waits_in(found), {log.node for log in context.logs}
    if stuck := {wait.node for wait in waits if wait.is_stuck}:
        return nodes - stuck
    served = {operation.ended.node for operation in operations} if len(nodes) > 1 else set()
    return served | (nodes - {wait.node for wait in waits} if waits else set())


def _last_signs(
    mentions: Mentions,
    messages: Mapping[str, StoryStep],
    cleared: set[str],
    until_ns: int,
    context: FindingContext,
) -> list[StoryStep]:
    """Return the last lines and messages of nodes that stopped at the value, or before it."""
    signs = {
        log.node: last_lines(log, until_ns, "its log ends with")
        for log in context.logs
        if log.times
    }
    for node, message in messages.items():
        signs.setdefault(node, []).append(message)
    stopped = [
        steps
        for node, steps in signs.items()
        if steps and node not in cleared
        if max(step.at_ns for step in steps) - _SOON_NS < mentions.last_ns.get(node, NEVER)
        if mentions.last_ns.get(node, 0) < until_ns - _SOON_NS
    ]
    return [step for steps in stopped[:_SILENT_NODES_MAX] for step in steps]


def _remarks(
    subject: FollowedValue,
    needle: Needle,
    mentions: Mentions,
    since_ns: int,
    context: FindingContext,
) -> Iterator[str]:
    untimed = [line for log in context.logs if not log.times for line in untimed_lines(log, needle)]
    yield from untimed
    if not untimed and not mentions.counts[LOG]:
        yield f"No log names {compact(subject.value)} in this time."
    if not is_recognisable(subject.value) and (untimed or mentions.counts):
        yield f"{compact(subject.value)} is short, so a line may have it by chance."
    if context.activity is None:
        yield "This run has no record of messages and writes; the world sim makes one."
        return
    yield f"Only the first {DATA_BYTES} bytes of each message and write were searched."
    if context.activity.dropped_ns > context.activity.began_ns + since_ns:
        yield "The record of the earliest ones was dropped, because the run was long."
