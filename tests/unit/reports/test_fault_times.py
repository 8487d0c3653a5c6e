"""A fault that takes time has a wide span for checkers, and a narrow one on pages."""

import asyncio
from types import SimpleNamespace

import pytest
from cheating_store import Described

from reprise.cluster.trace import effective_ns
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.cluster.worlds.world import DiskFault, LinkFault
from reprise.reports.fault_spans import collect_fault_spans

MS = 1_000_000


class SlowWorld(SystemWorld):
    """Each change of its network or of its node takes 100 ms."""

    time_ns = 0

    def __init__(self, name, folder):
        of_network = dict.fromkeys(("cut", "cut_clients", "degrade", "heal"), self._change)
        hosts = SimpleNamespace(network=SimpleNamespace(**of_network))
        super().__init__(Described(), ["n1", "n2"], hosts=hosts, folder=folder, name=name)
        self._timeline.now_ns = lambda: self.time_ns
        of_node = dict.fromkeys(("disk_fault", "disk_heal", "pause", "resume"), self._change_node)
        self.slots["n1"] = SimpleNamespace(
            host=SimpleNamespace(**of_node), turn=asyncio.Lock(), running=True, paused=False
        )

    def _change(self, *_):
        self.time_ns += 100 * MS

    async def _change_node(self, *_):
        self._change()

    def trace_of(self, *changes):
        for method, *arguments in changes:
            asyncio.run(getattr(self, method)(*arguments))
            self.time_ns += 400 * MS
        return self.trace()


@pytest.mark.parametrize(
    ("begin", "end", "recorded_ms"),
    [
        (("cut", [("n1", "n2")]), ("heal",), [0, 600]),
        (("cut", [("n1", "n2")]), ("cut", []), [0, 500]),
        (("cut_clients", ["n1"]), ("heal",), [0, 600]),
        (("degrade", [("n1", "n2")], LinkFault()), ("heal",), [0, 600]),
        (("disk_fault", "n1", DiskFault(kind="slow")), ("disk_heal", "n1"), [0, 600]),
        (("pause", "n1"), ("resume", "n1"), [100, 600]),
    ],
)
def test_a_fault_is_drawn_while_all_of_it_is_in_force(tmp_path, begin, end, recorded_ms):
    """The times from which checkers excuse failures do not move."""
    trace = SlowWorld("local", tmp_path).trace_of(begin, end)
    [span] = collect_fault_spans(trace, [], 900 * MS)

    assert span.start_us == 100_000
    assert [effective_ns(event) // MS for event in trace] == [100, 500]
    assert [event.at_ns // MS for event in trace] == recorded_ms


def test_a_simulated_fault_has_one_time(tmp_path):
    """So the fingerprints of stored runs stay true."""
    trace = SlowWorld("sim", tmp_path).trace_of(("cut", [("n1", "n2")]), ("heal",))

    assert [event.amount for event in trace] == [0, 0]
