"""Evens out the output of different versions of Docker Compose, so that a resolved file has the
same services and the same ``x-reprise`` (Reprise's own settings) with each.

Compose 1 drops ``x-reprise`` at the top and from each service that it merges, and it keeps the
services of all profiles. Every version makes text of a number that comes from a variable.
"""

from __future__ import annotations

import re
from functools import reduce
from pathlib import Path
from typing import Any

from reprise.cluster.systems.compose.keys import SETTINGS, Keys
from reprise.cluster.systems.compose.surroundings import Surroundings, filled_in

_SWITCHES = ("job", "spare", "leave_out", "may_exit", "assertions")


def completed(project: Keys, around: Surroundings) -> dict[str, Any]:
    """Return the answer of Compose 1 as later versions give it. Raises ValueError."""

    def settings(parts: list[Any]) -> Any:
        return _with_variables(reduce(_merged, parts), around)

    active = {profile.strip() for profile in around.value_of("COMPOSE_PROFILES").split(",")}
    services = {
        name: {**service}
        for name, service in project["services"].items()
        if "*" in active or active.intersection(service.get("profiles") or active)
    }
    for name, service in services.items():
        if SETTINGS not in service:
            service[SETTINGS] = settings(
                [_of_service(name, tree, around) for tree in around.merged]
            )
    at_the_top = settings([_tree(file).get(SETTINGS) for file in around.merged])
    return {**project, "services": services, SETTINGS: at_the_top}


def restore_types(project: Keys) -> None:
    """Turn texts in each ``x-reprise`` into the numbers and switches that their keys take."""
    for part in (project, *project["services"].values()):
        settings = part[SETTINGS] if isinstance(part.get(SETTINGS), dict) else {}
        for key, value in settings.items():
            text = str(value).lower()
            if key in _SWITCHES and text in ("true", "false"):
                settings[key] = text == "true"
            elif (key == "port" or str(key).endswith("_s")) and re.fullmatch(r"\d+(\.\d+)?", text):
                settings[key] = float(text) if "." in text else int(text)


def _tree(file: Path) -> Keys:
    import yaml  # noqa: PLC0415 - other systems start faster without it

    return yaml.safe_load(file.read_bytes()) or {}


def _of_service(name: str, file: Path, around: Surroundings) -> Any:
    service = (_tree(file).get("services") or {}).get(name) or {}
    inherited = None
    if extends := _with_variables(service.get("extends"), around):
        base = extends if isinstance(extends, dict) else {"service": extends}
        inherited = _of_service(base["service"], file.parent / base.get("file", file.name), around)
    return _merged(inherited, service.get(SETTINGS))


def _merged(earlier: Any, later: Any) -> Any:
    if isinstance(earlier, dict) and isinstance(later, dict):
        return earlier | {key: _merged(earlier.get(key), value) for key, value in later.items()}
    if isinstance(earlier, list) and isinstance(later, list):
        return earlier + later
    return earlier if later is None else later


def _with_variables(tree: Any, around: Surroundings) -> Any:
    if isinstance(tree, dict):
        return {key: _with_variables(value, around) for key, value in tree.items()}
    if isinstance(tree, list):
        return [_with_variables(value, around) for value in tree]
    return filled_in(tree, around.variables(), is_strict=True) if isinstance(tree, str) else tree
