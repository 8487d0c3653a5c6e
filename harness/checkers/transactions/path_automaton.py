"""Automata that classify the paths of the cycle search (`cycles`) by the kinds of their edges.

Each automaton tabulates all states once, so that the search handles a state as an integer:
`Automaton.longer` is the transition table, `Automaton.names` the class of the cycle that a path
closes. Edges between hubs and barriers do not change the state.

`CLASSES` distinguishes Adya's classes and Cerone & Gotsman's G-nonadjacent. `PREFIX` recognises the
cycles that prefix consistency forbids: every rw directly follows a wr, process order or real time
(Cerone, Gotsman & Yang 2017).
"""

from collections.abc import Callable
from typing import Final, TypeVar

import msgspec

from reprise.harness.checkers.transactions.graph import (
    BARRIER,
    FAN,
    PROCESS,
    REALTIME,
    RW,
    VISIBLE,
    WR,
    WW,
)
from reprise.harness.checkers.transactions.lattice import ENDINGS

DATA: Final = (WW, WR, RW, VISIBLE, FAN)
"""Kinds of edges that follow from data dependencies."""

CLASS_NAMES: Final = ("G0", "G1c", "G-single", "G-nonadjacent", "G2-item")
"""Worst first: a model that forbids a class forbids all classes before it."""

PREFIX_NAMES: Final = ("prefix-cycle",)

_NONE, _RW, _WW, _ORDER = range(4)
_TYPES: Final = {RW: _RW, WW: _WW, VISIBLE: _WW, WR: _ORDER, PROCESS: _ORDER, REALTIME: _ORDER}

W = TypeVar("W")


class Automaton(msgspec.Struct, frozen=True):
    """A transition table: `longer[state][kind]` is the state after one more edge; state 0 is the
    empty path.

    `names[state]` is the class and suffix of the cycle that the path closes; ``""`` if it has no
    class.
    """

    longer: list[list[int]]
    names: list[tuple[str, str]]


def order_of(kind: int) -> int:
    """Return the index in `ENDINGS` of the order that an edge of this kind needs."""
    return {PROCESS: 1, REALTIME: 2}.get(kind, 0)


class _Path(msgspec.Struct, frozen=True):
    """What the class of a cycle depends on.

    `rw` counts rw edges up to 2, `first` and `last` say whether these edges are rw, `order` is the
    strongest order needed.
    """

    rw: int = 0
    first: int = _NONE
    last: int = _NONE
    adjacent: bool = False
    wr: bool = False
    order: int = 0


def _extend(path: _Path, kind: int) -> _Path:
    edge = _RW if kind == RW else _WW
    return _Path(
        rw=min(2, path.rw + (kind == RW)),
        first=path.first or edge,
        last=edge,
        adjacent=path.adjacent or path.last == edge == _RW,
        wr=path.wr or kind == WR,
        order=max(path.order, order_of(kind)),
    )


def _classify(path: _Path) -> tuple[str, str]:
    ending = ENDINGS[path.order]
    if path.rw < 2:
        return CLASS_NAMES[2 if path.rw else 1 if path.wr else 0], ending
    adjacent = path.adjacent or path.first == path.last == _RW
    return CLASS_NAMES[4 if adjacent else 3], ending


class _PrefixPath(msgspec.Struct, frozen=True):
    """As `_Path`; `unpreceded` says that some rw does not directly follow a wr or an order."""

    rw: bool = False
    first: int = _NONE
    last: int = _NONE
    unpreceded: bool = False
    order: int = 0


def _extend_prefix(path: _PrefixPath, kind: int) -> _PrefixPath:
    edge = _TYPES[kind]
    return _PrefixPath(
        rw=path.rw or edge == _RW,
        first=path.first or edge,
        last=edge,
        unpreceded=path.unpreceded or (edge == _RW and path.last not in (_NONE, _ORDER)),
        order=max(path.order, order_of(kind)),
    )


def _classify_prefix(path: _PrefixPath) -> tuple[str, str]:
    unpreceded = path.unpreceded or not path.rw or (path.first == _RW and path.last != _ORDER)
    return ("" if unpreceded else PREFIX_NAMES[0]), ENDINGS[path.order]


def _tabulate(
    empty: W, extend: Callable[[W, int], W], classify: Callable[[W], tuple[str, str]]
) -> Automaton:
    """Return an automaton with all states that can be reached from the empty path."""
    paths = [empty]
    numbers = {empty: 0}
    table: list[list[int]] = []
    for number, path in enumerate(paths):
        row = [number] * (max(*_TYPES, FAN, BARRIER) + 1)
        for kind in _TYPES:
            extended = extend(path, kind)
            if extended not in numbers:
                numbers[extended] = len(paths)
                paths.append(extended)
            row[kind] = numbers[extended]
        table.append(row)
    return Automaton(table, [classify(path) for path in paths])


CLASSES: Final = _tabulate(_Path(), _extend, _classify)
PREFIX: Final = _tabulate(_PrefixPath(), _extend_prefix, _classify_prefix)
