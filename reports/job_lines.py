"""The lines about guarantees that the terminal and the HTML page show for a *job*: one scenario
that ran in several worlds, each of which is a *part*. Also the phrase that says which rollbacks
real nodes got.

A failed job keeps the line of each guarantee. One that any part has broken has no tick, however
often it has held in the others.
"""

from collections.abc import Callable, Sequence

from reprise.harness.checkers.finding import Finding
from reprise.harness.run_result import Guarantee, RunResult, Summary
from reprise.reports.guarantee_status import (
    GuaranteeBreach,
    GuaranteeStatus,
    standing_of,
    violations_in,
)
from reprise.reports.guarantees import guarantees
from reprise.reports.wording import counted


def job_guarantees(summaries: Sequence[Summary], world_labels: Sequence[str]) -> list[Guarantee]:
    """Return the lines of a job. `world_labels` say what ran in each part."""
    if all(summary.valid is not False for summary in summaries):
        return guarantees(summaries)
    return [*job_standing(summaries, world_labels, str).lines]


def job_standing(
    summaries: Sequence[Summary], world_labels: Sequence[str], link: Callable[[str], str]
) -> GuaranteeStatus:
    """Return the status of the guarantees of a job that has not passed. `link` gets the folder of a
    run.
    """
    breaches = []
    for summary, world_label in zip(summaries, world_labels, strict=False):
        found = [*violations_in(summary), *map(Finding.of, summary.violations)]
        breaches += [
            GuaranteeBreach(finding, link(finding.get("run") or summary.run), f"with {world_label}")
            for finding in found
        ]
    return standing_of(summaries, breaches)


def rollbacks_phrase(runs: Sequence[RunResult]) -> str:
    """Return which kinds of rollback real nodes got, beside the number of simulated kinds.

    A rollback ends its run, so real nodes get only one kind. Without one this is ``""``.
    """
    real = [
        kind
        for run in runs
        if run.world != "sim" and run.facts.get("rollbacks_committed")
        for kind in run.facts.get("rollbacks_by_kind") or [run.plan.get("rollback", "listed")]
    ]
    if not real:
        return ""
    simulated = {
        kind
        for run in runs
        if run.world == "sim"
        for kind in run.facts.get("rollbacks_by_kind", ())
    }
    phrase = f"{' and '.join(dict.fromkeys(real))} on real nodes"
    if simulated and all(run.valid is True for run in runs):
        phrase += f", and {counted(len(simulated), 'kind')} in simulation"
    return f"{phrase}; to choose: -o rollback=KIND"
