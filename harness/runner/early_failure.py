"""Check the history of a run while it grows, to end a failing run early.

These checks give no verdict. The run heals its faults and makes its last reads as any other, and is
then judged by all checkers.
"""

from collections.abc import Callable, Sequence
from typing import Final

from reprise.cluster.trace import Reported
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.acceptance import NOTHING_ACCEPTED, Acceptance
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.linearizable.compiled import only_if_quick
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.runner.test import AFTER_FAULTS_NS, Test
from reprise.harness.verdict import fails_so_far, safety_checkers

INTERVAL_NS: Final = SECOND_NS // 2
PAUSE_IN_CHECKS: Final = 40
"""Clients stand still during a check, so the next one waits for so many times its duration. A run
needs about a fifth of a core, so the checks then add about a tenth.
"""
GROWTH: Final = 0.25
"""Each check reads the whole history, so it also waits until the run is so much older."""
GROWN_MAX_NS: Final = 2 * SECOND_NS
"""But no longer than this where the processor time of a check is known."""
EVENTS_MAX: Final = 20_000
"""A longer history is only checked at its end."""


async def watch_for_failure(
    test: Test,
    world: World,
    journal: HistoryJournal,
    signals: RunSignals,
    cpu_ns: Callable[[], int],
    *,
    acceptance: Acceptance = NOTHING_ACCEPTED,
    raft_events: Callable[[], Sequence[Reported]] = tuple,
) -> None:
    """Set `RunSignals.has_failed` once the history in `journal` violates safety for a cause that is
    not accepted. `cpu_ns` tells the processor time that was used so far, and `raft_events` what the
    nodes have printed.
    """
    checkers = safety_checkers(test.checkers)
    await world.sleep(INTERVAL_NS)
    while len(journal.operations) <= EVENTS_MAX:
        began_ns = cpu_ns()
        run = Run(
            nodes=test.nodes,
            history=[*journal.operations],
            trace=[*world.trace()],
            raft_events=raft_events(),
            options=test.options,
            final_state={},
            is_cut_off=True,
        )
        with only_if_quick():
            signals.has_failed = fails_so_far(checkers, run, acceptance)
        if signals.has_failed:
            journal.note(world.now_ns(), "the history is invalid, so no further fault begins")
            return
        took_ns, grown_ns = cpu_ns() - began_ns, round(GROWTH * world.now_ns())
        if took_ns:
            grown_ns = min(grown_ns, GROWN_MAX_NS)
        await _pause(world, signals, max(INTERVAL_NS, PAUSE_IN_CHECKS * took_ns, grown_ns))


async def _pause(world: World, signals: RunSignals, pause_ns: int) -> None:
    """Sleep, but wake up when the run gets stuck: its ending need not wait for the same again."""
    if signals.is_stuck:
        await world.sleep(pause_ns)
        return
    end_ns = world.now_ns() + pause_ns
    while world.now_ns() < end_ns and not signals.is_stuck:
        await world.sleep(AFTER_FAULTS_NS // 2)
