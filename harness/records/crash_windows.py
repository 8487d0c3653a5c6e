"""Sort the crash states of a cluster that fail with one signature into *windows*. Pure.

Two bugs may have one symptom. But each needs a crash within its own stretch of a node's file
operations, and crashes before and after that stretch pass.

Time alone cannot tell such stretches apart: a store takes many snapshots in a recording, on several
nodes, and one bug would get a window for each. So a window consists of *places*, which recur. All
nodes crash together, and a failure is put down to the node whose place fails most reliably. Places
are one window if a node goes from one to the other without passing a place at which crashes pass.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from itertools import pairwise
from typing import Final, NamedTuple

import msgspec

from reprise.harness.records.cluster_states import Loss

WINDOWS_KEPT_MAX: Final = 5
"""So many windows of one cause keep a run. Further ones are only counted."""
_WEIGHT_OF_A_PASS: Final = 2
"""A pass speaks for the places of all nodes, but a failure against only one of them."""
_DOUBT: Final = 0.5
"""So a place that has failed in its only try is less suspect than one that has failed in most."""

StepPair = tuple[str, str]
"""Two kinds of file operation that follow each other at a node."""


class Place(msgspec.Struct, frozen=True, array_like=True):
    """Where a node stands: `after` one kind of file operation and `before` the next. Routine writes
    do not count. `situation` says what the node is doing, unless it just serves.
    """

    situation: str
    after: str
    before: str

    @property
    def pair(self) -> StepPair:
        """Its two operations. They are the same code in each situation, and so one window."""
        return self.after, self.before


class NodeAtCrash(msgspec.Struct, frozen=True, array_like=True):
    """The `place` of a node, and the kinds of file operation that it has made `earlier` and `later`
    in the recording.
    """

    place: Place
    earlier: tuple[str, ...] = ()
    later: tuple[str, ...] = ()

    def earlier_pairs(self) -> list[StepPair]:
        """Return where it has come from, the nearest first."""
        return [*pairwise((*self.earlier, self.place.after))][::-1]

    def later_pairs(self) -> list[StepPair]:
        """Return where it has gone on, the nearest first."""
        return [*pairwise((self.place.before, *self.later))]


class CrashPlaces(msgspec.Struct, frozen=True):
    """Where all nodes stood at the crash of one state."""

    stage: str
    loss: Loss
    nodes: tuple[NodeAtCrash, ...]

    @property
    def places(self) -> tuple[Place, ...]:
        """Those of its nodes, each once."""
        return tuple(dict.fromkeys(node.place for node in self.nodes))


class FailedState(NamedTuple):
    """A failing crash state, with its folder if it is stored."""

    crash: CrashPlaces
    seed: int
    run: str


class CrashWindow(msgspec.Struct, frozen=True, kw_only=True):
    """So many `states` have failed in these `stages`, with a node `after` one of these kinds of
    file operation and `before` one of those. `run` is the folder of one, or empty.
    """

    after: list[str]
    before: list[str]
    stages: list[str]
    states: int
    seed: int
    run: str


def windows_of(failed: Sequence[FailedState], passed: Sequence[CrashPlaces]) -> list[CrashWindow]:
    """Return the windows of the states that have `failed` with one signature, the largest first.
    Of equally telling states, the first that is stored stands for its window.
    """
    # A kill that passes says nothing about a bug that needs a power loss.
    losses = {state.crash.loss for state in failed}
    passes = Counter(place for crash in passed if crash.loss in losses for place in crash.places)
    failures = Counter(place for state in failed for place in state.crash.places)

    def suspicion(node: NodeAtCrash) -> float:
        own = failures[node.place]
        return own / (own + _WEIGHT_OF_A_PASS * passes[node.place] + _DOUBT)

    suspects = [max(state.crash.nodes, key=suspicion) for state in failed]
    links = _links(suspects, passes)
    groups = _joined([node.place.pair for node in suspects], links)
    windows = []
    for pairs in groups:
        states = zip(failed, suspects, strict=True)
        own = [state for state, node in states if node.place.pair in pairs]
        foreign = {pair for other in groups if other is not pairs for pair in other}
        windows.append(_window(pairs, links, own, foreign))
    windows.sort(key=lambda window: -window.states)
    further = [msgspec.structs.replace(window, run="") for window in windows[WINDOWS_KEPT_MAX:]]
    return [*windows[:WINDOWS_KEPT_MAX], *further]


def _links(
    suspects: Sequence[NodeAtCrash], passes: Mapping[Place, int]
) -> set[tuple[StepPair, StepPair]]:
    """Return each failing pair with the next one, unless a crash between them has passed.

    The later failure must have come the same way. An install may end just like a local snapshot,
    and a bug of the one must not be joined with a bug of the other.
    """
    ways = {
        (earlier, distance, node.place.pair)
        for node in suspects
        for distance, earlier in enumerate(node.earlier_pairs())
    }
    links = set()
    for node in suspects:
        for distance, later in enumerate(node.later_pairs()):
            if (node.place.pair, distance, later) in ways:
                links.add((node.place.pair, later))
                break
            if Place(node.place.situation, *later) in passes:
                break
    return links


def _joined(
    pairs: Sequence[StepPair], links: AbstractSet[tuple[StepPair, StepPair]]
) -> list[list[StepPair]]:
    """Return the groups of linked pairs, all in the order in which they have first failed."""
    numbers = {pair: number for number, pair in enumerate(dict.fromkeys(pairs))}
    for link in sorted(links):
        kept, dropped = sorted(numbers[pair] for pair in link)
        numbers = {pair: kept if own == dropped else own for pair, own in numbers.items()}
    return [
        [pair for pair, own in numbers.items() if own == number]
        for number in sorted({*numbers.values()})
    ]


def _window(
    pairs: Sequence[StepPair],
    links: AbstractSet[tuple[StepPair, StepPair]],
    states: Sequence[FailedState],
    foreign: AbstractSet[StepPair],
) -> CrashWindow:
    earlier, later = {link[0] for link in links}, {link[1] for link in links}
    # Work that fails throughout, and is repeated, has neither a beginning nor an end.
    first = [pair for pair in pairs if pair not in later] or pairs
    last = [pair for pair in pairs if pair not in earlier] or pairs

    def rank(state: FailedState) -> tuple[bool, bool]:
        # A state with a second node in another window may show only the bug of that window.
        return not state.run, any(place.pair in foreign for place in state.crash.places)

    example = min(states, key=rank)
    return CrashWindow(
        after=[*dict.fromkeys(after for after, _ in first if after)],
        before=[*dict.fromkeys(before for _, before in last if before)],
        stages=[*dict.fromkeys(state.crash.stage for state in states)],
        states=len(states),
        seed=example.seed,
        run=example.run,
    )
