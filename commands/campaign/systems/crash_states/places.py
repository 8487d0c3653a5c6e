"""Find where each node of a recorded run stood at a crash: between which two of its rarer file
operations. `harness.records.crash_windows` tells bugs apart by these places. Pure.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from typing import Final

from reprise.commands.campaign.systems.crash_states.moments import Step
from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording
from reprise.harness.records.crash_windows import NodeAtCrash, Place
from reprise.nemesis.episodes.recording_stages import SITUATIONS

_STEPS_AROUND: Final = 8
"""A window reaches over so many places at which no crash was tried: two or three files."""


def nodes_at(
    recording: ClusterRecording, steps: Mapping[str, Sequence[Step]], at_ns: int
) -> tuple[NodeAtCrash, ...]:
    """Return where the nodes with these `steps` stood at `at_ns`, in their order."""
    stage = recording.stage_at(at_ns)
    nodes = []
    for node, own in steps.items():
        done = bisect_right(own, at_ns, key=lambda step: step.at_ns)
        past = own[max(0, done - 1 - _STEPS_AROUND) : done]
        *earlier, after = [step.label for step in past] or [""]
        before, *later = [step.label for step in own[done : done + 1 + _STEPS_AROUND]] or [""]
        situation = SITUATIONS.get(stage.name, "") if stage and node == stage.node else ""
        nodes.append(NodeAtCrash(Place(situation, after, before), tuple(earlier), tuple(later)))
    return tuple(nodes)
