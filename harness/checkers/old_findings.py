"""Upgrade the findings of earlier releases, in the way of `harness.old_results`. Pure."""

from collections.abc import Mapping
from functools import partial
from typing import Any, Final


def _text(field: str, finding: Mapping[str, Any]) -> str:
    """The findings of users were stored unchecked, so a field may be no text."""
    value = finding.get(field)
    return "" if value is None else str(value)


FINDING_UPGRADES: Final = {
    field: partial(_text, field)
    for field in ("checker", "what", "invariant", "signed_as", "message", "crash_point")
}
