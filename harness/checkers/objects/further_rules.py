"""Rules for answers of systems that the usual model of their workload leaves unjudged."""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate
from typing import Any

from msgspec.structs import replace

from reprise.cluster.requests import MISMATCH
from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.evidence import capped, finding, untested
from reprise.harness.checkers.objects.bank import balances_of
from reprise.harness.checkers.run.read_back import end_of_faults
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.traits import traits_of
from reprise.harness.history.paired import Paired, paired, shown

Rule = Callable[[str, Run], Iterator[dict[str, Any]]]
"""Yields the findings of the checker with this name."""


class WithRule:
    """Judges like `checker`, and then by `rule`, which may presume that nothing was found."""

    def __init__(self, checker: Checker, rule: Rule) -> None:
        self.name, self.traits = checker.name, traits_of(checker)
        self._checker, self._rule = checker, rule

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        verdict = self._checker.check(run)
        if verdict.valid is not False and (evidence := [*self._rule(self.name, run)]):
            return replace(verdict, valid=False, evidence=capped(evidence))
        return verdict


class AfterFinalRead:
    """Lets a `checker` of reads that may be stale find a loss only if one came after the faults."""

    def __init__(self, checker: Checker) -> None:
        self.name, self.traits = checker.name, traits_of(checker)
        self._checker = checker

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        ending = run.history[end_of_faults(run.history) :]
        if run.is_cut_off or any(one.f == "read" and one.type == "ok" for one in ending):
            return self._checker.check(run)
        verdict = self._checker.check(replace(run, is_cut_off=True))
        if verdict.valid is False:
            return verdict
        return untested(self.name, verdict.facts, "nothing was read after the last fault")


def set_at_each_node(name: str, run: Run) -> Iterator[dict[str, Any]]:
    """The last read of each node has every acknowledged element.

    Where reads may be stale, the last read of all would decide, whichever node has answered it.
    """
    operations, healed = paired(run.history), end_of_faults(run.history)
    reads = [one for one in operations if one.f == "read" and one.ok and one.called > healed]
    last = {} if run.is_cut_off else {run.history[one.returned].node: one for one in reads}
    for node in sorted(last.keys() - broken_at(run.trace)):
        read, elements = last[node], {*last[node].result}
        for add in operations:
            if add.f == "add" and add.ok and add.argument not in elements:
                what = (
                    f"in the end {node} lacks the acknowledged element {add.argument!r} "
                    "(a node that only lags needs a longer settle_s)"
                )
                fields = {"message": "lost", "element": add.argument, **shown(add, read)}
                yield finding(name, "acknowledged-survives", what, **fields)


def lists_at_each_node(name: str, run: Run) -> Iterator[dict[str, Any]]:
    """The last read of a list at each node has every acknowledged append.

    A model without real time allows a lost append: it may come after all reads.
    """
    healed, may_lag = end_of_faults(run.history), broken_at(run.trace)
    appends: defaultdict[Any, list[tuple[Any, Paired]]] = defaultdict(list)
    last: dict[tuple[str, Any], tuple[set[Any], Paired]] = {}
    for one in () if run.is_cut_off else paired(run.history):
        for f, key, value in one.result if one.f == "txn" and one.ok else ():
            if f == "append":
                appends[key].append((value, one))
            elif one.called > healed:
                last[run.history[one.returned].node, key] = ({*(value or ())}, one)
    for (node, key), (elements, read) in last.items():
        for element, append in appends[key]:
            if element not in elements and node not in may_lag:
                what = (
                    f"in the end {node} lacks the acknowledged append of {element!r} to key {key} "
                    "(a node that only lags needs a longer settle_s)"
                )
                fields = {"message": "lost", "key": key, **shown(append, read)}
                yield finding(name, "acknowledged-survives", what, **fields)


def balances_within_reach(name: str, run: Run) -> Iterator[dict[str, Any]]:
    """No account has paid or received more than the transfers so far have sent.

    That also holds for a stale read, and where transfers may be lost.
    """
    paid: Counter[str] = Counter()
    received: Counter[str] = Counter()
    operations = paired(run.history)
    for one in sorted(operations, key=lambda one: one.returned if one.f == "read" else one.called):
        if one.f == "transfer" and one.possible:
            paid[one.argument["from"]] += one.argument["amount"]
            received[one.argument["to"]] += one.argument["amount"]
        elif one.f == "read" and one.ok:
            for account, balance in balances_of(one.result).items():
                if not -paid[account] <= balance <= received[account]:
                    what = (
                        f"a read has a balance of {balance:,} for {account}, but the transfers "
                        f"until then allow only {-paid[account]:,} to {received[account]:,}"
                    )
                    yield finding(name, "balance-invented", what, **shown(one))
                    break


def mismatches_are_true(name: str, run: Run) -> Iterator[dict[str, Any]]:
    """A compare-and-set finds another value only if the key can have held one meanwhile."""
    by_key: defaultdict[Any, list[Paired]] = defaultdict(list)
    for one in paired(run.history):
        if one.f in ("read", "write", "cas"):
            by_key[one.argument[0]].append(one)
    for key, operations in by_key.items():
        failed = (one for one in operations if one.f == "cas" and not one.possible)
        refused = [one for one in failed if run.history[one.returned].error.endswith(MISMATCH)]
        for write, cas in _false_mismatches(operations, refused) if refused else ():
            what = (
                f"a compare-and-set of {key} found another value than {cas.argument[1][0]!r}, "
                "although the key held that all the time"
            )
            yield finding(name, "false-mismatch", what, key=key, **shown(write, cas))


def _false_mismatches(
    operations: Sequence[Paired], refused: Sequence[Paired]
) -> Iterator[tuple[Paired, Paired]]:
    """Yield each `refused` operation on one key that had to match, after the write of its value."""
    possible = [one for one in operations if one.f != "read" and one.possible]
    writes = {one.argument[1][1] if one.f == "cas" else one.argument[1]: one for one in possible}
    if len(writes) < len(possible):  # only a listed load repeats values
        return
    # A value was written by `there_since`, and was not overwritten before `there_until`.
    there_since = {value: write.returned for value, write in writes.items()}
    there_until = {value: write.called for value, write in writes.items()}
    for one in operations:
        if one.ok and one.f != "write":
            seen = one.result[1] if one.f == "read" else one.argument[1][0]
            if seen in writes:
                there_since[seen] = min(there_since[seen], one.returned)
                there_until[seen] = max(there_until[seen], one.called)

    def latest_two(values: list[Any], more: list[Any]) -> list[Any]:
        return sorted([*values, *more], key=there_since.__getitem__)[-2:]

    calls = [write.called for write in writes.values()]
    latest = [*accumulate(([value] for value in writes), latest_two)]
    for cas in refused:
        old = cas.argument[1][0]
        if old in writes and there_since[old] < cas.called:
            rivals = [one for one in latest[bisect_left(calls, cas.returned) - 1] if one != old]
            may_be_overwritten = any(there_since[one] > there_until[old] for one in rivals)
            if there_until[old] > cas.returned or not may_be_overwritten:
                yield writes[old], cas
