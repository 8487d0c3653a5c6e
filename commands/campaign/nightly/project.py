"""The user's project, as a nightly run sees it: run the plan's build command, find the git commit
that each entry tests, and hash the inputs, so that an interrupted night notices if they have
changed.
"""

from __future__ import annotations

import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from reprise.cluster.masking.mask import Mask
from reprise.cluster.masking.written import passwords_written_in
from reprise.cluster.python_path import IN_CHECKOUT, ROOT
from reprise.commands.campaign.project.commits import (
    commit_in,
    commit_of_checkout,
    commit_of_system,
    why_no_commit,
)
from reprise.commands.campaign.project.keeping import UsedFiles, project_of
from reprise.commands.campaign.run.guarded_shell import guarded_shell
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.records.night_evidence import digest
from reprise.harness.records.night_plan import NightPlan, PlanEntry

BUILD_LOG: Final = "build.txt"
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
            if project := project_of(scenario, UsedFiles(), store.absolute()):
                inputs.append(project.files)
            if not step.accepts_all:  # otherwise the night itself adds to the file
                inputs.append(scenario.accept)
    return digest(inputs)


def with_commit(step: PlanEntry) -> PlanEntry:
    """Give an entry the commit of the repository that has its program, or else the plan."""
    folders = [Path(step.folder)]
    for scenario in step.scenarios[:1]:
        is_ours = subject_of(scenario.system).own_code
        if (commit := commit_of_checkout() if is_ours else commit_of_system(scenario.system)).id:
            return replace(step, commit=commit)
        if is_ours and IN_CHECKOUT:
            folders.append(ROOT)
        elif Path(scenario.system).is_absolute():
            folders.append(Path(scenario.system).parent)
    if (commit := commit_in(folders[0])).id:
        return replace(step, commit=commit)
    return replace(step, why_no_commit=why_no_commit(folders))


def build(command: str, folder: Path) -> Build:
    """Run the plan's build `command` in `folder`. Its output is not masked yet.

    The build ends with this call, and with this process, even if that is killed.
    """
    # A pipe would stay open as long as a build server that the command has left running.
    with tempfile.TemporaryFile() as log:
        with subprocess.Popen(
            guarded_shell(command),
            cwd=folder,
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=log,
            bufsize=0,
            start_new_session=True,
        ) as process:
            assert process.stdin is not None, "it is a pipe"
            try:
                ending = f"exited with {process.wait(BUILD_MAX_S)}"
                with suppress(BrokenPipeError):  # the build has killed its own group
                    process.stdin.write(b"\n")
            except subprocess.TimeoutExpired:
                ending = f"did not end within {BUILD_MAX_S // 3600} hours"
            finally:
                process.stdin.close()
                process.wait()
        log.seek(0)
        built = Build(log.read().decode(errors="replace"), ending if process.returncode else "")
        return built.masked(Mask(passwords_written_in({"build.sh": command})))
