"""Collect the names that a scenario may contain: workloads, worlds, nemeses, faults and seeded
bugs. The reader of scenario files checks names against them.
"""

# ruff: noqa: PLC0415 - `--help` needs the constants, and must not load the catalogues
from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from reprise.commands.campaign.project.copies import ProgramCopy
    from reprise.harness.scenario import Known
    from reprise.harness.store import RunFolder


WORLDS: Final = ("sim", "local", "docker", "ssh")
"""The worlds that a scenario can run in."""
COMPATS: Final = ("original",)


def known() -> Known:
    """Return every name that a scenario may contain."""
    from reprise.commands.campaign.subjects.catalogue import SeededBugs
    from reprise.harness.scenario import ALL_NEMESES, NO_NEMESIS, SURVIVABLE, Known
    from reprise.nemesis.catalogue import NEMESES, OPERATIONS
    from reprise.workloads.catalogue import WORKLOADS

    return Known(
        workloads=frozenset(WORKLOADS),
        worlds=frozenset(WORLDS),
        nemeses=frozenset(NEMESES) | {NO_NEMESIS, ALL_NEMESES, SURVIVABLE},
        bugs=SeededBugs(),
        compats=frozenset(COMPATS),
        faults=OPERATIONS.keys(),
        variables=dict(os.environ),
    )


def known_in(run: RunFolder, copy: ProgramCopy | None = None) -> Known:
    """Return every name that the scenario of a stored run may contain, those of its files included.

    These are loaded from `copy`, by default the one that `choose_copy` returns.
    """
    from reprise.commands.campaign.project.copies import choose_copy

    (copy or choose_copy(run)).register(run)
    return known()
