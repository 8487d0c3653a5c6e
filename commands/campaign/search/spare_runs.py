"""Decide which failing crash states a search holds on to, beside the first run of each cause, so
that each window of a cause has a run in the end. Pure.

The windows are known only then: a state that passes later may split one. So a search holds *spare
runs* for all places at which a cause has failed, and removes those that no window needs when it
ends. See `harness.records.crash_windows`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import CRASH_STATE, CauseAndAcceptance, RunRecord
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_groups import CauseGroup
from reprise.harness.records.crash_windows import FailedState, Place, windows_of

RUNS_AT_A_PLACE: Final = 2
"""The first may have failed because of another node, at another place."""
SPARE_RUNS_MAX: Final = 60
"""So many are held at once, for all causes. Each has the disks of all nodes."""


class KnownCauses(msgspec.Struct, frozen=True):
    """The `causes` that have a stored run, and the `places` at which a cause has enough of them."""

    causes: frozenset[CauseAndAcceptance] = frozenset()
    places: frozenset[tuple[Cause, Place]] = frozenset()
    can_hold_more: bool = True

    def needs_spare(self, record: RunRecord) -> bool:
        """Return whether `record` is a crash state that may be the only run of a window."""
        return self.can_hold_more and not self.places.issuperset(_failed_places(record))


class SpareRuns:
    """Counts the stored runs of each cause at each place."""

    def __init__(self) -> None:
        self._runs: Counter[tuple[Cause, Place]] = Counter()
        self._held = 0

    def add(self, record: RunRecord) -> None:
        """Count the run of `record`, if it is stored."""
        if record.run or record.spare_run:
            self._runs.update(_failed_places(record))
        self._held += bool(record.spare_run)

    def known(self, causes: Iterable[CauseAndAcceptance] = ()) -> KnownCauses:
        """Return what a worker must know, in a search that has stored these `causes`."""
        full = frozenset(place for place, runs in self._runs.items() if runs >= RUNS_AT_A_PLACE)
        return KnownCauses(frozenset(causes), full, can_hold_more=self._held < SPARE_RUNS_MAX)


def with_windows(groups: Iterable[CauseGroup], records: Sequence[RunRecord]) -> list[CauseGroup]:
    """Return `groups`, each with the windows of the crash states among `records`."""
    states = [(record, record.crash) for record in records if record.crash and _is_state(record)]
    passed = [crash for record, crash in states if record.outcome == "passed"]
    # A run that stays anyway is preferred to a spare one.
    states.sort(key=lambda state: not state[0].run)
    completed = []
    for group in groups:
        failed = [
            FailedState(crash, record.seed, record.run or record.spare_run)
            for record, crash in states
            if record.is_failure and group.signature in record.causes
        ]
        completed.append(replace(group, windows=windows_of(failed, passed)))
    return completed


def _is_state(record: RunRecord) -> bool:
    return record.kind == record.state == CRASH_STATE


def _failed_places(record: RunRecord) -> list[tuple[Cause, Place]]:
    if not (record.crash and record.is_failure and _is_state(record)):
        return []
    return [(cause, place) for cause in record.causes for place in record.crash.places]
