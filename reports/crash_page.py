"""The HTML page of ``reprise explore``, which checks every disk state that a crash of a program
could leave. It shows each cause of failure, with the file operations that the crash kept and lost.
"""

import shlex
from pathlib import Path

from reprise.cluster.command_name import as_called, stored_command
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.records.crash_causes import STATE_KINDS, CrashCause, Exploration
from reprise.reports.page import render_template
from reprise.reports.verdicts import portable_command
from reprise.reports.wording import counted


def render_crash_page(found: Exploration) -> str:
    """Return the HTML page, which lies beside the folders of the causes."""
    causes = [
        {
            "cause": cause,
            "folder": Path(cause.image).name,
            "remarks": cause_remarks(cause, prepared="prepare" in found.steps),
            "command": portable_command(stored_command("replay", cause.image))
            if found.steps
            else "",
        }
        for cause in found.causes
    ]
    return render_template(
        "crash_states.html",
        found=found,
        verdict=verdict_word(found.valid),
        headline=f"{found.name}: {main_finding(found) or exploration_headline(found)}",
        counts=exploration_headline(found) if main_finding(found) else "",
        tried=tried_phrase(found),
        command=as_called(found.command),
        project=shlex.quote(str(Path.cwd())),
        causes=causes,
    )


def main_finding(found: Exploration) -> str:
    """Return the first cause that is not accepted, in one sentence; ``""`` if there is none."""
    for cause in (cause for cause in found.causes if not cause.accepted):
        story = " ".join(f"{line.label} {line.operation}" for line in cause.story)
        where = f" ({cause.lines[0]})" if cause.lines else ""
        return f"{cause.kind}{where}; it fails {story}"
    return ""


def exploration_headline(found: Exploration) -> str:
    """Return how many states there were, and how many fail."""
    states = f"{counted(found.states, 'crash state')} of {counted(found.operations, 'operation')}"
    if not found.causes:
        return f"{states}, none fails"
    fail = f"{found.failures:,} {'fails' if found.failures == 1 else 'fail'}"
    accepted = sum(cause.accepted for cause in found.causes)
    causes = counted(len(found.causes), "cause") + (f", {accepted} accepted" if accepted else "")
    return f"{states}, {fail}, {causes}"


def tried_phrase(found: Exploration) -> str:
    """Return the number of states of each kind, and the rule of the disk."""
    runs = {"second": found.second_runs, "error": found.error_runs}
    parts = [
        f"{found.tried[kind]:,} {label}"
        + (f" in {counted(runs[kind], 'run')}" if kind in runs else "")
        for kind, label in STATE_KINDS.items()
        if found.tried.get(kind)
    ]
    rule = found.disk_rule if found.zeros else f"{found.disk_rule} without zeros"
    how = "only kills, no power losses" if found.only_kills else f"by the rules of {rule}"
    return f"{', '.join(parts) or 'nothing'}; {how}"


def cause_remarks(cause: CrashCause, *, prepared: bool) -> list[str]:
    """Return what limits the weight of a cause; `prepared`: the files were made before the run."""
    early = "while the program starts" if prepared else "--prepare leaves the creation out"
    remarks = {
        f"only before the first output; {early}": cause.before_first_output,
        "it needs the zeros, which ext4 can leave; --no-zeros leaves them out": cause.needs_zeros,
        "the budget ended first, so fewer losses may do": not cause.minimal,
        "the check does not fail on this image every time": not cause.repeats,
    }
    return [remark for remark, holds in remarks.items() if holds]
