"""A replica with wrong data is a finding at once; one that is behind gets its whole timeout."""

import asyncio

import pytest

from reprise.cluster.requests import ok
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.harness.checkers.run.replica_outlook import AFTERWARDS
from reprise.harness.generator import SECOND_NS
from reprise.harness.runner.node_states import compare_nodes

LIMIT_S, ENTRIES, MS = 300, 100, 1_000_000


class Store:
    """Two replicas, which tell only a checksum. `applied` returns how many entries n2 has."""

    nodes = ("n1", "n2")

    def __init__(self, applied, *, is_wrong=False, one_log=True):
        self._applied, self._is_wrong = applied, is_wrong
        self.time_ns, self.writes_ns = 0, []
        self.settings = RunSettings(with_one_log=frozenset(self.nodes if one_log else ()))

    def connect(self, node):
        return Connection(self, node)

    def now_ns(self):
        return self.time_ns

    def trace(self):
        return []

    async def sleep(self, duration_ns):
        self.time_ns += duration_ns

    def state_of(self, node):
        last = ENTRIES + len(self.writes_ns)
        if node == "n1":
            return hash((last, False))
        return hash((min(last, self._applied(self)), self._is_wrong))

    def compare(self, methods=("write",)):
        return asyncio.run(compare_nodes(self, LIMIT_S * SECOND_NS, methods))


class Connection:
    """Each call takes a millisecond."""

    def __init__(self, store, node):
        self.store, self.node = store, node

    async def invoke(self, method, _arguments, _timeout_ns):
        self.store.time_ns += MS
        if method != "local_state":
            self.store.writes_ns.append(self.store.time_ns)
        return ok(self.store.state_of(self.node))

    def close(self):
        pass


def after(delay_ms):
    return lambda store: (
        ENTRIES + sum(write_ns + delay_ms * MS <= store.time_ns for write_ns in store.writes_ns)
    )


@pytest.mark.parametrize("methods", [["write"], ["txn"]])
@pytest.mark.parametrize("delay_ms", [0, 100, 500])
def test_a_replica_that_applies_new_writes_on_other_data_is_wrong_at_once(methods, delay_ms):
    """The timeout is five minutes."""
    store = Store(after(delay_ms), is_wrong=True)

    found = store.compare(methods)

    assert (found["differing"], found[AFTERWARDS]["following"]) == (1, ["n1", "n2"])
    assert store.time_ns < 15 * SECOND_NS


def test_without_the_promise_of_one_log_it_gets_the_whole_timeout():
    """It may take new writes first, and repair old data later."""
    store = Store(after(0), is_wrong=True, one_log=False)

    assert store.compare()["differing"]
    assert store.time_ns >= LIMIT_S * SECOND_NS


@pytest.mark.parametrize("with_writes", [False, True])
@pytest.mark.parametrize("every_ms", [*range(20, 600, 35), 1000, 1500, 2500])
def test_a_replica_that_catches_up_at_any_pace_is_not_taken_for_wrong(every_ms, with_writes):
    """It gets one entry with each heartbeat, and perhaps two more with each write."""

    def applied(store):
        return store.time_ns // (every_ms * MS) + 2 * with_writes * len(store.writes_ns)

    assert not Store(applied).compare()["differing"]


def test_a_replica_that_is_one_write_behind_is_not_taken_for_wrong():
    """After a minute it learns by itself what is committed."""

    def applied(store):
        return ENTRIES + len(store.writes_ns) - (store.time_ns < 60 * SECOND_NS)

    assert not Store(applied).compare()["differing"]


def test_a_stuck_replica_gets_its_timeout_and_few_writes():
    """Many might bring a snapshot, which would cure it."""
    store = Store(lambda _: 5)

    assert store.compare()["differing"]
    assert store.time_ns >= LIMIT_S * SECOND_NS
    assert len(store.writes_ns) < 10
