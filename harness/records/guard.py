"""The result of ``reprise guard``, which tests a change before it is merged. Data only."""

from __future__ import annotations

from typing import Final, Literal

import msgspec

from reprise.harness.records.bisection import Cure
from reprise.harness.records.night_evidence import Commit
from reprise.harness.records.night_progress import Grade, worst

CheckState = Literal[
    "error", "back", "new", "unknown", "on the base", "not tested", "still fixed", "passed"
]
GRADE_OF: Final[dict[CheckState, Grade]] = {
    "error": "error",
    "back": "failed",
    "new": "failed",
    "unknown": "unknown",
    "on the base": "skipped",
    "not tested": "skipped",
    "still fixed": "passed",
    "passed": "passed",
}
"""In the order in which the states need attention."""


class Check(msgspec.Struct, frozen=True, kw_only=True):
    """What the guard has found out about one bug or one entry of the plan, or about its `setup`."""

    kind: Literal["bug", "entry", "setup"]
    name: str
    state: CheckState
    title: str = ""
    words: str = ""
    """The finding, or the reason for the state."""
    cure: Cure | None = None
    """The guilty hunks, with the lines of the changed files."""
    command: str = ""


INTERRUPTION: Final = Check(
    kind="setup", name="interrupted", state="unknown", words="not all was tested; run it again"
)
"""Keeps a guard from passing after Ctrl-C."""


class GuardResult(msgspec.Struct, frozen=True, kw_only=True):
    """The `checks` of the change from `base` to `head`, those first that need attention."""

    plan: str
    base: Commit
    head: Commit
    grade: Grade
    checks: tuple[Check, ...]
    wall_s: float


def result_of(
    plan: str, base: Commit, head: Commit, checks: list[Check], wall_s: float
) -> GuardResult:
    """Return the result. A bug that the base has too keeps no change from passing."""
    ordered = sorted(checks, key=lambda check: [*GRADE_OF].index(check.state))
    grade = worst([GRADE_OF[check.state] for check in checks])
    return GuardResult(
        plan=plan,
        base=base,
        head=head,
        grade="unknown" if grade == "skipped" else grade,  # nothing was tested
        checks=tuple(ordered),
        wall_s=round(wall_s, 1),
    )
