"""Repeat a failing run of a system, and count how often it fails again for the same cause.

Other programs are not deterministic, so a repeat proves nothing on its own; `replay` says how many
of several failed. One of the repeats that failed is kept in the folder ``replayed`` of the run; if
none failed, one is kept in ``passed``, and an earlier ``replayed`` stays.
"""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec

from cluster.command_name import CALLED
from cluster.worlds.ssh.addresses import SshAccess
from commands.campaign.run.outcome import Finished
from commands.campaign.run.replay import failure_of
from commands.campaign.run.storing import store_finished
from commands.campaign.systems.execution import execute_system, found_system
from commands.campaign.systems.recorded_faults import written_down
from harness.errors import RunFailed, UserMistake
from harness.records.failure_cause import Cause, fails_for
from harness.scenario import Known, Scenario, load_scenario
from harness.store import RunFolder

TIMES = 10
"""How often a run is repeated, unless the user says otherwise."""

ENOUGH = 5
"""So many failures without a miss are answer enough: at a rate below 1 in 2 they happen once
in 32.
"""

LOST_MAX = 3
"""So many runs of one job may end without a verdict, because the system did not start."""


class Failure(msgspec.Struct, frozen=True, kw_only=True):
    """The failure of a recorded run: the scenario that repeats it, its cause, and the finding in
    words.
    """

    run: RunFolder
    scenario: Scenario
    cause: Cause
    words: str
    program: str
    reach: SshAccess | None = None
    """How to reach the hosts of the world ssh."""


class Trial(msgspec.Struct, frozen=True, kw_only=True):
    """One repeat; `alike` says whether it failed for the same cause."""

    alike: bool
    finished: Finished
    folder: Path
    reach: SshAccess | None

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

    def __init__(self, failure: Failure) -> None:
        self._cause = failure.cause
        self._reach = failure.reach
        self._folder = failure.run.path / "trial"
        self.lost = 0
        """How many runs ended without a verdict."""

    def run(self, scenario: Scenario) -> Trial:
        """Run `scenario` once. Raises RunFailed if the system did not start `LOST_MAX` times."""
        while True:
            self.close()
            self._folder.mkdir()
            try:
                finished = execute_system(scenario, RunFolder(self._folder), self._reach)
            except RunFailed:
                self.lost += 1
                if self.lost == LOST_MAX:
                    raise
                continue
            alike = fails_for(self._cause, finished.results, finished.history)
            return Trial(alike=alike, finished=finished, folder=self._folder, reach=self._reach)

    def close(self) -> None:
        """Remove what the last run left, unless it was kept."""
        shutil.rmtree(self._folder, ignore_errors=True)


def recorded_failure(run: RunFolder, known: Known, reach: SshAccess | None = None) -> Failure:
    """Return the failure of `run`. Raises UserMistake if there is none."""
    results = run.read_results()
    cause = failure_of(run, "repeat", UserMistake)
    scenario = load_scenario(run.read_scenario(), known)
    system = found_system(scenario.system, run.path)
    scenario = msgspec.structs.replace(scenario, system=system)
    words = next(found["what"] for found in results.evidence if found["checker"] == cause.checker)
    return Failure(
        run=run,
        scenario=written_down(
            scenario, results.plan, run.read_history().operations, run.read_trace()
        ),
        cause=cause,
        words=f"{cause.checker}: {words.splitlines()[0].rstrip(':')}",
        program=results.program,
        reach=reach,
    )


def repeat_failure(
    failure: Failure, *, times: int | None, progress: Callable[[int, int], None]
) -> dict[str, Any]:
    """Repeat a failure `times` times and return the summary; `progress(runs, failed)` is called
    after each.

    Without `times` it is `TIMES`, or `ENOUGH` if each of these fails.
    """
    runs = failed = 0
    kept: Trial | None = None
    folder, passed = failure.run.path / "replayed", failure.run.path / "passed"
    with closing(Repeater(failure)) as repeats:
        while runs < (times or TIMES) and not (times is None and failed == runs == ENOUGH):
            trial = repeats.run(failure.scenario)
            runs += 1
            failed += trial.alike
            if kept is None or (trial.alike and not kept.alike):
                trial.keep(folder if trial.alike else passed)
                kept = trial
            progress(runs, failed)
    assert kept is not None, "there is at least one repeat"
    if kept.alike:
        shutil.rmtree(passed, ignore_errors=True)
    else:
        folder = passed
    program = kept.finished.results.program
    return {
        "again": failed > 0,
        "runs": runs,
        "failed": failed,
        "did_not_start": repeats.lost,
        "cause": msgspec.to_builtins(failure.cause),
        "what": failure.words,
        "program": program,
        "program_before": failure.program,
        "replayed": str(failure.run.path),
        "run": str(folder),
        "scenario": str(RunFolder(folder).scenario),
        "report": str(RunFolder(folder).report),
    }


def describe_repeats(summary: Mapping[str, Any]) -> str:
    """Return the summary of `repeat_failure` as text."""
    before, program = summary["program_before"], summary["program"]
    lost = summary["did_not_start"]
    scenario, run = shlex.quote(summary["scenario"]), shlex.quote(summary["replayed"])
    lines = [
        f"{summary['failed']} of {summary['runs']} repeats failed again: {summary['what']}",
        *([f"  another version: it was {before}, and is {program}"] if before != program else []),
        *([f"  {lost} more did not start"] if lost else []),
        f"  report:    {summary['report']}",
        f"  run once:  {CALLED} run --scenario {scenario}",
        *([f"  shrink:    {CALLED} shrink {run}"] if summary["again"] else []),
    ]
    return "\n".join(lines)
