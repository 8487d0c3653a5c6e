"""How long the reader of a node waits for an answer."""

import asyncio

import pytest

from reprise.cluster.requests import ok, unknown
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.workloads.system_client import NodeCaller, RunClients, Unsuccessful, _Tried

TIMEOUT_NS = 1000


class Node:
    """A world with one connection, at which calls take the `durations_ns` in turn."""

    def __init__(self, durations_ns):
        self.durations_ns, self.time_ns = iter(durations_ns), 0

    def connect(self, _node):
        return self

    def now_ns(self):
        return self.time_ns

    def trace(self):
        return []

    async def invoke(self, _method, _arguments, timeout_ns):
        duration_ns = next(self.durations_ns)
        self.time_ns += min(duration_ns, timeout_ns)
        return ok(1) if duration_ns < timeout_ns else unknown("timeout", "no answer")


@pytest.mark.parametrize(
    ("nodes", "durations_ns", "answered"),
    [
        (3, [500, 500], [True, True]),
        (3, [500, 10, 500], [True, True, False]),
        (1, [10, 500], [True, True]),
    ],
    ids=["slow cluster", "quick cluster", "single node"],
)
def test_a_reader_hurries_only_a_node_of_a_cluster_that_can_be_quick(nodes, durations_ns, answered):
    """Or a correct system with slow reads would never give its first answer."""
    names = tuple(f"n{number + 1}" for number in range(nodes))
    clients = RunClients(nodes=names, threads=0, readers=1)
    timeouts = ClientTimeouts(TIMEOUT_NS)
    reader = NodeCaller(Node(durations_ns), "n1", timeouts, _Tried(), clients=clients)

    async def is_answered():
        try:
            return bool(await reader.ask("read", "k", reads=True))
        except Unsuccessful:
            return False

    assert [asyncio.run(is_answered()) for _ in durations_ns] == answered
