"""The last balances of a bank, and the search among transfers of unknown outcome."""

from __future__ import annotations

from collections import Counter
from itertools import compress, product
from random import Random

import pytest

from reprise import Operation, Run, Verdict
from reprise.harness.checkers.objects import last_balances
from reprise.harness.checkers.objects.transfer_subsets import has_subset, impossible_accounts
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.history.operation import NEMESIS


def drawn(random: Random, accounts: str, count: int) -> list:
    return [(*random.sample(accounts, 2), random.randint(1, 5)) for _ in range(count)]


def changes_of(transfers) -> Counter:
    changes = Counter()
    for source, target, amount in transfers:
        changes.update({source: -amount, target: amount})
    return changes


@pytest.mark.slow
def test_the_search_agrees_with_trying_every_subset() -> None:
    """The changes are those of a subset, mostly with one transfer more."""
    random, answers = Random(0), Counter()
    for _ in range(300):
        transfers = drawn(random, "abcd", random.randrange(8))
        choices = product((0, 1), repeat=len(transfers))
        subsets = [[*compress(transfers, chosen)] for chosen in choices]
        changes = changes_of(random.choice(subsets) + drawn(random, "abcd", random.randrange(3)))
        expected = changes in map(changes_of, subsets)

        assert has_subset(transfers, changes) is expected
        assert not (expected and impossible_accounts(transfers, changes))
        answers[expected] += 1
    assert min(answers[True], answers[False]) > 50


@pytest.mark.parametrize("count", [25, 60, 3000])
def test_many_unknown_transfers_are_decided(count) -> None:
    """Half of them took effect, on as many accounts as a seed draws at most."""
    transfers = drawn(Random(count), "abcdefgh", count)

    assert has_subset(transfers, changes_of(transfers[::2])) is True


TRANSFERS = [
    ("ok", "a", "b", 5),
    ("fail", "a", "b", 1),
    ("info", "a", "b", 2),
    ("info", "c", "d", 2),
]


def judged(*reads: tuple[str, list[int]], is_cut_off: bool = False) -> Verdict:
    """Judge `TRANSFERS`, a stale read, the end of the faults, and `reads` at their nodes."""
    calls = [
        ("transfer", outcome, "n1", dict(zip(("from", "to", "amount"), value, strict=True)))
        for outcome, *value in TRANSFERS
    ]
    calls += [("read", "ok", "n1", dict.fromkeys("abcd", 0)), (CATCH_UP, "info", "", None)]
    calls += [("read", "ok", node, dict(zip("abcd", seen, strict=True))) for node, seen in reads]
    history = [
        Operation(process=process if node else NEMESIS, type=kind, f=f, value=value, node=node)
        for process, (f, outcome, node, value) in enumerate(calls)
        for kind in ("invoke" if node else "info", outcome)
    ]
    rest = {"trace": [], "options": {}, "final_state": {}, "is_cut_off": is_cut_off}
    return last_balances.LastBalances().check(Run(nodes=("n1", "n2"), history=history, **rest))


RIGHT, LOST = [-5, 5, 0, 0], [0, 0, 0, 0]
BALANCES = {
    "no unknown one counts": (RIGHT, True),
    "one counts": ([-5, 5, -2, 2], True),
    "both count": ([-7, 7, -2, 2], True),
    "lost": (LOST, False),
    "twice": ([-10, 10, 0, 0], False),
    "the failed one counts": ([-6, 6, 0, 0], False),
    "a half of each unknown one": ([-7, 5, 0, 2], False),
}


@pytest.mark.parametrize("case", BALANCES)
def test_the_last_balances_follow_from_the_transfers(case) -> None:
    """All of these have the right total."""
    balances, valid = BALANCES[case]

    assert judged(("n1", balances)).valid is valid


def test_the_last_read_of_each_node_counts() -> None:
    """A run that is cut off has no last reads, and one without any does not pass."""
    [found] = judged(("n2", LOST), ("n1", LOST), ("n1", RIGHT)).evidence

    assert "n2 has a balance of 0 for a" in found["what"]
    assert "n1 is right" in found["what"]
    assert judged(("n1", LOST), is_cut_off=True).valid is not False
    assert judged().valid == "unknown"


def test_a_search_that_gives_up_is_no_pass(monkeypatch) -> None:
    """Nor is it a violation."""
    monkeypatch.setattr(last_balances, "has_subset", lambda *given: has_subset(*given, steps_max=0))

    assert judged(("n1", RIGHT)).valid == "unknown"
