"""The first run of ``reprise explore --run``: prepare the data, run the user's program without a
crash while its file operations are recorded, and check the undamaged result.

Crash states are built from that recording. The run also shows how long the steps take, and whether
the setup is unfit, for example because the check reads files that the program wrote outside the
recorded folder.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Collection
from fnmatch import fnmatch
from pathlib import Path

import msgspec

from reprise.cluster.worlds.disks.crash_images.image_files import differences, opened_disk
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage, CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.recorded_operations import FileRecording, TooLong
from reprise.cluster.worlds.disks.recording.accesses import AccessWatch
from reprise.cluster.worlds.disks.recording.calls import COPY_ACROSS, CURES, MOVE_ACROSS
from reprise.commands.campaign.explore.program.late_imports import import_all, noting_imports
from reprise.commands.campaign.explore.program.steps import ProgramSteps, filled
from reprise.commands.campaign.explore.program.workplace import StepEnding, Workplace
from reprise.harness.errors import UserMistake

SLOWER, HANG_MIN_S = 20, 10.0
"""A step hangs if it takes so many times longer than without a crash, and at least so long."""
PREPARED, LOADED = "prepared", "loaded"
"""Folders in the scratch folder, with the files beside ``data`` before and after the run."""
_CACHES = ("*/__pycache__", "*/go-build", "*/node-compile-cache", "*/hsperfdata_*", "*/.cache/uv")
_OF_TOOLS = ("*/go/telemetry", "*/.cargo", "*/.rustc_info.json", "*.gcda", "*.profraw")
"""Both: what compilers and runtimes keep for themselves."""
TRACED = (
    "Reprise traces it with ptrace and gives it a terminal: run it without strace, a debugger or "
    "sudo, and with ASAN_OPTIONS=detect_leaks=0 if it has a sanitizer"
)


class FirstRun(msgspec.Struct, kw_only=True):
    """The recording, and how long the steps took."""

    recording: FileRecording
    run_s: float
    check_s: float
    unrecorded: list[str]
    """The files that have changed in a way that the recording does not show."""
    late_imports: list[str]
    outside: list[str]
    """The files outside the folder that the run has changed, unless they are exempt."""
    outside_read: list[str] = []
    """Those of them on which the check depends."""
    outside_listed: list[str] = []
    """Those of them whose folders it has listed, as an interpreter does to find its modules."""
    read: list[str] = []
    """All files that the check has read."""
    claimed: list[str] = []
    """The files and ports at which two checks would get in each other's way."""
    watches: bool = False
    """Whether each check must be watched: after a crash it may read more."""
    unwatched: list[str] = []
    """The files `outside` that the check may read unnoticed, because it fails when it is traced."""

    @property
    def sources(self) -> list[str]:
        """The files that the check has read, and the run has not written."""
        return sorted({*self.read} - {*self.recording.outside})

    def outside_used(self, seen: AccessWatch) -> list[str]:
        """Return the files `outside` that a check has read or asked for.

        To ask for a folder in which the run has written tells nothing about what it wrote there.
        """
        folders = {str(Path(file).parent) for file in self.recording.outside}
        return [
            file
            for file in self.outside
            if seen.has_read(file) or (seen.has_asked_for(file) and file not in folders)
        ]

    def outside_in_listings(self, seen: AccessWatch) -> list[str]:
        """Return the files `outside` whose folders a check has listed, except temporary ones."""
        removed = {*self.recording.removed_outside}
        listed = filter(seen.has_listed, self.outside)
        return [file for file in listed if file in removed or os.path.lexists(file)]


WatchedCall = Callable[[Collection[str]], tuple[StepEnding, AccessWatch]]
"""Checks an image, with listings of folders as if these files had not been made or removed."""


def needed_names(listed: list[str], ending: StepEnding, watch: WatchedCall) -> list[str]:
    """Return the `listed` files if to undo them changes the verdict of a check with this ending."""
    if not listed or ending.code is None:
        return []
    return listed if bool(watch(listed)[0].symptom) != bool(ending.symptom) else []


def first_run(
    workplace: Workplace, steps: ProgramSteps, scratch: Path, budget_s: float
) -> FirstRun:
    """Prepare, record, and check the undamaged result. Raises UserMistake."""
    workplace.lay_out(CrashImage())
    if steps.prepare:
        ending = workplace.carry_out(steps.prepare, budget_s)
        if ending.lacks_a_call:
            workplace.lay_out(CrashImage())
            ending = workplace.watch(steps.prepare, budget_s)[0]
        ending.require("--prepare fails")
    workplace.save_beside(scratch / PREPARED)
    began_s = time.monotonic()
    recording = _recorded(workplace, steps, scratch, budget_s)
    run_s = time.monotonic() - began_s
    outside = [
        path for path in recording.outside if not _is_exempt(path, steps, workplace.work_folder)
    ]
    if not outside:
        _require_substance(recording)
    workplace.save_beside(scratch / LOADED)
    with opened_disk(recording, ext4=True) as disk:
        return _checked(
            workplace, steps, scratch, disk, outside=outside, run_s=run_s, budget_s=budget_s
        )


def _checked(
    workplace: Workplace,
    steps: ProgramSteps,
    scratch: Path,
    disk: ReplayedDisk,
    *,
    outside: list[str],
    run_s: float,
    budget_s: float,
) -> FirstRun:
    """Check the undamaged result, and learn what the check uses."""
    recording = disk.recording
    image, output = image_of(disk, CrashState(len(disk.operations))), disk.output
    unrecorded = differences(image, workplace.data, recording.uncertain)
    (imports := scratch / "imports").touch()
    limit_s = max(HANG_MIN_S, budget_s)

    def watched(undone: Collection[str] = ()) -> tuple[StepEnding, AccessWatch]:
        workplace.lay_out(image, scratch / LOADED)
        return workplace.watch(steps.check, limit_s, output, undone)

    check = steps.check if isinstance(steps.check, str) else noting_imports(steps.check, imports)
    began_s = time.monotonic()
    ending = workplace.carry_out(check, limit_s, output)
    if ending.lacks_a_call or (ending.code and recording.needs_disk):
        ending = watched()[0]
    ending.require("--check fails without any crash")
    first = FirstRun(
        recording=recording,
        run_s=run_s,
        check_s=time.monotonic() - began_s,
        unrecorded=unrecorded,
        late_imports=imports.read_text().split(),
        outside=outside,
    )
    import_all(first.late_imports)
    limit_s = hang_s(first.check_s)
    ending, seen = watched()
    first.read, first.outside_listed = sorted(seen.read), first.outside_in_listings(seen)
    first.outside_read = first.outside_used(seen) or needed_names(
        first.outside_listed, ending, watched
    )
    if not first.outside_read:
        _require_substance(recording)
    lasting = [*filter(os.path.lexists, outside)]
    if ending.symptom:
        first.unwatched = lasting
    else:
        first.watches = recording.needs_disk or bool(lasting)
    if claimed := {
        path for path in seen.claimed if not _is_exempt(path, steps, workplace.work_folder)
    }:
        first.claimed = sorted(claimed & watched()[1].claimed)  # random names do not collide
    return first


def hang_s(usual_s: float) -> float:
    """Return after how long a step hangs that takes `usual_s` without a crash."""
    return max(HANG_MIN_S, SLOWER * usual_s)


def _recorded(
    workplace: Workplace, steps: ProgramSteps, scratch: Path, budget_s: float
) -> FileRecording:
    try:
        recording, ending = workplace.record(steps.run, str(scratch / "first"), budget_s)
    except TooLong as limit:
        raise UserMistake(f"--run does too much to be recorded: more than {limit}") from None
    if ending.code is None:
        advice = "give it a short load, and for a server use --system"
        late = f"--run has not ended within the budget of {budget_s:g} s"
        raise UserMistake("; ".join([late, advice, *_cures(recording.refused)]))
    if not ending.symptom:
        return recording
    with opened_disk(recording, ext4=True) as disk:
        workplace.lay_out(image_of(disk, CrashState(recording.start)), scratch / PREPARED)
    if workplace.carry_out(steps.run, budget_s).symptom:
        # The folder is a file system of its own, also without the recorder.
        cures = _cures([call for call in recording.refused if call in (MOVE_ACROSS, COPY_ACROSS)])
        raise UserMistake(
            "; ".join([f"--run fails without any crash: {ending.symptom.text}", *cures])
        )
    cure = "; ".join(_cures(recording.refused)) or TRACED
    raise UserMistake(f"--run fails only while it is recorded ({ending.symptom.text}); {cure}")


def _cures(refused: list[str]) -> list[str]:
    return [f"Reprise refused {what}: {CURES[what]}" for what in refused]


def _is_exempt(file: str, steps: ProgramSteps, work_folder: str) -> bool:
    given = [filled(pattern, work_folder) for pattern in steps.exempt]
    patterns = [
        pattern if pattern.startswith("*") else os.path.realpath(pattern) for pattern in given
    ]
    return any(
        file == pattern or fnmatch(file, pattern) or fnmatch(file, f"{pattern.rstrip('/')}/*")
        for pattern in (*patterns, *_CACHES, *_OF_TOOLS)
    )


def _require_substance(recording: FileRecording) -> None:
    kinds = {operation.kind for operation in recording.operations[recording.start :]}
    if not kinds - {"output", "sync", "fsync", "fsync_dir", "chmod"}:
        raise UserMistake("--run writes nothing below {data}; let it keep its files there")
    if "output" not in kinds:
        raise UserMistake(
            "--run prints nothing; let it print a line for each write that it acknowledges, "
            "so that --check knows what must survive"
        )
