"""Write the error for a world (local processes, Docker, the simulator) that this machine cannot
run. The message suggests another world only after that has been tried and works.

A world names its obstacle and what removes it (`WorldUnavailable`), and never another world.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD
from reprise.commands.campaign.run.world_errors import BEFORE_REMEDY, WorldRefused
from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.scenario import Scenario

TryWorld = Callable[[Scenario], None]
"""Raises WorldFailed or HarnessError unless this machine can run a scenario in its world."""

_CANDIDATES: Final = ("local", "sim")
"""Containers need more of a machine than ``local`` does, and ``ssh`` needs hosts."""


@contextmanager
def offering_another_world(scenario: Scenario, try_world: TryWorld) -> Iterator[None]:
    """Turn a refusal of the world of `scenario` into a UserMistake that names a way that works."""
    try:
        yield
    except WorldRefused as refusal:
        lead_in = ", or " if BEFORE_REMEDY in str(refusal) else BEFORE_REMEDY
        if world := _working_world(scenario, try_world):
            advice = f"{lead_in}--world {world}, which works here"
        elif str(refusal).endswith(CONTROL_INSTEAD):
            advice = ""
        else:
            advice = f" (no other world can run this here; see {CALLED} doctor)"
        raise UserMistake(f"{refusal}{advice}") from None


def _working_world(scenario: Scenario, try_world: TryWorld) -> str:
    """Return another world that can run `scenario` on this machine, or ``""``."""
    for world in _CANDIDATES:
        if world == scenario.world:
            continue
        try:
            try_world(msgspec.structs.replace(scenario, world=world))
        except (WorldFailed, HarnessError, OSError):
            continue
        return world
    return ""
