"""Checks a counter whose increments are positive and differ: every read is a sum of increments.

A read has all that were acknowledged before it, some of those that ran beside it, and some of those
with an unknown outcome; their part never shrinks. So an increment that counts twice is found
although the read is within the bounds. Sets of sums are the bits of an integer: no order is
searched for, and the time hardly depends on how many outcomes are unknown.
"""

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate
from typing import NamedTuple

from msgspec.structs import replace

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, obstructed
from reprise.harness.checkers.objects.counter_bounds import CounterBounds
from reprise.harness.history.paired import Paired, paired, shown

_MANY = 300
"""So many unknown increments are taken to add up to anything but less than the smallest."""


class _WrongRead(NamedTuple):
    what: str
    before: Paired
    read: Paired
    is_low: bool


class CounterSums(CounterBounds):
    """Checks the bounds, and then the sums."""

    def check(self, run: Run) -> Verdict:
        verdict = super().check(run)
        operations = paired(run.history)
        adds = [
            operation for operation in operations if operation.f == "add" and operation.possible
        ]
        reads = [operation for operation in operations if operation.f == "read" and operation.ok]
        reads.sort(key=lambda read: (read.result, read.called))
        facts = {**verdict.facts, "operations_judged": len(adds) + len(reads)}
        verdict = replace(verdict, facts=facts)
        highest = max((read.result for read in reads), default=0)
        if 0 < highest <= len(adds) < min(add.argument for add in adds):
            what = "the counter grew by 1 each time: the client's increment must add its amount"
            return obstructed(self.name, verdict.facts, what)
        wrong = verdict and (_going_back(reads) or _no_sum(adds, reads))
        if not wrong:
            return verdict
        found = finding(self.name, "sums", wrong.what, **shown(wrong.before, wrong.read))
        # Whether a bug breaks the bounds or only the sums depends on how many outcomes are unknown.
        message = "too low" if wrong.is_low else "too high"
        evidence = [{**found, "signed_as": "bounds", "message": message}]
        return Verdict(valid=False, facts=verdict.facts, evidence=evidence)


def _going_back(reads: Sequence[Paired]) -> _WrongRead | None:
    """Return the first read that began after another had returned more."""
    by_return = sorted(reads, key=lambda read: read.returned)
    highest: list[Paired] = []
    for read in by_return:
        highest.append(max([read, *highest[-1:]], key=lambda candidate: candidate.result))
        ended = bisect_left(by_return, read.called, key=lambda candidate: candidate.returned)
        if ended and (before := highest[ended - 1]).result > read.result:
            what = f"the counter went back from {before.result:,} to {read.result:,}"
            return _WrongRead(what, before, read, is_low=True)
    return None


def _no_sum(adds: Sequence[Paired], reads: Sequence[Paired]) -> _WrongRead | None:
    """Return the first read that is no sum, and the one before; `reads` are ordered by value."""
    waiting, before = list(reversed(adds)), reads[0]
    running: list[Paired] = []
    unknown: list[int] = []
    certain = least = 0
    parts = any_part = 1
    """What unknown increments may have added: so far, counted from `least`; and in
    any combination.
    """
    for position, read in enumerate(reads):
        while waiting and waiting[-1].called < read.returned:
            add = waiting.pop()
            if add.ok:
                running.append(add)
            else:
                unknown.append(add.argument)
                any_part = any_part | any_part << add.argument if len(unknown) < _MANY else -1
        certain += sum(add.argument for add in running if add.returned < read.called)
        running = [add for add in running if add.returned > read.called]
        room = max(-1, read.result - certain - least)
        beside = [add.argument for add in running if add.called < read.returned]
        left = (1 << room + 1) >> 1
        for amount in beside:
            left |= left >> amount
        parts = _sums(parts, unknown, room) & left & any_part >> least
        if not parts:
            what = f"the counter was read as {read.result:,}, which no increments add up to"
            # A running increment can cover a loss in this read, but not in all later ones.
            is_low = _least_surplus(adds, reads[position:]) < least
            return _WrongRead(f"{what}: one counts twice or is lost", before, read, is_low)
        lowest = (parts & -parts).bit_length() - 1
        parts, least, before = parts >> lowest, least + lowest, read
    return None


def _least_surplus(adds: Sequence[Paired], reads: Sequence[Paired]) -> int:
    """Return the least that any of `reads` has beyond what was acknowledged before it."""
    acknowledged = sorted((add.returned, add.argument) for add in adds if add.ok)
    totals = [0, *accumulate(amount for _, amount in acknowledged)]
    return int(
        min(read.result - totals[bisect_left(acknowledged, (read.called,))] for read in reads)
    )


def _sums(starts: int, amounts: Sequence[int], most: int) -> int:
    """Return all sums up to `most` of one of `starts` and any of `amounts`."""
    allowed = (1 << most + 1) - 1
    if len(amounts) >= _MANY:
        return starts | -1 << min(amounts)
    for amount in amounts:
        if amount <= most:
            starts |= starts << amount & allowed
    return starts
