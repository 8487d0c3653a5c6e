"""The one page of a scenario that ran in several worlds, such as the main job.

It has the sums that the console prints, and links the report of each part.
"""

import os
from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path
from typing import Final, NamedTuple

from harness.checkers.checker import UNKNOWN, merge_valid, verdict_word
from harness.checkers.finding_order import summary as summary_of
from harness.run_result import Guarantee, Summary
from reports.catalogue import window_of
from reports.fault_counts import faults_phrase
from reports.guarantees import guarantees
from reports.page import render_template
from reports.services import slowdown_phrase

PAGE: Final = "summary.html"


class Part(NamedTuple):
    """What ran in one world. `reason` says why it did not pass; `link` is empty without a run."""

    place: str
    verdict: str
    reason: str
    proved: list[Guarantee]
    faults: str
    link: str
    link_from_latest: str
    """A browser does not know that ``STORE/latest`` leads one folder deeper."""


def write_worlds_page(summaries: Sequence[Summary], places: Sequence[str]) -> str:
    """Write the page into the folder of the last run, and return its path; ``""`` without a run.

    `places` say what was to run in each world. After an interrupt there are fewer `summaries`.
    """
    folders = [Path(one.run) for one in summaries if one.run]
    if not folders:
        return ""
    unfinished = Summary(valid=UNKNOWN).replace(failed="this part did not finish")
    pairs = [(one or unfinished, place) for one, place in zip_longest(summaries, places)]
    parts = [_part(one, place, folders[-1]) for one, place in pairs]
    valid = merge_valid([one.valid for one, _ in pairs])
    verdict = verdict_word(valid)
    worst = next(part for part in parts if part.verdict == verdict)
    accepted = [group for one in summaries for group in one.accepted]
    passed = f"No {'new ' if accepted else ''}violation with {', then '.join(places)}."
    page = render_template(
        "worlds.html",
        verdict=verdict,
        subject=next(one.workload for one in summaries if one.run),
        headline=passed if valid is True else f"With {worst.place}: {worst.reason}.",
        proved=guarantees(summaries) if valid is True else [],
        faults=faults_phrase(summaries),
        window=window_of(summaries),
        window_scope=" and ".join(places[: len(summaries)]),
        slowed=[*filter(None, map(slowdown_phrase, summaries))],
        accepted=accepted,
        parts=parts,
        worst=worst,
    )
    path = folders[-1] / PAGE
    path.write_text(page, encoding="utf-8")
    return str(path)


def _part(summary: Summary, place: str, folder: Path) -> Part:
    finding = next(map(summary_of, summary.evidence), "no checker gave a reason")
    latest = folder.parent.parent / "latest"
    return Part(
        place=place,
        verdict=verdict_word(summary.valid),
        reason="" if summary.valid is True else summary.get("failed", finding),
        proved=guarantees([summary]),
        faults=faults_phrase([summary]),
        link=os.path.relpath(summary.report, folder) if summary.run else "",
        link_from_latest=os.path.relpath(summary.report, latest) if summary.run else "",
    )
