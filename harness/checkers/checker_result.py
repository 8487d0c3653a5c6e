"""`CheckerResult`: the verdict of one checker, as the results of a run hold it."""

from __future__ import annotations

from typing import Any

import msgspec

from reprise.harness.checkers.checker import Valid


class CheckerResult(msgspec.Struct, frozen=True, kw_only=True):
    """True, False or ``"unknown"``, with the checker's counts (`facts`) and its findings
    (`evidence`), as in `harness.checkers.checker.Verdict`.
    """

    valid: Valid = "unknown"
    facts: dict[str, Any] = {}
    evidence: list[dict[str, Any]] = []
    user_defined: bool = False
    traits: dict[str, Any] = {}
    """Read them with `harness.checkers.stored_traits.stored_traits`."""

    def as_json(self) -> dict[str, Any]:
        """Return its entry in ``results.json``."""
        entry = {"valid": self.valid, "facts": self.facts, "evidence": self.evidence}
        optional = {"user_defined": self.user_defined, "traits": self.traits}
        return entry | {name: value for name, value in optional.items() if value}
