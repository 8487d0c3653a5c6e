"""A Docker daemon whose processes are not ours, as with Docker Desktop or a mounted socket."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.docker import daemon

NO_PROCESS = 2**22 + 1
"""Above the largest process id of Linux."""


class Container:
    """Its process id does not exist here; the daemon says that it runs, or learns that it
    does not.
    """

    id = "c0ffee"

    def __init__(self, later_pid: int) -> None:
        self.attrs: dict[str, Any] = {"State": {"Pid": NO_PROCESS}}
        self._later_pid = later_pid

    def reload(self) -> None:
        self.attrs["State"]["Pid"] = self._later_pid


def test_a_missing_process_has_exited_only_if_the_daemon_says_so(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise it belongs to another namespace."""
    monkeypatch.setattr(daemon, "EXIT_NOTICED_S", 0.02)
    exited: Any = Container(0)
    running: Any = Container(NO_PROCESS)

    daemon.require_visible(exited)
    with pytest.raises(WorldMissing, match="not visible here, as with Docker Desktop"):
        daemon.require_visible(running)


@pytest.mark.long("containers")
@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize(
    "words", [["registry"], ["set", "--system", "redis"]], ids=["own", "system"]
)
def test_a_run_from_another_process_namespace_is_refused(
    tmp_path: Path, require: Callable[[str, str], str], words: list[str]
) -> None:
    """That happens before an image is built or a folder is made."""
    require("docker", "is the daemon")
    require("namespaces", "hides its processes")
    hidden = [
        "unshare",
        "--pid",
        "--fork",
        "--mount-proc",
        sys.executable,
        "-m",
        "reprise.commands.cli",
    ]
    done = subprocess.run(
        [*hidden, "run", *words, "--world", "docker", "--store", str(tmp_path / "store")],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        check=False,
    )

    assert (done.returncode, "are not visible here" in done.stderr) == (254, True), done.stderr
    assert not (tmp_path / "store").exists()
