"""The HTML page of a *job*: one scenario that ran in several worlds, such as simulation and local
processes. The run or search in each world is a *part*.

It has the lines that the console prints, and links the report of each part.
"""

from collections.abc import Callable, Sequence
from functools import partial
from itertools import zip_longest
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.checkers.checker import UNKNOWN, verdict_word
from reprise.harness.records.job import JOB_PAGE, JobPart, job_of, main_part
from reprise.harness.records.night_evidence import Commit
from reprise.harness.records.run_copies import include_run
from reprise.harness.records.run_names import included_in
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


def write_worlds_page(summaries: Sequence[Summary], world_labels: Sequence[str]) -> str:
    """Write the page into the folder of the main run, which gets all other runs with their reports.
    Return its path, or ``""`` if no part has a run.

    `world_labels` say what was to run in each world. After an interrupt there are fewer
    `summaries`.
    """
    if not (main := main_part(summaries).run):
        return ""
    for run in {run for summary in summaries for run in summary.kept_runs} - {main}:
        Path(run, JOB_PAGE).unlink(missing_ok=True)  # it was the main run until a later part ended
        include_run(Path(main), Path(run))
    link = partial(link_to_run, included=included_in(Path(main)))
    page = Path(main, JOB_PAGE)
    write_atomically(page, _render(summaries, world_labels, link).encode())
    return str(page)


def _render(
    summaries: Sequence[Summary], world_labels: Sequence[str], link: Callable[[str], str]
) -> str:
    job, main = job_of(summaries, world_labels), main_part(summaries)
    parts = [
        _part(summary or Summary(), part, link)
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
        else job_standing(all_parts, world_labels, link),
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


def _part(summary: Summary, part: JobPart, link: Callable[[str], str]) -> WorldPart:
    return WorldPart(
        place=part.place,
        verdict=verdict_word(part.valid),
        reason=part.reason,
        proved=guarantees([summary]),
        faults=faults_phrase([summary]),
        reproduce="" if part.valid is True else reproduce_command(summary),
        shrink=shrink_command(summary),
        link=link(summary.run).removesuffix("#findings") if summary.run else "",
    )
