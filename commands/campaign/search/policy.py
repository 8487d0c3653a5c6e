"""The policy of a search: which source of runs gets the next worker, and why. Pure.

Each source *claims* a worker for one kind of `Work`, and each kind has a share of the workers'
time. A source that has nothing to do leaves its share to the others.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from math import inf
from typing import Final, NamedTuple, TypeVar

_Source = TypeVar("_Source")


class Work(Enum):
    """What a source would do next. `SHARES` explains each."""

    CONTROL = auto()
    FAULT_ROUND = auto()
    FAILED_SEED = auto()
    FAULTS_OF_AN_APPLICATION = auto()
    FAULTS_AT_EVENTS = auto()
    FIRST_FAULTS = auto()
    FIRST_SEEDS = auto()
    CHEAP_STATES = auto()
    NEW_FAULTS = auto()
    LATER_SEEDS = auto()
    DEAR_STATES = auto()
    REPRODUCER = auto()
    REPEATS = auto()


class Claim(NamedTuple):
    """A source asks for a worker, for about `cost_s`. A run that `is_short` computes all the time,
    so fewer of them run at once. One that `is_needed` begins whatever is left of the budget.
    """

    work: Work
    cost_s: float
    is_short: bool = False
    is_needed: bool = False


AT_ONCE: Final = inf
SHARES: Final = {
    # No search passes without its disk controls, and they are short.
    Work.CONTROL: AT_ONCE,
    # Nor does one without each kind of fault.
    Work.FAULT_ROUND: AT_ONCE,
    # The seed that has shown a known bug tells at once whether it is still there.
    Work.FAILED_SEED: AT_ONCE,
    # Most bugs of an application need one fault at the right place, and the list has them all.
    Work.FAULTS_OF_AN_APPLICATION: AT_ONCE,
    # Crashes after Raft events, which show a mistake at the first restart.
    Work.FAULTS_AT_EVENTS: 48,
    # The head of the list, if only that tests a promise such as a rollback, or if nights add it up.
    Work.FIRST_FAULTS: 24,
    # Most bugs of a store need a sequence of faults, and the first seeds have each kind once.
    Work.FIRST_SEEDS: 12,
    # A kill or a power loss at a new kind of moment takes a second or two. A few runs go on after
    # it, to meet the temporary files that it has left.
    Work.CHEAP_STATES: 12,
    # The rest of the list: each fault is new, but takes several seconds.
    Work.NEW_FAULTS: 6,
    # Other sequences and timings of faults that were all tried. For an application, that is all
    # that follows its list.
    Work.LATER_SEEDS: 1,
    # Partial losses and continued runs, at moments that have survived the plain crashes.
    Work.DEAR_STATES: 1,
    # Fresh seeds of a known bug measure its rate, or show its fix. Each bug has such a share.
    Work.REPRODUCER: 1,
    # Faults and crash states that this search has tried already.
    Work.REPEATS: 1 / 2,
}
KNOWN_BUG_FACTOR: Final = 4
"""A run without a goal that shows only known bugs counts so many times. Otherwise a frequent bug
would use up the budget, since its runs sit out the timeouts. A simulation sits out nothing.

The first seeds have a goal too, since each is of another kind.
"""


def in_turn(claims: Mapping[_Source, Claim], used: Mapping[_Source, float]) -> list[_Source]:
    """Return the sources in the order in which they are offered the next worker.

    `used` is the time that each source has had, divided by its share. Work that is due `AT_ONCE`
    comes first. Then comes the source that has used least after the run that it claims, so a long
    run waits until the others have had as much. Equal claims keep their order.
    """

    def used_afterwards(source: _Source) -> float:
        share = SHARES[claims[source].work]
        return -inf if share == AT_ONCE else used[source] + claims[source].cost_s / share

    return sorted(claims, key=used_afterwards)
