"""For shrinking: replace the waits for clients in recorded episodes by sleeps of the same length.
Pure.

An episode is a script of faults and waits, such as "wait for 20 writes, kill the leader". When
shrinking leaves operations out, such waits would last longer, and the faults would miss the
operations that are left. So the times are read from the notes in the history of the failing run,
and fixed.
"""

from collections import deque
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import At, ExactFault
from reprise.nemesis.episodes.steps import EPISODE, VERBS

_WAITS_FOR_CLIENTS: Final = {
    "await-writes": ("writes acknowledged", "no write"),
    "await-calm": ("writes acknowledged", "no write"),
    "await-reads": ("reads answered",),
}
"""Verb -> words of the note that the episode makes when the wait is over."""


def at_recorded_times(
    faults: Sequence[ExactFault], history: Sequence[Operation], end_s: float
) -> tuple[ExactFault, ...]:
    """Return the `faults` of a run; its episodes keep their times in `history`, until `end_s`."""
    events = [
        operation
        for operation in history
        if operation.process == NEMESIS and operation.f == EPISODE
    ]
    recorded = deque(zip(events[::2], events[1::2], strict=False))

    def fixed(fault: ExactFault) -> ExactFault:
        if fault.f != EPISODE or not recorded:
            return fault
        invoked, completed = recorded.popleft()
        steps = _with_fixed_waits(invoked, completed, end_s) or fault.value["steps"]
        when = At(time_s=round(invoked.time_ns / SECOND_NS, 3))
        return replace(fault, when=when, value={**fault.value, "steps": steps})

    return tuple(map(fixed, faults))


def _with_fixed_waits(invoked: Operation, completed: Operation, end_s: float) -> list[str]:
    """Return the steps that an episode has begun until `end_s`, with sleeps for its waits."""
    # A step that names a role is noted when it begins, as in "0.56 s: kill n1".
    notes = deque(note.split(" s: ", 1) for note in completed.value.get("seen", ()))
    now_s = invoked.time_ns / SECOND_NS
    is_unharmed = not completed.value.get("struck")
    # Only the waits would release held writes, and disarm a crash point that was not hit.
    left_out = ("hold-writes", *(("arm-disk", "arm-log", "arm-event") if is_unharmed else ()))
    steps = []
    for step in completed.value["steps"]:
        verb, *arguments = step.split()
        if "ROLE" in VERBS[verb].arguments:
            while notes and not _is_of_a_role(notes[0][1]):
                notes.popleft()
            now_s = float(notes.popleft()[0]) if notes else now_s
        if now_s > end_s:
            break
        if verb in _WAITS_FOR_CLIENTS:
            began_s, now_s = _span_s(notes, _WAITS_FOR_CLIENTS[verb], now_s)
            steps += ["restore all"] if verb == "await-calm" else []
            steps.append(_sleep(min(now_s, end_s) - began_s))
        elif verb == "await-crash" and is_unharmed:
            began_s, now_s = now_s, float(notes[0][0]) if notes else now_s
            steps.append(_sleep(now_s - began_s))
        elif verb not in left_out:
            steps.append(step)
            now_s += int(arguments[0]) / 1000 if verb == "sleep" else 0
    return steps


def _span_s(notes: deque[list[str]], endings: Sequence[str], now_s: float) -> tuple[float, float]:
    """Take the notes up to the end of a wait, and return when it began and ended."""
    while notes and not _is_of_a_role(notes[0][1]):
        at_s, note = notes.popleft()
        if any(ending in note for ending in endings):
            return now_s, float(at_s)
        now_s = max(now_s, float(at_s))
    return now_s, now_s


def _sleep(time_s: float) -> str:
    return f"sleep {max(0, round(1000 * time_s))}"


def _is_of_a_role(note: str) -> bool:
    return note.split(maxsplit=1)[0] in VERBS
