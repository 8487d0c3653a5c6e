"""The main loop of ``reprise explore --run``, which tests whether any program survives crashes.

It records the file operations of one run, builds the *crash states* (the disks that a kill or a
power loss could leave), and has workers run the user's check on each. It may also crash a second
run on such a state, and make file operations fail. `Explorer` decides the order of all that within
the budget, groups failures into causes, and returns the verdict.
"""

from __future__ import annotations

import errno
import os
import time
from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.worlds.disks.crash_images.crash_states import (
    Candidate,
    all_or_nothing,
    basic_states,
    by_need_of_repair,
    crash_points,
    further_states,
    in_turns,
    torn_writes,
)
from reprise.cluster.worlds.disks.crash_images.image_files import opened_disk
from reprise.cluster.worlds.disks.crash_images.losses import CrashState
from reprise.cluster.worlds.disks.crash_images.replayed_disk import UNSYNCED_MAX, ReplayedDisk
from reprise.cluster.worlds.disks.recorded_operations import SYNCS, UNSEEN, WriteFault
from reprise.cluster.worlds.disks.recording.calls import COPY_ACROSS, UNLIKE_EXT4
from reprise.cluster.worlds.disks.recording.source_lines import SourceLines, missing_tools
from reprise.cluster.worlds.masked_folder import RunSecrets
from reprise.commands.campaign.explore.callers import Callers
from reprise.commands.campaign.explore.cause_stories import CauseStories
from reprise.commands.campaign.explore.causes import find_causes
from reprise.commands.campaign.explore.checked_states import CheckedStates
from reprise.commands.campaign.explore.program.accepted import (
    AcceptedCauses,
    complete_entries,
    one_for_each_entry,
)
from reprise.commands.campaign.explore.program.first_run import TRACED, FirstRun
from reprise.commands.campaign.explore.program.step_secrets import without_values
from reprise.commands.campaign.explore.program.steps import ProgramSteps, describe_step
from reprise.commands.campaign.explore.program.trials import Trial, WorkerTasks
from reprise.commands.campaign.explore.program.workers import ExplorationWorkers
from reprise.commands.campaign.explore.program.workplace import new_work_folder
from reprise.commands.campaign.judge.checked_disks import judge_disks
from reprise.harness.records.crash_causes import (
    FOR_LACK_OF_TIME,
    NO_RECOVERY,
    UNDAMAGED,
    CrashCause,
    Exploration,
    StoredCause,
)

_FOR_TRYING, _WITH_FAILURES = 0.96, 0.85
"""Shares of the budget after which no further state is tried; the rest is for causes and pages."""
_FOR_FURTHER_LOSSES = 0.25
"""Their share of the time that is left, if second runs want it too."""
_BEFORE_SECOND_RUNS, _EARLY_SECOND_RUNS = 0.4, 6
"""The share of the budget after which second runs no longer wait, and how many come then."""
_MISSED_SHARE_MAX = 0.25
"""The share of errors whose calls need not come again: threads batch their writes differently."""
_LONGER = "give a longer --budget or a shorter load"
_NOT_ALONE = "a failure did not come again alone"
_ACCEPTS_ANYTHING = (
    "--check accepts an empty disk, and files of random bytes too; "
    "let it read from {data} what {output} says was written, and fail if that is wrong"
)
_LATE_S = 3.0
"""How long causes are still reduced after the budget, or after Ctrl-C."""

ExplorationProgress = Callable[[int, str], None]
"""Gets the number of states that were tried, and a remark."""


class ExplorationRequest(msgspec.Struct, frozen=True, kw_only=True):
    """What to explore; `command` does the same again."""

    steps: ProgramSteps
    name: str
    command: str
    budget_s: float
    depth: int = 1
    errors: bool = False
    disk_rule: str = "ext4"
    zeros: bool = True
    only_kills: bool = False
    accepted: AcceptedCauses | None = None


class _Disturbed(Exception):
    """A state has failed beside others, and passes alone."""


class Explorer:
    """One exploration, whose causes go into the empty `folder`. Enter `workers` as a context first:
    that forks them, so no other thread should run then.
    """

    def __init__(self, request: ExplorationRequest, folder: Path) -> None:
        self._request, self._folder = request, folder
        self._began_s = time.monotonic()
        self._place = new_work_folder()
        (folder / "scratch").mkdir()
        ext4 = request.disk_rule == "ext4"
        trials = WorkerTasks(
            request.steps,
            self._place,
            folder / "scratch",
            ext4=ext4,
            zeros=request.zeros,
            only_kills=request.only_kills,
        )
        self._write_state, self._shown = trials.write_state, trials.workplace.shown
        self.workers = ExplorationWorkers(trials, len(os.sched_getaffinity(0)))
        self._progress: ExplorationProgress = lambda *_: None
        self._result = Exploration(
            valid=True, name=request.name, operations=0, states=0, tried={}, failures=0, causes=[]
        )
        self._tried: Counter[str] = Counter()
        """States of further runs; `_checked` counts those of the first."""
        self._causes: list[CrashCause] = []
        self._known: dict[Hashable, CrashCause] = {}
        """The same, by each of their signatures."""
        self._run_again: set[CrashState] = set()
        self._has_hung = self._accepts_anything = False
        self._missed = 0
        """Runs that have ended before the call that was to fail."""
        self._checked: CheckedStates
        self._stories: CauseStories

    def explore(self, progress: ExplorationProgress, secrets: RunSecrets) -> Exploration:
        """Record and try; after Ctrl-C, return what was found until then. Raises UserMistake."""
        self._progress = progress
        first: FirstRun = self.workers.ask(WorkerTasks.first_run, self._request.budget_s)
        self.workers.ask_all(WorkerTasks.use, first)
        self._mask_passwords_of_files(first, secrets)
        has_images = not first.unrecorded and not first.outside_read
        if has_images:
            self.workers.ask(WorkerTasks.require_copy)
        if has_images and self._request.depth > 1:
            self.workers.ask(WorkerTasks.require_second_run)
        recording, ext4 = first.recording, self._request.disk_rule == "ext4"
        with opened_disk(recording, ext4=ext4, zeros=self._request.zeros) as disk:
            self._forget_states(disk)
            self._stories = CauseStories(disk, Callers(recording, SourceLines(recording.stacks).of))
            self._judge_the_run(first)
            try:
                if has_images:
                    self._judge_the_check(first)
                    self._try_everything(disk)
                if self._accepts_anything and not self._causes:
                    self._result.unknown.append(_ACCEPTS_ANYTHING)
                self._note_outside(first)
            except KeyboardInterrupt:
                self._result.interrupted = True
                self._result.unknown.append("it was interrupted")
                self._name_causes()
            self._store_causes(first)
            return self._conclude(disk)

    def _mask_passwords_of_files(self, first: FirstRun, secrets: RunSecrets) -> None:
        """Only the first run tells which files of the user take part."""
        # Imported this late, because every module makes each fork of a check slower.
        from reprise.commands.campaign.explore.program import stored_causes  # noqa: PLC0415 - see above

        steps, scratch = self._request.steps, self._folder / "scratch"
        secrets.add(stored_causes.secrets_in_files(steps, first.sources, scratch))
        self.workers.ask_all(WorkerTasks.mask, secrets.known)

    def _forget_states(self, disk: ReplayedDisk) -> None:
        check = partial(self.workers.each, WorkerTasks.check)
        self._checked = CheckedStates(disk, check, only_kills=self._request.only_kills)

    def _use_one_core(self, reason: str) -> None:
        if self.workers.jobs > 1:
            self.workers.jobs = 1
            self._result.remarks.append(f"{reason}, so the steps ran one at a time")

    def _try_everything(self, disk: ReplayedDisk) -> None:
        try:
            self._try_in_order(disk)
        except _Disturbed:  # then the passes cannot be trusted either
            self._use_one_core(_NOT_ALONE)
            self._forget_states(disk)
            self._try_in_order(disk)

    def _basic_states(self, disk: ReplayedDisk) -> Iterator[Candidate]:
        if self._request.only_kills:
            return all_or_nothing(disk, crash_points(disk.recording), power=False)
        return basic_states(disk)

    def _try_in_order(self, disk: ReplayedDisk) -> None:
        request, result = self._request, self._result
        if request.depth > 1:
            self._look_ahead(disk)
        if not self._checked.try_all(self._basic_states(disk), self._go_on):
            what = "kills" if request.only_kills else "single losses"
            result.unknown.append(f"the budget ended before all {what} were tried; {_LONGER}")
        self._name_causes()
        later_errors = self._try_errors() if request.errors else []
        share = _FOR_FURTHER_LOSSES if request.depth > 1 else 0.5 if later_errors else 1.0
        further = () if request.only_kills else further_states(disk)
        if not self._checked.try_all(further, self._for_a_share(share)):
            result.left_out.append(f"other losses, {FOR_LACK_OF_TIME}")
        self._name_causes()
        go_on = self._for_a_share(_FOR_FURTHER_LOSSES if request.depth > 1 else 1.0)
        if left := len(later_errors) - self._run(WorkerTasks.error_run, later_errors, go_on):
            result.left_out.append(f"{left:,} other errors of the same calls, {FOR_LACK_OF_TIME}")
        if request.depth > 1:
            self._try_second_runs()

    def _look_ahead(self, disk: ReplayedDisk) -> None:
        """If the first run's states are slow to try, put a few second runs in between."""
        if self._checked.try_all(self._basic_states(disk), self._for_a_share(_BEFORE_SECOND_RUNS)):
            return
        torn = in_turns(
            torn_writes(disk), lambda write: self._stories.rough_kind_of(write[1].lost[0])
        )
        self._checked.try_all(torn[:_EARLY_SECOND_RUNS], self._go_on)
        self._name_causes()
        images = self._images_to_run_again()[:_EARLY_SECOND_RUNS]
        self._run(WorkerTasks.second_run, images, self._for_a_share(_BEFORE_SECOND_RUNS))

    def _images_to_run_again(self) -> list[CrashState]:
        recording, passed = self._checked.disk.recording, self._checked.passed
        images = by_need_of_repair(recording, passed, self._stories.rough_kind_of)
        return [state for state in images if state not in self._run_again]

    def _try_errors(self) -> list[WriteFault]:
        """Let each write find the disk full and be short, and each sync fail; return the other
        faults of these calls.
        """
        recording = self._checked.disk.recording
        short = {fault.number: fault for fault in recording.short_writes}
        usual, other = [], []
        for number, index in in_turns(
            enumerate(recording.may_fail, 1), lambda call: self._stories.rough_kind_of(call[1])
        ):
            is_sync = recording.operations[index].kind in SYNCS
            usual.append(WriteFault(number, errno.EIO if is_sync else errno.ENOSPC))
            other.append(WriteFault(number, errno.ENOSPC if is_sync else errno.EIO))
            if number in short:
                usual.append(short[number])
                other.append(msgspec.structs.replace(short[number], error=errno.ENOSPC))
        go_on = self._for_a_share(1 - _FOR_FURTHER_LOSSES if self._request.depth > 1 else 1.0)
        if left := len(usual) - self._run(WorkerTasks.error_run, usual, go_on):
            self._result.unknown.append(
                f"the budget ended before {left:,} of {len(usual):,} errors were tried; {_LONGER}"
            )
        elif not usual:
            self._result.unknown.append("--errors found no write or sync to fail; leave it out")
        elif self._missed > _MISSED_SHARE_MAX * self._result.error_runs:
            self._result.unknown.append(
                f"--errors could not inject {self._missed:,} of {self._result.error_runs:,} "
                "errors, because their calls did not come again; let --run do the same each time"
            )
        return other

    def _try_second_runs(self) -> None:
        self._run(WorkerTasks.second_run, self._images_to_run_again(), self._go_on)
        if not self._run_again:
            self._result.unknown.append("no second run was crashed; give a longer --budget")
        if left := len(self._images_to_run_again()):
            every = left + len(self._run_again)
            self._result.left_out.append(
                f"a second run on {left:,} of {every:,} images, {FOR_LACK_OF_TIME}"
            )

    def _run(
        self, method: Callable[..., Trial], tasks: Iterable[Any], go_on: Callable[[], bool]
    ) -> int:
        """Hand out further runs; return how many were tried to their end."""
        is_second, done = method is WorkerTasks.second_run, 0
        for task, trial in self._trials(method, deque(tasks), go_on):
            done += trial.complete
            self._missed += trial.missed
            if trial.problem and not self._result.unknown:
                self._result.unknown.append(f"a further --run failed by itself: {trial.problem}")
            if trial.hung_at and not self._has_hung:
                self._has_hung = True
                self._result.remarks.append(
                    f"--run hung after an error at {trial.hung_at}, and was killed"
                )
            if is_second and trial.complete:
                self._run_again.add(task)
            self._tried["second" if is_second else "error"] += trial.states
            self._result.second_runs += is_second
            self._result.error_runs += not is_second
            for signature, cause in trial.causes.items():
                self._add(cause, signature, trial.aliases.get(signature, signature))
        return done

    def _trials(
        self, method: Callable[..., Trial], waiting: deque[Any], go_on: Callable[[], bool]
    ) -> Iterator[tuple[Any, Trial]]:
        """Yield each task with its trial. One with a new failure must show it alone too."""
        end_s = self._began_s + self._request.budget_s * _FOR_TRYING
        order = {task: at for at, task in enumerate(waiting)}
        suspects: dict[Any, Trial] = {}

        def tasks() -> Iterator[Any]:
            while waiting and not suspects and go_on():
                yield waiting.popleft()

        while waiting and go_on():
            results = self.workers.each(method, tasks(), lambda task: (task, [*self._known], end_s))
            for task, trial in results:
                if self.workers.jobs > 1 and self._has_news(trial):
                    suspects[task] = trial
                else:
                    yield task, trial
            for task in sorted(suspects, key=lambda task: order[task]):
                if self._has_news(trial := suspects.pop(task)) and not self._is_confirmed(trial):
                    trial = self.workers.ask(method, task, [*self._known], end_s + _LATE_S)
                    if not self._has_news(trial) and trial.complete:
                        self._use_one_core(_NOT_ALONE)
                    elif not self._has_news(trial):
                        self._result.unknown.append(f"a failure was not confirmed; {_LONGER}")
                yield task, trial

    def _is_confirmed(self, trial: Trial) -> bool:
        """Check only its images again, which is enough if the runs share no file and no port."""
        recording = self._checked.disk.recording
        if trial.problem or recording.outside or recording.binds:
            return False
        return all(
            cause.kind != NO_RECOVERY and self.workers.ask(WorkerTasks.fails_again, cause)
            for cause in trial.causes.values()
            if cause.image
        )

    def _has_news(self, trial: Trial) -> bool:
        return bool(trial.problem) or any(
            reduced not in self._known and trial.aliases.get(reduced) not in self._known
            for reduced in trial.causes
        )

    def _name_causes(self) -> None:
        """Reduce the failures of the first recording that have no cause yet. Raises _Disturbed."""
        if not self._checked.failures:
            return
        self._progress(self._states, "looking for causes")
        end_s = time.monotonic() + _LATE_S
        if not self._result.interrupted:
            end_s = max(end_s, self._began_s + self._request.budget_s * _FOR_TRYING)
        found = find_causes(self._checked, self._stories.kind_of, lambda: time.monotonic() < end_s)
        causes = [self._stories.cause(reduced) for reduced in found]
        by_message = {cause.message: signature for signature, cause in self._known.items()}
        # The same operations may have source lines in one place, and none in another.
        aliases = [(cause.message, *(line.operation for line in cause.story)) for cause in causes]
        confirms = self.workers.jobs > 1 and not self._result.interrupted
        for at, reduced in enumerate(found):
            if not reduced.minimal:  # it is likely to lose what a known cause does
                reduced.signature = by_message.get(reduced.symptom.message, reduced.signature)
            if reduced.signature not in self._known:
                if confirms and not self.workers.ask(WorkerTasks.check, reduced.state):
                    raise _Disturbed
                causes[at] = self.workers.ask(WorkerTasks.keep, reduced.state, causes[at])
        if self._request.accepted and any(reduced.guessed for reduced in found):
            self._result.unknown.append(f"the cause of some failures is not known; {_LONGER}")
        self._checked.failures.clear()
        for reduced, cause, alias in zip(found, causes, aliases, strict=True):
            other = self._known.get(alias)
            has_other_lines = other is not None and other.lines and cause.lines
            self._add(cause, reduced.signature, reduced.signature if has_other_lines else alias)

    def _add(self, cause: CrashCause, signature: Hashable, alias: Hashable) -> None:
        known = self._known.get(signature) or self._known.get(alias) or cause
        if known is cause:
            cause.found_after_s = round(time.monotonic() - self._began_s, 2)
            self._causes.append(cause)
        else:
            known.failures += cause.failures
            known.before_first_output &= cause.before_first_output
        for key in (signature, alias):
            self._known.setdefault(key, known)

    @property
    def _states(self) -> int:
        return self._checked.tried.total() + self._tried.total()

    @property
    def _failures(self) -> int:
        return len(self._checked.failures) + sum(cause.failures for cause in self._causes)

    def _go_on(self) -> bool:
        failures = self._failures
        self._progress(self._states, f"{failures:,} fail" if failures else "")
        share = _WITH_FAILURES if failures else _FOR_TRYING
        return time.monotonic() < self._began_s + self._request.budget_s * share

    def _for_a_share(self, share: float) -> Callable[[], bool]:
        """Return a `_go_on` that ends after this share of the time that is left."""
        now_s = time.monotonic()
        end_s = now_s + share * (self._began_s + self._request.budget_s - now_s)
        return lambda: self._go_on() and time.monotonic() < end_s

    def _judge_the_run(self, first: FirstRun) -> None:
        """Note what makes a pass worth little or nothing."""
        result, recording = self._result, first.recording
        kinds = [operation.kind for operation in recording.operations[recording.start :]]
        result.operations = sum(kind not in (*UNSEEN, "output") for kind in kinds)
        if recording.late_output:
            result.unknown.append(
                "a buffer or a filter has held output back, so it is not known when the program "
                "acknowledged; let it print without a pipe, and filter {output} in --check"
            )
        elif (
            result.operations
            and "output" in kinds
            and not {*kinds[kinds.index("output") :]} - {*UNSEEN, "output"}
        ):
            result.unknown.append(
                "all output came after the last operation on the disk; "
                "print and flush each acknowledgement at once, and make at least two writes"
            )
        if first.unrecorded:
            files = ", ".join(map(legible, first.unrecorded[:3]))
            result.unknown.append(f"{files} changed in a way that cannot be recorded")
        if refused := [call for call in recording.refused if call != COPY_ACROSS]:
            result.left_out.append(f"Reprise refused {', '.join(refused)}")
        if recording.writes_back:
            result.remarks.append("sync_file_range makes nothing durable, as its manual page warns")

    def _judge_the_check(self, first: FirstRun) -> None:
        remarks, start = self._result.remarks, first.recording.start
        if self.workers.ask(WorkerTasks.accepts, None):
            self._accepts_anything = self.workers.ask(WorkerTasks.accepts_garbage)
            remarks.append("--check also accepts an empty disk, so it proves little")
        elif self._request.steps.prepare and self.workers.ask(WorkerTasks.accepts, start):
            remarks.append(
                "--check also accepts the whole output with none of its writes, so it proves little"
            )
        if not self.workers.private:
            remarks.append("this machine allows no user namespaces, so one core was used")
        if first.claimed:
            self._use_one_core(f"each check uses {self._shown(first.claimed[0])}")

    def _note_outside(self, first: FirstRun) -> None:
        files = sorted({*first.outside_read}.union(*self.workers.ask_all(WorkerTasks.outside_read)))
        if files:
            self._result.unknown.insert(
                0,
                f"--run writes and --check reads {self._some_of(files)}, "
                "which no crash damages; keep data below {data}, and give other files to --exempt",
            )
        elif first.unwatched:
            self._result.unknown.append(
                f"--run writes {self._some_of(first.unwatched)}, which no crash damages, and "
                f"--check fails when its reads are watched. {TRACED}; or --exempt what is no data"
            )

    def _some_of(self, files: list[str]) -> str:
        more = f" and {len(files[3:]):,} more" if files[3:] else ""
        return ", ".join(map(self._shown, files[:3])) + more

    def _store_causes(self, first: FirstRun) -> None:
        request, result = self._request, self._result
        complete_entries(self._causes)
        self._causes = one_for_each_entry(self._causes)
        if request.accepted and not result.interrupted:
            result.stale = request.accepted.mark(self._causes, complete=not result.unknown)
            if request.accepted.has_rough_entries:
                result.remarks.append(
                    f"{request.accepted.file} has entries without a message, which accept any "
                    "failure at their place; add --accept-all once to make them precise"
                )
            elif request.accepted.lacks_places(result.causes):
                result.remarks.append(
                    f"{request.accepted.file} has entries that accept their error from any "
                    "function; add --accept-all once to make them precise"
                )
        result.causes = sorted(
            self._causes, key=lambda cause: (cause.accepted, cause.before_first_output)
        )
        for number, cause in enumerate(result.causes, 1):
            cause.image = str(Path(cause.image).rename(self._folder / f"cause-{number}"))
            self._stored(cause).write(Path(cause.image))
        if folders := [Path(cause.image) for cause in result.causes]:
            # Imported this late, because every module makes each fork of a check slower.
            from reprise.commands.campaign.explore.program import stored_causes  # noqa: PLC0415 - see above

            shared = self._folder / "scratch" / "shared"
            end = CrashState(len(first.recording.operations))
            self._write_state(self._checked.disk, end, shared / UNDAMAGED)
            stored_causes.keep_with_causes(request.steps, first.sources, shared, folders)

    def _conclude(self, disk: ReplayedDisk) -> Exploration:
        request, result = self._request, self._result
        if self._missed:
            result.left_out.append(f"{self._missed:,} errors of calls that did not come again")
        refused = ", ".join(what for what in disk.recording.refused if what in UNLIKE_EXT4)
        verdict = judge_disks(
            has_failure=not all(cause.accepted for cause in result.causes),
            gaps=result.unknown,
            disk_doubt=refused
            and f"Reprise refused {refused}, unlike ext4, which may be the cause",
        )
        lines = [line for cause in result.causes for line in cause.story if line.number]
        if (tools := missing_tools()) and not all(line.source for line in lines):
            result.remarks.append(f"source lines of compiled programs need {tools}")
        disk.seek(len(disk.operations))
        if disk.bytes.written_back and not request.only_kills:
            result.left_out.append(f"losses of a file's changes before its last {UNSYNCED_MAX:,}")
        steps = {name: getattr(request.steps, name) for name in ("prepare", "run", "check")}
        return msgspec.structs.replace(
            result,
            valid=verdict.valid,
            states=self._states,
            tried=dict(self._checked.tried + self._tried),
            failures=self._failures,
            disk_rule=request.disk_rule,
            zeros=request.zeros,
            only_kills=request.only_kills,
            unknown=verdict.reasons,
            left_out=[*dict.fromkeys(result.left_out)],
            steps={name: masked(describe_step(step)) for name, step in steps.items() if step},
            command=masked(request.command),
            wall_s=round(time.monotonic() - self._began_s, 2),
            run=str(self._folder),
        )

    def _stored(self, cause: CrashCause) -> StoredCause:
        steps = self._request.steps
        step = steps.run if cause.kind == NO_RECOVERY else steps.check
        return StoredCause(
            cause=cause,
            check=without_values(step) if isinstance(step, str) else describe_step(step),
            check_is="command" if isinstance(step, str) else "function",
            folder=str(Path.cwd()),
            place=self._place,
            command=masked(self._request.command),
        )
