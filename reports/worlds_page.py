"""The HTML page of a *job*: one scenario that ran in several worlds, such as simulation and local
processes. The run or search in each world is a *part*.

It has the lines that the console prints, and links the report of each part.
"""

import os
from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.checkers.checker import UNKNOWN, verdict_word
from reprise.harness.records.job import JOB_PAGE, JobPart, job_of, main_part
from reprise.harness.records.night_evidence import Commit
from reprise.harness.run_result import Guarantee, Summary
from reprise.reports.catalogue import keys_and_gaps, window_of
from reprise.reports.fault_counts import faults_phrase
from reprise.reports.guarantee_status import GuaranteeStatus, link_to_run
from reprise.reports.guarantees import guarantees
from reprise.reports.job_lines import job_standing, rollbacks_phrase
from reprise.reports.page import render_template
from reprise.reports.services import slowdown_phrase
from reprise.reports.term_explanations import explained
from reprise.reports.verdicts import planted_bug, reproduce_command, shrink_command
from reprise.reports.wording import start_phrase


class WorldPart(NamedTuple):
    """What ran in one world. `reason` says why it did not pass; `link` is empty without a run."""

    place: str
    verdict: str
    reason: str
    proved: list[Guarantee]
    faults: str
    reproduce: str
    shrink: str
    link: str
    link_from_latest: str
    """A browser does not know that ``STORE/latest`` leads one folder deeper."""


def write_worlds_page(summaries: Sequence[Summary], world_labels: Sequence[str]) -> str:
    """Write the page into the folder of each run; return that of the main run, or ``""``.

    `world_labels` say what was to run in each world. After an interrupt there are fewer
    `summaries`.
    """
    for folder in [Path(run) for summary in summaries for run in summary.kept_runs]:
        write_atomically(folder / JOB_PAGE, _render(summaries, world_labels, folder).encode())
    main = main_part(summaries)
    return str(Path(main.run, JOB_PAGE)) if main.run else ""


def _render(summaries: Sequence[Summary], world_labels: Sequence[str], folder: Path) -> str:
    job, main = job_of(summaries, world_labels), main_part(summaries)
    parts = [
        _part(summary or Summary(), part, folder)
        for summary, part in zip_longest(summaries, job.parts)
    ]
    verdict = verdict_word(job.valid)
    worst = next(part for part in parts if part.verdict == verdict)
    accepted = [group for summary in summaries for group in summary.accepted]
    passed = f"No {'new ' if accepted else ''}violation with {', then '.join(world_labels)}."
    all_parts = [*summaries, *(Summary(valid=UNKNOWN) for _ in world_labels[len(summaries) :])]
    keys, gaps = keys_and_gaps(summaries)
    return render_template(
        "worlds.html",
        verdict=verdict,
        subject=main.workload,
        headline=passed if job.valid is True else f"With {worst.place}: {worst.reason}.",
        proved=guarantees(summaries) if job.valid is True else [],
        standing=GuaranteeStatus()
        if job.valid is True
        else job_standing(all_parts, world_labels, link_to_run),
        faults=faults_phrase(summaries),
        rollbacks=rollbacks_phrase(summaries),
        explained=explained(main.workload, main.system),
        keys=keys,
        gaps=gaps,
        window=window_of(summaries),
        window_scope=" and ".join(world_labels) if job.valid is True else "all runs of this job",
        slowed=[*filter(None, map(slowdown_phrase, summaries))],
        planted=planted_bug(main.bug, main.compat),
        commit=Commit.of(main.commit),
        started=start_phrase(main.started),
        accepted=accepted,
        parts=parts,
        worst=worst,
    )


def _part(summary: Summary, part: JobPart, folder: Path) -> WorldPart:
    latest = folder.parent.parent / "latest"
    return WorldPart(
        place=part.place,
        verdict=verdict_word(part.valid),
        reason=part.reason,
        proved=guarantees([summary]),
        faults=faults_phrase([summary]),
        reproduce="" if part.valid is True else reproduce_command(summary),
        shrink=shrink_command(summary),
        link=os.path.relpath(summary.report, folder) if summary.run else "",
        link_from_latest=os.path.relpath(summary.report, latest) if summary.run else "",
    )
