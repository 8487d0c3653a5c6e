"""What results store about the crash states of a cluster. Data only.

A search records the file operations of one run, the *recording*. A *crash state* is the disks that
a crash of all nodes at one moment of it could leave, and a further run tests the recovery from
them. In a *continued run*, more load and restarts follow that recovery. `ClusterCrash` describes
one such crash, and `StateCounts` how many a search has tried.
"""

from __future__ import annotations

from typing import Final, Literal

import msgspec

from reprise.harness.run_result import RunResult, Summary

Loss = Literal["kill", "power loss", "partial loss"]
"""What a crash takes of all that was not synced: nothing, everything, or a part at one node."""
CONTINUED_RUN: Final = "second life"
"""The stored name of a continued run."""
UPGRADE_AFTER_CRASH: Final = "start of the next version"
STAGES_PASSED: Final = "stages_whose_crash_states_passed"
"""The fact of a run that has tried each kind of moment in a stage which took effect."""


class AroundCrash(msgspec.Struct, frozen=True, kw_only=True):
    """The last file operations of one node, its next ones, and the first of those it has lost."""

    before: list[str]
    after: list[str]
    lost: list[str] = []
    lost_count: int = 0


class ClusterCrash(msgspec.Struct, frozen=True, kw_only=True):
    """A crash of all nodes, which was aimed between two file operations of `node`."""

    node: str
    at_ns: int
    stage: str
    kind: str
    loss: Loss
    operations: dict[str, AroundCrash]
    second_life: bool = False
    """Whether further work and restarts have followed the recovery."""
    upgrade: str = ""
    """The version that has started on it, if that is another than the one that crashed."""

    @property
    def place(self) -> str:
        """Where `node` stood."""
        own = self.operations[self.node]
        sides = [f"after {operation}" for operation in own.before[-1:]]
        return " and ".join([*sides, *(f"before {operation}" for operation in own.after[:1])])


class StateCounts(msgspec.Struct, kw_only=True):
    """How many recordings and crash states a search has tried, and how they ended."""

    recordings: int = 0
    recordings_missing: int = 0
    """So many more are needed for each value of the system's draws."""
    kinds: int = 0
    kinds_tried: int = 0
    """Those that have had a kill and a loss of all that is unsynced, if the system gets these."""
    kinds_tried_earlier: int = 0
    """Those among them that have had a loss only on an earlier night."""
    states: int = 0
    power_losses: int = 0
    losses: dict[str, int] = {}
    """How many of the states have had each kind of loss, or a continued run."""
    kinds_with_partial_loss: int | None = None
    kinds_with_second_life: int | None = None
    kinds_with_upgrade: int | None = None
    """None if the system gets none."""
    failed: int = 0
    accepted: int = 0
    inherited: int = 0
    """These have only causes that their recording had already."""
    unknown: int = 0
    cut_off: int = 0
    """These were under way at the end, and are not among the `states`."""
    seconds: float = 0.0
    """Their share of the search's time."""
    gaps: list[str] = []
    waited_out: dict[str, int] = {}
    """See `harness.checkers.run.expired_waits`."""


def crash_of(results: RunResult) -> ClusterCrash | None:
    """Return the crash from which a run has begun, if it is a crash state."""
    stored = results.crash_state
    return msgspec.convert(stored, ClusterCrash) if stored else None


def counts_of(search: Summary) -> StateCounts:
    """Return the counts of a search, which are zero if it has no crash states."""
    return msgspec.convert(search.crash_states, StateCounts)
