"""For the report of a failed run of the reference cluster: look up the stack (file, line and
function) behind each trace event that the report shows, and format it as one line.
"""

from collections.abc import Collection, Sequence
from typing import Final

from msgspec.structs import replace

from reprise.cluster.trace import Event
from reprise.harness.records.explanation import CodePlaces, StackFrame

CALLED_IN: Final = ", called "
CALLS_SHOWN: Final = 2
"""The innermost function often only sets a field, and its caller has decided."""


def frames_of_events(
    locations: CodePlaces, trace: Sequence[Event], wanted: Collection[int]
) -> dict[int, Sequence[StackFrame]]:
    """Return the stacks of the events with the `wanted` ids; none if `locations` are of another
    trace.
    """
    if len(locations.of_events) != len(trace):
        return {}
    return {
        id(event): [
            replace(frame, excerpt=locations.excerpts.get(frame.words))
            for frame in locations.stacks[number]
        ]
        for event, number in zip(trace, locations.of_events, strict=True)
        if id(event) in wanted and 0 <= number < len(locations.stacks)
    }


def location_phrase(frames: Sequence[StackFrame]) -> str:
    """Return the innermost calls in one line, ``""`` if there are none."""
    return CALLED_IN.join(frame.words for frame in frames[:CALLS_SHOWN])
