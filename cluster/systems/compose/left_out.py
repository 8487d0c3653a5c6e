"""Takes the services with ``x-reprise: {leave_out: true}`` out of a resolved compose file. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

LEAVE_OUT: Final = "leave_out"


def how_to_leave_out(service: str) -> str:
    """Return the advice for a refusal because of one service."""
    return f"to run without {service}, add to it `x-reprise: {{{LEAVE_OUT}: true}}`"


def left_out(project: Mapping[str, Any]) -> list[str]:
    """Return the services that the file leaves out."""
    return sorted(
        name
        for name, service in project["services"].items()
        if isinstance(keys := service.get("x-reprise"), dict) and keys.get(LEAVE_OUT) is True
    )


def without_left_out(project: Mapping[str, Any]) -> dict[str, Any]:
    """Return `project` without these services. One that uses an image of theirs builds it."""
    gone = {name: project["services"][name] for name in left_out(project)}
    builds = {
        service["image"]: service["build"]
        for service in gone.values()
        if {"image", "build"} <= {*service}
    }
    kept = {name: service for name, service in project["services"].items() if name not in gone}
    for name, service in kept.items():
        if service.get("image") in builds:
            kept[name] = {"build": builds[service["image"]], **service}
    return {**project, "services": kept, LEAVE_OUT: gone}  # others may be built from these
