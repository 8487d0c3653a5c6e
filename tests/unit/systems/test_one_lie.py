"""Every workload and promise against a store that lies once, with a naive model as the judge.

``REPRISE_FIRST_LIE`` is the first seed; with ``-s`` the test prints its counts.
"""

import os
from collections import Counter
from math import inf
from random import Random

import pytest
from cheating_store import LAYOUTS, run_store
from lying_store import FOR_GOOD, LIES, LyingStore
from naive_stores import could_be_correct

from harness.checkers.checker import verdict_word
from harness.history.operation import WRITE_AGAIN
from workloads.on_systems import ON_SYSTEMS
from workloads.system_promises import PROMISES

pytestmark = pytest.mark.slow

ISOLATION = ("strict-serializable", "serializable", "snapshot-isolation", "read-committed")
PROMISED = [(name, one) for name in ON_SYSTEMS for one in PROMISES.get(name, ISOLATION)]
OPTIONAL = {"register": "delete", "watch": "read"}
ONLY_UNKNOWN = ("may still be held", "never succeeded")
"""Reasons for which a lasting refusal need not be the fault of the store."""
RATE = 40.0
"""With more operations at once, trying all orders of a queue takes too long."""


def judged(workload: str, promise: str, lie: str, seed: int) -> tuple[bool, str, str]:
    """Whether a correct store could have done the same, the verdict, and words about the case."""
    random = Random(f"{workload} {promise} {lie} {seed}")
    methods = random.choice(ON_SYSTEMS[workload]).methods
    if workload in OPTIONAL and random.random() < 0.5:
        methods += (OPTIONAL[workload],)
    store = LyingStore(lie, random.choice([*LAYOUTS]), methods, random)
    judgement, run = run_store(
        store, workload, methods, random.getrandbits(32), rate=RATE, promise=promise
    )
    until_ns = next((one.time_ns for one in run.history if one.f == WRITE_AGAIN), inf)
    said = [one["what"] for each in judgement.verdicts.values() for one in each.evidence]
    assert "the checker itself failed" not in str(said)
    words = f"{lie}, seed {seed}, {store.layout}, {methods}, at {store.subject}: {said}"
    is_possible = could_be_correct(store, workload, promise, until_ns)
    assert is_possible or store.subject, f"the model rejects an honest store: {words}"
    return is_possible, verdict_word(judgement.valid), words


@pytest.mark.parametrize(("workload", "promise"), PROMISED)
def test_a_lie_is_caught_unless_a_correct_store_could_have_told_it(workload, promise, thorough):
    """And what a correct store could have done is never invalid."""
    first = int(os.environ.get("REPRISE_FIRST_LIE", "0"))
    counts, wrong = Counter(), []
    for seed in range(first, first + (20 if thorough else 1)):
        for lie in LIES:
            is_possible, verdict, words = judged(workload, promise, lie, seed)
            kind = "honest" if lie == "none" else "possible" if is_possible else "impossible"
            counts[f"{kind} {verdict}"] += 1
            is_excused = verdict == "unknown" and any(one in words for one in ONLY_UNKNOWN)
            if (verdict == "invalid") == is_possible and not (is_excused and lie in FOR_GOOD):
                wrong.append(f"{verdict}: {words}")
    print(workload, promise, dict(sorted(counts.items())))  # noqa: T201 - the proof's counts

    assert not wrong, "\n".join(wrong)
    assert counts["impossible invalid"]
    assert counts["honest valid"] + counts["possible valid"]
