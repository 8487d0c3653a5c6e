"""Runs an additional command, such as a health check or a test command, in the running container of
a node, as ``docker exec`` does.
"""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.worlds.errors import UNKNOWN_EXIT
from reprise.cluster.worlds.hosts.docker.system_program import (
    ContainerProgram,
    FollowedProgram,
    copy_output,
)
from reprise.cluster.worlds.hosts.docker.waits import DAEMON_S

if TYPE_CHECKING:
    from docker import DockerClient

_LOOK_S = 0.02
_ASK_AGAIN_S = 5
_KILLED = 137
"""Docker's exit code after SIGKILL."""


class FurtherCommand(FollowedProgram):
    """Implements `cluster.worlds.hosts.namespaces.process.RunningProgram`.

    A thread starts it, because the daemon takes a tenth of a second. One that the daemon refuses
    counts as killed: its container has just ended.
    """

    def __init__(
        self,
        client: DockerClient,
        beside: ContainerProgram,
        command: Sequence[str],
        environment: Mapping[str, str],
        output: Path,
    ) -> None:
        super().__init__()
        self._api, self._beside, self._output = client.api, beside, output
        self.space = beside.space
        threading.Thread(target=self._follow, args=(command, environment), daemon=True).start()

    def kill(self) -> None:
        self.signal_all(signal.SIGKILL)

    def members(self) -> list[int]:
        """Return the processes of its session; none before it has started."""
        return [pid for pid in self._beside.members() if _session_of(pid) == self.pid]

    def _follow(self, command: Sequence[str], environment: Mapping[str, str]) -> None:
        from docker.errors import APIError  # noqa: PLC0415 - an extra

        code = UNKNOWN_EXIT
        try:
            code = self._run(command, environment)
        except OSError as error:  # those of the daemon too
            if isinstance(error, APIError):
                code = _KILLED
            with suppress(OSError), self._output.open("a", encoding="utf-8") as output:
                output.write(f"{error}\n")
        finally:
            self._report(-signal.SIGKILL if code == _KILLED else code)

    def _run(self, command: Sequence[str], environment: Mapping[str, str]) -> int:
        api, container = self._api, str(self._beside.container.id)
        made = api.exec_create(container, [*command], environment=dict(environment))["Id"]
        copying = copy_output(api.exec_start(made, stream=True), self._output)
        end_s = time.monotonic() + DAEMON_S
        while (state := api.exec_inspect(made))["ExitCode"] is None:
            self.pid = state["Pid"]
            if self._killed:  # perhaps before it had a process
                self.kill()
            if self.pid and self.members():
                end_s = time.monotonic() + DAEMON_S
            elif time.monotonic() > end_s:
                raise TimeoutError(f"Docker has not reported on this command for {DAEMON_S} s")
            if self.pid and copying.is_alive():
                copying.join(_ASK_AGAIN_S)
            else:
                time.sleep(_LOOK_S)
        copying.join(DAEMON_S)
        return int(state["ExitCode"])


def _session_of(pid: int) -> int:
    try:
        return os.getsid(pid)
    except ProcessLookupError:
        return -1
