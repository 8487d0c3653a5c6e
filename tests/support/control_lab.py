"""A member of the group docker who is not root, and what that user's runs have on this machine."""

from __future__ import annotations

import grp
import os
import re
import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar
from zlib import crc32

import pytest
from docker_lab import tables_of

USER = 3_000_000 + os.getpid()
"""Each worker is another user, with a volume and containers of its own."""
VOLUME = f"reprise-control-{USER}"
LONG_RUN = (
    "run registry --nodes 3 --world docker -o disk=mounted --nemesis partition "
    "--time-limit 300 --seed 0"
)
"""It has containers, mounts and packet rules."""


def output_of(*command: object) -> str:
    return subprocess.check_output([*map(str, command)], text=True).strip()


def wait_until(condition: Callable[[], object]) -> None:
    end_s = time.monotonic() + 900  # images may have to be built
    while not condition():
        assert time.monotonic() < end_s
        time.sleep(0.5)


class UserFolder:
    """A folder in which the user gives commands."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.started: list[subprocess.Popen[str]] = []

    def start(self, command: str, **variables: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            shlex.split(command),
            cwd=self.folder,
            env=os.environ
            | {"HOME": str(self.folder), "XDG_CACHE_HOME": "", "REPRISE_NO_PULL": "1"}
            | variables,
            user=USER,
            group=USER,
            extra_groups=[grp.getgrnam("docker").gr_gid],
            start_new_session=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.started.append(process)
        return process

    def run(self, command: str, exit_code: int = 0, **variables: str) -> str:
        """Return the output of a command, after which all files must be the user's."""
        process = self.start(command, **variables)
        output = "".join(process.communicate())

        assert process.returncode == exit_code, output
        assert self.files_of_others() == ""
        return output

    def files_of_others(self) -> str:
        return output_of("find", self.folder, "!", "-uid", USER)


Folder = TypeVar("Folder", bound=UserFolder)


@contextmanager
def folder_of_user(make: Callable[[Path], Folder]) -> Iterator[Folder]:
    """Yield a new folder with an awkward name; afterwards end the user's commands."""
    if os.geteuid() != 0:
        pytest.skip("only root can be another user")
    with tempfile.TemporaryDirectory(prefix="control, ") as folder:
        made = make(Path(folder))
        yield made
        for process in made.started:
            if process.poll() is None:
                process.terminate()
                process.communicate()
        assert VOLUME not in Path("/proc/self/mountinfo").read_text()
    output_of("docker", "volume", "rm", "--force", VOLUME)


def traces_of(run: str) -> set[str]:
    """Return the kinds of things that the user's run has on this machine."""
    label = f"--filter=label=reprise.run={run}"
    found = {
        "control container": control_container(),
        "containers": output_of("docker", "ps", "-aq", label),
        "network": output_of("docker", "network", "ls", "-q", label),
        "rules": f"reprise_{crc32(run.encode()):08x}" in tables_of(run),
        "mounts": VOLUME in Path("/proc/self/mountinfo").read_text(),
    }
    return {kind for kind, exists in found.items() if exists}


def control_container() -> str:
    return output_of("docker", "ps", "-aq", f"--filter=label=reprise.control={USER}")


def running_run() -> str:
    """Return the label of the run whose containers have mounts from the user's volume."""
    rows = output_of("docker", "ps", "--no-trunc", '--format={{.Label "reprise.run"}} {{.Mounts}}')
    found = re.search(rf"(?m)^(\S+) .*{VOLUME}/_data/mount-", rows)
    return found[1] if found else ""


def run_with_all_traces(process: subprocess.Popen[str]) -> str:
    """Wait until the `LONG_RUN` of `process` has each kind of trace, and return its label."""
    wait_until(lambda: process.poll() is not None or running_run())
    assert process.poll() is None, process.communicate()
    run = running_run()
    wait_until(lambda: process.poll() is not None or len(traces_of(run)) == 5)
    assert process.poll() is None, process.communicate()
    return run
