"""Blame no program for a run that the observation of its opened files may have disturbed.

That can happen only without root; see `cluster.worlds.linux.open_watch`. Such a run may also have
shown a rare bug, so a second try can confirm its failure but never turn it into a pass.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.worlds.hosts.namespaces.opened_files import SWITCH, OpenedFiles
from commands.campaign.run.evidence import ERROR_FILE
from commands.campaign.run.outcome import Finished
from commands.campaign.run.storing import store_finished
from harness.checkers.composition import HARNESS
from harness.checkers.evidence import obstructed
from harness.errors import RunFailed, SystemFailed
from harness.records.failure_cause import causes_of
from harness.run_result import DISTURBED, UNCONFIRMED, RunResult
from harness.store import RunFolder

_HOW: Final = f"by observing its opened files; to be sure, run again with {SWITCH}=1"


def run_undisturbed(
    watched: Callable[[str], Finished],
    unwatched: Callable[[], Finished],
    opened: OpenedFiles,
    folder: RunFolder,
) -> Finished:
    """Return the `watched` run, which gets the file of `opened`.

    If it was disturbed and has failed, it moves aside for the `unwatched` run, which cannot pass.
    """
    before = {*folder.path.iterdir()}
    try:
        with closing(opened):
            first = watched(opened.file)
    except (RunFailed, SystemFailed) as error:
        if not opened.has_disturbed:
            raise
        opened.is_complete = False  # the second try may get further, and open more
        aside = _move_aside(folder, before)
        (aside.path / ERROR_FILE).write_text(f"{error}\n", encoding="utf-8", errors="replace")
        aside.settle_disks(keep=True)
        causes = [str(error).partition("\n")[0].removesuffix(" Its log ends:")]
    else:
        if first.results.valid is True or not opened.has_disturbed:
            return first
        if first.results.valid == "unknown":  # it blames nobody, and could not become a pass
            limits = [*first.results.not_honoured, f"Reprise may have disturbed this run {_HOW}"]
            return replace(first, results=first.results.replace(not_honoured=limits))
        store_finished(first, _move_aside(folder, before))
        causes = _signatures(first.results)
    second = unwatched()
    return replace(second, results=_after_failed_try(second.results, causes))


def _move_aside(folder: RunFolder, staying: set[Path]) -> RunFolder:
    written = {*folder.path.iterdir()} - staying
    aside = folder.path / DISTURBED
    aside.mkdir()
    for path in written:
        path.rename(aside / path.name)
    return RunFolder(aside)


def _signatures(results: RunResult) -> list[str]:
    return [cause.signature.words for cause in causes_of(results)] if results.valid is False else []


def _after_failed_try(second: RunResult, causes: list[str]) -> RunResult:
    """Return the results of the `second` try of a run whose first has failed for these `causes`."""
    second = second.replace(facts=second.facts | {DISTURBED: 1})
    unconfirmed = sorted({*causes} - {*_signatures(second)})
    if second.valid is False and not unconfirmed:
        return second
    second = second.replace(facts=second.facts | {UNCONFIRMED: len(unconfirmed)})
    what = (
        f"the first of two tries has failed, but Reprise may have disturbed it {_HOW}. "
        f"It is in the run's folder {DISTURBED}/. Only that try showed: {'; '.join(unconfirmed)}"
    )
    if second.valid is False:
        return second.replace(not_honoured=[*second.not_honoured, what])
    doubt = obstructed(HARNESS, {}, what).evidence
    own = second.checkers[HARNESS]
    own = own.replace(valid="unknown", evidence=[*doubt, *own.evidence])
    return second.replace(
        valid="unknown",
        checkers=second.checkers | {HARNESS: own},
        evidence=[*doubt, *second.evidence],
    )
