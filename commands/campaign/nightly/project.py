"""The commit, the files and the build of the project that a night tests."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from cluster.masking.mask import Mask
from commands.campaign.project.keeping import Used, project_of
from harness.records.night_evidence import Commit, digest
from harness.records.night_plan import NightPlan, Step

BUILD_MAX_S: Final = 2 * 3600
_LINES_SHOWN: Final = 15


class Build(NamedTuple):
    """What a build has printed, and how it has ended; `ending` is empty if it has not failed."""

    output: str = ""
    ending: str = ""

    def masked(self, mask: Mask) -> Build:
        """Return it without secrets."""
        return self._replace(output=mask.text(self.output))

    @property
    def failure(self) -> str:
        """Why it has failed, with its last lines; empty if it has not."""
        if not self.ending:
            return ""
        last = [f"  {line}" for line in self.output.splitlines()[-_LINES_SHOWN:]]
        return "\n".join([f"the plan's build {self.ending}, so nothing was tested", *last])


def inputs_of(plan: NightPlan, store: Path) -> str:
    """Return a hash of the commits, files and accepted causes of a night, as known before any run.

    If one of them changes, the finished runs of an interrupted night no longer count.
    """
    inputs: list[object] = []
    for step in plan.steps:
        inputs += [step.commit.id, step.accepts_all]
        for scenario in step.scenarios:
            if project := project_of(scenario, Used(), store.absolute()):
                inputs.append(project.files)
            if not step.accepts_all:  # otherwise the night itself adds to the file
                inputs.append(scenario.accept)
    return digest(inputs)


def commit_of(step: Step) -> Commit:
    """Return the commit of the repository that has the entry's system, or else the plan."""
    systems = [Path(one.system) for one in step.scenarios[:1] if Path(one.system).is_absolute()]
    commits = map(_commit_in, [*(file.parent for file in systems), Path(step.folder)])
    return next((commit for commit in commits if commit.id), Commit())


def _commit_in(folder: Path) -> Commit:
    """Return the commit of the repository around `folder`. Only tracked files make it dirty, since
    the store and the results of a build often lie there too.
    """
    try:
        head = _git(folder, "log", "-1", "--no-show-signature", "--format=%H %s")
        changes = _git(folder, "status", "--porcelain", "--untracked-files=no")
    except (OSError, subprocess.CalledProcessError):
        return Commit()
    commit, _, subject = head.partition(" ")
    return Commit(commit, subject, is_dirty=bool(changes))


def _git(folder: Path, *arguments: str) -> str:
    command = ["git", "--no-optional-locks", *arguments]
    done = subprocess.run(command, cwd=folder, capture_output=True, check=True)
    return done.stdout.decode(errors="replace").strip()


def build(command: str, folder: Path) -> Build:
    """Run the plan's build `command` in `folder`. Its output is not masked yet."""
    # A pipe would stay open as long as a build server that the command has left running.
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen(
            ["/bin/sh", "-c", command],
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            ending = f"exited with {process.wait(BUILD_MAX_S)}"
        except subprocess.TimeoutExpired:
            ending = f"did not end within {BUILD_MAX_S // 3600} hours"
        finally:
            if process.poll() is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        log.seek(0)
        return Build(log.read().decode(errors="replace"), ending if process.returncode else "")
