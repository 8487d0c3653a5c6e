"""Convert the stored results of ``reprise explore`` and ``reprise check`` from format 1 (before
release 0.3.0) into today's form, when they are read. Their folders hold no run. Pure.
"""

import re
from collections.abc import Mapping
from typing import Any

from reprise.harness.migration.causes import signature_from_entry
from reprise.harness.version import FORMAT


def migrated_check_or_exploration(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``results.json`` of a check or an exploration in today's form."""
    if "file" in stored:  # a check, whose "format" is that of this history
        return {**stored, "stored_format": FORMAT}
    results = {**stored, "format": FORMAT}
    if stored.get("causes"):
        results["causes"] = [*map(_crash_cause, stored["causes"])]
    return results


def migrated_cause_file(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``cause.json`` of an exploration in today's form."""
    return {**stored, "cause": _crash_cause(stored["cause"]), "format": FORMAT}


def _crash_cause(stored: Mapping[str, Any]) -> dict[str, Any]:
    """A cause had its signature only as an entry, and the time of a hang only in its symptom."""
    cause = {"signature": signature_from_entry(stored.get("entry", "")), **stored}
    waited = re.fullmatch(r"no end within (\d+) s", stored["symptom"])
    if waited and not stored.get("message"):
        cause["hang_s"] = float(waited[1])
    return cause
