"""What a worker does: the recording, a check, and a whole second run or run with an error."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from collections.abc import Hashable, Iterable, Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import msgspec

from cluster.worlds.host.crash_images.after_kill import after_kill
from cluster.worlds.host.crash_images.image_files import (
    differences,
    empty,
    opened_disk,
    write_image,
)
from cluster.worlds.host.crash_images.losses import CrashState, Image, image_of
from cluster.worlds.host.crash_images.replayed_disk import ReplayedDisk
from cluster.worlds.host.recording.operations import Recording, TooLong
from cluster.worlds.host.recording.source_lines import SourceLines
from commands.campaign.explore.cause_stories import Stories
from commands.campaign.explore.causes import Reduced, find_causes
from commands.campaign.explore.checked_states import CheckedStates
from commands.campaign.explore.crash_states import Candidate, second_states, states_after_error
from commands.campaign.explore.program.late_imports import import_all, noting_imports
from commands.campaign.explore.program.steps import Steps
from commands.campaign.explore.program.workplace import Ending, Workplace
from harness.errors import UserMistake
from harness.records.crash_causes import CrashCause

SLOWER, HANG_MIN_S = 20, 10.0
"""A step hangs if it takes so many times longer than without a crash, and at least so long."""
_SYMPTOM_COMPARED = 150


class Limits(msgspec.Struct, frozen=True):
    """How long the steps may take."""

    run_s: float
    check_s: float


class FirstRun(msgspec.Struct, frozen=True):
    """The recording, with the files that have changed in a way that it does not show."""

    recording: Recording
    limits: Limits
    unrecorded: list[str]
    late_imports: list[str]


class Trial(msgspec.Struct):
    """The result of a further run. The images of new `causes` are in the scratch folder."""

    states: int = 0
    causes: dict[Hashable, CrashCause] = {}
    complete: bool = True
    hung_at: str = ""
    """The failed call after which the run has not ended."""
    aliases: dict[Hashable, Hashable] = {}
    """Signature -> a second one. Causes that share either are one."""


class Trials:
    """The tasks of one exploration. Recordings and new images go into the folder `scratch`."""

    def __init__(
        self, steps: Steps, place: str, scratch: Path, *, ext4: bool, zeros: bool = True
    ) -> None:
        self.workplace = Workplace(place)
        self._steps, self._scratch = steps, scratch
        self._opened = partial(opened_disk, ext4=ext4, zeros=zeros)
        self._lines = SourceLines()
        self._open = ExitStack()
        self._kept = 0
        self._disk: ReplayedDisk
        self._limits: Limits

    def remove_files(self) -> None:
        """Remove workplace and scratch folder, and the folders around that if they are empty."""
        with suppress(OSError):
            empty(self.workplace.place)
            Path(self.workplace.place).rmdir()
        shutil.rmtree(self._scratch, ignore_errors=True)
        with suppress(OSError):
            self._scratch.parent.rmdir()
            self._scratch.parent.parent.rmdir()

    def first_run(self, budget_s: float) -> FirstRun:
        """Prepare, record, and check the undamaged result. Raises UserMistake."""
        workplace, steps = self.workplace, self._steps
        workplace.lay_out(Image())
        if steps.prepare:
            _require("--prepare fails", workplace.carry_out(steps.prepare, budget_s))
        began_s = time.monotonic()
        try:
            recording, ending = workplace.record(steps.run, str(self._scratch / "first"), budget_s)
        except TooLong as limit:
            raise UserMistake(f"--run does too much to be recorded: more than {limit}") from None
        run_s = time.monotonic() - began_s
        if ending.code is None:
            raise UserMistake(
                f"--run has not ended within the budget of {budget_s:g} s; "
                "give it a short load, and for a server use --system"
            )
        _require("--run fails without any crash", ending)
        _require_substance(recording)
        with self._opened(recording) as disk:
            image = image_of(disk, CrashState(len(disk.operations)))
            unrecorded = differences(image, workplace.data, recording.uncertain)
            (imports := self._scratch / "imports").touch()
            check = steps.check
            check = check if isinstance(check, str) else noting_imports(check, imports)
            began_s = time.monotonic()
            ending = workplace.carry_out(check, max(HANG_MIN_S, budget_s), disk.output)
        _require("--check fails without any crash", ending)
        limits = (max(HANG_MIN_S, SLOWER * one) for one in (run_s, time.monotonic() - began_s))
        return FirstRun(recording, Limits(*limits), unrecorded, imports.read_text().split())

    def use(self, first: FirstRun) -> None:
        """Take the states of later tasks from this recording."""
        self._disk = self._open.enter_context(self._opened(first.recording))
        self._limits = first.limits
        import_all(first.late_imports)

    def require_copy(self) -> None:
        """Raise UserMistake unless the check also accepts the undamaged result as an image."""
        ending = self._check(self._disk, CrashState(len(self._disk.operations)))
        mistake = "--check fails on a copy of the undamaged files, with new times and inodes"
        _require(mistake, ending)

    def check(self, state: CrashState) -> str:
        """Return what is wrong with a state, or ``""``."""
        return self._check(self._disk, state).symptom

    def accepts(self, point: int | None) -> bool:
        """Return whether the check accepts the whole output with the disk at `point`, or none."""
        self.workplace.lay_out(
            Image() if point is None else image_of(self._disk, CrashState(point))
        )
        self._disk.seek(len(self._disk.operations))
        check, limit_s = self._steps.check, self._limits.check_s
        return not self.workplace.carry_out(check, limit_s, self._disk.output).symptom

    def check_kept(self, folder: Path, limit_s: float, with_output: bool) -> Ending:  # noqa: FBT001
        """Check a copy of the image that `keep` has stored."""
        # Unlike shutil, cp keeps holes and hard links.
        subprocess.run(["cp", "-a", folder / "data", self.workplace.data], check=True)
        output = (folder / "output").read_bytes() if with_output else None
        return self.workplace.carry_out(self._steps.check, limit_s, output)

    def keep(self, state: CrashState, cause: CrashCause) -> CrashCause:
        """Store the image of a cause in the scratch folder, and return the cause with its path."""
        return self._keep(self._disk, state, cause)

    def require_second_run(self) -> None:
        """Raise UserMistake unless the run can follow itself without a crash."""
        end = CrashState(len(self._disk.operations))
        recording, ending = self._record(end)
        _require("--depth 2 starts --run again on its own files, and then it fails", ending)
        with self._opened(recording) as disk:
            ending = self._check(disk, CrashState(len(disk.operations)))
        _require("--depth 2 gives --check the output of two runs, and then it fails", ending)

    def second_run(self, state: CrashState, known: list[Hashable], end_s: float) -> Trial:
        """Run again on the image of `state`, and crash that run."""
        recording, ending = self._record(state)
        stories = Stories(self._disk, self._lines.of)
        if ending.symptom:
            cause = stories.no_recovery(state, ending.symptom)
            signature = (cause.kind, cause.before_first_output, _without_numbers(cause.symptom))
            if signature not in known:
                self._store(self._disk, state, cause, ending)
            return Trial(1, {signature: cause})
        first_kind = stories.rough_kind_of(max(state.lost, default=state.point - 1))
        with self._opened(recording) as recorded:
            disk = recorded if state.lost else after_kill(self._disk, state.point, recorded)
            trial, reduced = self._try(disk, second_states(disk), end_s)
            for one in reduced:
                cause = Stories(disk, self._lines.of).second_crash(one, stories.crash(state))
                # What the first crash has left behind fails many second crashes in the same way.
                alias = trial.aliases[one.signature] = (first_kind, _without_numbers(one.symptom))
                self._add(trial, disk, one, cause, [one.signature] if alias in known else known)
        return trial

    def error_run(self, failing: tuple[int, int], known: list[Hashable], end_s: float) -> Trial:
        """Run from the start, let the n-th write or sync fail with an errno, and cut the power."""
        recording, ending = self._record(CrashState(self._disk.recording.start), failing)
        failed = next((at for at, one in enumerate(recording.operations) if one.error), None)
        if failed is None:  # its threads have made fewer calls this time
            return Trial()
        with self._opened(recording) as disk:
            stories = Stories(disk, self._lines.of)
            trial, reduced = self._try(disk, states_after_error(disk, failed), end_s)
            trial.hung_at = recording.operations[failed].words if ending.code is None else ""
            for one in reduced:
                if one.signature not in known:  # else it needs no error
                    one.signature = ("error", stories.kind_of(failed), one.before_first_output)
                self._add(trial, disk, one, stories.after_error(one, failed), known)
        return trial

    def _record(
        self, state: CrashState, failing: tuple[int, int] = (0, 0)
    ) -> tuple[Recording, Ending]:
        self.workplace.lay_out(image_of(self._disk, state))
        file, run_s = str(self._scratch / f"run-{os.getpid()}"), self._limits.run_s
        try:
            return self.workplace.record(
                self._steps.run, file, run_s, printed=self._disk.output, failing=failing
            )
        except TooLong as limit:
            raise UserMistake(f"a further --run does too much: more than {limit}") from None

    def _try(
        self, disk: ReplayedDisk, candidates: Iterable[Candidate], end_s: float
    ) -> tuple[Trial, list[Reduced]]:
        def check(states: Iterator[CrashState]) -> Iterator[tuple[CrashState, str]]:
            return ((state, self._check(disk, state).symptom) for state in states)

        def go_on() -> bool:
            return time.monotonic() < end_s

        checked = CheckedStates(disk, check)
        complete = checked.try_all(candidates, go_on)
        reduced = find_causes(checked, Stories(disk, self._lines.of).kind_of, go_on)
        return Trial(checked.tried.total(), complete=complete), reduced

    def _add(
        self,
        trial: Trial,
        disk: ReplayedDisk,
        one: Reduced,
        cause: CrashCause,
        known: list[Hashable],
    ) -> None:
        if one.signature in trial.causes:
            trial.causes[one.signature].failures += cause.failures
        else:
            is_new = one.signature not in known
            trial.causes[one.signature] = self._keep(disk, one.state, cause) if is_new else cause

    def _check(self, disk: ReplayedDisk, state: CrashState) -> Ending:
        self.workplace.lay_out(image_of(disk, state))
        return self.workplace.carry_out(self._steps.check, self._limits.check_s, disk.output)

    def _keep(self, disk: ReplayedDisk, state: CrashState, cause: CrashCause) -> CrashCause:
        # One hang has cost enough time.
        hangs = cause.symptom == Ending(None, "", self._limits.check_s).symptom
        ending = Ending(None, "", 0) if hangs else self._check(disk, state)
        self._store(disk, state, cause, ending)
        return cause

    def _store(self, disk: ReplayedDisk, state: CrashState, cause: CrashCause, end: Ending) -> None:
        self._kept += 1
        folder = self._scratch / f"cause-{os.getpid()}-{self._kept}"
        (folder / "data").mkdir(parents=True)
        write_image(image_of(disk, state), str(folder / "data"))
        (folder / "output").write_bytes(disk.output)
        (folder / "check.log").write_text(end.log, encoding="utf-8")
        cause.image, cause.repeats = str(folder), bool(end.symptom)


def _without_numbers(symptom: str) -> str:
    return re.sub(r"\d+", "", symptom)[:_SYMPTOM_COMPARED]


def _require(mistake: str, ending: Ending) -> None:
    if ending.symptom:
        raise UserMistake(f"{mistake}: {ending.symptom}")


def _require_substance(recording: Recording) -> None:
    kinds = {operation.kind for operation in recording.operations[recording.start :]}
    if not kinds - {"output", "sync", "fsync", "fsync_dir", "chmod"}:
        raise UserMistake("--run writes nothing below {data}; let it keep its files there")
    if "output" not in kinds:
        raise UserMistake(
            "--run prints nothing; let it print a line for each write that it acknowledges, "
            "so that --check knows what must survive"
        )
