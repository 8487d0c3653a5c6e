"""The data for the page of ``reprise serve`` that compares two stored runs: scenario, verdicts,
facts, latencies, and the first operation in which their histories differ.
"""

from collections.abc import Mapping, Sequence
from itertools import zip_longest
from typing import Any, Final

import msgspec

from reprise.harness.checkers.checker import verdict_word
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.night_evidence import Commit
from reprise.reports.columns import rows
from reprise.reports.facts import single_facts, tables
from reprise.reports.results.run_data import Result
from reprise.reports.wording import (
    INJECTOR,
    compact,
    duration_phrase,
    injection_phrase,
    time_phrase,
)

NEAR: Final = 3
"""Number of operations shown before and after the first difference."""


class ComparedProperty(msgspec.Struct, frozen=True):
    """One property of both runs; an empty value is missing."""

    name: str
    left: str
    right: str

    @property
    def differs(self) -> bool:
        return self.left != self.right


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """The tables of the page. `parts_at` says where the histories part; empty if they are equal."""

    scenario: list[ComparedProperty]
    verdicts: list[ComparedProperty]
    facts: list[ComparedProperty]
    latencies: list[ComparedProperty]
    parts_at: str
    operations: list[ComparedProperty]


def compare(left: Result, right: Result) -> Comparison:
    """Compare two runs. Raise NotARunFolder or HistoryDamaged if one cannot be read."""
    parts_at, near = _first_difference(left.history, right.history)
    return Comparison(
        scenario=_lines(_options(left), _options(right)),
        verdicts=_lines(_verdicts(left), _verdicts(right)),
        facts=_lines(_facts(left), _facts(right)),
        latencies=_lines(_operations(left), _operations(right)),
        parts_at=parts_at,
        operations=near,
    )


def _lines(left: Mapping[str, Any], right: Mapping[str, Any]) -> list[ComparedProperty]:
    """Return a line for each name of either side, in the order of the left one."""
    names = dict.fromkeys([*left, *right])
    return [ComparedProperty(name, _text(left.get(name)), _text(right.get(name))) for name in names]


def _text(value: Any) -> str:
    return value if isinstance(value, str) else compact(value)


def _options(run: Result) -> dict[str, Any]:
    """Return the keys of the scenario, each of its options as one, and the version and the commit
    of the program.
    """
    scenario = dict(run.scenario)
    options = {f"-o {name}": value for name, value in scenario.pop("options", {}).items()}
    commit = Commit.of(run.data.get("commit"))
    return {
        **options,
        **scenario,
        **({"program": run.data["program"]} if "program" in run.data else {}),
        **({"commit": commit.words} if commit.id else {}),
    }


def _facts(run: Result) -> dict[str, str]:
    """Return all facts but those of operations, which `_operations` has."""
    found = {fact.name: fact.value for fact in single_facts(run.facts)}
    for table in tables(run.facts):
        if not table.heads:
            found |= {f"{table.title}: {name}": value for name, value in table.rows}
    return found


def _verdicts(run: Result) -> dict[str, str]:
    if run.valid is None:
        return {"run": "unfinished"}
    checkers = run.run_result.checkers
    return {
        "run": verdict_word(run.valid),
        **{name: verdict_word(checker.valid) for name, checker in checkers.items()},
    }


def _operations(run: Result) -> dict[str, str]:
    """Return how many operations of each kind ended how, and the latencies of successful ones."""
    found: dict[tuple[str, str], list[int]] = {}
    for row in rows(run.history, run.end_ns):
        if row.process != NEMESIS:
            found.setdefault((row.f, row.type), []).append(row.end_us - row.start_us)
    lines = {}
    for (f, kind), latencies in sorted(found.items()):
        count = len(latencies)
        lines[f"{f} {kind}"] = f"{count:,}"
        if kind == "ok":
            latencies.sort()
            lines[f"{f} median"] = duration_phrase(latencies[(count - 1) // 2] * 1000)
            lines[f"{f} 99 %"] = duration_phrase(latencies[-(-count * 99 // 100) - 1] * 1000)
    return lines


def _first_difference(
    left: Sequence[Operation], right: Sequence[Operation]
) -> tuple[str, list[ComparedProperty]]:
    """Return where the histories differ first, and the operations around that place."""
    for index, (mine, other) in enumerate(zip_longest(left, right)):
        if mine != other:
            first = max(0, index - NEAR)
            shown = range(first, min(index + NEAR + 1, max(len(left), len(right))))
            at = min(event.time_ns for event in (mine, other) if event is not None)
            lines = [ComparedProperty(str(n), _event(left, n), _event(right, n)) for n in shown]
            return f"event {index}, {time_phrase(at)} after the start", lines
    return "", []


def _event(history: Sequence[Operation], index: int) -> str:
    if index >= len(history):
        return "(the history has ended)"
    operation = history[index]
    if operation.process == NEMESIS:
        return f"{operation.time_ns / 1e9:.6f} s {INJECTOR} {injection_phrase(operation)}"
    who = f"client {operation.process}"
    parts = [
        f"{operation.time_ns / 1e9:.6f} s",
        who,
        operation.type,
        operation.f,
        compact(operation.value),
        operation.error,
    ]
    return " ".join(word for word in parts if word)
