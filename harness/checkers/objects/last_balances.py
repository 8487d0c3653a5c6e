"""Checks that a bank keeps its transfers: a total alone is also kept by one that forgets them all.

Accounts begin at 0 and may go below it. Each node's last read after the faults must show the
acknowledged transfers, each once, and any of those with an unknown outcome (*wrong-balances*).
All nodes must have the same ones (*different-balances*). Earlier reads may be stale;
`harness.checkers.objects.bank` has their rules.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from functools import cache
from itertools import combinations
from typing import Any, NamedTuple

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.objects.bank import Bank, balances_of
from reprise.harness.checkers.objects.transfer_subsets import (
    Transfer,
    has_subset,
    impossible_accounts,
)
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.history.paired import Paired, paired, shown


class LastBalances(Bank):
    """Checks the total of every read, and then the last balances."""

    def __init__(self) -> None:
        super().__init__(0, negative_balances=True)

    def check(self, run: Run) -> Verdict:
        """See `Bank`; the fact ``bank_transfers_kept`` counts acknowledged ones, for a pass."""
        verdict = super().check(run)
        if not verdict or run.is_cut_off:
            return verdict
        operations = paired(run.history)
        transfers = [
            operation
            for operation in operations
            if operation.f == "transfer" and operation.possible
        ]
        ends = [transfer.returned if transfer.ok else transfer.called for transfer in transfers]
        ends += [at for at, operation in enumerate(run.history) if operation.f == CATCH_UP]
        quiet = max(ends, default=-1)
        final_reads: defaultdict[str, list[Paired]] = defaultdict(list)
        for operation in operations:
            if operation.f == "read" and operation.ok and operation.called > quiet:
                final_reads[run.history[operation.returned].node].append(operation)
        last = {node: reads[-1] for node, reads in final_reads.items()}
        ledger = _Ledger(transfers)
        explained = {node: ledger.explains(read) for node, read in last.items()}
        right = [node for node in last if explained[node]]
        evidence = [
            self._finding(ledger, node, read, right)
            for node, read in last.items()
            if explained[node] is False
        ]
        if not evidence:
            may_lag = broken_at(run.trace)
            healthy = {node: reads for node, reads in final_reads.items() if node not in may_lag}
            evidence = self._disagreement(healthy)
        idle = "" if last else "the balances were not read after the last fault"
        if None in explained.values():
            idle = (
                f"{len(ledger.unknown):,} transfers of unknown outcome allow too many combinations "
                "to check the last balances; run with fewer accounts"
            )
        kept = 0 if evidence or idle else verdict.facts["bank_transfers"]
        facts = {**verdict.facts, "bank_transfers_kept": kept}
        return concluded(self.name, facts, evidence, idle=idle)

    def _disagreement(self, final_reads: Mapping[str, Sequence[Paired]]) -> list[dict[str, Any]]:
        """Return a finding if two nodes have each stayed with another answer.

        One different answer proves nothing: a transfer of unknown outcome may have taken effect
        between the reads. So the ending asks all nodes again (`workloads.disputed_reads`).
        """
        steady = [
            _SteadyAnswer(node, *reads[-2:])
            for node, reads in sorted(final_reads.items())
            if len(reads) > 1 and _balances(reads[-2]) == _balances(reads[-1])
        ]
        for one, other in combinations(steady, 2):
            ours, theirs = _balances(one.last), _balances(other.last)
            differing = [name for name in sorted({*ours, *theirs}) if ours[name] != theirs[name]]
            if differing and one.was_repeated_after(other) and other.was_repeated_after(one):
                account = differing[0]
                what = (
                    f"in the end {one.node} has a balance of {ours[account]:,} for {account}, but "
                    f"{other.node} has {theirs[account]:,}: a transfer of unknown outcome is only "
                    "at some nodes (a node that only lags needs a longer settle_s)"
                )
                reads = shown(one.last, other.last)
                return [finding(self.name, "different-balances", what, **reads)]
        return []

    def _finding(
        self, ledger: "_Ledger", node: str, read: Paired, right: Sequence[str]
    ) -> dict[str, Any]:
        """Return the finding about the last `read` at `node`; other nodes may have been `right`."""
        balances, changes = balances_of(read.result), ledger.changes(read)
        impossible = impossible_accounts(ledger.unknown, changes)
        account = (impossible or [name for name in changes if changes[name]])[0]
        what = (
            f"in the end {node} has a balance of {balances.get(account, 0):,} for {account}, but "
            f"the acknowledged transfers add up to {ledger.certain[account]:,}"
        )
        if ledger.unknown:
            what += f"; no choice among the {len(ledger.unknown):,} of unknown outcome explains "
            what += "that" if impossible else "all balances"
        if right:
            what += f" ({right[0]} is right; a node that only lags needs a longer settle_s)"
        fields = {"balances": read.result, "acknowledged": dict(sorted(ledger.certain.items()))}
        return finding(self.name, "wrong-balances", what, **fields, **shown(read))


class _SteadyAnswer(NamedTuple):
    """The last two reads at a node, which have the same answer."""

    node: str
    earlier: Paired
    last: Paired

    def was_repeated_after(self, other: "_SteadyAnswer") -> bool:
        """Return whether the last read began when the `other` node had already given its answer."""
        return self.last.called > other.earlier.returned


def _balances(read: Paired) -> Counter[str]:
    """Return the balances of `read`, with 0 for an account that it leaves out."""
    return Counter(balances_of(read.result))


class _Ledger:
    """The balances that are `certain` from acknowledged transfers, and the `unknown` transfers."""

    def __init__(self, transfers: Sequence[Paired]) -> None:
        self.certain: Counter[str] = Counter()
        self.unknown: list[Transfer] = []
        for transfer in transfers:
            source, target, amount = (transfer.argument[name] for name in ("from", "to", "amount"))
            if transfer.ok:
                self.certain[source] -= amount
                self.certain[target] += amount
            else:
                self.unknown.append((source, target, amount))
        # Nodes mostly agree, and the search may be long.
        self._has_subset = cache(lambda changes: has_subset(self.unknown, dict(changes)))

    def changes(self, read: Paired) -> dict[str, int]:
        """Return what the unknown transfers must have added to each account."""
        changes = _balances(read)
        changes.subtract(self.certain)
        return changes

    def explains(self, read: Paired) -> bool | None:
        """Return whether `read` follows from the transfers; None if that is too hard to tell."""
        changes = self.changes(read)
        if impossible_accounts(self.unknown, changes):
            return False
        return self._has_subset(tuple(changes.items()))
