"""A correct store may refuse a request at any time. No check needs many in a row to succeed."""

from random import Random

import pytest
from cheating_store import LAYOUTS, Data, Store, run_store

from reprise.cluster.systems.system import Fail
from reprise.workloads.on_systems import ON_SYSTEMS
from reprise.workloads.system_promises import PROMISES

pytestmark = pytest.mark.slow

CLIENTS = [
    pytest.param(workload, variant.methods, promise, id="-".join([promise, *variant.methods]))
    for workload, variants in ON_SYSTEMS.items()
    for variant in variants
    for promise in PROMISES.get(workload, [variant.promise])
]


class Busy(Store):
    """Refuses one request in ten, at random."""

    def __init__(self, seed, layout="single", data=Data):
        super().__init__("honest", data, layout)
        self.random = Random(seed)

    def answer(self, now_ns, method, arguments):
        if self.random.random() < 0.1:
            raise Fail("busy")
        return super().answer(now_ns, method, arguments)


def words(judgement):
    return [found["what"] for each in judgement.verdicts.values() for found in each.evidence]


@pytest.mark.parametrize(("workload", "methods", "promise"), CLIENTS)
def test_a_store_that_refuses_one_request_in_ten_passes(workload, methods, promise, thorough):
    """That holds for each workload, kind of client and promise."""
    for layout in LAYOUTS if thorough else ["single"]:
        for seed in range(10 if thorough else 1):
            judgement, _ = run_store(Busy(seed, layout), workload, methods, seed, promise=promise)

            assert judgement.valid is True, (layout, seed, words(judgement))


def test_it_passes_all_workloads_at_once():
    """Their final operations share the store."""
    judgement, _ = run_store(Busy(0), "+".join(sorted(ON_SYSTEMS)))

    assert judgement.valid is True, words(judgement)


class OneEventAtATime(Data):
    """A watch gets only the next event."""

    def watch(self, prefix, after):
        answer = super().watch(prefix, after)
        return answer[:1] if isinstance(answer, list) else answer


def test_the_last_watch_goes_on_after_a_refusal():
    """It needs a request for each event."""
    judgement, _ = run_store(Busy(0, data=OneEventAtATime), "watch", compact_percent=0)

    assert judgement.valid is True, words(judgement)


class Stalls(Store):
    """Refuses all reads for a moment, again and again, as after a late heartbeat."""

    def answer(self, now_ns, method, arguments):
        if method == "read" and now_ns % 200_000_000 > 120_000_000:
            raise Fail("no quorum")
        return super().answer(now_ns, method, arguments)


def test_the_last_read_of_many_keys_outlasts_a_row_of_refusals():
    """It pauses between its attempts."""
    judgement, _ = run_store(Stalls("honest"), "set", ("read", "write"), rate=200)

    assert judgement.valid is True, words(judgement)


class RefusesOneKey(Data):
    """One key of the set cannot be read."""

    def read(self, key):
        if key == "e200040":
            raise Fail("damaged")
        return super().read(key)


def test_a_key_that_is_always_refused_is_still_found():
    """The attempts end, and the finding quotes its error."""
    judgement, _ = run_store(Busy(0, data=RefusesOneKey), "set", ("read", "write"))

    assert judgement.valid is False
    assert "damaged" in " ".join(words(judgement))
