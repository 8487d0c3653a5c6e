"""After the faults, a repeated request must get an answer, if only a refusal."""

from random import Random

import pytest
from cheating_store import DOWN_NS, LAYOUTS, LEADER, Store, run_store

from reprise.cluster.systems.system import Fail
from reprise.harness.records.failure_cause import cause_in

pytestmark = pytest.mark.slow


class AfterRestart(Store):
    """Raises `error` at each request that it has carried out before its restart."""

    def __init__(self, error, layout="single"):
        super().__init__("honest", layout=layout)
        self.error, self.old = error, set()

    def answer(self, now_ns, method, arguments):
        if method == "add_once" and now_ns < DOWN_NS:
            self.old.add(arguments)
        elif method == "add_once" and arguments in self.old:
            raise self.error
        return super().answer(now_ns, method, arguments)


class FollowersHangUp(AfterRestart):
    """They serve reads, and drop every write without a word."""

    def answer_at(self, node, now_ns, method, arguments):
        if node != LEADER and method == "add_once":
            raise ConnectionError
        return self.answer(now_ns, method, arguments)


class HangsUpByChance(Store):
    """Drops three requests in ten."""

    def __init__(self):
        super().__init__("honest")
        self.random = Random(0)

    def answer(self, now_ns, method, arguments):
        if self.random.random() < 0.3:
            raise ConnectionError
        return super().answer(now_ns, method, arguments)


def causes(judgement):
    return {
        cause_in(found).words
        for verdict in judgement.verdicts.values()
        if verdict.valid is False
        for found in verdict.evidence
    }


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("workload", ["repeat", "register+repeat"])
def test_a_store_that_hangs_up_on_old_requests_fails(layout, workload):
    """The refusals of its followers are no answer to them."""
    judgement, _ = run_store(AfterRestart(ConnectionError(), layout), workload)

    assert causes(judgement) == {"final-repeats: repeats-are-answered"}


@pytest.mark.parametrize(
    "store",
    [
        AfterRestart(Fail("the session has expired")),
        FollowersHangUp(Fail("the session has expired"), "peers"),
        HangsUpByChance(),
    ],
    ids=lambda store: type(store).__name__,
)
def test_a_store_that_answers_in_the_end_passes(store):
    """A refusal is an answer, and only a node that takes writes owes one."""
    judgement, _ = run_store(store, "repeat")

    assert judgement.valid is True, causes(judgement)
