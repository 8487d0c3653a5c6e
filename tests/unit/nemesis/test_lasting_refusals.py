"""After an episode, only what clients are still refused is a finding."""

import asyncio
from types import SimpleNamespace

import pytest
from tiny_world import TinyWorld

from reprise.cluster.requests import LOCK_IS_HELD, MISMATCH, TOKEN_REFUSED
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import Operation
from reprise.nemesis.episodes.calm_waits import CalmWaits
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.refusals import RefusalWatch


class World:
    """Its client writes every three seconds, and the recovery timeout is two seconds."""

    capabilities = frozenset()
    system = SimpleNamespace(timeout_s=2.0)

    def __init__(self, later_outcomes):
        self.signals = RunSignals()
        self.settings = RunSettings(recovery_ns=2 * SECOND_NS)
        self.refusals = RefusalWatch()
        self._now_ns = 0
        self._outcomes = [*later_outcomes]
        self._write("ok")
        self.refusals.count_from(0)
        self._write("fail")

    def _write(self, outcome):
        for kind in ("invoke", outcome):
            self.refusals.see(Operation(process=0, type=kind, f="add", time_ns=self._now_ns))

    async def sleep(self, time_ns):
        self._now_ns += time_ns
        if self._outcomes and self._now_ns % (3 * SECOND_NS) == 0:
            self._write(self._outcomes.pop(0))

    def now_ns(self):
        return self._now_ns

    def grace_ns(self, _limit_ns):
        return 0

    def trace(self):
        return []


@pytest.mark.parametrize(("later", "is_finding"), [([], False), (["ok"], False), (["fail"], True)])
def test_one_old_failure_is_no_lasting_refusal(later, is_finding):
    """If the recovery timeout ends between two attempts, the next attempt decides."""
    world = World(later)
    course, clients = EpisodeState(world), SimpleNamespace(writes=1, served_at={})
    waits = CalmWaits(Faults(world), clients, course, work_ns=SECOND_NS)

    asyncio.run(waits.outlast(world.refusals, [], calm_ns=0))

    assert course.is_stuck() is is_finding


@pytest.mark.parametrize("stuck", ["counter/add", "queue/enqueue", "queue/dequeue", "append/txn"])
def test_one_stuck_workload_among_working_ones_is_no_calm(stuck):
    """The closing crash would cure it."""
    refusals = RefusalWatch()

    def ends(f, outcome):
        for kind in ("invoke", outcome):
            refusals.see(
                Operation(
                    process=0, type=kind, f=f, value=[["append", 1, 1]], error="no", time_ns=0
                )
            )

    ends(stuck, "ok")
    refusals.count_from(0)
    ends("set/add", "ok")
    assert not refusals.all_operations_work()  # its calls may hang

    ends(stuck, "info")
    assert refusals.lasting([], 0) == {("operation", stuck): "no"}

    ends(stuck, "ok")
    assert refusals.all_operations_work()
    assert not refusals.lasting([], 0)


@pytest.mark.parametrize(("outcome", "stopped"), [("ok", []), ("fail", ["pay"]), ("info", ["pay"])])
def test_a_kind_of_a_promise_that_only_fails_stops_the_faults(outcome, stopped):
    """Another kind works, and a third never has. The ending gives the verdict."""
    refusals, world = RefusalWatch(), TinyWorld()
    world.trace = list
    for outcomes in ({"pay": "ok", "visit": "ok"}, {"pay": outcome, "visit": "ok", "new": "fail"}):
        refusals.count_from(0)
        for f, kind in outcomes.items():
            for event_type in ("invoke", kind):
                refusals.see(Operation(time_ns=1, type=event_type, f=f, value={"args": []}))

    assert asyncio.run(refusals.stopped_calls(world, 0)) == stopped
    assert not refusals.lasting([], 0)


@pytest.mark.parametrize(
    ("f", "error", "waited_s"),
    [
        *((f, "broken", 1) for f in ("cas", "watch/delete", "compact", "release", "lock/write")),
        ("cas", MISMATCH, 0),
        ("lock/acquire", LOCK_IS_HELD, 0),
        ("lock/release", TOKEN_REFUSED, 0),
        ("compact", "", 0.5),
    ],
)
def test_a_stuck_kind_of_a_shipped_workload_stops_the_faults(f, error, waited_s):
    """An answer costs no wait, and a kind that nobody tries only a short one."""
    refusals, world = RefusalWatch(), World([])
    world.settings = RunSettings(recovery_ns=2 * SECOND_NS, standstill_ns=SECOND_NS)
    for kind in ("invoke", "ok"):
        refusals.see(Operation(time_ns=0, type=kind, f=f))
    refusals.count_from(0)
    for kind in ("invoke", "fail") if error else ():
        refusals.see(Operation(time_ns=0, type=kind, f=f, error=error))

    stopped = asyncio.run(refusals.stopped_calls(world, 9 * SECOND_NS))

    assert stopped == ([f] if error == "broken" else [])
    assert world.now_ns() == waited_s * SECOND_NS
    assert not refusals.lasting([], 0)


@pytest.mark.parametrize(("writes", "served_at"), [(0, {}), (1, {"n1": 0})])
def test_a_failed_run_waits_for_no_calm_but_keeps_its_last_reads(writes, served_at):
    """They may show what was lost, also if some or all nodes serve only later."""
    world = World([])
    world.signals.has_failed = True
    clients = SimpleNamespace(writes=writes, served_at=served_at)
    waits = CalmWaits(Faults(world), clients, EpisodeState(world), work_ns=SECOND_NS)

    asyncio.run(waits.outlast(world.refusals, ["n1", "n2"], calm_ns=0))

    assert (world.signals.is_stuck, world.now_ns()) == (False, 0)
