"""The definition of a *seeded bug*: a deliberate mistake that a run can switch on in the reference
cluster, to show that the checkers find it. Data only.

A `Bug` has the parts of a replica that it replaces, the system or paper from which the mistake is
known, and a scenario that finds it. `PendingBug` describes known bugs of other systems that cannot
be seeded here yet.
"""

from typing import Any

import msgspec

from reprise.cluster.reference.machine.components import Components


class BugScenario(msgspec.Struct, frozen=True, kw_only=True):
    """A scenario that shows a bug, as plain data; the fields are those of the harness's scenarios.

    `seeds` is the budget: at least one of the seeds from 0 to `seeds` - 1 must find the bug.
    """

    workload: str
    seeds: int = 20
    nemesis: tuple[str, ...] = ()
    faults: tuple[dict[str, Any], ...] = ()
    options: dict[str, Any] = {}
    nodes: int = 5
    groups: int = 1
    concurrency: int = 5
    rate: float = 40.0
    time_limit_s: float = 6.0


class Bug(msgspec.Struct, frozen=True, kw_only=True):
    """One seeded bug.

    `title` says in one sentence what is broken, `source` where that mistake was made or is
    described, `shows` what must happen in a run to show the bug. At least one of the checkers in
    `caught_by` must report it. `replay` and `guard` are the durability of the applied index and the
    guard of registry rows that it needs. `parts` maps fields of `Components` to the faulty factory.
    `scenario` is None if no scenario can show the bug; `shows` then names its own test.
    """

    id: str
    title: str
    source: str
    shows: str
    caught_by: tuple[str, ...]
    scenario: BugScenario | None = msgspec.field(name="way")
    parts: dict[str, Any]
    replay: str = "any"
    guard: str = "any"

    def planted_in(self, parts: Components) -> Components:
        """Return `parts` with this bug."""
        planted: Components = msgspec.structs.replace(parts, **self.parts)
        return planted


class PendingBug(msgspec.Struct, frozen=True, kw_only=True):
    """A bug that cannot be planted yet; `waits_for` says what is missing."""

    id: str
    title: str
    source: str
    waits_for: str


def bug_of(
    part: Any,
    *,
    shows: str,
    caught_by: tuple[str, ...],
    scenario: BugScenario | None,
    source: str = "",
    replay: str = "any",
    guard: str = "any",
    **parts: Any,
) -> Bug:
    """Return the bug that `part` implements.

    Its docstring has the form ``ID: what is broken (source).``; `source`, if given, replaces the
    one in brackets.
    """
    bug_id, _, sentence = " ".join((part.__doc__ or "").split()).partition(": ")
    title = sentence.rstrip(".")
    if not source:
        title, _, source = title.removesuffix(")").rpartition(" (")
    return Bug(
        id=bug_id,
        title=title,
        source=source,
        shows=shows,
        caught_by=caught_by,
        scenario=scenario,
        parts=parts,
        replay=replay,
        guard=guard,
    )
