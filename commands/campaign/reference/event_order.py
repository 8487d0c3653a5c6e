"""Convert a recorded run into a scenario for another world, ordered by events instead of times.

Every operation and every fault of the scenario waits for what came before it in the record: numbers
of operations invoked and completed, and of faults begun and done. Crash points are armed as they
were, and the node that led is made the leader first. Only longer pauses are kept, stretched in
proportion to the election timeouts. Nothing is run here.

An operation may have been invoked before a fault and reached no log until the fault began, for want
of a leader. It is placed after the fault, because the other world may have a leader at once.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from reprise.cluster.trace import Appended, Event, RoleChanged
from reprise.commands.campaign.reference.plan import TIMING_MS, Plan
from reprise.commands.campaign.reference.recorded_run import schedule_of
from reprise.harness.generator import SECOND_NS, refused_without_leader
from reprise.harness.history.faults import healing_position
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.paired import other_ends
from reprise.harness.scenario import ExactFault, InOrder, OnEvent, Scenario
from reprise.nemesis.reference.crash_replay import FIRE_WAIT_NS
from reprise.workloads.exact import EXACT, ExactStep

ARMING_S = 0.2
"""Seconds from the beginning of a fault until its crash point is armed, or its link cut, in a world
of real processes.
"""

PAUSE_MIN_S = 0.1
"""Shorter pauses are dropped: only their order matters, and operations that overlapped must overlap
in the other world.
"""

PATIENCE_S = 20.0
"""Time limit of the scenario beyond the sum of its pauses."""

_WAIT_FOR_POINT = frozenset({"crash-point"})
"""Faults that wait until a node reaches a crash point; pauses within them are not stretched."""

_TIMES_MS = ("election_timeout_ms", "heartbeat_ms")
_SIMULATED = ("delay_min_ms", "delay_max_ms", "loss_percent", "duplication_percent")
"""Options of simulated links. They have no meaning for real links, and a real run does not record
them.
"""


class _Moment(msgspec.Struct, frozen=True):
    """An event of the record. `at_ns` is its time in the new order; `postponed` says whether that
    is later than recorded.
    """

    at_ns: int
    postponed: bool
    event: Operation


def scenario_by_events(
    plan: Plan, history: Sequence[Operation], trace: Sequence[Event], world: str
) -> Scenario:
    """Return the run of `plan` with this `history` and `trace` as a scenario for `world`."""
    history = _without_refused(history)
    schedule = schedule_of(plan, history)
    healing = healing_position(history)
    stretch = TIMING_MS[world][0] / TIMING_MS[plan.scenario.world][0]
    leader = leader_in(trace, history)
    load = _positions(_moments(history[:healing], trace), stretch, faults_before=int(bool(leader)))
    last = _positions(_as_recorded(history[healing:]), 1.0, faults_before=0)
    steps = [
        msgspec.structs.replace(step, at_s=0.0, when=when)
        for step, when in zip(
            schedule.steps, [*_operation_order(load), *_operation_order(last)], strict=False
        )
    ]
    fault_order = [when for event, when in load if event.process == NEMESIS]
    faults = [
        _stretched(msgspec.structs.replace(fault, when=when), stretch)
        for fault, when in zip(schedule.faults, fault_order, strict=True)
    ]
    if leader:
        faults.insert(0, _transfer_to(leader))
    options = schedule.scenario.options
    if world != "sim" and any(fault.f == "disk-fault" for fault in faults):
        options = {**options, "disk": "mounted"}  # a plain folder cannot fail
    return msgspec.structs.replace(
        schedule.scenario,
        world=world,
        faults=faults,
        time_limit_s=round(_pauses_s(steps, faults) + PATIENCE_S, 3),
        options=_options(
            options,
            steps,
            links=world == plan.scenario.world == "sim",
            stretch=stretch,
        ),
    )


def leader_in(trace: Sequence[Event], history: Sequence[Operation]) -> str:
    """Return the node that led when the first operation or fault took effect: the last leader
    before, else the first, "" for none.
    """
    leaders = [
        (event.at_ns, event.node)
        for event in trace
        if isinstance(event, RoleChanged) and event.role == "leader"
    ]
    begun_ns = min(
        [event.time_ns for event in history if event.process == NEMESIS or event.type != "invoke"],
        default=0,
    )
    before = [node for at_ns, node in leaders if at_ns <= begun_ns]
    return (before[-1:] or [node for _, node in leaders[:1]] or [""])[0]


def _without_refused(history: Sequence[Operation]) -> list[Operation]:
    """Return the history without operations that were refused for want of a leader: another world
    may have one.
    """
    refused = {
        position
        for invoked, completed in _completions(history).items()
        if refused_without_leader(history[completed])
        for position in (invoked, completed)
    }
    return [event for position, event in enumerate(history) if position not in refused]


def _moments(history: Sequence[Operation], trace: Sequence[Event]) -> list[_Moment]:
    """Return the events of the load in their new order; see the module for
    postponed invocations.
    """
    written = [
        event.at_ns
        for event in trace
        if isinstance(event, Appended) and any(data for _, _, data in event.entries)
    ]
    written.sort()
    faults = [
        (position, event.time_ns)
        for position, event in enumerate(history)
        if event.process == NEMESIS
    ]
    completions = _completions(history)
    moments = []
    for position, event in enumerate(history):
        effect_ns = event.time_ns
        if event.process != NEMESIS and event.type == "invoke":
            if position in completions:
                effect_ns = history[completions[position]].time_ns
            first = bisect_left(written, event.time_ns)
            if first < len(written):
                effect_ns = min(effect_ns, written[first])
        passed = [at_ns for later, at_ns in faults if later > position and at_ns < effect_ns]
        moments.append(_Moment(max([event.time_ns, *passed]), bool(passed), event))
    return sorted(moments, key=lambda moment: (moment.at_ns, moment.postponed))


def _as_recorded(history: Sequence[Operation]) -> list[_Moment]:
    return [_Moment(event.time_ns, False, event) for event in history if event.process != NEMESIS]


def _completions(history: Sequence[Operation]) -> dict[int, int]:
    """Return the positions of clients' operations: invocation -> completion."""
    ends = enumerate(other_ends(history))
    return {begun: end for begun, end in ends if end >= 0 and history[begun].type == "invoke"}


def _positions(
    moments: Sequence[_Moment], stretch: float, *, faults_before: int
) -> list[tuple[Operation, InOrder]]:
    """Return every invocation and every beginning of a fault with its position in the order."""
    invoked = completed = 0
    begun = done = faults_before
    before_ns = moments[0].at_ns if moments else 0
    waits_for_point = just_begun = False
    positions = []
    for moment in moments:
        event = moment.event
        open_fault = begun > done
        begins = event.type == "invoke" or (event.process == NEMESIS and not open_fault)
        if begins:
            gap_s = (moment.at_ns - before_ns) / SECOND_NS
            delay_s = gap_s if waits_for_point and open_fault else gap_s * stretch
            if gap_s < PAUSE_MIN_S:
                delay_s = 0.0
            if just_begun:
                delay_s = max(delay_s, ARMING_S)
            when = InOrder(
                invoked=invoked,
                completed=completed,
                begun=begun,
                done=done,
                delay_s=round(delay_s, 3),
            )
            positions.append((event, when))
        if event.process != NEMESIS:
            invoked += begins
            completed += not begins
        else:
            begun += begins
            done += not begins
            waits_for_point = event.f in _WAIT_FOR_POINT
        just_begun = event.process == NEMESIS and begins
        before_ns = moment.at_ns
    return positions


def _operation_order(positions: Sequence[tuple[Operation, InOrder]]) -> list[InOrder]:
    """Return the positions of operations, in the order of the record."""
    operations = [(event, when) for event, when in positions if event.process != NEMESIS]
    return [when for _, when in sorted(operations, key=lambda pair: pair[0].index)]


def _transfer_to(node: str) -> ExactFault:
    """Return the fault that makes `node` the leader as soon as there is any leader; it does nothing
    if `node` leads already.
    """
    return ExactFault(f="transfer", targets=[node], when=OnEvent(event="role", role="leader"))


def _stretched(fault: ExactFault, stretch: float) -> ExactFault:
    """Return the fault with its duration, and the time that it waits for a crash
    point, stretched.
    """
    times = {}
    if "duration_ns" in fault.value:
        times["duration_ns"] = round(fault.value["duration_ns"] * stretch)
    if fault.f in _WAIT_FOR_POINT:
        wait_ns = fault.value.get("wait_ns", FIRE_WAIT_NS)
        times["wait_ns"] = max(wait_ns, round(wait_ns * stretch))
    return msgspec.structs.replace(fault, value={**fault.value, **times})


def _pauses_s(steps: Sequence[ExactStep], faults: Sequence[ExactFault]) -> float:
    duration_s: float = sum(fault.value.get("duration_ns", 0) for fault in faults) / SECOND_NS
    waits = [*[step.when for step in steps], *[fault.when for fault in faults]]
    return duration_s + sum(when.delay_s for when in waits if isinstance(when, InOrder))


def _options(
    options: Mapping[str, Any], steps: Sequence[ExactStep], *, links: bool, stretch: float
) -> dict[str, Any]:
    """Return the options of the new scenario; those of simulated links are kept only
    with `links`.
    """
    kept = {name: value for name, value in options.items() if links or name not in _SIMULATED}
    timed = {name: max(1, round(kept[name] * stretch)) for name in _TIMES_MS if name in kept}
    return {"spares": 0, **kept, **timed, EXACT: [msgspec.to_builtins(step) for step in steps]}
