"""Every workload and promise against a store that lies once, with a naive model as the judge.

``REPRISE_FIRST_LIE`` is the first seed; with ``-s`` the test prints its counts.
"""

import os
from collections import Counter
from math import inf
from random import Random

import pytest
from cheating_store import LAYOUTS, run_store
from lying_store import ABOUT_A_KIND, FOR_GOOD, LIES, KindLyingStore, LyingStore
from naive_stores import could_be_correct

from reprise.commands.campaign.project.extensions import register
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.checkers.run.answer_counts import unanswered_kinds
from reprise.harness.history.operation import WRITE_AGAIN
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.on_systems import ON_SYSTEMS
from reprise.workloads.system_promises import PROMISES

pytestmark = pytest.mark.slow

ISOLATION = ("strict-serializable", "serializable", "snapshot-isolation", "read-committed")
PROMISED = [(name, promise) for name in ON_SYSTEMS for promise in PROMISES.get(name, ISOLATION)]
OPTIONAL = {"register": "delete", "watch": "read"}
ONLY_UNKNOWN = ("may still be held", "never succeeded")
"""Reasons for which a lasting refusal need not be the fault of the store."""
RATE = 40.0
"""With more operations at once, trying all orders of a queue takes too long."""
SHOP = """
from reprise import *
class Shop(Promise):
    write = operation(unique(), range(1_000, 1_009), weight=2)
    increment = operation([1_000])
    add = operation(result_of(write), weight=0.1)
    read = read(argument_of(write), weight=2)
    @always(read)
    def is_found(self, found, key):
        assert found == dict(call.args for call in self.acknowledged(self.write))[key]
"""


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
    until_ns = next(
        (operation.time_ns for operation in run.history if operation.f == WRITE_AGAIN), inf
    )
    said = [finding["what"] for each in judgement.verdicts.values() for finding in each.evidence]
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
            is_excused = verdict == "unknown" and any(phrase in words for phrase in ONLY_UNKNOWN)
            if (verdict == "invalid") == is_possible and not (is_excused and lie in FOR_GOOD):
                wrong.append(f"{verdict}: {words}")
    print(workload, promise, dict(sorted(counts.items())))  # noqa: T201 - the proof's counts

    assert not wrong, "\n".join(wrong)
    assert counts["impossible invalid"]
    assert counts["honest valid"] + counts["possible valid"]


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "shop.py").write_text(SHOP)
    register(["./shop.py"], [], tmp_path)
    yield
    for table in (WORKLOADS, ON_SYSTEMS):
        table.pop("./shop.py", None)


@pytest.mark.usefixtures("shop")
@pytest.mark.parametrize("workload", [*ON_SYSTEMS, "./shop.py"])
def test_no_search_passes_a_lie_about_one_kind_of_operation(workload, thorough):
    """A store that only sheds load for a while is not blamed."""
    first = int(os.environ.get("REPRISE_FIRST_LIE", "0"))
    wrong, lies = [], 0
    for seed in range(first, first + (20 if thorough else 1)):
        for lie in ABOUT_A_KIND:
            random = Random(f"{workload} {lie} {seed}")
            methods = random.choice(ON_SYSTEMS[workload]).methods
            store = KindLyingStore(lie, random.choice([*LAYOUTS]), methods, random)
            judgement, _ = run_store(store, workload, methods, random.getrandbits(32))
            passes = judgement.valid is True and not unanswered_kinds([judgement.facts])
            said = [finding for each in judgement.verdicts.values() for finding in each.evidence]
            assert "the checker itself failed" not in str(said)
            is_blamed = judgement.valid is False or any(
                finding.get("blocks_pass") for finding in said
            )
            lies += store.has_lied
            if passes if store.has_lied else is_blamed:
                wrong.append(f"{lie} {store.method}, seed {seed}, {store.layout}: {said}")

    assert not wrong, "\n".join(wrong)
    assert lies
