"""Checks for long forks: two reads that disagree on which of two writes came first.

Parallel snapshot isolation allows them, snapshot isolation does not (Jepsen's long-fork; Sovran et
al. 2011). Operations are transactions: one write ``[[w, k, v]]`` of a register that is written only
once, or reads ``[[r, k, v] ...]`` of several registers at once. Whatever the order of the writes,
of two reads of the same registers one must have seen all writes that the other saw. Two reads that
each saw a write that the other missed are a *fork*.

Reads of the same registers are sorted by the number of writes seen, and only neighbours are
compared, as inclusion is transitive. A value that was not written before the read returned is
*unexpected*. If a register is written twice, the verdict is unknown.
"""

from collections.abc import Iterable
from itertools import pairwise
from typing import Any

import msgspec

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, capped, finding
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, paired, shown
from reprise.harness.history.values import frozen, thawed


class _Reading(msgspec.Struct, frozen=True):
    """A read: the registers that it read, and those in which it saw a write."""

    registers: frozenset[Any]
    seen: frozenset[Any]
    read: Paired


class LongFork:
    """Checks for long forks; see the module."""

    name = "long-fork"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "readers agreed on the order of writes", "{fork_reads:read}", counter="fork_reads"
            ),
        ),
    )

    def __init__(self, group_size: int = 0) -> None:
        """`group_size`: number of registers that every read must have; 0 allows any number."""
        self._group_size = group_size

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``fork_reads``, ``fork_reads_early`` (saw no write), ``fork_reads_late`` (saw all
        writes), ``forks``.
        """
        writes, twice, readings = _classified(paired(run.history))
        unexpected = [found for reading in readings for found in self._unexpected(reading, writes)]
        forks = [self._fork(*pair) for pair in _forks(readings)]
        early = sum(not reading.seen for reading in readings)
        late = sum(reading.seen == reading.registers for reading in readings)
        facts = {
            "fork_reads": len(readings),
            "fork_reads_early": early,
            "fork_reads_late": late,
            "forks": len(forks),
        }
        evidence = unexpected + forks
        if evidence and not twice:
            return Verdict(valid=False, facts=facts, evidence=capped(evidence))
        unknown = [finding(self.name, "multiple-writes", what) for what in twice]
        odd = [each for each in readings if len(each.registers) != self._group_size]
        if odd and self._group_size:
            what = f"a read has {len(odd[0].registers)} registers instead of {self._group_size}"
            unknown.append(finding(self.name, "group-size", what, **shown(odd[0].read)))
        if early + late == len(readings):
            what = "no read saw one write and missed another"
            unknown.append(finding(self.name, "stimulus", what))
        if unknown:
            return Verdict(valid="unknown", facts=facts, evidence=unknown[:EVIDENCE_MAX])
        return Verdict(valid=True, facts=facts)

    def _unexpected(
        self, reading: _Reading, writes: dict[Any, tuple[Any, Paired]]
    ) -> Iterable[dict[str, Any]]:
        read = reading.read
        for _, register, value in read.result:
            written, write = writes.get(frozen(register), (None, None))
            if value is None:
                continue
            if write is None or written != frozen(value) or write.called > read.returned:
                what = f"{value!r} was read from {register!r}, but had not been written"
                yield finding(self.name, "unexpected", what, key=register, **shown(read))

    def _fork(self, first: _Reading, second: _Reading) -> dict[str, Any]:
        key, other_key = (
            thawed(min(a.seen - b.seen, key=repr)) for a, b in ((first, second), (second, first))
        )
        what = (
            f"one read saw the write of {key!r} and not that of {other_key!r}, "
            f"another saw {other_key!r} and not {key!r}"
        )
        return finding(
            self.name, "long-fork", what, keys=[key, other_key], **shown(first.read, second.read)
        )


def _classified(
    operations: list[Paired],
) -> tuple[dict[Any, tuple[Any, Paired]], list[str], list[_Reading]]:
    """Return register -> (value, write), the reasons why the history cannot be checked, and the
    reads.
    """
    writes: dict[Any, tuple[Any, Paired]] = {}
    twice: dict[str, None] = {}
    readings: list[_Reading] = []
    for operation in operations:
        if not operation.possible:
            continue
        if operation.argument and operation.argument[0][0] in ("w", "write"):
            for _, register, value in operation.argument:
                key = frozen(register)
                if key in writes:
                    twice[f"register {register!r} was written twice"] = None
                writes.setdefault(key, (frozen(value), operation))
        elif operation.ok and operation.result:
            seen = [
                frozen(register) for _, register, value in operation.result if value is not None
            ]
            registers = frozenset([frozen(register) for _, register, _ in operation.result])
            readings.append(_Reading(registers, frozenset(seen), operation))
    return writes, list(twice), readings


def _forks(readings: list[_Reading]) -> Iterable[tuple[_Reading, _Reading]]:
    """Yield neighbouring reads of the same registers that each saw a write which the
    other missed.
    """
    groups: dict[frozenset[Any], list[_Reading]] = {}
    for reading in readings:
        groups.setdefault(reading.registers, []).append(reading)
    for group in groups.values():
        group.sort(key=lambda reading: len(reading.seen))
        for smaller, larger in pairwise(group):
            if not smaller.seen <= larger.seen:
                yield smaller, larger
