"""How long the nemesis waits for a node that is not ready yet."""

import asyncio
import os
from pathlib import Path

import pytest

from reprise.cluster.systems.redis import Redis
from reprise.cluster.trace import Fault
from reprise.cluster.worlds.linux import machine_speed
from reprise.cluster.worlds.system.readiness import grace_ns
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.ready import until_ready


class LateNode(SystemWorld):
    """Its node is ready after a minute, which passes at once."""

    time_ns = 0

    def now_ns(self):
        return self.time_ns

    async def sleep(self, duration_ns):
        self.time_ns += duration_ns

    async def not_ready(self, _names=()):
        return {"n1": "it catches up"} if self.time_ns < 60 * SECOND_NS else {}

    def is_given_up(self, _node):
        return False

    def give_up(self, _nodes):
        pass


@pytest.mark.parametrize(
    ("load", "stated_s", "waited_s"), [(2, None, 30), (9, None, 45), (40, None, 60), (40, 5.0, 5)]
)
def test_a_node_gets_more_time_on_an_overloaded_machine(monkeypatch, load, stated_s, waited_s):
    """Unless the system states a time. With a load of 37 on two cores, etcd needed more than
    30 s.
    """
    monkeypatch.setattr(os, "getloadavg", lambda: (load, 0, 0))
    monkeypatch.setattr(os, "cpu_count", lambda: 2)
    monkeypatch.setattr(machine_speed, "_work_s", lambda: 0.002)
    system = Redis()
    system.recovery_timeout_s = stated_s
    world = LateNode(system, ["n1"], hosts=None, folder=Path())

    late = asyncio.run(until_ready(world))

    assert world.time_ns == waited_s * SECOND_NS
    assert bool(late) == (waited_s < 60)


def test_a_node_gets_more_time_on_a_slow_processor(monkeypatch):
    """Its first start had nothing to recover, and says little about a later one."""
    monkeypatch.setattr(os, "getloadavg", lambda: (0, 0, 0))
    monkeypatch.setattr(machine_speed, "_work_s", lambda: 0.012)

    assert not asyncio.run(until_ready(LateNode(Redis(), ["n1"], hosts=None, folder=Path())))


@pytest.mark.parametrize(("cut_s", "grace_s"), [(10, 0), (60, 45), (260, 105)])
def test_a_node_gets_more_time_after_a_long_partition(cut_s, grace_s):
    """TCP waits up to two minutes then. Changes of a partition do not end it."""
    changes = [(0, "cut"), (1, "heal"), (5, "cut"), (9, "cut"), (5 + cut_s, "heal"), (999, "heal")]
    trace = [
        Fault(at_ns=at_s * SECOND_NS, node="", incarnation=0, action=action, target="")
        for at_s, action in changes
    ]

    assert grace_ns(30 * SECOND_NS, 1.0, trace) == grace_s * SECOND_NS
