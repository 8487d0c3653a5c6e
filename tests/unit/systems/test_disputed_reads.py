"""Nodes that disagree for good about a write of unknown outcome."""

from math import inf

import pytest
from cheating_store import LOAD_S, Data, Described, Store, apply, only_reads, run_store

pytestmark = pytest.mark.slow

CASES = [
    ("set", ("read", "write")),
    ("set", ("add", "elements")),
    ("append", ("txn",)),
    ("counter", ("increment", "count")),
    ("bank", ("transfer", "balances")),
]


class LosesOneReply(Store):
    """Hangs up after a late write. If it `diverges`, n2 never gets that write."""

    def __init__(self, *, diverges: bool) -> None:
        super().__init__("honest", layout="peers")
        self.diverges, self.has_hung_up, self.has_ended = diverges, False, False
        self.without, self.was_overwritten = Data(), False

    def end_load(self, _now_ns):
        self.has_ended = True
        self.was_overwritten = self.data.values == self.without.values

    def answer_at(self, node, now_ns, method, arguments):
        call = (now_ns, method, arguments)
        if only_reads(method, arguments):
            is_behind = self.diverges and self.has_ended and node == "n2"
            return apply(self.without if is_behind else self.data, *call)
        result = apply(self.data, *call)
        if now_ns > 0.9 * LOAD_S * 1e9 and not self.has_hung_up:
            self.has_hung_up = True
            raise ConnectionError
        apply(self.without, *call)
        return result


@pytest.mark.parametrize("diverges", [True, False])
@pytest.mark.parametrize(("workload", "methods"), CASES)
def test_a_write_that_only_some_nodes_have_is_found_however_the_reads_overlap(
    workload, methods, diverges
):
    """A store whose nodes all have it passes."""
    stores = [LosesOneReply(diverges=diverges) for _ in range(8)]

    verdicts = [
        run_store(store, workload, methods, seed, rate=40.0)[0].valid
        for seed, store in enumerate(stores)
    ]

    assert all(store.has_hung_up for store in stores)
    assert verdicts == [not diverges] * len(stores)


def test_such_a_write_to_a_register_is_found_unless_it_was_overwritten():
    """Then the nodes agree again."""
    stores = [LosesOneReply(diverges=True) for _ in range(8)]

    verdicts = [
        run_store(store, "register", ("read", "write"), seed, rate=40.0)[0].valid
        for seed, store in enumerate(stores)
    ]

    assert verdicts == [store.was_overwritten for store in stores]
    assert {*verdicts} == {True, False}


class AppliesLate(LosesOneReply):
    """That write takes effect `after_s` after the load, and n2 shows it almost `settle_s` later."""

    def __init__(self, after_s: float) -> None:
        super().__init__(diverges=False)
        self.after_ns, self.ended_ns = after_s * 1e9, inf

    def end_load(self, now_ns):
        self.ended_ns = now_ns

    def answer_at(self, node, now_ns, method, arguments):
        if not only_reads(method, arguments):
            return super().answer_at(node, now_ns, method, arguments)
        lag_ns = 0.9 * Described.settle_s * 1e9 if node == "n2" else 0
        has_it = now_ns >= self.ended_ns + self.after_ns + lag_ns
        return apply(self.data if has_it else self.without, now_ns, method, arguments)


def test_a_bank_passes_if_a_late_transfer_reaches_all_nodes_in_time():
    """It may take effect at any moment of the final reads. The high rate leaves further transfers
    of unknown outcome at the restart, so that those reads go on for all of `settle_s`.
    """
    for seed in range(25):
        store = AppliesLate(after_s=seed / 100)

        judgement, _ = run_store(store, "bank", ("transfer", "balances"), seed, rate=400.0)

        assert judgement.valid is True, seed
