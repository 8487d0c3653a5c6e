"""Every workload of systems against every habit of a store that cheats."""

from __future__ import annotations

from typing import NamedTuple

import pytest
from cheating_store import HABITS, Data, Store, run_store
from msgspec.structs import replace

from reprise.commands.campaign.systems.plan import all_methods
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.checkers.objects.seen_appends import SeenAppends
from reprise.harness.verdict import RunJudgement
from reprise.workloads.on_systems import ON_SYSTEMS
from reprise.workloads.system_promises import PROMISES, isolation

pytestmark = pytest.mark.slow

TABLE = """
                                    forgets idle  twice refuses empty garbage invents lags  frozen
append   strict-serializable  any   X       X     X     ?       X     X       X       X     X
append   serializable         any   X       X     X     ?       X     X       X       past  X
append   snapshot-isolation   any   X       X     X     ?       X     X       X       past  X
append   read-committed       any   X       X     X     ?       X     X       X       past  X
bank     durable              any   X       X     X     ?       X     X       X       stale X
bank     constant-total       any   total   total X     ?       total X       X       total total
counter  linearizable         any   X       X     X     ?       X     X       X       X     X
jobs     exactly-once         any   X       X     X     ?       X     X       X       late  X
jobs     at-least-once        any   X       X     again ?       X     X       X       late  X
lock     fencing-tokens       any   X       X     held  ?       X     X       X       X     X
queue    linearizable         any   X       X     X     ?       X     X       X       X     X
queue    at-least-once        any   X       X     again ?       X     X       X       X     ?
register linearizable         any   X       X     same  ?       X     X       X       X     X
register durable              any   X       X     same  ?       X     X       X       stale X
repeat   durable              any   X       X     id    ?       X     X       X       stale X
set      linearizable         add   X       X     X     ?       X     X       X       X     X
set      durable              add   X       X     X     ?       X     X       X       stale X
set      linearizable         write X       X     same  ?       X     X       X       end   X
set      durable              write X       X     same  ?       X     X       X       stale X
watch    every-event          any   X       X     X     ?       X     X       X       late  X
watch    retained-events      any   X       X     X     ?       X     X       X       late  X
"""
"""A row has a workload, a promise, and a method of the clients for which it counts. A cell is one
of `FAILS`, or it is valid for one of `REASONS`.
"""
FAILS = {"X": "invalid", "?": "unknown"}
REASONS = {
    "honest": "the store is correct",
    "again": "at least once allows an element to be delivered twice",
    "end": "a set made of keys is read only at the end, when the copy has caught up",
    "held": "the second acquire finds the lock held; a second release or write changes nothing",
    "id": "the second copy of a request has the same id, and so changes nothing",
    "late": "events and effects may come late, as long as all have come in the end",
    "past": "without real time in the model, a transaction that only reads may lie in the past",
    "same": "a key that is set twice at once has the same value",
    "stale": "durable allows stale reads, until settle_s after the last fault",
    "total": "the system promises only the total, which any choice of whole transfers keeps",
}
SEEDS = 3
"""A seed may have nothing in its queue at the restart, or overwrite a key before it is read."""


class Cell(NamedTuple):
    """What the table says about one client and one habit."""

    workload: str
    promise: str
    methods: tuple[str, ...]
    habit: str
    entry: str


HEAD, *ROWS = map(str.split, TABLE.strip().splitlines())
CELLS = [
    Cell(workload, promise, variant.methods, habit, entry)
    for workload, promise, method, *entries in ROWS
    for variant in ON_SYSTEMS[workload]
    if method in ("any", *variant.methods)
    for habit, entry in [("honest", "honest"), *zip(HEAD, entries, strict=True)]
]


def words(judgement: RunJudgement) -> str:
    return "\n".join(
        finding["what"] for each in judgement.verdicts.values() for finding in each.evidence
    )


def test_the_table_is_complete() -> None:
    """A new workload, kind of client, promise or habit needs its cells."""
    needed = {
        (workload, promise, variant.methods, habit)
        for workload, variants in ON_SYSTEMS.items()
        for variant in variants
        for promise in PROMISES.get(workload, [variant.promise])
        for habit in HABITS
    }

    assert needed <= {cell[:4] for cell in CELLS}
    assert {cell.entry for cell in CELLS} == {*FAILS, *REASONS}


@pytest.mark.parametrize(
    "cell", CELLS, ids=lambda cell: "-".join([*cell[:2], *cell.methods, cell.habit])
)
def test_a_store_passes_only_where_the_promise_allows_its_habit(cell: Cell) -> None:
    """As in a search, the first seed that does not pass decides."""
    for seed in range(SEEDS if cell.entry in FAILS else 1):
        store = Store(cell.habit)
        judgement, _ = run_store(store, cell.workload, cell.methods, seed, promise=cell.promise)
        if judgement.valid is not True:
            break

    assert verdict_word(judgement.valid) == FAILS.get(cell.entry, "valid"), words(judgement)
    assert "the checker itself failed" not in words(judgement)


@pytest.mark.parametrize(("habit", "failing"), [("honest", set()), ("idle", {*ON_SYSTEMS})])
def test_a_joint_run_judges_each_workload(habit, failing) -> None:
    """All run at once on one store."""
    judgement, _ = run_store(Store(habit), "+".join(sorted(ON_SYSTEMS)))

    invalid = [verdict for verdict in judgement.verdicts.values() if verdict.valid is False]
    spare_keys = {""}
    assert {
        found["workload"] for verdict in invalid for found in verdict.evidence
    } - spare_keys == failing
    assert judgement.valid is (not failing), words(judgement)


@pytest.mark.parametrize("workload", ["append", "bank", "lock", "repeat", "watch"])
def test_a_correct_store_is_not_accused_wherever_its_run_is_cut_off(workload) -> None:
    """Operations that are pending then have an unknown outcome."""
    _, run = run_store(Store("honest"), workload, seed=1)
    best = ON_SYSTEMS[workload][0]

    for end in range(len(run.history), 0, -7):
        cut = replace(run, history=run.history[:end], is_cut_off=True)
        assert best.checker(best.promise).check(cut).valid is not False


class NoFencing(Data):
    """Accepts any token."""

    def fenced_write(self, _token, _value):
        return True


class NoWrites(Data):
    """Grants the lock, and refuses its holder."""

    def fenced_write(self, _token, _value):
        return False


class NoTransfers(Data):
    """Throws transfers away."""

    def transfer(self, *_):
        pass


class DropsChanges(Data):
    """Acknowledges some writes with the revision of the one before."""

    def write(self, key, value):
        return len(self.events) if value and value % 10 == 0 else super().write(key, value)


class CompactsUnasked(Data):
    """Keeps three changes."""

    def watch(self, prefix, after):
        self.compacted = max(0, len(self.events) - 3)
        return super().watch(prefix, after)


class NeverCommits(Data):
    """A transaction sees only its own appends."""

    def txn(self, operations):
        return Data().txn(operations)


BUGS = [
    (NoFencing, "lock", {}, "invalid", "was accepted after token"),
    (NoFencing, "lock", {"exact_operations": []}, "invalid", "was accepted after token"),
    (NoWrites, "lock", {}, "unknown", "no write was accepted"),
    (NoTransfers, "bank", {}, "invalid", "n1 has a balance of 0 for a0, but the acknowledged"),
    (DropsChanges, "watch", {"keys": 1}, "invalid", "one key has a revision twice"),
    (CompactsUnasked, "watch", {"compact_percent": 0}, "invalid", "nobody had asked for one"),
    (CompactsUnasked, "watch", {"compact_percent": 5}, "invalid", "made after the last one"),
    (CompactsUnasked, "watch", {"compact_percent": 0, "read_percent": 0}, "invalid", "nobody had"),
    (NeverCommits, "append", {"promise": "serializable", "length_max": 1}, "invalid", "n1 lacks"),
]


@pytest.mark.parametrize(("data", "workload", "options", "verdict", "said"), BUGS)
def test_a_store_that_cheats_in_one_method_does_not_pass(data, workload, options, verdict, said):
    """The correct store passes with the same options."""
    judgement, _ = run_store(Store("honest", data), workload, **options)

    assert verdict_word(judgement.valid) == verdict
    assert said in words(judgement)
    assert run_store(Store("honest"), workload, **options)[0].valid is True


def test_appends_that_nobody_has_read_are_no_pass_without_the_final_reads():
    """Reads of empty lists alone are serializable."""
    _, run = run_store(Store("honest", NeverCommits), "append", length_max=1)

    verdict = SeenAppends(isolation("serializable")).check(run)

    assert verdict.valid == "unknown"
    assert "ever read" in verdict.evidence[0]["what"]


def test_a_system_may_say_that_it_compacts_by_itself() -> None:
    """Its client needs no method for that."""
    store, methods = Store("honest", CompactsUnasked), all_methods("watch") - {"compact"}

    assert run_store(store, "watch", methods, promise="retained-events")[0].valid is True


def test_old_tokens_are_tried_under_load_too() -> None:
    """So they meet the faults; the end of a run adds only one."""
    assert run_store(Store("honest"), "lock")[0].facts["lock_writes_refused"] > 5


def test_a_key_of_a_set_must_hold_its_element() -> None:
    """That the key exists is not enough."""

    class OffByOne(Data):
        def write(self, key, value):
            return super().write(key, value + 1)

    judgement, _ = run_store(Store("honest", OffByOne), "set", ("read", "write"))

    assert judgement.valid is False
    assert "returned 200001 for the key e200000" in words(judgement)
