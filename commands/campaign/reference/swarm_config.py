"""Draw the configuration of each seed of a wide search: every setting that the user did not choose.

A plan draws the mix of faults, snapshot frequency, replay mode and the workload's mix
(`commands.campaign.reference.plan`). A wide search draws before that: the number of nodes and
clients, the rate, election timeouts, message loss, and the faults. These are either all that a
cluster must survive, of which the plan takes some, or a *storm* of one or two kinds several times a
second. Many bugs show only in extreme configurations (*swarm testing*, Groce et al. 2012):
forgotten votes stay unnoticed until nodes are killed as often as they campaign.
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from typing import Any, Final

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.reference.world_abilities import named_nemeses
from reprise.harness.scenario import PROFILE, SURVIVABLE, Scenario

_FIELDS: Final[dict[str, tuple[Any, ...]]] = {
    "nodes": (3, 3, 5, 5, 5),
    "concurrency": (2, 5, 10),
    "rate": (10.0, 20.0, 40.0),
}
"""Field of a scenario -> the values to draw from."""

_TIMINGS: Final = (
    (300, 60, (0, 1, 5)),
    (300, 60, (0, 1, 5)),
    (150, 40, (0, 1, 5)),
    (60, 30, (0, 1, 5)),
)
"""Election timeout and heartbeat in milliseconds, and the percentages of lost messages to draw
from.

With ten percent lost, one run in a hundred with the shortest timeouts makes no progress, and such a
run proves nothing.
"""
_STORMS: Final = (0.8, 1.5, 3.0)
"""Time between two faults of a storm, in election timeouts."""


def draw_configuration(scenario: Scenario, chosen: AbstractSet[str], draw: Stream) -> Scenario:
    """Return `scenario` with all settings drawn that are neither in its options nor among the
    fields `chosen`.

    The draws do not depend on `chosen`, so choosing one more setting leaves the others of a seed
    unchanged.
    """
    fields = {name: values[draw.below(len(values))] for name, values in _FIELDS.items()}
    election_ms, heartbeat_ms, losses = _TIMINGS[draw.below(len(_TIMINGS))]
    loss_percent = losses[draw.below(len(losses))]
    nemesis, storm = _faults(draw, election_ms / 1000)
    timing = {"election_timeout_ms": election_ms, "heartbeat_ms": heartbeat_ms}
    options: dict[str, Any] = {
        **({} if timing.keys() & scenario.options.keys() else timing),
        "loss_percent": loss_percent,
    }
    if not scenario.nemesis and not scenario.faults:
        fields["nemesis"] = nemesis
        options |= {PROFILE: "wide", **storm}
    drawn = {name: value for name, value in fields.items() if name not in chosen}
    return msgspec.structs.replace(scenario, **drawn, options={**options, **scenario.options})


def _faults(draw: Stream, election_s: float) -> tuple[list[str], dict[str, Any]]:
    """Draw the faults: all kinds, or a storm of one or two kinds with its interval."""
    every = Scenario(workload="", nemesis=[SURVIVABLE])
    kinds = named_nemeses(every, {"nodes": ()})
    storms, number = draw.below(2), 1 + draw.below(2)
    named = [kinds.pop(draw.below(len(kinds))) for _ in range(number)]
    pause_s = round(election_s * _STORMS[draw.below(len(_STORMS))], 3)
    return (named, {"interval_s": pause_s}) if storms else ([SURVIVABLE], {})
