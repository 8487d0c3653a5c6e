"""Further rules for the workloads set, append, bank and register, which catch what their usual
checkers allow.

For example, a weak consistency model allows one node to lack an acknowledged element for ever, and
no model looks at a compare-and-set that failed. Each rule is a function from a finished run to
findings, and `WithRule` runs one after the usual checker.
"""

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
        if run.is_cut_off or any(
            operation.f == "read" and operation.type == "ok" for operation in ending
        ):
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
    reads = [
        operation
        for operation in operations
        if operation.f == "read" and operation.ok and operation.called > healed
    ]
    last = {} if run.is_cut_off else {run.history[read.returned].node: read for read in reads}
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
    for operation in () if run.is_cut_off else paired(run.history):
        for f, key, value in operation.result if operation.f == "txn" and operation.ok else ():
            if f == "append":
                appends[key].append((value, operation))
            elif operation.called > healed:
                last[run.history[operation.returned].node, key] = ({*(value or ())}, operation)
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
    for operation in sorted(
        operations,
        key=lambda operation: operation.returned if operation.f == "read" else operation.called,
    ):
        if operation.f == "transfer" and operation.possible:
            paid[operation.argument["from"]] += operation.argument["amount"]
            received[operation.argument["to"]] += operation.argument["amount"]
        elif operation.f == "read" and operation.ok:
            for account, balance in balances_of(operation.result).items():
                if not -paid[account] <= balance <= received[account]:
                    what = (
                        f"a read has a balance of {balance:,} for {account}, but the transfers "
                        f"until then allow only {-paid[account]:,} to {received[account]:,}"
                    )
                    yield finding(name, "balance-invented", what, **shown(operation))
                    break


def mismatches_are_true(name: str, run: Run) -> Iterator[dict[str, Any]]:
    """A compare-and-set finds another value only if the key can have held one meanwhile."""
    by_key: defaultdict[Any, list[Paired]] = defaultdict(list)
    for operation in paired(run.history):
        if operation.f in ("read", "write", "cas"):
            by_key[operation.argument[0]].append(operation)
    for key, operations in by_key.items():
        failed = (
            operation for operation in operations if operation.f == "cas" and not operation.possible
        )
        refused = [cas for cas in failed if run.history[cas.returned].error.endswith(MISMATCH)]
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
    possible = [
        operation for operation in operations if operation.f != "read" and operation.possible
    ]
    writes = {
        write.argument[1][1] if write.f == "cas" else write.argument[1]: write for write in possible
    }
    if len(writes) < len(possible):  # only a listed load repeats values
        return
    # A value was written by `there_since`, and was not overwritten before `there_until`.
    there_since = {value: write.returned for value, write in writes.items()}
    there_until = {value: write.called for value, write in writes.items()}
    for operation in operations:
        if operation.ok and operation.f != "write":
            seen = operation.result[1] if operation.f == "read" else operation.argument[1][0]
            if seen in writes:
                there_since[seen] = min(there_since[seen], operation.returned)
                there_until[seen] = max(there_until[seen], operation.called)

    def latest_two(values: list[Any], more: list[Any]) -> list[Any]:
        return sorted([*values, *more], key=there_since.__getitem__)[-2:]

    calls = [write.called for write in writes.values()]
    latest = [*accumulate(([value] for value in writes), latest_two)]
    for cas in refused:
        old = cas.argument[1][0]
        if old in writes and there_since[old] < cas.called:
            rivals = [
                value for value in latest[bisect_left(calls, cas.returned) - 1] if value != old
            ]
            may_be_overwritten = any(there_since[rival] > there_until[old] for rival in rivals)
            if there_until[old] > cas.returned or not may_be_overwritten:
                yield writes[old], cas
