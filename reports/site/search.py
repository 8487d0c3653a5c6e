"""The search form of ``reprise serve``: filter the list of stored runs by words, verdict, kind,
workload, world, version and date.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from reprise.harness.records.run_names import from_name_on
from reprise.reports.index_page import IndexRow
from reprise.reports.verdicts import badge_of
from reprise.reports.wording import start_phrase

CHOICES: Final = ("verdict", "kind", "workload", "world", "version")
"""Fields with a list of values to choose from."""

_VERDICTS: Final = ("valid", "invalid", "unknown", "unfinished")
_PUNCTUATION: Final = "!:;,.()\"'“”"
_ID_OR_TIME: Final = re.compile(r"[0-9a-f]{6,}|(?:.*/)?\d{8}t[\d.]*")


def matching(rows: Sequence[IndexRow], wanted: Mapping[str, str]) -> list[IndexRow]:
    """Return the rows that fulfil every filter of `wanted`; an empty filter always holds.

    ``q`` holds words that the terminal or the list has shown for it, see `_terms`.
    ``since`` and ``until`` are
    days (``2026-12-24``), both included.
    """
    terms = _terms(wanted.get("q", ""))
    since, until = (wanted.get(name, "").replace("-", "") for name in ("since", "until"))
    return [
        row
        for row in rows
        if all(wanted[name] in _values(row, name) for name in CHOICES if wanted.get(name))
        and (not terms or _has_all(row, terms))
        and (not since or _day(row) >= since)
        and (not until or _day(row) <= until)
    ]


def choices(rows: Sequence[IndexRow]) -> dict[str, list[str]]:
    """Return the values that occur in `rows`, by field."""
    return {
        name: sorted({value for row in rows for value in _values(row, name)}) for name in CHOICES
    }


def _values(row: IndexRow, name: str) -> set[str]:
    """Return what a row has in one of `CHOICES`. A job has the worlds of all its parts."""
    of_parts = [part.world for part in row.parts] if name == "world" else []
    return {getattr(row, name), *of_parts} - {""}


def _terms(query: str) -> list[str]:
    """Return the words of a query. A seed is one word with its number, and the path of a folder or
    of its page stands for the name of the folder. A line of accepted causes stands for its
    signature.
    """
    terms = []
    words = query.partition("; after: ")[0]
    for typed in re.findall(r"(?i)\bseed +\d+|\bnot valid\b|\S+", words):
        named = from_name_on(typed)
        term = "/".join(named.parts[:2]) if named else " ".join(typed.split())
        terms.append(term.casefold().strip(_PUNCTUATION))
    return [term for term in terms if term]


def _has_all(row: IndexRow, terms: Sequence[str]) -> bool:
    """Other verdicts than ``valid`` mean that of the row only as the first term, since the name of
    a cause may have such a word too.
    """
    verdict = "valid" if "valid" in terms else terms[0]
    if verdict in _VERDICTS and verdict != row.verdict:
        return False
    text = f"{row.verdict} {_text(row)}".casefold()
    return all(_pattern(term).search(text) for term in terms)


def _pattern(term: str) -> re.Pattern[str]:
    """Return what finds the beginning of a word. A number at its end must be whole, unless the term
    may be the beginning of a commit or of a start time.
    """
    is_whole = term[-1].isdigit() and not _ID_OR_TIME.fullmatch(term)
    return re.compile(rf"(?<!\w){re.escape(term)}" + (r"(?!\d)" if is_whole else ""))


def _text(row: IndexRow) -> str:
    seed = f"seed {row.seed}" if row.seed else ""
    badge = badge_of(row.planted) if row.planted else ""
    fields = (row.kind, row.path, start_phrase(row.started), row.workload, "on", row.world, seed)
    details = (row.duration, row.remark, row.version, row.options, row.about, row.planted, badge)
    commits = (f"{commit.id} {commit.words} {commit.subject}" for commit in row.commits)
    parts = (f"job {part.world} {part.place} {part.reason}" for part in row.parts)
    others = map(_text, row.other_runs)
    return "\n".join([*fields, *details, *row.further_words, *commits, *parts, *others])


def _day(row: IndexRow) -> str:
    return row.started.replace("-", "")[:8]
