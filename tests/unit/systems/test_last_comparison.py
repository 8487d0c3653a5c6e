"""When the comparison of replicas after the load waits for them, and when it need not."""

import asyncio
from itertools import count

from reprise.cluster.requests import ok
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.harness.checkers.run.node_agreement import NEVER_AT_REST
from reprise.harness.generator import SECOND_NS
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.workloads.system_client import NodeCaller, RunClients, _Tried

AGREE_NS = 10 * SECOND_NS


class Store:
    """A world with two replicas, whose states are ``state_of(node, time_ns)``."""

    nodes = ("n1", "n2")

    def __init__(self, state_of, differing=()):
        self.state_of, self.time_ns = state_of, 0
        self.signals = RunSignals(differing_replicas={*differing})

    def connect(self, node):
        return Connection(self, node)

    def now_ns(self):
        return self.time_ns

    def trace(self):
        return []

    async def sleep(self, duration_ns):
        self.time_ns += duration_ns

    def compare(self):
        clients = RunClients(nodes=self.nodes, agree_ns=AGREE_NS)
        caller = NodeCaller(self, "n1", ClientTimeouts(SECOND_NS), _Tried(), clients=clients)
        return asyncio.run(caller.compare())


class Connection:
    """Answers every call with the state of its node."""

    def __init__(self, store, node):
        self.store, self.node = store, node

    async def invoke(self, _method, _arguments, _timeout_ns):
        return ok({"x": self.store.state_of(self.node, self.store.time_ns)})

    def close(self):
        pass


def test_a_late_replica_gets_its_wait_although_another_store_has_differed():
    """Otherwise one bug in a compose file would make its correct stores fail too."""
    store = Store(lambda node, time_ns: node == "n1" or time_ns > SECOND_NS, ["db-1", "db-2"])

    assert store.compare()["differing"] == 0


def test_replicas_that_have_differed_get_no_second_wait():
    """The first comparison is already the finding."""
    store = Store(lambda node, _time_ns: node)

    assert [store.compare()["differing"] for _ in range(2)] == [1, 1]
    assert store.time_ns == AGREE_NS


def test_replicas_that_keep_changing_are_no_finding_the_second_time_either():
    """A single look cannot tell them from replicas that differ for good."""
    ticks = count()
    store = Store(lambda _node, _time_ns: next(ticks))

    assert [store.compare().get(NEVER_AT_REST) for _ in range(2)] == [True, True]
