"""Migrate a scenario that Reprise has written: a ``scenario.toml``, or that of a regression test.

Such a scenario has no number of its own, since people copy and edit it. So this changes nothing in
one of today. Pure.
"""

from collections.abc import Mapping
from typing import Any, Final

_DROPPED_OPTIONS: Final = (
    "workload_rules",
    "episodes_end_s",
    "episodes_writes_max",
    "episodes_turn",
)


def migrated_scenario(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keys of a scenario in today's form. Values of a wrong type stay as they are."""
    scenario = {"zeros": False, **stored}  # without this key, no power loss left zeros
    if isinstance(options := stored.get("options"), dict):
        scenario["options"] = migrated_options(options)
    drawn = stored.get("drawn")
    if isinstance(drawn, dict) and isinstance(entries := drawn.get("entries"), list):
        renamed = [migrated_fault(entry) if isinstance(entry, str) else entry for entry in entries]
        scenario["drawn"] = {**drawn, "entries": renamed}
    return scenario


def migrated_options(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return options without those that once chose the behaviour of an older release."""
    return {name: value for name, value in stored.items() if name not in _DROPPED_OPTIONS}


def migrated_fault(name: str) -> str:
    """Return today's name of a planned fault."""
    return name.replace(" while receiving a snapshot", " while installing a snapshot")
