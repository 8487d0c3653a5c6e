"""Nodes that disagree for good about a write of unknown outcome."""

import pytest
from cheating_store import LOAD_S, Data, Store, apply, only_reads, run_store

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
        self.without = Data()

    def end_load(self, _now_ns):
        self.has_ended = True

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
