"""For the page of a nightly run that has not passed: say for each guarantee whether it held or was
broken, over all entries of the plan, with links to the runs that broke it.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from reprise.harness.checkers.invariant_names import name_of
from reprise.harness.errors import HarnessError
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder
from reprise.reports.guarantee_status import (
    GuaranteeBreach,
    GuaranteeStatus,
    breaches_of_search,
    finding_of,
    standing_of,
    violations_in,
)
from reprise.reports.loading import write_report
from reprise.reports.night_summary import NightRow, NightView


def night_standing(view: NightView, link: Callable[[Path], str]) -> GuaranteeStatus:
    """Return the lines of the entries that should pass. `link` gets the file of a report."""
    runs: list[RunResult] = []
    of_passed: list[RunResult] = []
    breaches: list[GuaranteeBreach] = []
    for row in (row for row in view.rows if row.expect != "invalid"):
        own: list[GuaranteeBreach] = []
        for folder, results in _runs_of(row):
            search = results.search or results
            runs.append(results.replace(valid=search.valid, facts=search.facts))
            of_passed += runs[-1:] if row.grade == "passed" else []
            for found, run, *_ in [
                *map(GuaranteeBreach, violations_in(results)),
                *breaches_of_search(results, str),
            ]:
                own.append(GuaranteeBreach(found, f"{link(_beside(folder, run).report)}#findings"))
        # Its reproducer may have shown a cause that the entry's own runs have missed.
        shown = {(breach.found.checker, name_of(breach.found.invariant)) for breach in own}
        for cause in (
            cause for cause in view.causes if cause.entry == row.name and cause.state != "fixed"
        ):
            if (cause.cause.checker, name_of(cause.cause.anomaly)) not in shown:
                found = finding_of(cause.cause, is_accepted=not cause.fails_night)
                is_old = [*cause.nights.values()][-1:] == ["not seen"]
                when = " on an earlier night" if is_old else ""
                own.append(GuaranteeBreach(found, f"#cause-{cause.id}", when, is_old))
        breaches += [breach._replace(where=f"in “{row.name}”{breach.where}") for breach in own]
    standing = standing_of(runs, breaches)
    # The failure of one entry hides nothing in the runs of another.
    accepted = [breach for breach in breaches if breach.found.is_accepted]
    held = {line.words: line for line in standing_of(of_passed, accepted).lines if line.mark == "✓"}
    lines = [held.get(line.words, line) if line.mark == "?" else line for line in standing.lines]
    return standing._replace(lines=lines)


def further_evidence(view: NightView) -> Iterator[Path]:
    """Yield the reports that `night_standing` may link to, and write those that are missing."""
    for row in (row for row in view.rows if row.expect != "invalid"):
        for folder, results in _runs_of(row):
            for breach in breaches_of_search(results, str):
                run = _beside(folder, breach.link)
                with suppress(HarnessError, OSError):
                    if not run.report.exists():
                        write_report(run)
                    yield run.report


def _runs_of(row: NightRow) -> Iterator[tuple[RunFolder, RunResult]]:
    for run in row.runs:
        folder = RunFolder(Path(run.report).parent)
        with suppress(HarnessError, OSError):  # the row of its entry tells of a run that is gone
            if not run.explored:
                yield folder, folder.read_results()


def _beside(shown: RunFolder, run: str) -> RunFolder:
    """Return another run of the same store, which may have been moved; `shown` if it is gone."""
    other = RunFolder(shown.path.parent.parent.joinpath(*Path(run).parts[-2:]))
    return other if run and other.results.exists() else shown
