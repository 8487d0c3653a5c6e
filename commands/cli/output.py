"""Print the result of a run, a search or a replay in another world, as text or as JSON.

Change labels and wording here; the commands decide what is printed.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cluster.command_name import CALLED, as_called
from harness.checkers.checker import UNKNOWN, verdict_word
from harness.checkers.finding_order import FindingKind, alike
from harness.checkers.finding_order import summary as summary_of
from harness.checkers.invariant_names import named_cause
from harness.checkers.run.unused_disks import NOT_FSYNCED, SYNCFS
from harness.records.failure_cause import Cause
from harness.run_result import Summary
from harness.store import open_run
from harness.verdict import STIMULI
from reports.totals import totals

__all__ = [
    "VERDICT_WORDS",
    "cause_lines",
    "finish",
    "print_json",
    "print_notice",
    "print_reproduction",
    "print_result",
    "print_summary",
]

VERDICT_WORDS: Final = {valid: verdict_word(valid).upper() for valid in (True, False, UNKNOWN)}
"""Only for programs that import it."""

FINDINGS_SHOWN = 3
CAUSES_SHOWN = 10


def finish(summary: Mapping[str, Any], *, quiet: bool) -> None:
    """Write the HTML reports of a run or search, and print its summary unless `quiet`."""
    from reports.loading import write_report

    summary = Summary.of(summary)
    for run in dict.fromkeys([summary.run, *(group["run"] for group in summary.causes)]):
        if run:
            write_report(open_run(Path(run)))
    if not quiet:
        print_summary(summary)


def print_reproduction(summary: Mapping[str, Any]) -> None:
    """Print whether the failure of a run was reproduced in another run or world."""
    summary = Summary.of(summary)
    cause = Cause(**summary["cause"]).words
    other_causes = [Cause(**other).words for other in summary["causes_there"]]
    outcome = "reproduced" if summary["again"] else "not reproduced"
    seeds = f", seed {summary.seed} of {summary.seeds} tried" if summary.is_search else ""
    lines = [f"{summary.world}: {cause}: {outcome}{seeds}"]
    if not summary["again"]:
        verdict = verdict_word(summary.valid)
        found = f": {', '.join(other_causes)}" if other_causes else ""
        lines.append(f"  this run is {verdict}{found}")
    lines += [
        f"  similarity of the events: {summary['likeness']:.0%}",
        f"  report:    {summary.report}",
        f"  reproduce: {as_called(summary.command)}",
    ]
    click.echo("\n".join(lines))


def print_summary(summary: Mapping[str, Any]) -> None:
    """Print the verdict, facts and first findings of a run or search, and where the report is."""
    summary = Summary.of(summary)
    lines = [_headline(summary), *_promise(summary)]
    lines += [f"  not exercised: {words}" for words in summary.not_exercised]
    lines += [f"  {amount:>8}  {label}" for amount, label in totals(summary)]
    kinds = alike([one for one in summary.evidence if not _beside_the_point(one, summary)])
    lines += [_finding_line(kind) for kind in kinds[:FINDINGS_SHOWN]]
    if len(kinds) > FINDINGS_SHOWN:
        lines.append(f"  ! and {len(kinds) - FINDINGS_SHOWN} more in the report")
    if summary.valid is False and (files := summary.facts.get(NOT_FSYNCED)):
        lines += _not_fsynced(files)
    lost_power = summary.facts.get("power_losses") or summary.facts.get(NOT_FSYNCED)
    if summary.valid is False and summary.disk_rule and lost_power:
        lines.append(f"  limit:     {SYNCFS}")
    lines += cause_lines(summary.causes)
    if summary.coverage:
        cells = ", ".join(f"{count:,} {kind}" for kind, count in summary.cells.items())
        lines.append(f"  coverage:  {cells or 'no'} cells; {summary.coverage}")
    lines.append(f"  report:    {summary.report}")
    if summary.valid is not True:
        lines.append(f"  reproduce: {as_called(summary.command)}")
    if summary.valid is False and shlex.split(summary.command)[1:2] == ["replay"]:
        lines.append(f"  shrink:    {CALLED} shrink {shlex.quote(summary.run)}")
    click.echo("\n".join(lines))


def _beside_the_point(found: Mapping[str, Any], summary: Summary) -> bool:
    """Return whether a finding only says that a pass would mean nothing, and the run did not pass."""
    proves_nothing = found["checker"] == STIMULI or found.get("invariant") == "stimulus"
    return proves_nothing and summary.valid is False


def _finding_line(kind: FindingKind) -> str:
    more = f" (and {len(kind.others):,} more like it)" if kind.others else ""
    return f"  ! {kind.first['checker']}: {summary_of(kind.first)}{more}"


def _not_fsynced(files: Mapping[str, int]) -> list[str]:
    """Return which files lost something with the power, the most frequent first."""
    often = sorted(files.items(), key=lambda pair: -pair[1])
    shown = ", ".join(f"{path} ({losses})" for path, losses in often[:FINDINGS_SHOWN])
    more = f" and {len(often) - FINDINGS_SHOWN} more" if len(often) > FINDINGS_SHOWN else ""
    return [f"  changes that were not fsynced at a power loss: {shown}{more}"]


def _promise(summary: Summary) -> list[str]:
    """Return what a system was checked against."""
    if not summary.disk_rule:
        return []
    from reports.wording import options_phrase, version_phrase, versions_phrase

    options = options_phrase(summary.system_options)
    versions = versions_phrase(summary.versions)
    source = f", {summary.promise_source}" if summary.promise_source else ""
    program = f"; {version_phrase(summary.program)}" if summary.program else ""
    aside = ", ".join(summary.stepped_aside)
    return [
        *([f"  options:   {options}"] if options else []),
        *([f"  promise:   {summary.promise}{source}{program}"] if summary.promise else []),
        *([f"  versions:  {versions}"] if versions else []),
        f"  disk:      loses at a power loss all or part of what was not fsynced; file names by a model of {summary.disk_rule}",
        *(
            [f"  skipped:   {aside}: they examine the nodes of the reference cluster"]
            if aside
            else []
        ),
    ]


def cause_lines(groups: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return a line for each of the frequent causes of a search, and the reason below one that is unknown.

    However many seeds are invalid, the causes of those that are unknown are shown too.
    """
    lines: list[str] = []
    shown: Counter[bool] = Counter()
    for group in groups:
        is_unknown = group["cause"].endswith(": unknown")
        if shown[is_unknown] < CAUSES_SHOWN:
            shown[is_unknown] += 1
            lines.append(
                f"  {group['runs']:>8,}  not valid: {named_cause(group['cause'])}; first seed {group['seed']}"
            )
            if is_unknown and group["run"]:
                evidence = open_run(Path(group["run"])).read_results().evidence
                lines += [f"  {'':>8}    {summary_of(found)}" for found in evidence[:1]]
    if more := len(groups) - shown.total():
        lines.append(f"  {'':>8}  and {more} more causes")
    return lines


def print_notice(line: str) -> None:
    """Print a line that is no result on standard error."""
    click.echo(f"reprise: {line}", err=True)


def print_result(text: str, results: Mapping[str, Any], *, json: bool, quiet: bool) -> None:
    """Print `text`, and with `json` the `results` after it; with both options only these."""
    if not (json and quiet):
        click.echo(text)
    if json:
        print_json(results)


def print_json(results: Mapping[str, Any]) -> None:
    """Print `results` as one line of JSON."""
    click.echo(msgspec.json.encode(results).decode())


def _headline(summary: Summary) -> str:
    verdict = verdict_word(summary.valid).upper()
    where = f"{summary.workload} on {summary.get('system') or summary.world}"
    if not summary.is_search:
        return f"{verdict}  {where}, seed {summary.seed}"
    failed, seeds = len(summary.seeds_not_valid), summary.seeds
    unknown = summary.seeds_unknown
    result = "all valid" if summary.valid is True else "each valid on its own"
    if failed:
        result = f"{failed} not valid"
        if unknown:
            proved_nothing = f"{unknown} proved nothing"
            invalid = f"{failed - unknown} invalid, " if failed > unknown else ""
            result = f"{invalid}{proved_nothing}"
        result += f"; showing seed {summary.seed}"
    interrupted = "; interrupted" if summary.interrupted else ""
    amount = f"{seeds} {'seed' if seeds == 1 else 'seeds'} in {summary.wall_s:.1f} s"
    return f"{verdict}  {where}: {amount}, {result}{interrupted}"
