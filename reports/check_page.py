"""Render the results of ``reprise check`` as one self-contained HTML page without a script.

The caller passes the operations around each finding (`FindingOperations`), since results do not
contain the history.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from reprise.harness.checkers.checker import verdict_word
from reprise.harness.checkers.invariant_names import name_of
from reprise.harness.run_result import CheckResult
from reprise.reports.facts import single_facts, tables
from reprise.reports.page import render_template
from reprise.reports.svg import Bar, cycle, timeline
from reprise.reports.wording import counted

FINDINGS_MAX: Final = 25
"""Maximum number of findings on a page; results.json has all."""

_HOW: Final = ("judged_by", "models", "search_steps", "search_complete", "orders_tried")
"""Facts that say how the verdict was reached."""


class FindingOperations(msgspec.Struct, frozen=True):
    """The operations of one finding, and those that overlap them."""

    bars: Sequence[Bar] = ()


class _Finding(msgspec.Struct, frozen=True, kw_only=True):
    number: int
    name: str
    lead: str
    sentences: list[str]
    pictures: list[str]


def render_check(results: CheckResult, shown: Sequence[FindingOperations], command: str) -> str:
    """Return the HTML page.

    `results` is the object that ``--json`` prints, `shown` belongs to its evidence, and `command`
    repeats the check.
    """
    evidence = results.evidence
    facts = {
        name: ", ".join(map(str, value)) or "none" if isinstance(value, list) else value
        for name, value in results.facts.items()
    }
    torn = f"ignored an incomplete last line: {results.torn[:60]!r}"
    return render_template(
        "check.html",
        verdict=verdict_word(results.valid),
        title=f"{Path(results.file).name} as {results.model}",
        headline=_headline(results),
        about=_about(results),
        command=command,
        notes=[*results.notes, torn] if results.torn else results.notes,
        findings=[
            _finding(
                number, found, shown[number - 1] if number <= len(shown) else FindingOperations()
            )
            for number, found in enumerate(evidence[:FINDINGS_MAX], 1)
        ],
        total=len(evidence),
        how=single_facts({name: facts[name] for name in _HOW if name in facts}),
        facts=single_facts(facts, without=_HOW),
        tables=tables(facts),
    )


def _headline(results: CheckResult) -> str:
    """Return a sentence with the verdict, the model and the first finding."""
    tested = f"{counted(results.operations, 'operation')} against the model: {results.words}"
    if results.valid is True:
        return f"Checked {tested}. No violation found."
    first = str(results.evidence[0]["what"]) if results.evidence else "no finding"
    first = first.split("\n", 1)[0].rstrip(":.")
    result = "Violation" if results.valid is False else "Inconclusive"
    return f"Checked {tested}. {result}: {first}."


def _about(results: CheckResult) -> list[tuple[str, str]]:
    """Return names and values for the list below the verdict."""
    return [
        ("file", results.file),
        ("format", results.format),
        ("model", results.model),
        ("operations", f"{results.operations:,}"),
        ("findings", f"{len(results.evidence):,}"),
        ("time", f"{results.wall_s:.2f} s"),
    ]


def _finding(number: int, found: Mapping[str, Any], shown: FindingOperations) -> _Finding:
    lead, *sentences = str(found["what"]).split("\n")
    operations = [
        operation for operation in found.get("operations", ()) if isinstance(operation, Mapping)
    ]
    cycles = [found["steps"]] if found.get("steps") else list(found.get("cycles", ()))
    pictures = [picture for steps in cycles[:3] if (picture := cycle(steps, operations))]
    window = timeline(shown.bars)
    return _Finding(
        number=number,
        name=name_of(str(found.get("invariant", ""))),
        lead=lead,
        sentences=sentences,
        pictures=[*pictures, *([window] if window else [])],
    )
