"""The tasks of a worker process of ``reprise explore --run``: record the user's program, and run
the user's check on one crash state (a disk that a crash could leave).

A `Trial` is the result of a larger task, which runs the program again: on a crash state, to crash
it a second time, or with one file operation that fails.
"""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Collection, Hashable, Iterable, Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from random import Random

import msgspec

from reprise.cluster.masking.active_masks import put_in_force
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.worlds.disks.crash_images.after_kill import after_kill
from reprise.cluster.worlds.disks.crash_images.crash_states import (
    Candidate,
    second_states,
    states_after_error,
)
from reprise.cluster.worlds.disks.crash_images.image_files import (
    opened_disk,
    remove,
    write_image,
)
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage, CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.recorded_operations import (
    NO_FAULT,
    FileRecording,
    TooLong,
    WriteFault,
)
from reprise.cluster.worlds.disks.recording.accesses import AccessWatch
from reprise.cluster.worlds.disks.recording.source_lines import SourceLines
from reprise.commands.campaign.explore.callers import Callers
from reprise.commands.campaign.explore.cause_stories import CauseStories
from reprise.commands.campaign.explore.causes import ReducedCause, find_causes
from reprise.commands.campaign.explore.checked_states import CheckedStates
from reprise.commands.campaign.explore.program.first_run import (
    LOADED,
    PREPARED,
    FirstRun,
    first_run,
    hang_s,
    needed_names,
)
from reprise.commands.campaign.explore.program.late_imports import import_all
from reprise.commands.campaign.explore.program.steps import ProgramSteps
from reprise.commands.campaign.explore.program.workplace import StepEnding, Workplace, copy_into
from reprise.commands.campaign.explore.symptom import Symptom
from reprise.harness.errors import UserMistake
from reprise.harness.records.crash_causes import CrashCause


class Trial(msgspec.Struct):
    """The result of a further run. The images of new `causes` are in the scratch folder."""

    states: int = 0
    causes: dict[Hashable, CrashCause] = {}
    complete: bool = True
    hung_at: str = ""
    """The failed call after which the run has not ended."""
    missed: bool = False
    """Whether the run has ended before the call that was to fail."""
    problem: str = ""
    """If so: what has gone wrong in it."""
    aliases: dict[Hashable, Hashable] = {}
    """Signature -> a second one. Causes that share either are one."""


class WorkerTasks:
    """The tasks of one exploration. Recordings and new images go into the folder `scratch`."""

    def __init__(
        self,
        steps: ProgramSteps,
        work_folder: str,
        scratch: Path,
        *,
        ext4: bool,
        zeros: bool = True,
        only_kills: bool = False,
    ) -> None:
        self.workplace = Workplace(work_folder)
        self._steps, self._scratch, self._loaded = steps, scratch, scratch / LOADED
        self._opened = partial(opened_disk, ext4=ext4, zeros=zeros)
        self._only_kills = only_kills
        self._outside_read: set[str] = set()
        self._open = ExitStack()
        self._kept = 0
        self._disk: ReplayedDisk
        self._first: FirstRun
        self._callers: Callers

    def remove_files(self) -> None:
        """Remove workplace and scratch folder, and the folders around that if they are empty."""
        with suppress(OSError):
            remove(self.workplace.work_folder)
        shutil.rmtree(self._scratch, ignore_errors=True)
        with suppress(OSError):
            self._scratch.parent.rmdir()
            self._scratch.parent.parent.rmdir()

    def first_run(self, budget_s: float) -> FirstRun:
        """Prepare, record, and check the undamaged result. Raises UserMistake."""
        return first_run(self.workplace, self._steps, self._scratch, budget_s)

    def use(self, first: FirstRun) -> None:
        """Take the states of later tasks from this recording."""
        self._disk = self._open.enter_context(self._opened(first.recording))
        self._first = first
        self._callers = Callers(first.recording, SourceLines(first.recording.stacks).of)
        import_all(first.late_imports)

    def mask(self, secrets: Secrets) -> None:
        """Mask these too in what the steps say."""
        put_in_force(self, secrets.mask())

    def require_copy(self) -> None:
        """Raise UserMistake unless the check also accepts the undamaged result as an image."""
        ending = self._check(self._disk, CrashState(len(self._disk.operations)))
        mistake = "--check fails on a copy of the undamaged files, with new times and inodes"
        ending.require(mistake)

    def check(self, state: CrashState) -> Symptom | None:
        """Return what is wrong with a state, if anything."""
        return self._check(self._disk, state).symptom

    def accepts(self, point: int | None) -> bool:
        """Return whether the check accepts the whole output with the disk at `point`, or none."""
        self._disk.seek(len(self._disk.operations))
        output = self._disk.output
        image = CrashImage() if point is None else image_of(self._disk, CrashState(point))
        return not self._check_image(image, output)[0].symptom

    def accepts_garbage(self) -> bool:
        """Return whether the check accepts the whole output with random bytes in all files."""
        image = image_of(self._disk, CrashState(len(self._disk.operations))).whole().copy()
        garbage = Random(0).randbytes  # noqa: S311 - it must repeat
        for _, _, content in image.files.values():
            for first, _, data in [*content.pieces((0, content.size))]:
                content.write(first, garbage(len(data)))
        return not self._check_image(image, self._disk.output)[0].symptom

    def outside_read(self) -> set[str]:
        """Return the run's files outside the folder on which a check has depended."""
        return self._outside_read

    def check_kept(self, folder: Path, limit_s: float, with_output: bool) -> StepEnding:  # noqa: FBT001
        """Check a copy of the image that `keep` has stored."""

        def lay_out() -> None:
            self.workplace.lay_out(CrashImage(), folder / "beside")
            copy_into(self.workplace.work_folder, folder / "data")

        output = (folder / "output").read_bytes() if with_output else None
        lay_out()
        ending = self.workplace.carry_out(self._steps.check, limit_s, output)
        if not ending.lacks_a_call:
            return ending
        lay_out()
        return self.workplace.watch(self._steps.check, limit_s, output)[0]

    def fails_again(self, cause: CrashCause) -> bool:
        """Return whether the check fails on the stored image of a cause."""
        limit_s = hang_s(self._first.check_s)
        return bool(self.check_kept(Path(cause.image), limit_s, with_output=True).symptom)

    def keep(self, state: CrashState, cause: CrashCause) -> CrashCause:
        """Store the image of a cause in the scratch folder, and return the cause with its path."""
        return self._keep(self._disk, state, cause)

    def write_state(self, disk: ReplayedDisk, state: CrashState, folder: Path) -> None:
        """Make a `folder` that `check_kept` takes. This needs no worker."""
        (folder / "data").mkdir(parents=True)
        write_image(image_of(disk, state), str(folder / "data"))
        (folder / "output").write_bytes(disk.output)
        if self._loaded.exists():
            copy_into(folder / "beside", self._loaded)

    def require_second_run(self) -> None:
        """Raise UserMistake unless the run can follow itself without a crash."""
        end = CrashState(len(self._disk.operations))
        recording, ending = self._record(end)
        ending.require("--depth 2 starts --run again on its own files, and then it fails")
        with self._opened(recording) as disk:
            ending = self._check(disk, CrashState(len(disk.operations)))
        ending.require("--depth 2 gives --check the output of two runs, and then it fails")

    def second_run(self, state: CrashState, known: list[Hashable], end_s: float) -> Trial:
        """Run again on the image of `state`, and crash that run."""
        recording, ending = self._record(state)
        stories = CauseStories(self._disk, self._callers)
        if ending.symptom:
            cause = stories.no_recovery(state, ending.symptom)
            signature = (cause.kind, cause.before_first_output, cause.message)
            if signature not in known:
                self._store(self._disk, state, cause, ending)
            return Trial(1, {signature: cause})
        first_kind = stories.rough_kind_of(max(state.lost, default=state.point - 1))
        with self._opened(recording) as recorded:
            disk = recorded if state.lost else after_kill(self._disk, state.point, recorded)
            trial, reduced = self._try(disk, second_states(disk), end_s)
            for failure in reduced:
                cause = CauseStories(disk, self._callers).second_crash(
                    failure, stories.crash(state)
                )
                # What the first crash has left behind fails many second crashes in the same way.
                alias = trial.aliases[failure.signature] = (first_kind, cause.message)
                self._add(
                    trial, disk, failure, cause, [failure.signature] if alias in known else known
                )
        return trial

    def error_run(self, fault: WriteFault, known: list[Hashable], end_s: float) -> Trial:
        """Run from the start, let a write or sync fail, and cut the power."""
        recording, ending = self._record(CrashState(self._disk.recording.start), fault)
        faulty = (
            at
            for at, operation in enumerate(recording.operations)
            if operation.error or operation.short
        )
        if (failed := next(faulty, None)) is None:
            return Trial(missed=True, problem=ending.symptom.text if ending.symptom else "")
        with self._opened(recording) as disk:
            stories = CauseStories(disk, self._callers)
            trial, reduced = self._try(disk, states_after_error(disk, failed), end_s)
            trial.hung_at = recording.operations[failed].description if ending.code is None else ""
            for cause in reduced:
                if cause.signature not in known:  # else it needs no error
                    how = "short" if fault.only else "error"
                    error = (how, stories.kind_of(failed))
                    cause.signature = (error, cause.before_first_output, cause.symptom.message)
                self._add(trial, disk, cause, stories.after_error(cause, failed), known)
        return trial

    def _record(
        self, state: CrashState, fault: WriteFault = NO_FAULT
    ) -> tuple[FileRecording, StepEnding]:
        beside = self._scratch / (PREPARED if fault.number else LOADED)
        self.workplace.lay_out(image_of(self._disk, state), beside)
        file, run_s = str(self._scratch / f"run-{os.getpid()}"), hang_s(self._first.run_s)
        try:
            return self.workplace.record(
                self._steps.run, file, run_s, printed=self._disk.output, fault=fault
            )
        except TooLong as limit:
            raise UserMistake(f"a further --run does too much: more than {limit}") from None

    def _try(
        self, disk: ReplayedDisk, candidates: Iterable[Candidate], end_s: float
    ) -> tuple[Trial, list[ReducedCause]]:
        def check(states: Iterator[CrashState]) -> Iterator[tuple[CrashState, Symptom | None]]:
            return ((state, self._check(disk, state).symptom) for state in states)

        def go_on() -> bool:
            return time.monotonic() < end_s

        checked = CheckedStates(disk, check, only_kills=self._only_kills)
        complete = checked.try_all(candidates, go_on)
        reduced = find_causes(checked, CauseStories(disk, self._callers).kind_of, go_on)
        complete &= not any(cause.guessed for cause in reduced)
        return Trial(checked.tried.total(), complete=complete), reduced

    def _add(
        self,
        trial: Trial,
        disk: ReplayedDisk,
        reduced: ReducedCause,
        cause: CrashCause,
        known: list[Hashable],
    ) -> None:
        if reduced.signature in trial.causes:
            trial.causes[reduced.signature].failures += cause.failures
        else:
            is_new = reduced.signature not in known
            trial.causes[reduced.signature] = (
                self._keep(disk, reduced.state, cause) if is_new else cause
            )

    def _check(self, disk: ReplayedDisk, state: CrashState) -> StepEnding:
        ending, outside = self._check_image(image_of(disk, state), disk.output)
        self._outside_read.update(outside)
        # Such files are as after the whole run, so a failure says nothing about this crash.
        return StepEnding(0, "", 0) if outside else ending

    def _check_image(self, image: CrashImage, output: bytes) -> tuple[StepEnding, list[str]]:
        """Also return the files outside the folder on which the check has depended."""
        check, limit_s = self._steps.check, hang_s(self._first.check_s)
        if not self._first.watches:
            self.workplace.lay_out(image, self._loaded)
            if not (ending := self.workplace.carry_out(check, limit_s, output)).lacks_a_call:
                return ending, []

        def watched(undone: Collection[str] = ()) -> tuple[StepEnding, AccessWatch]:
            self.workplace.lay_out(image, self._loaded)
            return self.workplace.watch(check, limit_s, output, undone)

        ending, seen = watched()
        listed = self._first.outside_in_listings(seen)
        if not ending.symptom and {*listed} <= {*self._first.outside_listed}:
            listed = []  # it has passed without these even when all was acknowledged
        return ending, self._first.outside_used(seen) or needed_names(listed, ending, watched)

    def _keep(self, disk: ReplayedDisk, state: CrashState, cause: CrashCause) -> CrashCause:
        # One hang has cost enough time.
        ending = StepEnding(None, "", 0) if cause.hang_s else self._check(disk, state)
        self._store(disk, state, cause, ending)
        return cause

    def _store(
        self, disk: ReplayedDisk, state: CrashState, cause: CrashCause, end: StepEnding
    ) -> None:
        self._kept += 1
        folder = self._scratch / f"cause-{os.getpid()}-{self._kept}"
        self.write_state(disk, state, folder)
        (folder / "check.log").write_text(end.log, encoding="utf-8")
        cause.image, cause.repeats = str(folder), bool(end.symptom)
