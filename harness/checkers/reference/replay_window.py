"""Counts the kills between apply and snapshot. Always valid.

A node applies an entry at once, but only a later snapshot, or a later durable applied index, spares
it from applying the entry again after a crash. A kill has hit that window if the node's next start
applies an entry that the node had applied before the kill. Nothing else defines it: neither the
crash point, nor what the nemesis has aimed at.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from reprise.cluster.trace import Applied, Event, Fault, HitPoint, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.run.fired_faults import CRASHES
from reprise.harness.checkers.traits import Tick, Traits

KILLS_IN_WINDOW: Final = "kills_before_snapshot"
REPLAYED_AFTER_KILLS: Final = "entries_replayed_after_kills"
REPLAYED_AFTER_POWER_LOSSES: Final = "entries_replayed_after_power_losses"
BY_POINT: Final = "crashes_by_point"
"""The fact with a row for each crash point, and the columns of `_row`."""
NO_POINT: Final = "none"
"""The row of the crashes that came from outside, at some moment."""

_OTHER_DISK: Final = ("disk-wipe", "disk-swap")
"""After these faults a node applies entries that its disk has never seen, which is no replay."""


@dataclass(slots=True)
class _Crash:
    cause: str
    point: str
    replayed_entries: int = 0


class ReplayWindow:
    """Counts the crashes at each crash point, and the entries that were replayed after them."""

    name = "replay-window"
    traits = Traits(
        promise="none",
        judges_part=True,
        ticks=(
            Tick(
                "nodes were killed between apply and snapshot",
                f"{{{KILLS_IN_WINDOW}:kill}}, and {{{REPLAYED_AFTER_KILLS}:entry/entries}} "
                "replayed after that",
                counter=KILLS_IN_WINDOW,
            ),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`. The facts are named above."""
        rows: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for crash in _crashes(run.trace):
            rows[crash.point].update(_row(crash))
        facts: dict[str, Any] = {
            fact: sum(row[fact] for row in rows.values())
            for fact in (KILLS_IN_WINDOW, REPLAYED_AFTER_KILLS)
        }
        facts[BY_POINT] = {point: dict(row) for point, row in sorted(rows.items())}
        return Verdict(valid=True, facts=facts)


def _row(crash: _Crash) -> dict[str, int]:
    is_kill = crash.cause == "kill"
    return {
        "kills": int(is_kill),
        KILLS_IN_WINDOW: int(is_kill and crash.replayed_entries > 0),
        REPLAYED_AFTER_KILLS: crash.replayed_entries if is_kill else 0,
        "power_losses": int(not is_kill),
        REPLAYED_AFTER_POWER_LOSSES: 0 if is_kill else crash.replayed_entries,
    }


def _crashes(trace: Sequence[Event]) -> list[_Crash]:
    """Return each kill and power loss, with what the next incarnation of its node has replayed."""
    crashes: dict[tuple[str, int], _Crash] = {}
    points: dict[tuple[str, int], str] = {}
    first_applied_in: defaultdict[str, dict[tuple[int, int], int]] = defaultdict(dict)
    """Node -> (group, index) -> the incarnation that has applied the entry first."""
    for event in trace:
        node, incarnation = event.node, event.incarnation
        if type(event) is Applied:
            first = first_applied_in[node].get((event.group, event.index), incarnation)
            if event.decision != "halt":  # but a halt at an entry that it once took is a replay
                first_applied_in[node][event.group, event.index] = first
            if first < incarnation and (crash := crashes.get((node, incarnation - 1))):
                crash.replayed_entries += 1
        elif type(event) is HitPoint and event.action in CRASHES:
            points[node, incarnation] = event.point
        elif type(event) is Stopped and event.cause in CRASHES:
            point = points.get((node, incarnation), NO_POINT)
            crashes[node, incarnation] = _Crash(event.cause, point)
        elif type(event) is Fault and event.action in _OTHER_DISK:
            first_applied_in[node].clear()
    return [*crashes.values()]
