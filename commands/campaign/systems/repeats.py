"""Repeat a failing run of a system, and count how often it fails again for the same cause.

Other programs are not deterministic, so a repeat proves nothing on its own; `replay` says how many
of several failed. One of the repeats that failed is kept in the folder ``replayed`` of the run; if
none failed, one is kept in ``passed``, and an earlier ``replayed`` stays. The first that failed in
another way is kept in ``failed-otherwise``.
"""

from __future__ import annotations

import math
import os
import shlex
import shutil
import time
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.project.copies import ProgramCopy, choose_copy
from reprise.commands.campaign.run.evidence import keeping_evidence
from reprise.commands.campaign.run.other_code import other_release
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.replay import another_way, failure_of
from reprise.commands.campaign.run.storing import store_finished
from reprise.commands.campaign.systems.crash_states.aimed_run import execute_scenario
from reprise.commands.campaign.systems.crash_states.resumed_run import execute_state
from reprise.commands.campaign.systems.crash_states.states import ClusterState
from reprise.commands.campaign.systems.recorded_faults import written_down
from reprise.harness.checkers.finding_order import summary as summary_of
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.records.failure_cause import Cause, fails_for, findings_of, other_causes
from reprise.harness.records.shrunk import measured_rate, smallest_run
from reprise.harness.scenario import Known, Scenario, load_scenario
from reprise.harness.store import RunFolder

TIMES = 10
"""How often a run is repeated, unless the user says otherwise."""

ENOUGH = 5
"""So many failures without a miss are answer enough: at a rate below 1 in 2 they happen once
in 32.
"""

CHANGED_BUDGET_S = 60.0
"""After a change of the program, further runs are made for so long unless the user says
how many.
"""

REPLAYED, PASSED, OTHERWISE, IN_PROGRESS = "replayed", "passed", "failed-otherwise", "trial"
"""The folders of repeats, in that of the run."""

LOST_MAX = 3
"""So many runs of one job may end without a verdict, because the system did not start."""


class Failure(msgspec.Struct, frozen=True, kw_only=True):
    """The failure of a recorded run: the scenario that repeats it, its cause, and the finding in
    words.
    """

    run: RunFolder
    scenario: Scenario
    cause: Cause
    message: str
    program: str
    reach: SshAccess | None = None
    """How to reach the hosts of the world ssh."""
    copy: ProgramCopy = ProgramCopy()
    state: ClusterState | None = None
    """The crash state from which each repeat begins."""


class Repetition(msgspec.Struct, frozen=True, kw_only=True):
    """One repeat; `alike` says whether it failed for the same cause."""

    alike: bool
    finished: Finished
    folder: Path
    reach: SshAccess | None

    def shows_more_than(self, other: Repetition) -> bool:
        """Return whether to keep this one instead. An unknown run may hide the failure."""
        if self.alike:
            return not other.alike
        return self.finished.results.valid == "unknown" and other.finished.results.valid is True

    def keep(self, folder: Path) -> RunFolder:
        """Store the run in `folder`, in place of an earlier one."""
        if folder.exists():
            shutil.rmtree(folder)
        self.folder.rename(folder)
        kept = RunFolder(folder)
        store_finished(self.finished, kept, self.reach)
        return kept


class Repeater:
    """Runs scenarios one after the other in a folder that the next run replaces."""

    def __init__(self, failure: Failure, base: Path | None = None) -> None:
        self._cause = failure.cause
        self._reach = failure.reach
        self._state = failure.state
        self._folder = (base or failure.run.path) / IN_PROGRESS
        self._last = RunFolder(self._folder)
        self.lost = 0
        """How many runs ended without a verdict."""

    def run(self, scenario: Scenario) -> Repetition:
        """Run `scenario` once. Raises RunFailed if the system did not start `LOST_MAX` times."""
        while True:
            self._last = RunFolder(self._folder)
            self.close()
            self._folder.mkdir()
            try:
                with keeping_evidence(self._last):
                    if self._state:
                        finished = execute_state(self._state, scenario, self._last)
                    else:
                        finished = execute_scenario(scenario, self._last, self._reach)
            except RunFailed:
                self.lost += 1
                if self.lost == LOST_MAX:
                    raise
                continue
            alike = fails_for(self._cause, finished.results, finished.history)
            return Repetition(
                alike=alike, finished=finished, folder=self._folder, reach=self._reach
            )

    def close(self) -> None:
        """Remove what the last run left, unless it was kept or an error names it."""
        if not self._last.is_evidence:
            shutil.rmtree(self._folder, ignore_errors=True)


def recorded_failure(
    run: RunFolder,
    known: Known,
    reach: SshAccess | None = None,
    copy: ProgramCopy | None = None,
    signature: str = "",
) -> Failure:
    """Return the failure of `run`, for this `copy` of its program. Raises UserMistake if there is
    none.
    """
    results = run.read_results()
    cause = failure_of(run, "repeat", UserMistake, signature)
    copy = copy or choose_copy(run)
    scenario = copy.in_place(load_scenario(run.read_scenario(), known), run)
    message = findings_of(cause, results)[0].what or cause.anomaly
    return Failure(
        run=run,
        scenario=written_down(
            scenario, results.plan, run.read_history().operations, run.read_trace()
        ),
        cause=cause,
        message=f"{cause.checker}: {message.splitlines()[0].rstrip(':')}",
        program=results.program,
        reach=reach,
        copy=copy,
    )


def folder_for_repeats(run: RunFolder, copy: ProgramCopy) -> Path:
    """Return the folder that gets the repeats of `run`: its own, or a temporary one if it is
    another user's. Raises UserMistake if a repeat would replace the program that it runs.
    """
    if any(
        Path(copy.file).is_relative_to(run.path / name)
        for name in (REPLAYED, PASSED, OTHERWISE, IN_PROGRESS)
    ):
        raise UserMistake(f"--system: this replay replaces {copy.file}; copy its folder elsewhere")
    return run.path if os.access(run.path, os.W_OK) else Path(mkdtemp(prefix="reprise-replay-"))


def repeat_failure(
    failure: Failure, *, times: int | None, progress: Callable[[int, int], None]
) -> dict[str, Any]:
    """Repeat a failure `times` times and return the summary; `progress(runs, failed)` is called
    after each.

    Without `times` it is `TIMES`, or `ENOUGH` if each of these fails; after a change of the
    program, only as many as fit into `CHANGED_BUDGET_S`.
    """
    runs = failed = 0
    is_interrupted = False
    kept: Repetition | None = None
    otherwise: list[list[str]] = []
    """The causes of each repeat that failed in another way."""
    unknown: list[str] = []
    """Why each of the repeats without a verdict has none."""
    base, began_s = folder_for_repeats(failure.run, failure.copy), time.monotonic()
    folder, passed = base / REPLAYED, base / PASSED
    budget_s = CHANGED_BUDGET_S if failure.copy.changed and times is None else math.inf
    with closing(Repeater(failure, base)) as repeats:
        while runs < (times or TIMES) and not (times is None and failed == runs == ENOUGH):
            try:
                repetition = repeats.run(failure.scenario)
            except KeyboardInterrupt:
                if kept is None:
                    raise
                is_interrupted = True
                break
            runs += 1
            failed += repetition.alike
            results = repetition.finished.results
            if results.valid == "unknown":
                unknown.append(next(map(summary_of, results.evidence), ""))
            if others := other_causes(failure.cause, results):
                otherwise.append(others)
            if others and len(otherwise) == 1:
                repetition.keep(base / OTHERWISE)
                kept = kept or repetition
            elif not others and (kept is None or repetition.shows_more_than(kept)):
                repetition.keep(folder if repetition.alike else passed)
                kept = repetition
            progress(runs, failed)
            if (time.monotonic() - began_s) / runs * (runs + 1) > budget_s:
                break
    assert kept is not None, "there is at least one repeat"
    if kept.alike:
        shutil.rmtree(passed, ignore_errors=True)
    else:
        folder = base / OTHERWISE if other_causes(failure.cause, kept.finished.results) else passed
    return {
        **rate_summary(failure.run, failure.cause, failed, runs),
        "valid": kept.finished.results.valid,
        "changed_files": [*failure.copy.changed],
        "is_crash_state": failure.state is not None,
        "interrupted": is_interrupted,
        "did_not_start": repeats.lost,
        "unknown": len(unknown),
        "why_unknown": next(iter(unknown), ""),
        "cause": msgspec.to_builtins(failure.cause),
        "what": failure.message,
        "failed_otherwise": len(otherwise),
        "other_causes": [*dict.fromkeys(cause for causes in otherwise for cause in causes)],
        "other_run": str(base / OTHERWISE) if otherwise else "",
        "program": kept.finished.results.program,
        "program_before": failure.program,
        "replayed": str(failure.run.path),
        "run": str(folder),
        "scenario": str(RunFolder(folder).scenario),
        "report": str(RunFolder(folder).report),
    }


def rate_summary(run: RunFolder, cause: Cause, failed: int, runs: int) -> dict[str, Any]:
    """Return how many repeats of `run` have failed, beside the rate that shrinking has measured."""
    measured = measured_rate(run, cause)
    has_other_release = bool(other_release(smallest_run(run, cause)))
    before = {"failed_before": measured.failed, "runs_before": measured.runs} if measured else {}
    return {
        "again": failed > 0,
        "runs": runs,
        "failed": failed,
        "has_other_release": has_other_release,
        **before,
    }


def rate_phrase(summary: Mapping[str, Any]) -> str:
    """Return `rate_summary` as text."""
    now = (
        f"failed in {summary['failed']} of {summary['runs']} "
        f"run{'s' if summary['runs'] > 1 else ''}"
    )
    if summary.get("runs_before"):
        measured = f"{summary['failed_before']} of {summary['runs_before']}"
        whose = " by another release" if summary.get("has_other_release") else ""
        return f"{now}; the old program failed in {measured} when the run was shrunk{whose}"
    if summary["again"]:
        return now
    return f"{now}; how often the old program failed is unknown (shrink measures that before a fix)"


def fix_line(summary: Mapping[str, Any], *, all_passed: bool = False) -> str:
    """Return what the `rate_summary` of a changed program says about a fix, and what to do next."""
    if summary.get("is_crash_state"):
        outcome = "still fails" if summary["again"] else "does not fail so"
        return (
            f"  result:    the state that the old program has left {outcome}; a fix may prevent "
            "that state instead, so test it with a new recording (see 'run once')"
        )
    if summary["again"]:
        return "  result:    not fixed: the same failure came back"
    if summary.get("why_unknown"):
        return "  result:    unknown: a repeat that proved nothing may hide this failure"
    if summary.get("has_other_release"):
        return (
            "  result:    unknown: Reprise has changed too, and may miss this failure; "
            "first shrink the run with the copy of the program that it has kept"
        )
    result = "the fix seems to work" if all_passed else "this failure did not come back"
    return f"  result:    {result} (exit code 2: not reproduced); search again to confirm"


def log_and_report_lines(repeat: RunFolder) -> list[str]:
    """Return the lines that say where the logs and the page of a repeat are."""
    return [f"  logs:      {repeat.path / 'nodes'}", f"  report:    {repeat.report}"]


def _failed_otherwise(summary: Mapping[str, Any]) -> list[str]:
    if not summary.get("other_causes"):
        return []
    count, cause = summary["failed_otherwise"], Cause(**summary["cause"])
    lines = another_way(str(count), summary["other_causes"], cause)
    return [*lines, f"    kept:   {summary['other_run']}"]


def describe_repeats(summary: Mapping[str, Any]) -> str:
    """Return the summary of `repeat_failure` as text."""
    before, program = summary["program_before"], summary["program"]
    lost, unknown = summary["did_not_start"], summary.get("unknown")
    scenario, run = shlex.quote(summary["scenario"]), shlex.quote(summary["replayed"])
    lines = [
        f"{summary['failed']} of {summary['runs']} repeats failed again: {summary['what']}",
        *(["  interrupted; the repeat under way does not count"] if summary["interrupted"] else []),
        *_failed_otherwise(summary),
        *([f"  {unknown} proved nothing: {summary['why_unknown']}"] if unknown else []),
        *([f"  another version: it was {before}, and is {program}"] if before != program else []),
        *([f"  {lost} more did not start"] if lost else []),
        *([f"  {rate_phrase(summary)}", fix_line(summary)] if summary["changed_files"] else []),
        *log_and_report_lines(RunFolder(Path(summary["run"]))),
        f"  run once:  {CALLED} run --scenario {scenario}",
        *([f"  shrink:    {CALLED} shrink {run}"] if summary["again"] else []),
    ]
    return "\n".join(lines)
