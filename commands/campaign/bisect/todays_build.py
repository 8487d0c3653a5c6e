"""Run the command that builds the user's program in the checkout, and know its secrets."""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from reprise.cluster.masking.mask import Mask, Secrets
from reprise.cluster.masking.written import passwords_written_in
from reprise.cluster.systems.secrets_around import secrets_around
from reprise.commands.campaign.run.guarded_shell import guarded_shell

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


def secrets_of_build(command: str, folder: Path, kept: Collection[str] = ()) -> Secrets:
    """Return the passwords in the build `command`, and the secrets around its `folder`.

    The variables `kept` are no secrets.
    """
    written = Secrets(tuple(passwords_written_in({"build.sh": command})))
    return secrets_around(folder, kept=kept).joined(written)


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
        return Build(log.read().decode(errors="replace"), ending if process.returncode else "")
