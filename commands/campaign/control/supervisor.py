"""The first process of the privileged container of ``reprise control``. It reads a
`ContainerRequest` from standard input, and runs its command as root.

Before and afterwards it undoes what killed runs have left, and gives new files to the user.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from reprise.cluster.command_name import CONTROL_COMMAND
from reprise.cluster.systems.missing_library import CONTROL_FILE
from reprise.cluster.worlds.control_container import STATE
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.orphans import (
    adopt_orphans,
    kill_children,
    reap_orphans,
    wait_for,
)
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.commands.campaign.control.ownership import writing_for
from reprise.commands.campaign.control.request import (
    INVALID,
    VOLUME_IN_USE,
    ContainerRequest,
    kept_variables,
)
from reprise.commands.campaign.run.cleanup import clean_up_killed_runs

_REPRISE: Final = "import sys; from reprise.commands.cli.__main__ import main; sys.exit(main())"
_ABANDONED_S: Final = 60
"""How long a command may take to end after the one outside was killed."""
_INTERRUPTED, _INTERNAL = 130, 255


def main() -> int:
    """Serve the request on standard input, and return the exit code of the container."""
    line = sys.stdin.buffer.raw.readline()  # type: ignore[union-attr]  # later lines stay unread
    if not line.endswith(b"\n"):
        return _INTERRUPTED
    request = ContainerRequest(**json.loads(line))
    kept = kept_variables(os.environ)
    os.environ.clear()
    os.environ.update(
        kept | request.variables,
        REPRISE_RUNTIME_DIR=f"{STATE}/runs",
        XDG_CACHE_HOME=f"{STATE}/cache",
        DOCKER_CONFIG=f"{STATE}/docker",
    )
    try:
        CONTROL_FILE.write_text(request.variables[CONTROL_COMMAND], errors="replace")
        _arrange_mounts()
        _clean_up()
        owner = (request.user, request.group)
        with writing_for(owner, request.folders, Path(STATE, "writers"), _say):
            code = _run(request.arguments) if request.arguments else 0
            _clean_up()
    except (WorldFailed, OSError) as error:
        _say(f"in the control container: {error}")
        return _INTERNAL
    return INVALID if code == 1 else code


def _arrange_mounts() -> None:
    """Change this container's own mounts for `cluster.worlds.hosts.docker.engine_paths`."""
    run = LocalRunner()
    # It has copies of the disks of other runs, which must not be kept busy.
    run(["mount", "--make-rprivate", VOLUME_IN_USE])
    run(["umount", "--lazy", VOLUME_IN_USE])
    run(["mount", "--make-rshared", "/"])


def _clean_up() -> None:
    for line in clean_up_killed_runs(containers=True):
        _say(line)


def _run(arguments: list[str]) -> int:
    """Return the exit code of ``reprise`` when all of its processes have ended."""
    adopt_orphans()
    process = subprocess.Popen(
        # After a fatal signal, the stack is all that is left of the container.
        [sys.executable, "-P", "-X", "faulthandler", "-c", _REPRISE, *arguments],
        stdin=subprocess.DEVNULL,
        start_new_session=True,
    )

    def send(number: int) -> None:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, number)

    def follow_input() -> None:
        while os.read(sys.stdin.fileno(), 1):
            send(signal.SIGINT)
        send(signal.SIGINT)
        time.sleep(_ABANDONED_S)
        send(signal.SIGKILL)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # as from `docker stop`
        signal.signal(number, lambda *_: send(signal.SIGINT))
    threading.Thread(target=follow_input, daemon=True).start()
    code = process.returncode = os.waitstatus_to_exitcode(wait_for(process.pid))
    reap_orphans()
    kill_children()
    if code == -signal.SIGINT:
        return _INTERRUPTED
    if code < 0:
        _say(f"the command in the control container was killed by signal {-code}")
        return _INTERNAL
    return code


def _say(line: str) -> None:
    with suppress(OSError):  # nobody reads any more
        sys.stderr.write(f"reprise: {line}\n")


if __name__ == "__main__":
    sys.exit(main())
