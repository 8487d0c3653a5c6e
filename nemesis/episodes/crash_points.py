"""Learn where an unmodified program can be crashed, and draw one such crash point. Pure.

The nemesis watches what nodes do to their disks and write to their logs. A *step* of the program is
a kind of operation on a kind of file, or a kind of log line. It is learned for the *phase* in which
it happened (under load, at a start, in a maintenance operation), and chosen only for that phase,
where it can come again. Rare steps are where snapshots are made and logs are cut, so they come
first.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import Final, get_args

import msgspec

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.worlds.disks.file_kinds import file_kind
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import DiskOperation

LOAD: Final = "load"
START: Final = "start"
REJOIN: Final = "rejoin"
"""The phase of a node that comes back without a restart."""
LOG: Final = "log"
"""Stands in place of an operation on the disk for a line of the log."""

LINE_WORDS: Final = 12
"""So many words tell the kind of a line."""
FREQUENT: Final = 4
NUMBER_MAX: Final = 6
SOON_NS: Final = 2_000_000_000
"""A crash comes at one of the first occurrences of its step; under load, at one that comes
so soon.
"""
_OPERATIONS: Final = frozenset(get_args(DiskOperation))

ObservedStep = tuple[str, str]
"""An operation and a pattern for its files, or `LOG` and a regular expression."""


def line_kind(line: str) -> str:
    """Return a regular expression for lines of the same kind: their first words without digits."""
    words = [word for word in re.findall(r"\w+", line[:1000]) if word.isalpha()]
    return ".*?".join(words[:LINE_WORDS])


def disk_steps(records: Iterable[LedgerRecord]) -> Counter[ObservedStep]:
    """Return how often a node has taken each step on its disk."""
    steps: Counter[ObservedStep] = Counter()
    for (operation, path), count in Counter(
        (record.operation, record.path) for record in records
    ).items():
        if operation in _OPERATIONS:
            steps[operation, file_kind(path)] += count
    return steps


class CrashPoint(msgspec.Struct, frozen=True):
    """The `number`-th occurrence of a step, and how long it may take to come."""

    operation: str
    pattern: str
    number: int
    after: bool
    wait_ns: int


class LearnedSteps:
    """The steps that the nodes of one run were seen to take."""

    def __init__(self) -> None:
        self._seen: defaultdict[str, Counter[ObservedStep]] = defaultdict(Counter)
        """Phase -> how often each step happened in it."""
        self._most: defaultdict[str, Counter[ObservedStep]] = defaultdict(Counter)
        """How often a step happened at most in one look at one node."""
        self._time_ns: Counter[str] = Counter()
        """How long all nodes together were watched under load; for other phases the longest time of
        one.
        """
        self._tried: Counter[ObservedStep] = Counter()
        self._failed: Counter[ObservedStep] = Counter()
        """How often each step was drawn for a crash, and for an error of the disk."""
        self._growing: set[str] = set()
        """The kinds of file whose writes have needed new blocks, which a full disk refuses."""

    def see(
        self, phase: str, records: Sequence[LedgerRecord], lines: Iterable[str], time_ns: int
    ) -> None:
        """Learn from what one node did during `time_ns` of `phase`."""
        steps = Counter((LOG, kind) for kind in map(line_kind, lines) if kind)
        steps += disk_steps(records)
        writes = disk_steps(record for record in records if not record.in_place)
        self._growing.update(files for operation, files in writes if operation == "write")
        self._seen[phase].update(steps)
        before_ns = self._time_ns[phase]
        self._time_ns[phase] = before_ns + time_ns if phase == LOAD else max(before_ns, time_ns)
        self._most[phase] |= steps

    def choose_files(self, phase: str, operation: str, draw: Stream) -> CrashPoint | None:
        """Draw a kind of file that `operation` will soon meet in `phase`; None if none is known.

        Under load two of three draws go to the most frequent kind. Other phases get the other
        kinds in turn, because the load goes on in them.
        """
        seen, time_ns = self._seen[phase], self._time_ns[phase]
        waits_ns = {
            step: time_ns // count if phase == LOAD else time_ns
            for step, count in seen.items()
            if step[0] == operation and (phase != LOAD or time_ns // count <= SOON_NS)
        }
        growing = {step: ns for step, ns in waits_ns.items() if step[1] in self._growing}
        if operation == "write" and growing:
            waits_ns = growing
        if not waits_ns:
            return None
        steps = sorted(waits_ns, key=self._seen[LOAD].__getitem__, reverse=True)
        if phase != LOAD and self._seen[LOAD][steps[0]]:
            steps = steps[1:] or steps
        if phase != LOAD:
            least = min(self._failed[step] for step in steps)
            steps = [step for step in steps if self._failed[step] == least]
        step = steps[0 if phase == LOAD and draw.below(3) else draw.below(len(steps))]
        self._failed[step] += 1
        return CrashPoint(*step, number=1, after=False, wait_ns=2 * waits_ns[step])

    def choose(self, phase: str, draw: Stream) -> CrashPoint | None:
        """Draw a crash point for `phase`, None if nothing is known about it.

        Of the steps that were tried least, each is half as likely as the next rarer one; but a
        third of the crashes on disks go to the most frequent steps, which log and apply every
        write. Logs have many more kinds than disks, and get a quarter of the crashes. Under load a
        line must have come again.
        """
        seen = self._seen[phase]
        lines = [
            step
            for step in seen
            if step[0] == LOG and (phase != LOAD or self._most[phase][step] > 1)
        ]
        files = [step for step in seen if step[0] != LOG]
        steps = lines if lines and (not files or not draw.below(4)) else files
        if not steps:
            return None
        rank = {
            step: (
                self._tried[step],
                sum(counts[step] for counts in self._seen.values()).bit_length(),
                draw.fraction(),
            )
            for step in steps
        }
        steps.sort(key=rank.__getitem__)
        if steps is files and not draw.below(3):
            steps = sorted(files, key=seen.__getitem__, reverse=True)[:FREQUENT]
            steps = [steps[draw.below(len(steps))]]
        step = next((step for step in steps if draw.below(2)), steps[0])
        self._tried[step] += 1
        most, wait_ns = min(NUMBER_MAX, self._most[phase][step]), self._time_ns[phase]
        period_ns = wait_ns // seen[step]
        if phase == LOAD:
            most = min(most, max(1, SOON_NS // max(1, period_ns)))
        number = 1 + draw.below(most)
        wait_ns = 2 * number * period_ns if phase == LOAD else wait_ns
        return CrashPoint(*step, number, bool(draw.below(2)), wait_ns)
