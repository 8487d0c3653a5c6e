"""Lay out the *facts* of a run for its report, as single values and tables. Facts are what checkers
count and measure beside their verdict, such as the number of leader changes.

A fact that maps names to numbers becomes a table with two columns, and a map of such maps a table
with a column for each inner name, so a new fact needs no change here.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final

import msgspec

from reprise.cluster.crash_points import point_phrase
from reprise.reports.wording import fact_amount, fact_name

_OF_RAFT: Final = (
    "halted_exits",
    "halts",
    "installs",
    "joins_by_snapshot",
    "leader_changes",
    "leader_transfers",
    "membership_changes",
    "restores",
    "snapshots",
    "torn_tails_cut",
)
"""Every run counts these, but few programs beside the reference cluster report any."""


class SingleFact(msgspec.Struct, frozen=True, kw_only=True):
    """A fact with one value; `nothing` is true for zero and empty values."""

    name: str
    value: str
    nothing: bool


class FactTable(msgspec.Struct, frozen=True, kw_only=True):
    """A fact that is a table: the headings of all columns but the first, and the cells."""

    title: str
    heads: list[str]
    rows: list[list[str]]


def idle_facts_of_raft(facts: Mapping[str, Any]) -> list[str]:
    """Return the names of the facts that the page of a system leaves out."""
    return [name for name in _OF_RAFT if not facts.get(name)]


def single_facts(facts: Mapping[str, Any], without: Iterable[str] = ()) -> list[SingleFact]:
    """Return every fact that is a single value."""
    left_out = frozenset(without)
    return [
        SingleFact(name=fact_name(name), value=fact_amount(name, value), nothing=not value)
        for name, value in facts.items()
        if not isinstance(value, Mapping) and name not in left_out
    ]


def tables(facts: Mapping[str, Any], without: Collection[str] = ()) -> list[FactTable]:
    """Return every fact that is a table and not empty."""
    return [
        _table(name, value)
        for name, value in facts.items()
        if isinstance(value, Mapping) and value and name not in without
    ]


def _table(name: str, fact: Mapping[str, Any]) -> FactTable:
    wide = {key: _flat(value) for key, value in fact.items() if isinstance(value, Mapping)}
    if not wide:
        rows = [[point_phrase(str(key)), fact_amount(name, value)] for key, value in fact.items()]
        return FactTable(title=fact_name(name), heads=[], rows=rows)
    columns = list(dict.fromkeys(column for values in wide.values() for column in values))
    return FactTable(
        title=fact_name(name),
        heads=[head for head, _ in columns],
        rows=[
            [
                str(key),
                *(
                    "" if column not in values else fact_amount(column[1], values[column])
                    for column in columns
                ),
            ]
            for key, values in wide.items()
        ],
    )


def _flat(values: Mapping[str, Any]) -> dict[tuple[str, str], Any]:
    """Return (column heading, name of the fact for the unit) -> value, with one level of nesting
    flattened.
    """
    flat: dict[tuple[str, str], Any] = {}
    for name, value in values.items():
        if isinstance(value, Mapping):
            flat.update({(f"{fact_name(name)} {key}", name): inner for key, inner in value.items()})
        else:
            flat[fact_name(name), name] = value
    return flat
