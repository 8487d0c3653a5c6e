"""Upgrade the results and summaries of earlier releases. Pure.

Users get ``results.json`` as it was stored, so an upgrade leaves the dict alone and gives an
attribute of its `harness.typed_record.Record`. A key that was only added needs none: it has its
default, so an old run has no `sightings` even if it has causes. For the traits of checkers, see
`harness.checkers.stored_traits`.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

from msgspec.structs import asdict

from reprise.harness.checkers.old_causes import cause_from_stored

_Upgrades = Mapping[str, Callable[[Any], Any]]


def _code_version(results: Mapping[str, Any]) -> str:
    version: str = (results.get("environment") or {}).get("code", "an earlier release")
    return version


def _groups(results: Mapping[str, Any], key: str) -> list[dict[str, Any]]:
    """A group of runs had its cause only as text."""
    return [
        group
        if "signature" in group
        else {**group, "signature": asdict(cause_from_stored(group["cause"]))}
        for group in results.get(key) or ()
    ]


def _causes(summary: Mapping[str, Any]) -> list[dict[str, Any]]:
    """A group had nothing about accepting it, and its verdict only at the end of its cause."""
    groups = []
    for group in _groups(summary, "causes"):
        valid = "unknown" if group["cause"].endswith(": unknown") else False
        groups.append(
            {"valid": valid, "entries": [], "known": "", "checker": "", "rough_entry": "", **group}
        )
    return groups


RESULT_UPGRADES: Final[_Upgrades] = {
    "code_version": _code_version,
    "accepted": partial(_groups, key="accepted"),
}
SUMMARY_UPGRADES: Final[_Upgrades] = {
    "causes": _causes,
    "set_aside": partial(_groups, key="set_aside"),
}
