"""Checks the fencing tokens of a lock, which protect data from clients whose lease has expired.

A lock service cannot distinguish a slow client from a crashed one, so two clients may hold the lock
at once. Each grant has a token, and the store must refuse a token older than one that it has seen
(Kleppmann 2016; Hazelcast's FencedLock).

Operations: ``acquire`` -> token; ``release`` token; ``write`` [token, value], ok if the store
accepted it. Tokens are numbers.

* *duplicated*: two grants have the same token, unless the lock is reentrant (`holds_max`) and its
  holder took it again;
* *order*: a grant has a smaller token than one that had returned before it was requested;
* *unknown-token*: a write was accepted with a token that had not been granted. A crashed acquire
  may have been granted any token;
* *stale-write*: a write was accepted although one with a greater token had been accepted before it
  was invoked.

Overlapping holders are counted (``lock_overlaps``) and are no violation; the model ``mutex`` checks
locks that must have one holder at most.
"""

from bisect import bisect_left
from collections.abc import Iterator
from itertools import accumulate
from typing import Any

from reprise.cluster.requests import NO_CLIENT
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding, untested
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.operation import RUNS_OUT
from reprise.harness.history.paired import Paired, paired, shown


class FencedLock:
    """Checks fencing tokens; see the module."""

    name = "fenced-lock"
    traits = Traits(
        judges_part=True,
        after_restore="begins anew",
        ticks=(
            Tick("fencing tokens only grew", "{lock_grants:grant}", counter="lock_grants"),
            Tick(
                "writes with old tokens were refused",
                "{lock_writes_refused:write}",
                is_optional=True,
                counter="lock_writes_refused",
            ),
            Tick(
                "leases ran out",
                "{leases_run_out:lease}",
                is_optional=True,
                counter="leases_run_out",
            ),
        ),
    )

    def __init__(self, holds_max: int = 1) -> None:
        self._holds_max = holds_max

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``lock_grants``, ``lock_overlaps``, ``lock_writes``; and ``leases_run_out`` if a
        client has asked for a lease that it would not renew.
        """
        operations = paired(run.history)
        grants = [call for call in operations if call.f == "acquire" and call.ok]
        crashed = [call for call in operations if call.f == "acquire" and call.type == "info"]
        writes = [call for call in operations if call.f == "write" and call.ok]
        evidence = [
            *self._duplicated(self._new_grants(operations)),
            *self._decreasing(grants, [call.result for call in grants], "order", "granted"),
            *self._ungranted(grants, crashed, writes),
            *self._decreasing(
                writes, [call.argument[0] for call in writes], "stale-write", "accepted"
            ),
        ]
        facts = {
            "lock_grants": len(grants),
            "lock_overlaps": _overlaps(operations),
            "lock_writes": len(writes),
        }
        if any(call.argument == RUNS_OUT for call in operations):
            last = max((grant.called for grant in grants), default=-1)
            left = [grant for grant in grants if grant.argument == RUNS_OUT]
            facts["leases_run_out"] = sum(grant.returned < last for grant in left)
        what = "the lock was not granted twice, so there are no tokens to compare"
        return concluded(self.name, facts, evidence, idle=what if len(grants) < 2 else "")

    def _new_grants(self, operations: list[Paired]) -> list[Paired]:
        """Return the grants, but for those that repeat the token which their process holds."""
        held: dict[int, list[int]] = {}
        grants = []
        for call in operations:
            tokens = held.setdefault(call.process, [])
            if call.f == "release" and call.ok:
                del tokens[-1:]
            elif call.f == "acquire" and call.ok:
                if not 0 < tokens.count(call.result) < self._holds_max:
                    grants.append(call)
                tokens.append(call.result)
        return grants

    def _duplicated(self, grants: list[Paired]) -> Iterator[dict[str, Any]]:
        holders: dict[int, list[Paired]] = {}
        for grant in grants:
            holders.setdefault(grant.result, []).append(grant)
        for token, held in holders.items():
            if len(held) > 1:
                what = f"token {token} was granted {len(held)} times"
                yield finding(self.name, "duplicated", what, token=token, **shown(*held))

    def _decreasing(
        self, operations: list[Paired], tokens: list[int], kind: str, verb: str
    ) -> Iterator[dict[str, Any]]:
        """Yield operations with a smaller token than one that returned before they were invoked."""
        events = [(operation.called, index, False) for index, operation in enumerate(operations)]
        events += [(operation.returned, index, True) for index, operation in enumerate(operations)]
        greatest = -1
        for _, index, ended in sorted(events):
            if ended:
                if greatest < 0 or tokens[index] > tokens[greatest]:
                    greatest = index
            elif greatest >= 0 and tokens[index] < tokens[greatest]:
                token, before = tokens[index], tokens[greatest]
                what = f"token {token} was {verb} after token {before} had been"
                involved = shown(operations[greatest], operations[index])
                yield finding(self.name, kind, what, token=token, **involved)

    def _ungranted(
        self, grants: list[Paired], crashed: list[Paired], writes: list[Paired]
    ) -> Iterator[dict[str, Any]]:
        """Yield writes that were accepted with a token that had not been granted."""
        granted: dict[int, int] = {}
        """Token -> earliest invocation that acquired it."""
        for acquire in grants:
            granted.setdefault(acquire.result, acquire.called)
        first_crash = min((acquire.called for acquire in crashed), default=None)
        for write in writes:
            token = write.argument[0]
            invoked = granted.get(token, first_crash)
            if invoked is not None and invoked < write.returned:
                continue
            what = f"a write was accepted with token {token}, which had not been granted"
            yield finding(self.name, "unknown-token", what, token=token, **shown(write))


class FencedWrites(FencedLock):
    """Like `FencedLock`, but a pass needs an accepted write, and after it a refused one with an
    older token.
    """

    def check(self, run: Run) -> Verdict:
        """See `FencedLock`; the fact ``lock_writes_refused`` counts those with such a token."""
        verdict = super().check(run)
        writes = [call for call in paired(run.history) if call.f == "write"]
        accepted = sorted((call.returned, call.argument[0]) for call in writes if call.ok)
        newest = [*accumulate((token for _, token in accepted), max)]
        refused = 0
        for call in writes:
            if call.type == "fail" and not run.history[call.returned].error.startswith(NO_CLIENT):
                before = bisect_left(accepted, (call.called, 0))
                refused += before > 0 and call.argument[0] < newest[before - 1]
        facts = {**verdict.facts, "lock_writes_refused": refused}
        if refused or not verdict:
            return Verdict(valid=verdict.valid, facts=facts, evidence=verdict.evidence)
        what = "no write was accepted, not even that of the lock's holder"
        if accepted:
            what = "no write with an old token was refused; for that, fenced_write must raise Fail"
        errors = [
            operation.error
            for operation in run.history
            if operation.f == "write" and operation.error
        ]
        what += f"; the last error: {errors[-1]}" if errors else ""
        return untested(self.name, facts, what)


def _overlaps(operations: list[Paired]) -> int:
    """Return how often the lock was granted before the release by another holder was invoked."""
    events = [(call.returned, True, call) for call in operations if call.f == "acquire" and call.ok]
    events += [(call.called, False, call) for call in operations if call.f == "release"]
    held: dict[int, None] = {}
    count = 0
    for _, granted, call in sorted(events, key=lambda event: event[0]):
        if granted:
            count += bool(held)
            held[call.process] = None
        else:
            held.pop(call.process, None)
    return count
