"""How much load there is while an episode waits for earlier work."""

import asyncio
from types import SimpleNamespace

import pytest

from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.work_steps import WorkSteps


class SlowWorker:
    """A world, and its backlog: so many `reads` see their work done after two seconds."""

    answers, changes, only_reads = 1, 0, False

    def __init__(self, reads):
        self.awaited = [None] * reads
        self.signals = RunSignals(backlogs=[self])
        self.settings = RunSettings(standstill_ns=5 * SECOND_NS)
        self.time_ns = self.thin_ns = 0

    def now_ns(self):
        return self.time_ns

    async def sleep(self, duration_ns):
        self.time_ns += duration_ns
        self.thin_ns += duration_ns * self.signals.is_waiting

    def is_done(self):
        return self.time_ns >= 2 * SECOND_NS

    def begin_wait(self, _now_ns):
        pass

    def end_wait(self):
        pass


@pytest.mark.parametrize(("reads", "thin_s"), [(1, 1), (5, 0)])
def test_one_read_that_shows_all_work_is_polled_thinly_after_a_second(reads, thin_s):
    """Several reads need the full rate, or their work would seem to stand still."""
    world = SlowWorker(reads)
    steps = WorkSteps(SimpleNamespace(world=world), None, None)

    assert asyncio.run(steps.earlier_work_is_done())
    assert world.thin_ns == thin_s * SECOND_NS
