"""Decide for each operation of the nemesis whether its fault really fired, and explain why not.

Many faults wait for something: a crash point, a write, a message. Others need a node that runs, or
a link that is used. The nemesis completes them all the same, so its operations are matched here
with the record of the faults that took effect. Checkers use this to return unknown for a run that
has not had its faults.

In an episode (a script of faults and waits), a step that asks the system for something, or waits
for it, reports its own failure (`nemesis.episodes.failed_steps`).
"""

import shlex
from collections import deque
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from reprise.cluster.trace import Started
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.fired_faults import CRASHES, MEMBERSHIP_CHANGE, FiredFault
from reprise.harness.checkers.run.healthy_majority import undisturbed
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.fault_names import shown_step
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.writes import only_reads

FAILED_STEPS: Final = "failed_steps"
"""The field of an episode with each step that no fault kept from working, and its error."""
FAILURE: Final = "failure"
"""The field of another operation that worked at no node, with its error."""

_DISK_ERRORS: Final = ("disk-eio", "disk-full")
_CHANGES: Final = ("add-learner", "join", "promote", "remove", "replace")

_OF_OPERATIONS: Final[Mapping[str, Sequence[str]]] = {
    "kill": ("kill",),
    "pause": ("pause",),
    "restart-loop": CRASHES,
    "partition": ("cut",),
    "start-partition": ("cut",),
    "degrade": ("degrade",),
    "disk-fault": (*_DISK_ERRORS, "disk-slow"),
    "limit-disk": ("disk-small",),
    "misdirect": ("disk-misdirect",),
    "short-reads": ("disk-short",),
    **dict.fromkeys(_CHANGES, (MEMBERSHIP_CHANGE,)),
}
"""Operation -> the faults of which one shows that it fired. Other operations cannot miss a node
that they were aimed at: a power loss, for example, also hits the disk of a node that is down.
"""

_OF_STEPS: Final[Mapping[str, Sequence[str]]] = {
    "kill": ("kill",),
    "kill-process": ("kill-process",),
    "kill-child": ("kill-process",),
    "stop": ("clean-stop", "kill"),  # a process that does not stop in time is killed
    "pause": ("pause",),
    "cut": ("cut",),
    "slow-links": ("degrade",),
    "slow-disk": ("disk-slow",),
    "fail-disk": _DISK_ERRORS,
    "arm-error": _DISK_ERRORS,
    "damage": ("disk-flip",),
    "wipe": ("disk-wipe", "disk-empty"),
    "remove": ("remove",),
    "replace": ("new-identity",),
    "restore-to-new-nodes": ("new-identity",),
    "change": (MEMBERSHIP_CHANGE,),
    "hold-message": ("hold",),
    "hold-connection": ("hold-connection",),
}
"""The same for the steps of an episode."""

_OF_SEQUENCES: Final[Mapping[str, Sequence[str]]] = {
    "power": ("power",),
    **{
        verb: _OF_STEPS[verb] for verb in ("kill", "stop", "remove", "replace", "wipe", "slow-disk")
    },
}
"""The steps of which the sequences of faults on the list are made."""

_AIMED_STEPS: Final = {
    **dict.fromkeys(("arm", "arm-disk", "arm-log", "arm-event", "arm-point"), "crash points"),
    **dict.fromkeys(("crash-at-message", "crash-at-send"), "crashes at messages"),
}
"""Step that waits for a crash site -> the count of its episode that says how many did. The
record alone would not tell such a crash from another one of the same episode.
"""


class BegunFault(NamedTuple):
    """An operation of the nemesis, and the faults that fired before the next one began."""

    invocation: Operation
    completion: Operation | None
    fired: list[FiredFault]


def begun_faults(history: Sequence[Operation], record: Sequence[FiredFault]) -> list[BegunFault]:
    """Return the operations of the nemesis. Each fault of `record` belongs to at most one."""
    # The nemesis does one thing at a time, so every second operation is a completion.
    operations = [operation for operation in history if operation.process == NEMESIS]
    completions = [*operations[1::2], None]
    begun = [BegunFault(*pair, []) for pair in zip(operations[::2], completions, strict=False)]
    for fault in record:
        so_far = [each for each in begun if each.invocation.time_ns <= fault.at_ns]
        earlier = [each for each in so_far if each.invocation.time_ns < fault.at_ns]
        # In a simulation, several operations may begin at the very moment of the fault.
        under_way = earlier[-1:] + so_far[len(earlier) :]
        # An order for a crash point stays in force, and the newest is the likeliest.
        candidates = earlier[::-1] if fault.point else under_way
        fitting = [each for each in candidates if _may_have_made(each, fault)]
        without_one = [each for each in fitting if not _has(each, fault)]
        for owner in (without_one or fitting)[:1]:
            owner.fired.append(fault)
    return begun


def _may_have_made(begun: BegunFault, fault: FiredFault) -> bool:
    f, value = begun.invocation.f, _outcome(begun)
    is_over = begun.completion is not None and begun.completion.time_ns < fault.at_ns
    if fault.point and is_over and f != "arm":  # the others disarm before they end
        return False
    if f == "episode":
        return True
    is_of_a_node = fault.target and ">" not in fault.target
    is_aimed_at = not is_of_a_node or fault.target in value.get("nodes", [fault.target])
    if fault.point:
        return is_aimed_at and value.get("point") == fault.point
    return is_aimed_at and fault.fault in _OF_OPERATIONS.get(f, ())


def _has(begun: BegunFault, fault: FiredFault) -> bool:
    """Return whether an operation has already been given such a fault."""
    is_of_links = ">" in fault.target
    return any(
        other.fault == fault.fault and (is_of_links or other.target == fault.target)
        for other in begun.fired
    )


def _outcome(begun: BegunFault) -> Mapping[str, Any]:
    value = (begun.completion or begun.invocation).value
    return value if isinstance(value, dict) else {}


def why_missed(begun: BegunFault, run: Run) -> str:
    """Return why a fault did not fire, and what to do; ``""`` if it did, or is no fault."""
    f, value = begun.invocation.f, _outcome(begun)
    if failed := value.get(FAILED_STEPS):
        return "; ".join(f"its step {shown_step(step)!r} failed: {error}" for step, error in failed)
    if FAILURE in value and not _is_explained(begun, run):
        return f"it failed: {value[FAILURE]}"
    if f == "episode":
        step = _missed_step(begun)
        advice = "change or remove that step"
        if step.startswith("arm-"):
            advice += ", or wait longer for its crash, as with 'await-crash 10000'"
        return step and f"its step {shown_step(step)!r} had no effect; {advice}"
    if f in ("arm", "crash-point"):
        return "" if begun.fired else "no target came there; give it more time or more load"
    if f in ("disk-crash", "timed-fault"):
        return "" if value.get("struck") else "no target made that call; wait longer (wait_ns)"
    is_undoing = f == "limit-disk" and not value.get("disk_bytes")
    if f in _OF_OPERATIONS and not begun.fired and not is_undoing:
        return "it changed nothing; aim it at a node, link or file that is in use then"
    return ""


def _is_explained(begun: BegunFault, run: Run) -> bool:
    """Return whether faults explain the failure of an operation at all of its nodes."""
    assert begun.completion is not None
    earlier = run.history[: begun.invocation.index]
    invoked_ns, served_ns = {}, 0
    for operation in earlier:
        if operation.type == "invoke":
            invoked_ns[operation.process] = operation.time_ns
        elif operation.type == "ok" and not only_reads(operation):
            served_ns = max(served_ns, invoked_ns[operation.process])
    events = [event for event in rare_events(run.trace) if event.at_ns <= begun.completion.time_ns]
    members = {event.node for event in events if isinstance(event, Started)}
    return {*undisturbed(events, members, (), served_ns)}.isdisjoint(
        _outcome(begun)["nodes"] or members
    )


def _missed_step(begun: BegunFault) -> str:
    """Return the first step of an episode that was to make a fault and did not, or ``""``."""
    kinds = {fault.fault for fault in begun.fired}
    crashes_left = dict(_outcome(begun).get("counts", {}))
    for step in begun.invocation.value["steps"]:
        verb = shlex.split(step)[0]
        if count := _AIMED_STEPS.get(verb):
            crashes_left[count] = crashes_left.get(count, 0) - 1
            if crashes_left[count] < 0:
                return str(step)
        elif verb in _OF_STEPS and kinds.isdisjoint(_OF_STEPS[verb]):
            return str(step)
    return ""


def has_each_step_fired(done: Mapping[str, Any], fired: Sequence[FiredFault]) -> bool:
    """Return whether each crash, removal, wipe and slow disk among the steps of an episode has a
    fault of its own among those that have `fired`, in the order of the steps.
    """
    left = deque(fired)
    for verb, *arguments in map(shlex.split, done["steps"]):
        if verb not in _OF_SEQUENCES:
            continue
        role, hit = arguments[0], set[str]()
        is_named = role in done["nodes"]
        while len(hit) < (len(done["nodes"]) if role == "all" else 1):
            if not left:
                return False
            fault = left.popleft()
            if fault.fault in _OF_SEQUENCES[verb] and (fault.target == role or not is_named):
                hit.add(fault.target)
        if verb == "remove" and left and left[0].fault == "kill" and left[0].target in hit:
            left.popleft()  # a removal ends with this kill
    return True
