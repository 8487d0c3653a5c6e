"""Make a failure of ``reprise explore --run`` repeatable. Each cause has a folder with the disk
image that failed the user's check. This module copies the user's files into that folder, and runs
the check on the image again for ``reprise replay``.
"""

from __future__ import annotations

import os
import re
import runpy
import shlex
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from reprise.cluster.error_line import error_line_of
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.masking.written import STAND_IN
from reprise.cluster.systems.secrets_around import passwords_beside
from reprise.cluster.worlds.masked_folder import masking
from reprise.commands.campaign.explore.program.first_run import HANG_MIN_S
from reprise.commands.campaign.explore.program.step_secrets import secrets_of_steps, with_values
from reprise.commands.campaign.explore.program.steps import ProgramStep, ProgramSteps, describe_step
from reprise.commands.campaign.explore.program.trials import WorkerTasks
from reprise.commands.campaign.explore.program.workers import ExplorationWorkers
from reprise.commands.campaign.explore.program.workplace import StepEnding, new_work_folder
from reprise.commands.campaign.project.copies import ProgramCopy, original_or_kept
from reprise.commands.campaign.project.files import is_readable
from reprise.commands.campaign.project.keeping import (
    UsedFiles,
    passwords_in_project,
    project_of,
    store_project,
)
from reprise.harness.errors import UserMistake
from reprise.harness.records.crash_causes import NO_RECOVERY, UNDAMAGED, CrashCause, StoredCause
from reprise.harness.records.project import Project, read_project
from reprise.harness.scenario import Scenario
from reprise.harness.store import link_tree

_HANG_MAX_S = 120.0
"""How long a replay waits for a check, unless the cause was a hang."""
_CANNOT_START = re.compile(
    r"can't open|cannot open|No such file|ModuleNotFound|No module|ImportError|SyntaxError"
    r"|Cannot find module"
)
"""What interpreters say then. This serves for causes that were stored without undamaged files."""


def keep_with_causes(
    steps: ProgramSteps, read: Sequence[str], shared: Path, causes: list[Path]
) -> None:
    """Give each folder of a cause all that the folder `shared` has, and the user's files: those
    that the steps name, and those that the check has `read`.
    """
    if project := _project_of_steps(steps, read, shared):
        # Commands name files from the current folder, so the copy must have that too.
        root = Path(os.path.commonpath([project.root, Path.cwd()]))
        way = Path(project.root).relative_to(root)
        project = msgspec.structs.replace(
            project,
            root=str(root),
            main=str(way / project.main),
            files={str(way / name): digest for name, digest in project.files.items()},
            private=[str(way / name) for name in project.private],
            executable=[str(way / name) for name in project.executable],
            python_path=[str(way / name) for name in project.python_path],
        )
        store_project(project, shared, like=causes[0] / "output")
    for folder in causes:
        link_tree(shared, folder)


def secrets_in_files(steps: ProgramSteps, read: Sequence[str], scratch: Path) -> Secrets:
    """Return the passwords in the files that `keep_with_causes` would keep."""
    return _secrets_in(_project_of_steps(steps, read, scratch), scratch)


def _project_of_steps(steps: ProgramSteps, read: Sequence[str], run: Path) -> Project | None:
    named = [file for step in (steps.check, steps.run, steps.prepare) for file in _files_in(step)]
    named += [file for file in read if Path(file).is_relative_to(Path.cwd())]
    scenario = Scenario(workload="", options={"files": named})
    return project_of(scenario, UsedFiles(secrets=secrets_of_steps(steps), opened=read), run)


def _secrets_in(project: Project | None, scratch: Path) -> Secrets:
    """Also of the configurations here, which the run may read, or a check only when it fails."""
    (like := scratch / "new").touch()
    in_project = passwords_in_project(project, like) if project else []
    return Secrets((*in_project, *passwords_beside(Path.cwd())))


def check_again(folder: Path, stored: StoredCause) -> tuple[StepEnding, ProgramCopy]:
    """Check the image in `folder`; return the outcome, and the copy of the program that has run.

    It changes the current folder. Raises UserMistake if the check cannot run.
    """
    if not (folder / "data").is_dir() or not (folder / "output").is_file():
        raise UserMistake(f"{folder} is damaged: its data or its output is missing")
    project = read_project(folder)
    copy = original_or_kept(folder, project) if project else ProgramCopy()
    steps = ProgramSteps(run="", check=_check_in(copy, stored))
    hang_s = stored.cause.hang_s
    limit_s = max(HANG_MIN_S, hang_s) if hang_s else _HANG_MAX_S
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "kept").touch()  # `WorkerTasks` removes empty folders around its own
        trials = WorkerTasks(
            steps, new_work_folder(stored.place), Path(scratch, "unused"), ext4=True
        )
        # A copy prints the stand-in where the original has printed a password.
        secrets = secrets_of_steps(steps).joined(Secrets((STAND_IN,)))
        secrets = secrets.joined(_secrets_in(project, Path(scratch)))
        with masking(folder, secrets, ()), ExplorationWorkers(trials, 1) as workers:
            how = (limit_s, stored.cause.kind != NO_RECOVERY)
            ending: StepEnding = workers.ask(WorkerTasks.check_kept, folder, *how)
            if ending.symptom and (folder / UNDAMAGED / "data").is_dir():
                undamaged = workers.ask(WorkerTasks.check_kept, folder / UNDAMAGED, *how)
                undamaged.require("the check cannot run here, as it fails on undamaged files too")
            elif _has_not_started(ending) and not (
                stored.cause.message and fails_alike(stored.cause, ending)
            ):
                ending.require("the check cannot be started here")
    return ending, copy


def fails_alike(cause: CrashCause, ending: StepEnding) -> bool:
    """Return whether a check has ended with the failure of `cause`.

    A cause without a message stands for any hang, or for any other failure.
    """
    if not (symptom := ending.symptom):
        return False
    if cause.message:
        return cause.message in (symptom.message, symptom.rough_message)
    return bool(symptom.hang_s) == bool(cause.hang_s)


def _has_not_started(ending: StepEnding) -> bool:
    line = error_line_of(ending.log)
    has_start_error = bool(_CANNOT_START.search(line)) and "{data}" not in line
    return has_start_error or ending.code in (126, 127)


def _files_in(step: ProgramStep) -> list[str]:
    words = [describe_step(step).rpartition(":")[0]]
    if isinstance(step, str):
        words = re.findall(r"[\w./+-]+", step)
        with suppress(ValueError):
            words += shlex.split(step)
    return [str(Path(word).absolute()) for word in words if is_readable(Path(word))]


def _check_in(copy: ProgramCopy, stored: StoredCause) -> ProgramStep:
    """Go to the folder in which the check of this copy runs, and return the check."""
    check, here = with_values(stored.check), Path(stored.folder)
    if copy.is_moved and copy.project and copy.root:
        original = Path(copy.project.root)
        here = copy.root / os.path.relpath(here, original)
        with suppress(OSError):
            here.mkdir(parents=True, exist_ok=True)
        moved = {str(original / name): copy.root / name for name in copy.project.files}
        names = "|".join(map(re.escape, sorted(moved, reverse=True)))
        check = re.sub(names, lambda old: f"./{os.path.relpath(moved[old[0]], here)}", check)
        folders = [str(copy.root / name) for name in copy.project.python_path]
        sys.path[:0] = folders
        os.environ["PYTHONPATH"] = os.pathsep.join(
            filter(None, [*folders, os.getenv("PYTHONPATH")])
        )
    with suppress(OSError):
        os.chdir(here)
    return check if stored.check_is == "command" else _function_of(check)


def _function_of(check: str) -> ProgramStep:
    file, _, name = check.rpartition(":")
    if not name.isidentifier() or not Path(file).is_file():
        raise UserMistake(
            f"the check {check} is no function at the top of a file that exists; "
            "call it yourself on a copy of data and output"
        )
    path = Path(file).absolute()
    sys.path[:0] = [str(path.parent), str(Path.cwd())]
    try:
        function: ProgramStep = runpy.run_path(str(path), run_name=path.stem)[name]
    except Exception as error:  # noqa: BLE001 - the user's file
        raise UserMistake(f"the check {check} cannot be loaded: {error!r}") from None
    return function
