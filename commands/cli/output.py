"""Print the result of a run, a search or a replay in another world, as text or as JSON.

Change labels and wording here; the commands decide what is printed.
"""

from __future__ import annotations

import shlex
import sys
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
import msgspec

from reprise.cluster.command_name import CALLED, as_called
from reprise.cluster.trace import Reported
from reprise.cluster.worlds.hosts.simulator.departures import blame, listed
from reprise.commands.cli.accepted_lines import (
    CAUSES_SHOWN,
    EXCUSED,
    accepted_in_short,
    accepted_lines,
    allowed_lines,
    how_to_accept,
    traceback_lines,
)
from reprise.commands.cli.finding_lines import (
    FINDINGS_SHOWN,
    finding_blocks,
    finding_lines,
    matters,
)
from reprise.commands.cli.fitting import (
    FAILURE_LINES,
    Block,
    Need,
    Verbatim,
    fitted,
    from_here,
    narrowed,
)
from reprise.commands.cli.headline import headline
from reprise.commands.cli.terminal import unguarded
from reprise.commands.cli.tested_lines import MAIN_LINES, PASS_LINES, gap_lines, with_fewer_ticks
from reprise.commands.cli.wrapping import wrapped
from reprise.harness.checkers.checker import UNKNOWN, verdict_word
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import alike
from reprise.harness.checkers.finding_order import summary as summary_of
from reprise.harness.checkers.run.circumstances import UNSYNCED, ZEROS
from reprise.harness.checkers.run.shared_data import DISTURBED
from reprise.harness.checkers.run.unused_disks import NOT_FSYNCED
from reprise.harness.history.shown import printable
from reprise.harness.manual import with_installed_pages
from reprise.harness.records.cause_groups import signature_of, windows_in
from reprise.harness.records.job import JobPart, job_of
from reprise.harness.run_result import Reproduction, RunResult, Summary
from reprise.harness.store import NotARunFolder, open_run
from reprise.reports.accounts import (
    group_phrase,
    happened_phrase,
    runs_phrase,
)
from reprise.reports.catalogue import keys_and_gaps
from reprise.reports.cluster_crash import state_lines
from reprise.reports.crash_lines import crash_of_story, first_card
from reprise.reports.fault_counts import faults_phrase
from reprise.reports.guarantees import guarantee_table, guarantees
from reprise.reports.incidents import accepted_phrase
from reprise.reports.job_lines import job_guarantees, rollbacks_phrase
from reprise.reports.services import (
    cluster_phrase,
    limit_phrases,
    services_phrase,
)
from reprise.reports.term_explanations import explained
from reprise.reports.tested import progress_phrase, states_phrase
from reprise.reports.totals import totals
from reprise.reports.window_phrases import window_phrase, windows_to_show
from reprise.reports.wording import (
    counted,
    options_phrase,
    version_phrase,
    versions_phrase,
    zeros_phrase,
)

if TYPE_CHECKING:
    from reprise.reports.findings import Card


PAGES_MAX = 40
"""For further runs of a search, `reprise report` writes the page."""
_SIMULATED: Final = "sim, with simulated time, network and disks"
_PART_ENDS: Final = {True: "passed", False: "failed", UNKNOWN: "gave no verdict"}


def finish(summary: Summary, *, quiet: bool, verbose: bool = False, all_runs: bool = False) -> None:
    """Write the HTML reports of a run or search, and print its summary unless `quiet`."""
    from reprise.reports.loading import write_report

    # A page for a run that was cut off is not worth more time after the budget.
    others = [group for group in summary.set_aside if group["outcome"] != "cut_off"]
    groups = [*summary.causes, *summary.violations, *summary.accepted, *others]
    windows = [window for group in summary.causes for window in windows_in(group)]
    runs = [summary.run, *(group["run"] for group in groups), *(window.run for window in windows)]
    # The run of the summary comes last, since its folder gets the pages of the others.
    for run in reversed([*dict.fromkeys(filter(None, runs))][:PAGES_MAX]):
        write_report(open_run(Path(run)))
    if not quiet:
        print_summary(summary, verbose=verbose, all_runs=all_runs)


def print_reproduction(summary: Reproduction) -> None:
    """Print whether the failure of a run was reproduced in another run or world."""
    cause = summary.cause.words
    other_causes = [other.words for other in summary.causes_there]
    outcome = "reproduced" if summary.again else "not reproduced"
    seeds = f", seed {summary.seed} of {summary.seed_count} tried" if summary.is_search else ""
    lines = [f"{summary.world}: {cause}: {outcome}{seeds}"]
    if not summary.again:
        verdict = verdict_word(summary.valid)
        found = f": {', '.join(other_causes)}" if other_causes else ""
        lines.append(f"  this run is {verdict}{found}")
    lines += [
        f"  similarity of the events: {summary.likeness:.0%}",
        Verbatim(f"  report:    {summary.report}"),
        Verbatim(f"  reproduce: {as_called(summary.command)}"),
    ]
    _print_lines(narrowed(lines))


def print_summary(summary: Summary, *, verbose: bool = False, all_runs: bool = False) -> None:
    """Print the verdict of a run or search, what it proved or found, and what to do next. With
    `all_runs` a failure, too, comes with the runs that were set aside.
    """
    if summary.valid is True and summary.is_search and summary.system and not verbose:
        _print_lines(_short_pass(summary))
        return
    blocks = _blocks(summary, verbose=verbose, all_runs=all_runs)
    lines = [line for block in blocks for line in block.lines]
    if summary.valid is False and not verbose:
        lines = fitted(blocks, more=", or give --verbose")
    _print_lines(lines if summary.valid is True else narrowed(lines))


def _blocks(summary: Summary, *, verbose: bool = False, all_runs: bool = False) -> list[Block]:
    card = _first_card(summary)
    is_failure = summary.valid is False
    has_causes = len(summary.causes) > is_failure
    explanation = explained(card.what, summary.system) if card else ""
    accepted = accepted_lines(summary) if verbose else accepted_in_short([summary])
    has_account = not is_failure or verbose or all_runs
    return [
        Block(Need.ALWAYS, [_headline(summary)]),
        Block(Need.CONTEXT, [] if is_failure else _tested(summary)),
        *finding_blocks(summary, card),
        Block(Need.ALWAYS, guarantee_lines([summary])),
        Block(Need.DETAIL, wrapped("  words:     ", explanation)),
        Block(Need.EVIDENCE, state_lines(summary)),
        Block(Need.EVIDENCE, _story_lines(card) if card else []),
        Block(Need.EVIDENCE, _loss_lines(summary, card)),
        Block(Need.ALWAYS, _sharing_hint(summary)),
        Block(Need.ALWAYS, wrapped("  stores:    ", summary.how_to_separate)),
        Block(Need.EVIDENCE, cause_lines(summary.causes, summary.run) if has_causes else []),
        *window_blocks(summary),
        Block(Need.ALWAYS, wrapped("  error:     ", summary.error)),
        *_command_blocks(summary, card),
        Block(Need.ALWAYS, how_to_accept(summary)),
        Block(Need.DETAIL, [*accepted, *allowed_lines(summary), *traceback_lines(summary)]),
        Block(Need.CONTEXT, _tested(summary) if is_failure else []),
        Block(Need.CONTEXT, _of_valid_seeds(summary, verbose=verbose)),
        Block(Need.CONTEXT, account_lines(summary) if has_account else []),
        *(Block(Need.SETTING, [line]) for line in _promise(summary, verbose=verbose)),
        Block(Need.SETTING, _counters(summary) if verbose else []),
        Block(Need.ALWAYS, [Verbatim(f"  report:    {summary.report}")]),
    ]


def window_blocks(summary: Summary) -> list[Block]:
    """Return the windows in which crash states have failed. Those of one cause are always shown."""
    blocks: list[Block] = []
    for heading, windows in windows_to_show(summary.causes):
        lines = wrapped("  windows:   ", heading)
        for number, window in enumerate(windows, 1):
            lines += wrapped(f"  {number:>7}.   ", window_phrase(window))
            if window.run:
                lines.append(Verbatim(f"  {'':>8}   kept: {window.run}"))
        blocks.append(Block(Need.EVIDENCE if blocks else Need.ALWAYS, lines))
    return blocks


def _loss_lines(summary: Summary, card: Card | None) -> list[str]:
    """Return what a power loss has taken, if that can explain the finding."""
    if summary.losses_that_matter:
        return wrapped("  losses that matter: ", summary.losses_that_matter)
    lines = []
    if files := _unsynced_files(summary, card):
        lines += _not_fsynced(
            {path: summary.facts.get(NOT_FSYNCED, {}).get(path, 1) for path in files}
        )
    if files := _unsynced_files(summary, card, ZEROS):
        lines += wrapped("  zeros:     ", zeros_phrase([*dict.fromkeys(files)]))
    return lines


def _quotes_an_event(evidence: Mapping[str, Any]) -> bool:
    return Finding.of(evidence).event == Reported.__struct_config__.tag


def _command_blocks(summary: Summary, card: Card | None) -> list[Block]:
    """Return the command that repeats a run, and what else can be done with that run."""
    if summary.valid is True:
        return []
    command = as_called(summary.command)
    is_replayable = command.startswith(f"{CALLED} replay ")
    crashed, debug = crash_of_story(open_run(Path(summary.run)), card) if card else ([], "")
    where = "that crash"
    if card and any(line.place for line in card.lines):
        debug, where = "--debug", "the wrong step"
    elif not debug and any(map(_quotes_an_event, summary.evidence[:1])):
        debug, where = "--debug", "that event"
    lines: list[str] = [Verbatim(f"  reproduce: {command}")]
    lines += (
        [f"  debug:     add {debug} to stop the node at {where}"] if debug and is_replayable else []
    )
    if summary.valid is False and is_replayable:
        lines.append(
            "  shrink:    for a small regression test, run that with shrink in place of replay"
        )
    elif summary.valid is False and not summary.system:
        lines.append(Verbatim(f"  shrink:    {CALLED} shrink {shlex.quote(summary.run)}"))
    return [Block(Need.EVIDENCE, crashed), Block(Need.ALWAYS, lines)]


def _of_valid_seeds(summary: Summary, *, verbose: bool) -> list[str]:
    if summary.passed is None:
        return _went_through(summary, verbose=verbose) if summary.valid is True or verbose else []
    passed = summary.passed.replace(system=summary.system)
    return [
        f"  what the {counted(passed.seed_count, 'valid seed')} showed:",
        *_tested(passed),
        *guarantee_lines([passed]),
        *_went_through(passed, verbose=verbose),
    ]


def _short_pass(summary: Summary) -> list[str]:
    """Return the pass of a system's search. Its page and ``--verbose`` have the rest."""
    top = [_headline(summary), *_tested(summary), *finding_lines(summary)]
    middle = [
        *wrapped("  faults:    ", faults_phrase([summary])),
        *wrapped("  time:      ", summary.thin.get("time", "")),
        *accepted_in_short([summary]),
        *allowed_lines(summary),
    ]
    # A valid trial, and a run that was cut off with nothing overdue, are only counted.
    is_plain = all(
        finding["outcome"] == "valid" or (finding["why"] == "cut off" and not finding["what"])
        for finding in summary.set_aside
    )
    runs = [f"  runs:      {runs_phrase(summary.runs)}"] if summary.set_aside else []
    end = [*(runs if is_plain else account_lines(summary)), *_promise(summary, is_short=True)]
    end.append(f"  report:    {summary.report}")
    free = PASS_LINES - len([*top, *middle, *end])
    ticks = guarantee_lines([summary])
    first = 1 if summary.services else MAIN_LINES
    ticks = with_fewer_ticks(ticks, free - len(gap_lines(summary, 0)), first=first)
    gaps = gap_lines(summary, free - len(ticks))
    return [*top, *ticks, *gaps, *middle, *traceback_lines(summary), *end]


def _print_lines(lines: Iterable[str]) -> None:
    is_grey = False
    for line in map(from_here, lines):
        is_grey = line.startswith(EXCUSED) or (is_grey and line[: len(EXCUSED)].isspace())
        if is_grey:  # the guard of the stream would escape the colour
            click.secho(printable(line), file=unguarded(sys.stdout), dim=True)
        else:
            click.echo(with_installed_pages(line))


def _sharing_hint(summary: Summary) -> list[str]:
    """Return how to declare shared data, if a trial of joint workloads has failed in its data."""
    is_trial = any(DISTURBED in checker.facts for checker in summary.checkers.values())
    workload = Finding.of(summary.evidence[0]).workload if summary.evidence else ""
    if not (is_trial and workload):
        return []
    return wrapped(
        "  together:  ",
        f"nothing shows that shared data explains this. If your client gives {workload} and "
        f'another workload one table, add shares_data = ["{workload}"] to your system',
    )


def _went_through(summary: Summary, *, verbose: bool) -> list[str]:
    keys, gaps = keys_and_gaps([summary])
    return [
        *wrapped("  rollback:  ", rollbacks_phrase([summary])),
        *wrapped("  keys:      ", keys),
        *wrapped("  faults:    ", faults_phrase([summary])),
        *wrapped("  gaps:      ", gaps if summary.is_search else ""),
        *wrapped("  cluster:   ", cluster_phrase([summary])),
        *gap_lines(summary, None if verbose else PASS_LINES),
        *wrapped("  time:      ", summary.thin.get("time", "")),
        *wrapped("  happened:  ", happened_phrase(summary.happened) if verbose else ""),
    ]


def account_lines(summary: Summary) -> list[str]:
    """Return what became of all runs of a search, if it had more runs than seeds."""
    if not summary.set_aside:
        return []
    heading = f"{runs_phrase(summary.runs)}. These do not count as seeds:"
    lines = wrapped("  runs:      ", heading)
    for group in summary.set_aside:
        lines += wrapped(f"  {group['runs']:>8,}   ", group_phrase(group))
        if group["run"] not in ("", summary.run):
            lines.append(Verbatim(f"  {'':>8}   kept: {group['run']}"))
    return lines


def print_finding(results: RunResult) -> None:
    """Print the verdict of a run or search with its findings, or with what it proved."""
    summary = Summary.of_run(results)
    lines = [_headline(summary), *_tested(summary), *finding_lines(summary)]
    _print_lines([*narrowed(lines), *guarantee_lines([summary])])


def _tested(summary: Summary) -> list[str]:
    has_progress = summary.valid != UNKNOWN  # otherwise its valid seeds tell that
    has_states = summary.valid is not False or summary.crash_state  # or they are beside the point
    return [
        *wrapped("  tested:    ", progress_phrase(summary) if has_progress else ""),
        *wrapped("  states:    ", states_phrase(summary) if has_states else ""),
    ]


def print_worlds(summaries: Sequence[Summary], world_labels: Sequence[str], page: str = "") -> None:
    """Print a job: first the parts that did not pass, and then the verdict of all together. Of
    several failures only the first is told in full, so that it fits.

    `world_labels` say what ran in each part, and `page` shows them all.
    """
    parts = [summary for summary in summaries if summary.valid is not True and not summary.failed]
    if failed := [part for part in parts if part.valid is False]:
        verdict = narrowed(_job_lines(summaries, world_labels, page, with_reason=False))
        blocks = _blocks(failed[0])[: -1 if page else None]  # the page links its report
        for summary, part in zip(summaries, job_of(summaries, world_labels).parts, strict=False):
            if part.valid is not True and summary is not failed[0]:
                blocks.append(Block(Need.ALWAYS, _part_in_short(part, len(summary.evidence))))
        most = FAILURE_LINES - len(verdict) - 1
        _print_lines([*fitted(blocks, most, ", or give --verbose"), "", *verdict])
        return
    for summary in parts:
        print_summary(summary)
        click.echo()
    print_job_verdict(summaries, world_labels, page)


def _part_in_short(part: JobPart, findings: int) -> list[str]:
    count = f", {counted(findings, 'finding')}" if findings else ""
    return wrapped("  also:      ", f"{part.place}{count}: {part.reason}", 2)


def print_job_verdict(summaries: Sequence[Summary], world_labels: Sequence[str], page: str) -> None:
    """Print the last lines of a job, unless no part has come to a verdict."""
    _print_lines(_job_lines(summaries, world_labels, page))


def _job_lines(
    summaries: Sequence[Summary],
    world_labels: Sequence[str],
    page: str,
    *,
    with_reason: bool = True,
) -> list[str]:
    runs = [summary for summary in summaries if not summary.failed]
    if not runs:
        return []
    job = job_of(summaries, world_labels)
    where = ", then ".join(world_labels)
    if (
        job.valid == UNKNOWN
        and len(summaries) < len(world_labels)
        and all(run.valid is True for run in summaries)
    ):
        where = f"stopped early; passed only with {', then '.join(world_labels[: len(summaries)])}"
    elif job.valid is not True:
        where = ", then ".join(f"{part.place} {_PART_ENDS[part.valid]}" for part in job.parts)
    lines = [headline(job.valid, runs[0].workload, where + _accepted_phrase(runs))]
    lines += [f"  {line}" for line in guarantee_table(job_guarantees(summaries, world_labels))]
    lines += wrapped("  rollback:  ", rollbacks_phrase(runs))
    if job.valid is not True:
        lines += wrapped("  why:       ", job.reason.partition("\n")[0] if with_reason else "")
        return narrowed([*lines, Verbatim(f"  report:    {page}")] if page else lines)
    keys, gaps = keys_and_gaps(runs)
    lines += wrapped("  keys:      ", keys)
    lines += wrapped("  faults:    ", faults_phrase(runs))
    lines += wrapped("  gaps:      ", gaps)
    lines += wrapped("  cluster:   ", cluster_phrase(runs))
    lines += accepted_in_short(runs)
    lines += [line for run in runs for line in (*allowed_lines(run), *traceback_lines(run))]
    lines += _promise(runs[0], verbose=False)
    lines += [line for run in runs[1:] for line in _limits(run) if line not in lines]
    lines += wrapped("  words:     ", explained(runs[0].workload, runs[0].system))
    return [*lines, f"  report:    {page}"] if page else lines


def guarantee_lines(results: Iterable[RunResult]) -> list[str]:
    """Return a line for each guarantee that runs or searches proved together, with the sums of
    their evidence. Those that are unknown count for nothing; if one is invalid there are no lines.
    """
    return [f"  {line}" for line in guarantee_table(guarantees(results))]


def _counters(summary: Summary) -> list[str]:
    """Return the totals of a run or search, its coverage and its processor time."""
    scope = (
        f"all {summary.seed_count:,} seeds" if summary.seeds_with and summary.seed_count > 1 else ""
    )
    lines = [f"  counted in {scope or f'seed {summary.seed}'}:"]
    lines += [f"  {amount:>8}  {label}" for amount, label in totals(summary)]
    if summary.coverage:
        cells = ", ".join(f"{count:,} {kind}" for kind, count in summary.cells.items())
        reached = f"{cells or 'no'} cells"
        if summary.system:  # the kinds of cells are named after the reference cluster
            reached = f"{counted(sum(summary.cells.values()), 'state')} of the nodes"
        lines.append(f"  coverage:  {reached}; {summary.coverage}")
    parts = [f"{name} {seconds:.1f} s" for name, seconds in summary.cpu_parts.items()]
    return lines + wrapped("  CPU time:  ", ", ".join(parts))


def _first_card(summary: Summary) -> Card | None:
    """Return the card of the first finding, if the run has failed and is stored."""
    if summary.valid is not False or not summary.run:
        return None
    try:
        return first_card(open_run(Path(summary.run)), summary)
    except NotARunFolder:
        return None


def _story_lines(card: Card) -> list[str]:
    from reprise.reports.element.short_form import short_story

    lines = short_story(card)
    return [("  " if index else "  story:     ") + line for index, line in enumerate(lines)]


def _unsynced_files(summary: Summary, card: Card | None, field: str = UNSYNCED) -> list[str]:
    """Return the files whose lost changes, or `ZEROS`, can explain a finding that is printed."""
    if card and (card.subject or card.node):
        return card.zeros if field == ZEROS else card.unsynced
    firsts = [kind.first for kind in alike(summary.evidence)[:FINDINGS_SHOWN]]
    return [path for found in firsts if matters(found, summary) for path in found.get(field, ())]


def _not_fsynced(files: Mapping[str, int]) -> list[str]:
    """Return which files lost something with the power, the most frequent first."""
    often = sorted(files.items(), key=lambda pair: -pair[1])
    shown = ", ".join(
        path if losses == 1 else f"{path} ({losses} times)"
        for path, losses in often[:FINDINGS_SHOWN]
    )
    more = f" and {len(often) - FINDINGS_SHOWN} more" if len(often) > FINDINGS_SHOWN else ""
    return [f"  changes that were not fsynced at a power loss: {shown}{more}"]


def _promise(summary: Summary, *, verbose: bool = False, is_short: bool = False) -> list[str]:
    """Return what a system was checked against, and the limits of any run. If it `is_short`, what
    follows from the system's description is left out.
    """
    if not summary.disk_rule:
        return _limits(summary)
    options = options_phrase(summary.system_options)
    versions = versions_phrase(summary.versions)
    source = f", {summary.promise_source}" if summary.promise_source else ""
    program = f"; {version_phrase(summary.program)}" if summary.program else ""
    services = services_phrase(summary)
    disk = (
        "a power loss drops all or part of what was not fsynced; "
        f"the model is {summary.disk_rule}{'' if summary.zeros else ' without zeros'}"
    )
    has_disk = summary.valid is not False or verbose or summary.facts.get("power_losses")
    aside = ", ".join(summary.stepped_aside) if verbose else ""
    return [
        *([f"  options:   {options}"] if options else []),
        *([f"  promise:   {summary.promise}{source}{program}"] if summary.promise else []),
        *([f"  versions:  {versions}"] if versions else []),
        *([f"  services:  {services}"] if services and not is_short else []),
        *_limits(summary),
        *([f"  disk:      {disk}"] if has_disk and not is_short else []),
        *([f"  world:     {_SIMULATED}"] if summary.world == "sim" and not is_short else []),
        *_departures(summary),
        *([f"  limit:     {summary.may_not_repeat}"] if summary.may_not_repeat else []),
        *(
            [f"  skipped:   {aside}: they examine the nodes of the reference cluster"]
            if aside
            else []
        ),
    ]


def _limits(summary: Summary) -> list[str]:
    return [f"  limit:     {note}" for note in limit_phrases(summary)]


def _departures(summary: Summary) -> list[str]:
    """Return what the simulator has ignored; without a verdict also what it has refused."""
    if summary.world == "sim" and summary.valid == UNKNOWN:
        return wrapped("  limit:     ", blame(summary.refused, summary.ignored))
    return wrapped("  ignored:   ", listed(summary.ignored))


def cause_lines(groups: Sequence[Mapping[str, Any]], shown_run: str = "") -> list[str]:
    """Return a line for each cause of a search. Below it stand its run, unless that is
    `shown_run`, and the reason of one that is unknown.

    However many seeds are invalid, the causes of those that are unknown are shown too.
    """
    lines: list[str] = []
    shown: Counter[bool] = Counter()
    for group in groups:
        is_unknown = group["valid"] == UNKNOWN
        if group["run"] or shown[is_unknown] < CAUSES_SHOWN:
            shown[is_unknown] += 1
            cause = signature_of(group)
            what = f"not valid: {cause.words}"
            if is_unknown:
                what = f"unknown ({cause.checker})"
            lines.append(f"  {group['runs']:>8,}  {what}; first seed {group['seed']}")
            if is_unknown and group["run"] and group["run"] != shown_run:
                evidence = open_run(Path(group["run"])).read_results().evidence
                lines += [f"  {'':>8}    {summary_of(found)}" for found in evidence[:1]]
            if group["run"] not in ("", shown_run):
                lines.append(Verbatim(f"  {'':>8}    kept: {group['run']}"))
    if more := len(groups) - shown.total():
        lines.append(f"  {'':>8}  and {counted(more, 'more cause')}")
    return lines


def print_notice(line: str) -> None:
    """Print a line that is no result on standard error."""
    click.echo(f"reprise: {with_installed_pages(line)}", err=True)


def print_result(text: str, results: Mapping[str, Any], *, json: bool, quiet: bool) -> None:
    """Print `text`, and with `json` the `results` after it; with both options only these."""
    if not (json and quiet):
        click.echo(with_installed_pages(text))
    if json:
        print_json(results)


def print_json(results: Mapping[str, Any]) -> None:
    """Print `results` as one line of JSON."""
    click.echo(msgspec.json.encode(results).decode())


def _accepted_phrase(summaries: Iterable[Summary]) -> str:
    """Return for the headline of a pass how many causes the user's own entries have excused."""
    passed = [summary for summary in summaries if summary.valid is True]
    groups = [group for summary in passed for group in summary.accepted if group["entries"]]
    return f"; {accepted_phrase(groups)}" if groups else ""


def _headline(summary: Summary) -> str:
    where = f"{summary.workload} on {summary.system or summary.world}"
    accepted = _accepted_phrase([summary])
    if not summary.is_search:
        return headline(summary.valid, f"{where}, seed {summary.seed}{accepted}")
    failed, seeds = summary.not_valid_count, summary.seed_count
    unknown = summary.seeds_unknown
    result = "all valid" if summary.valid is True else "each valid on its own"
    if summary.crash_state:
        ends = "fails" if summary.valid is False else "has no verdict"
        result = f"a crash state of seed {summary.seed} {ends}"
    if failed:
        result = f"{failed} not valid"
        if unknown:
            proved_nothing = f"{unknown} proved nothing"
            invalid = f"{failed - unknown} invalid, " if failed > unknown else ""
            result = f"{invalid}{proved_nothing}"
        if summary.valid is not True:
            where += f", seed {summary.seed}"
    result += accepted + ("; interrupted" if summary.interrupted else "")
    amount = f"{counted(seeds, 'seed')} in {summary.wall_s:.1f} s"
    return headline(summary.valid, where, amount, result, is_thin=bool(summary.thin))
