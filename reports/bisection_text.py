"""The text about the result of a bisection, shared by the HTML pages and the terminal: the hunks
that introduced a bug, the runs that prove it, or why no commit is blamed.
"""

from __future__ import annotations

from typing import Final

from reprise.harness.history.shown import printable
from reprise.harness.records.bisection import Bisection, Cure, TestedCommit
from reprise.harness.records.changes import Hunk
from reprise.reports.wording import counted

_GOES_ON: Final = "the next night goes on"
_ENDS_OF_A_NIGHT: Final = {
    "skipped": "Some commits could not be judged, so it may have come with any of these:",
    "budget": f"The time for bisecting has ended, and {_GOES_ON}; the key bisect of the plan gives "
    "it more. It came with one of these:",
    "interrupted": f"The bisection was interrupted, and {_GOES_ON}. It came with one of these:",
}


def without_commit(result: Bisection, *, is_dirty: bool) -> str:
    """Return why a night blames no commit. Candidates may follow."""
    if result.obstacle:
        return f"No commit is blamed: {result.obstacle}."
    if result.end == "already there":
        oldest = result.oldest_bad or result.tested[-1].commit
        return (
            "No commit is blamed: it shows in each commit that could be tested, back to "
            f"{oldest[:7]}. It is that old, or comes from something that is not committed."
        )
    if result.oldest_bad and not result.candidates:
        return (
            f"It shows in {result.oldest_bad[:7]} too, so it is older than the last good night. "
            f"The bisection has not found a good commit yet, and {_GOES_ON}."
        )
    if result.end == "not shown" and (first := result.tested[0]).runs.error:
        return (
            f"No commit is blamed, because {first.commit[:7]} could not be tested: "
            f"{first.runs.error}. See {first.log}."
        )
    if result.end == "not shown":
        bad, reason = result.tested[0], "It may be rare, or need a file that git does not track."
        if is_dirty:
            reason = "The night has also tested edits that are not committed; look at these."
        return (
            f"No commit is blamed, because a clean checkout of {bad.commit[:7]} does not show it "
            f"({runs_phrase(bad)}). {reason}"
        )
    return _ENDS_OF_A_NIGHT[result.end]


def hunk_phrase(hunk: Hunk) -> str:
    """Return ``node/journal.py:41, in write``."""
    return f"{hunk.place}, in {hunk.function}" if hunk.function else hunk.place


def cure_sentence(cure: Cure, whole: str = "commit") -> str:
    """Return what was run to prove the hunks guilty, or why none is named."""
    if cure.end == "none":
        why = "no revert of its hunks was shown to cure it"
        return f"No hunk is named: {why if cure.before.hits else 'it did not show again there'}."
    if cure.end != "found":
        left = len(cure.hunks) or cure.hunks_in_commit
        return f"The search for the hunk has not ended; {counted(left, 'hunk')} to go."
    these = "this hunk" if len(cure.hunks) == 1 else f"these {len(cure.hunks)} hunks"
    before, reverted = cure.before, cure.reverted
    rate = f"{before.hits} of {counted(before.hits + before.clean, 'run')}"
    tested = f"The code of {cure.tested_at[:7]}" if cure.tested_at else f"The {whole}"
    sentences = [f"{tested} fails in {rate}; with {these} reverted, in 0 of {reverted.clean}."]
    if reverted.with_other_causes:
        sentences.append(f"Of these, {reverted.with_other_causes} still failed for another cause.")
    if reverted.at_neighbours:
        sentences.append("That code lacks the crash point, so it was crashed at those nearby.")
    if wasted := before.wasted + reverted.wasted:
        sentences.append(f"Not counted: {counted(wasted, 'run')} that proved nothing.")
    return " ".join(sentences)


def cure_lines(cure: Cure, *, with_code: bool = False, whole: str = "commit") -> list[str]:
    """Return the guilty hunks and their proof, for a summary or the terminal."""
    lines = []
    for hunk in cure.hunks if cure.end == "found" else ():
        lines.append(f"guilty hunk: {hunk_phrase(hunk)}")
        if with_code:
            lines += [f"  {line.sign} {line.text}" for line in hunk.lines]
            lines += [f"  and {hunk.more_lines:,} more lines"] if hunk.more_lines else []
    return [*map(printable, lines), cure_sentence(cure, whole)]


def runs_phrase(tested: TestedCommit) -> str:
    """Return what the runs of a commit have shown."""
    runs = tested.runs
    parts = [f"shown by {runs.hits} of {runs.total} runs"] if runs.total else []
    if runs.at_neighbours:
        parts.append(f"{runs.at_neighbours} lacked the crash point, and passed at those nearby")
    if runs.with_other_causes:
        parts.append(f"{runs.with_other_causes} had only the other causes of the failure")
    if runs.with_fewer_faults:
        parts.append(f"{runs.with_fewer_faults} missed a fault or crash point")
    if runs.without_rule:
        parts.append(f"{runs.without_rule} did not reach the check that had failed")
    if runs.masked:
        parts.append(f"{runs.masked} failed for another cause")
    if runs.similar and tested.mark == "skip":
        parts.append(f"it may be the same bug in other words: {runs.similar}")
    if runs.unknown:
        parts.append(f"{runs.unknown} proved nothing")
    if runs.by_own_harness:
        parts.append("in its own harness, because today's cannot run it")
    return "; ".join([*parts, runs.error] if runs.error else parts)
