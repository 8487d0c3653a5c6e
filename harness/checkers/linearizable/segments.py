"""Checks a part of a history without what came before it. This makes counterexamples small, and
works where the search for the whole history does not finish.

A *segment* begins at a position, its cut. Operations that returned before the cut are removed, and
the object may be in any state there. Of operations that were open at the cut only changes remain,
and like those of crashed operations they may or may not take effect. All this only removes
constraints, so a segment without a linearization from any state proves that the history has none.

Rows may be removed from a segment if no remaining row can have seen their effect (`RowVisibility`):
a linearization of all rows without them is then one of the rest.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    INFINITY,
    NIL,
    CallKind,
    Calls,
    Column,
    Flags,
)

SEGMENTED_MODELS = ("register", "cas-register", "refusing-register", "mutex")
"""Models in which a single operation can produce any state."""

_NOTHING, _UNLOCKED = -1, 0
_POSITIONS_BEFORE = 2
"""Positions that the operation takes up which produces the initial state of a segment."""


class _Transitions(msgspec.Struct):
    """The state that each row needs, the one that it must not find, and the one to which it leads;
    `_NOTHING` if none.
    """

    need: Column
    refuse: Column
    lead: Column


def _transitions(calls: Calls, model: str) -> _Transitions:
    kind, none = calls.kind, np.full(len(calls), _NOTHING)
    if model == "mutex":
        acquires = kind == CallKind.ACQUIRE
        owner = calls.value + 1
        return _Transitions(
            np.where(acquires, _UNLOCKED, owner), none, np.where(acquires, owner, _UNLOCKED)
        )
    needs = (kind == CallKind.READ) | (kind == CallKind.CAS)
    refuses = kind == CallKind.CAS_REFUSED
    return _Transitions(
        np.where(needs, calls.value, _NOTHING),
        np.where(refuses, calls.value, _NOTHING),
        np.where(
            kind == CallKind.WRITE,
            calls.value,
            np.where(kind == CallKind.CAS, calls.value_to, _NOTHING),
        ),
    )


class RowVisibility:
    """Which rows of one key can have seen the effect of which others, given their times and the
    definite changes in between.
    """

    def __init__(self, calls: Calls, model: str) -> None:
        transitions = _transitions(calls, model)
        need, refuse, lead = (
            numbers[:, np.newaxis]
            for numbers in (transitions.need, transitions.refuse, transitions.lead)
        )
        changes = transitions.lead >= 0
        matches = (need == lead.T) & (need >= 0) | (refuse != lead.T) & (refuse >= 0)
        matches &= changes
        called, returned = calls.called, calls.returned
        hides = changes & ~matches & (returned < called[:, np.newaxis])
        hidden_before = np.where(hides, called, -1).max(axis=1, initial=-1)
        self._sees: Flags = (
            matches
            & (called < returned[:, np.newaxis])
            & (returned >= hidden_before[:, np.newaxis])
        )

    def closed(self, kept: Column) -> Column:
        """Return `kept` and every row whose effect one of them can have seen, transitively."""
        included = np.zeros(len(self._sees), dtype=np.bool_)
        new = kept
        while len(new):
            included[new] = True
            new = np.flatnonzero(self._sees[new].any(axis=0) & ~included)
        return np.flatnonzero(included)


def history_until(calls: Calls, position: int) -> Calls:
    """Return the history as it was at `position`."""
    begun = calls.select(np.flatnonzero(calls.called <= position))
    returned = np.where(begun.returned <= position, begun.returned, INFINITY)
    return msgspec.structs.replace(begun, returned=returned)


def segment(calls: Calls, model: str, cut: int) -> tuple[Column, Calls]:
    """Return the rows of the segment of one key that begins at position `cut`, and the segment
    itself.
    """
    crossing = calls.called < cut
    changes = _transitions(calls, model).lead >= 0
    definite = calls.returned < INFINITY
    rows = np.flatnonzero((calls.returned >= cut) & np.where(crossing | ~definite, changes, True))
    selected = calls.select(rows)
    returned = np.where(crossing[rows], INFINITY, selected.returned)
    selected = msgspec.structs.replace(selected, returned=returned)
    seen = _relevant(selected, model)
    return rows[seen], selected.select(seen)


def _relevant(calls: Calls, model: str) -> Column:
    """Return all rows except optional ones that lead to a state which no row needs."""
    transitions = _transitions(calls, model)
    if (transitions.refuse >= 0).any():
        return np.arange(len(calls))
    kept = calls.returned < INFINITY
    count = -1
    while count != kept.sum():
        count = int(kept.sum())
        kept |= (transitions.lead >= 0) & np.isin(
            transitions.lead, transitions.need[kept & (transitions.need >= 0)]
        )
    return np.flatnonzero(kept)


def from_every_state(calls: Calls, model: str) -> list[Calls]:
    """Return the segment once for each state that matters, each time with a first operation that
    produces this state.
    """
    transitions = _transitions(calls, model)
    known = np.unique(np.concatenate([transitions.need, transitions.refuse, transitions.lead]))
    states = [int(state) for state in known if state >= 0]
    kind, first_values = CallKind.WRITE, [NIL, *states, max(states, default=NIL) + 1]
    if model == "mutex":
        kind, first_values = CallKind.ACQUIRE, [state - 1 for state in states if state != _UNLOCKED]
        first_values.append(max(first_values, default=NIL) + 1)
    found = [_with_first(calls, kind, value) for value in dict.fromkeys(first_values)]
    return [*found, _shifted(calls)] if model == "mutex" else found


def _shifted(calls: Calls) -> Calls:
    returned = np.where(calls.returned < INFINITY, calls.returned + _POSITIONS_BEFORE, INFINITY)
    return msgspec.structs.replace(
        calls, called=calls.called + _POSITIONS_BEFORE, returned=returned
    )


def _with_first(calls: Calls, kind: CallKind, value: int) -> Calls:
    """Return the rows with an additional operation before all of them."""
    later = _shifted(calls)
    fixed = {
        "called": 0,
        "returned": 1,
        "key": 0,
        "kind": int(kind),
        "value": value,
        "value_to": NIL,
    }
    return Calls(
        **{name: np.concatenate([[number], getattr(later, name)]) for name, number in fixed.items()}
    )


def join_histories(parts: list[Calls]) -> Calls:
    """Return several histories of one key each as one history with several keys."""
    names = ("called", "returned", "kind", "value", "value_to")
    columns = {name: np.concatenate([getattr(part, name) for part in parts]) for name in names}
    key = np.repeat(np.arange(len(parts)), [len(part) for part in parts])
    order = np.lexsort((key, columns["called"]))
    return Calls(key=key, **columns).select(order)
