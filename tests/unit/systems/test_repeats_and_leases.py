"""Whole runs in virtual time of requests that are repeated, and of leases that run out."""

from math import inf

import pytest
from cheating_store import MS, Data, Store, run_store

from reprise.cluster.systems.system import Fail
from reprise.commands.campaign.systems.plan import all_methods
from reprise.harness.history.operation import RUNS_OUT
from reprise.harness.history.paired import paired

pytestmark = pytest.mark.slow

WITH_LEASES = all_methods("lock") | {"stop_renewing"}


class Expires(Data):
    """Refuses a session that is older than 200 ms, and a request that is not its newest."""

    def add_once(self, session, number, element):
        began_ns = self.values.setdefault(session, self.now_ns)
        newest, _ = self.sessions.get(session, (0, None))
        if self.now_ns - began_ns > 200 * MS or number < newest:
            raise Fail("expired")
        return super().add_once(session, number, element)


class ExpiresSilently(Data):
    """Takes a session that is older than 500 ms for a new one."""

    def add_once(self, session, number, element):
        if self.now_ns - self.values.setdefault(session, self.now_ns) > 500 * MS:
            self.sessions.pop(session, None)
        return super().add_once(session, number, element)


class OnlyEqualNumbers(Data):
    """Takes an older request of a session for a new one."""

    def add_once(self, session, number, element):
        if number < self.sessions.get(session, (0, None))[0]:
            self.lists["once"].append(element)
        return super().add_once(session, number, element)


class AnswersAnew(Data):
    """Keeps the ids, but not the answers."""

    def add_once(self, session, number, element):
        super().add_once(session, number, element)
        return len(self.lists["once"])


class RefusesRepeats(Data):
    """Reports a duplicate as a failure."""

    def add_once(self, session, number, element):
        if element in self.lists["once"]:
            raise Fail("duplicate key")
        return super().add_once(session, number, element)


class IdsInMemory(Store):
    """Keeps its data at a restart, but not its sessions."""

    def restart(self):
        self.data.sessions.clear()


def findings(judgement, checker="repeat"):
    return judgement.verdicts[checker].evidence


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("data", [Data, Expires])
def test_a_store_may_keep_only_the_newest_id_and_end_sessions(data, seed):
    """The first answers an old request with the newest answer, and the second refuses it."""
    judgement, _ = run_store(Store("honest", data, "peers"), "repeat", seed=seed)

    assert judgement.valid is True
    assert judgement.facts["repeats_tested"] > 0


@pytest.mark.parametrize(
    ("store", "data", "rule"),
    [
        (IdsInMemory, Data, "twice"),
        (Store, ExpiresSilently, "twice"),
        (Store, OnlyEqualNumbers, "twice"),
        (Store, AnswersAnew, "other-answer"),
    ],
)
def test_a_mistake_with_ids_is_found(store, data, rule):
    """The first finding names it."""
    judgement, _ = run_store(store("honest", data), "repeat")

    assert (judgement.valid, findings(judgement)[0]["invariant"]) == (False, rule)


def test_a_store_that_refuses_every_repeat_does_not_pass():
    """A refusal may as well be that of a node which is down."""
    judgement, _ = run_store(Store("honest", RefusesRepeats), "repeat")

    assert judgement.valid == "unknown"
    assert "must return its first answer again" in findings(judgement)[0]["what"]


def test_unknown_requests_are_repeated_at_once_later_and_at_other_nodes():
    """A session still sends its next request only after an answer."""
    _, run = run_store(Store("honest", layout="peers"), "repeat", rate=300)

    calls = paired(run.history)
    unknown = {call.argument: call for call in calls if (call.f, call.type) == ("add", "info")}
    repeats = [call for call in calls if call.f == "repeat" and call.argument in unknown]
    waits_ns = [call.called_ns - unknown[call.argument].returned_ns for call in repeats]
    nodes = {run.history[call.index].node for call in repeats if call.argument == min(unknown)}
    assert (min(waits_ns) < 20 * MS, max(waits_ns) > 500 * MS, len(nodes)) == (True, True, 3)
    for add in (call for call in calls if call.f == "add" and call.argument % 10 > 1):
        assert any(
            call.argument == add.argument - 1 and call.returned < add.called for call in calls
        )


def test_the_ending_repeats_the_requests_of_a_listed_load():
    """So shrinking needs to keep only the first copy."""
    listed = [{"f": "add", "value": 2_000_001, "at_s": 0.1}, {"f": "read", "at_s": 1.0}]

    judgement, _ = run_store(IdsInMemory("honest"), "repeat", exact_operations=listed)

    assert findings(judgement)[0]["invariant"] == "twice"


class EndlessLeases(Data):
    """Frees the lock by itself only if its holder has not stopped renewing it."""

    def stop_renewing(self, _token):
        self.held_until_ns = inf


class TokenOutlivesLease(Data):
    """Accepts the token of a lease that has run out."""

    def stop_renewing(self, token):
        self.values[token] = True

    def fenced_write(self, token, value):
        return super().fenced_write(token, value) or token in self.values


def test_only_a_client_that_can_stop_renewing_lets_leases_run_out():
    """Such a lock is never released, and the others still are."""
    judgement, run = run_store(Store("honest"), "lock", WITH_LEASES)

    calls = paired(run.history)
    left = {call.result for call in calls if call.ok and call.argument == RUNS_OUT}
    released = {call.argument for call in calls if call.f == "release"}
    assert judgement.valid is True
    assert 0 < judgement.facts["leases_run_out"] == len(left) < len(released)
    assert left.isdisjoint(released)
    assert "leases_run_out" not in run_store(Store("honest"), "lock")[0].facts


@pytest.mark.parametrize("data", [EndlessLeases, TokenOutlivesLease])
def test_a_mistake_at_the_end_of_a_lease_is_found(data):
    """Without leases that run out, the store passes."""
    assert run_store(Store("honest", data), "lock", WITH_LEASES)[0].valid is False
    assert run_store(Store("honest", data), "lock")[0].valid is True
