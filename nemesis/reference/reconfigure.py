"""Restarts with other settings for durability, snapshots and the log, at random times."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from reprise.harness.generator import Context, Generatorish
from reprise.nemesis.package import Package, random_faults
from reprise.nemesis.process import ProcessNemesis
from reprise.nemesis.targets import shuffled


def reconfigure(options: Mapping[str, Any]) -> Package:
    """Restart random nodes with another configuration (see `nemesis.process.CHANGES`)."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "reconfigure",
            "value": {
                "target": ("one", "leader", "minority")[draw(3)],
                "durability": ("every", "data", "snapshot")[draw(3)],
                "snapshot_threshold": (8, 16, 32, 64)[draw(4)],
                "log_entries_kept": (0, 8)[draw(2)],
                "power": draw(2) == 1,
                "order": shuffled(context, nodes),
            },
        }

    return random_faults(
        "reconfigure",
        ProcessNemesis(),
        draw_fault,
        options,
        needs={"kill", "power"},
        interval_s=2.0,
    )
