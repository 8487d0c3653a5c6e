"""Checks a bank: transfers keep the total balance (Jepsen's bank; needs snapshot isolation).

Operations: ``transfer`` {from, to, amount}, ``read`` -> {account: balance} of all accounts at once.
A list of balances, or of pairs [account, balance], will do too. Every read that ended ok must

* have exactly the known accounts (*wrong-accounts*), each with a balance (*nil-balance*),
* have the right total (*wrong-total*), and
* have no negative balance (*negative-value*), unless `negative_balances` are allowed.

If no total is given, it is that of the read that returned first. If no
accounts are given, they are those of that read, and a read that lacks some of
them but has the right total is accepted as in Jepsen, as some banks drop empty accounts. Transfers
do not change the total, so crashed and failed ones need no special case.

A finding names the last correct read before the wrong one, and the transfers in progress since
then, of which the read probably saw one half.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Collection
from typing import Any

import msgspec

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import capped, finding, untested
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import NEVER, Paired, paired, shown
from reprise.harness.history.values import frozen

TRANSFERS_SHOWN_MAX = 6
"""Transfers named in one finding."""

TRANSFERS_LOOKED_AT_MAX = 64
"""Latest transfers before a wrong read that are searched for those in progress."""


class _Expected(msgspec.Struct, frozen=True):
    """The total and the accounts that every read must have."""

    total: int
    accounts: frozenset[Any]


class Bank:
    """Checks the balances of accounts; see the module."""

    name = "bank"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "the total of all accounts stayed the same",
                "{bank_reads:read}",
                counter="bank_reads",
            ),
            Tick(
                "the last balances followed from the transfers",
                "{bank_transfers_kept:transfer}",
                is_optional=True,
                counter="bank_transfers_kept",
            ),
        ),
    )

    def __init__(
        self,
        total: int | None = None,
        accounts: Collection[Any] = (),
        *,
        negative_balances: bool = False,
    ) -> None:
        """`total` and `accounts` are the known values; without them they are taken from
        the reads.
        """
        self._total = total
        self._accounts = frozenset(accounts)
        self._negative_balances = negative_balances

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``bank_reads``, ``bank_reads_wrong``, ``bank_transfers``, ``bank_total``,
        ``bank_errors`` (name -> count).
        """
        operations = paired(run.history)
        reads = [call for call in operations if call.f == "read" and call.ok]
        transfers = [call for call in operations if call.f == "transfer" and call.possible]
        if not reads:
            return untested(self.name, {"bank_reads": 0}, "no read of the balances succeeded")
        expected = self._expected(reads)
        wrong = [(read, found) for read in reads if (found := self._problems(read, expected))]
        errors = Counter(name for _, problems in wrong for name, _ in problems)
        facts = {
            "bank_reads": len(reads),
            "bank_reads_wrong": len(wrong),
            "bank_transfers": sum(call.ok for call in transfers),
            "bank_total": expected.total,
            "bank_errors": dict(errors),
        }
        if not wrong:
            return Verdict(valid=True, facts=facts)
        correct = [read for read in reads if not self._problems(read, expected)]
        context = _Context(correct, transfers)
        evidence = []
        for read, problems in wrong:
            related = context.of(read)
            evidence += [
                finding(self.name, name, what, balances=read.result, **shown(read, *related))
                for name, what in problems
            ]
        return Verdict(valid=False, facts=facts, evidence=capped(evidence))

    def _expected(self, reads: list[Paired]) -> _Expected:
        """Return the given total and accounts, or those that the reads suggest."""
        first = min(reads, key=lambda read: read.returned)
        accounts, total = self._accounts or frozenset(balances_of(first.result)), self._total
        return _Expected(_sum(first) if total is None else total, accounts)

    def _problems(self, read: Paired, expected: _Expected) -> list[tuple[str, str]]:
        """Return names and descriptions of what is wrong with a read."""
        balances = balances_of(read.result)
        found = []
        unknown = [account for account in balances if account not in expected.accounts]
        missing = sorted(map(repr, self._accounts - balances.keys()))
        if unknown or missing:
            parts = [f"has unknown accounts {unknown!r}"] if unknown else []
            parts += [f"lacks {', '.join(missing)}"] if missing else []
            found.append(("wrong-accounts", f"a read {' and '.join(parts)}"))
        empty = [account for account, balance in balances.items() if balance is None]
        if empty:
            found.append(("nil-balance", f"a read has no balance for {empty!r}"))
        total = _sum(read)
        if total != expected.total:
            what = f"a read has a total of {total:,}, {abs(total - expected.total):,}"
            what += f" {'more' if total > expected.total else 'less'} than expected"
            found.append(("wrong-total", what))
        below = {account: n for account, n in balances.items() if n is not None and n < 0}
        if below and not self._negative_balances:
            found.append(("negative-value", f"a read has negative balances: {below!r}"))
        return found


def balances_of(value: dict[Any, Any] | list[Any]) -> dict[Any, Any]:
    """Return the balances in a read by account; in a list of balances, positions are
    the accounts.
    """
    if isinstance(value, dict):
        return value
    if all(isinstance(pair, list) and len(pair) == 2 for pair in value):
        balances = {frozen(account): balance for account, balance in value}
        if len(balances) == len(value):
            return balances
    return dict(enumerate(value))


def _sum(read: Paired) -> int:
    return sum(balance for balance in balances_of(read.result).values() if balance is not None)


class _Context:
    """Finds the operations that a wrong read is related to."""

    def __init__(self, correct: list[Paired], transfers: list[Paired]) -> None:
        self._correct_reads = sorted(correct, key=lambda read: read.returned)
        self._returned = [read.returned for read in self._correct_reads]
        self._transfers = transfers
        self._called = [transfer.called for transfer in transfers]

    def of(self, read: Paired) -> list[Paired]:
        """Return the last correct read before `read`, and transfers in progress since then.

        At most `TRANSFERS_SHOWN_MAX` transfers are returned, completed ones first.
        """
        count = bisect_left(self._returned, read.called)
        before = self._correct_reads[count - 1 : count] if count else []
        since = before[0].called if before else -1
        end = bisect_left(self._called, read.returned)
        latest = self._transfers[max(0, end - TRANSFERS_LOOKED_AT_MAX) : end]
        in_progress = [transfer for transfer in reversed(latest) if transfer.returned > since]
        in_progress.sort(key=lambda transfer: transfer.returned == NEVER)
        return before + in_progress[:TRANSFERS_SHOWN_MAX]
