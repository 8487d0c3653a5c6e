"""Read from the folder of a stored run what the pages of a nightly run show about it: the finding
and timeline of its shrunk run, or what it proved. Of a run that is gone or damaged they show what
the night's journal has.
"""

from contextlib import suppress
from functools import lru_cache
from pathlib import Path

import msgspec

from reprise.harness.errors import HarnessError
from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.night_progress import RunLine
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder
from reprise.reports.fault_counts import faults_phrase
from reprise.reports.guarantees import of_all_seeds
from reprise.reports.key_steps import KeySteps, key_steps
from reprise.reports.loading import read_run
from reprise.reports.totals import shown_kinds
from reprise.reports.verdicts import headline, portable_command, reproduce_command


class RunDetails(msgspec.Struct, frozen=True, kw_only=True):
    """`finding`, `command` and `key` are those of the `shrunk` run, if there is one."""

    finding: str
    command: str
    results: RunResult
    faults: str = ""
    shrunk: bool = False
    key: KeySteps | None = None


def shrunk_page(run: RunLine) -> Path:
    """Return the page of the shrunk run, which exists once the run was shrunk."""
    page = "shrink.html" if run.world == "sim" else "report.html"
    return Path(run.report).parent / "shrunk" / page


def details(run: RunLine) -> RunDetails:
    """Return the details of a run."""
    with suppress(HarnessError, OSError):
        if not run.explored:
            return _read(run, shrunk=shrunk_page(run).exists())
    return RunDetails(finding=run.words, command=portable_command(run.command), results=RunResult())


@lru_cache(maxsize=1024)  # the pages are written again after every entry
def _read(run: RunLine, *, shrunk: bool) -> RunDetails:
    folder = RunFolder((shrunk_page(run) if shrunk else Path(run.report)).parent)
    results = of_all_seeds(folder.read_results())
    kinds = shown_kinds(results) if run.valid is False else []
    key = key_steps(kinds[0].first, read_run(folder)) if kinds else None
    return RunDetails(
        finding=headline(results, [key.card], 1, [], read_explanation(folder.path).needed_faults)
        if key
        else run.words.removeprefix("stimuli: "),
        command=reproduce_command(results),
        results=results,
        faults=faults_phrase([results]),
        shrunk=shrunk,
        key=key,
    )
