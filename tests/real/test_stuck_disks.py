"""A disk whose daemon is stopped or deadlocked ends its own run, and holds up no other."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.worlds.disks.mounted import daemon_watch
from reprise.cluster.worlds.disks.mounted.mount_table import (
    FILE_SYSTEM,
    MountEntry,
    mounted_disks,
    unmount,
    unmount_stale,
)
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.cleanup import status_of
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
STORE = f"--system={ROOT / 'examples/raft_store/system.py'}"
REPRISE = [sys.executable, "-m", "reprise.commands.cli"]
PLAN = f"""
name = "night"

[[entries]]
name = "store"
search = "register"
scenario = {{ system = "{ROOT / "examples/raft_store/system.py"}" }}
worlds = ["local"]
budget = "5m"
"""


@pytest.fixture(autouse=True)
def _machine(require) -> None:
    require("fuse", "mounts the disks")
    require("namespaces", "hold the nodes")


def until(condition: Callable[[], Any], limit_s: float = 90) -> Any:
    end_s = time.monotonic() + limit_s
    while not (value := condition()):
        assert time.monotonic() < end_s
        time.sleep(0.02)
    return value


def disks_in(folder: Path) -> list[MountEntry]:
    return [disk for disk in mounted_disks() if disk.mount_point.startswith(f"{folder}/")]


def processes_of(folder: Path) -> list[str]:
    """Return the commands of the processes that descend from `started`."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if os.fsencode(f"STUCK_DISK_TEST={folder}\0") in (process / "environ").read_bytes():
                found.append((process / "cmdline").read_text())
    return found


@contextmanager
def started(folder: Path, command: list[str]) -> Iterator[subprocess.Popen[str]]:
    """Yield a command, and leave no disk in `folder` whatever the test does."""
    environment = {**os.environ, "STUCK_DISK_TEST": str(folder)}
    with subprocess.Popen(
        command, cwd=ROOT, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            yield process
        finally:
            process.kill()
            for disk in disks_in(folder):
                if disk.has_daemon:
                    os.kill(disk.daemon, signal.SIGKILL)
                unmount(disk)


def stop_daemons(folder: Path) -> None:
    """Stop the daemons of a run that has begun its load."""

    def under_load() -> list[MountEntry]:
        with suppress(OSError):  # a search removes its first run
            return [
                disk
                for disk in disks_in(folder)
                if (Path(disk.mount_point).parents[2] / "history.jsonl").stat().st_size
            ]
        return []

    for disk in until(under_load):
        os.kill(disk.daemon, signal.SIGSTOP)


def is_waited_for(process: subprocess.Popen[str], folder: Path) -> bool:
    """Return whether the kernel has a call that a disk in `folder` has not answered.

    The `process` may have a mount table of its own, and few machines mount that of FUSE.
    """
    mounts = Path(f"/proc/{process.pid}/mountinfo").read_text()
    connections = re.findall(rf":(\d+) / {re.escape(str(folder))}/.* - {FILE_SYSTEM}", mounts)
    table = "/sys/fs/fuse/connections"
    files = " ".join(f"{table}/{connection}/waiting" for connection in connections)
    script = f"mountpoint -q {table} || mount -t fusectl none {table}; cat /dev/null {files}"
    counts = subprocess.check_output(["unshare", "--mount", "sh", "-c", script]).split()
    return any(map(int, counts))


def interrupt(run: subprocess.Popen[str], folder: Path) -> None:
    run.send_signal(signal.SIGINT)
    end_s = time.monotonic() + 15

    assert run.wait(15) == Exit.INTERRUPTED
    assert disks_in(folder) == []
    with suppress(AssertionError):  # a guard may still be ending
        until(lambda: not processes_of(folder), end_s - time.monotonic())
    assert processes_of(folder) == []


@pytest.mark.long("disks")
def test_a_stopped_daemon_holds_up_neither_another_run_nor_ctrl_c(tmp_path):
    """The first run ends within 15 s, and leaves no mount and no process."""
    words = [*REPRISE, "run", "register", STORE, "--nemesis=none", "--quiet"]
    with started(tmp_path, [*words, "--time-limit=300", f"--store={tmp_path}/first"]) as first:
        stop_daemons(tmp_path)
        second = [*words, "--time-limit=1", f"--store={tmp_path}/second"]

        assert subprocess.run(second, cwd=ROOT, timeout=45, check=False).returncode == Exit.VALID
        interrupt(first, tmp_path)


@pytest.mark.long("proofs")
@pytest.mark.parametrize(
    "command",
    [
        "run registry --world=local --nemesis=power --time-limit=300",
        "run register STORE --nemesis=power --time-limit=300",
        "search register STORE --budget=5m --jobs=2",
        "explore STORE --phase=life",
        "nightly PLAN",
    ],
)
def test_ctrl_c_ends_every_command_whose_daemons_are_stopped(tmp_path, command):
    """Its faults, or its workers, wait for the disks."""
    (plan := tmp_path / "plan.toml").write_text(PLAN)
    words = [{"STORE": STORE, "PLAN": str(plan)}.get(word, word) for word in command.split()]
    with started(tmp_path, [*REPRISE, *words, f"--store={tmp_path}/store"]) as run:
        stop_daemons(tmp_path)
        until(lambda: is_waited_for(run, tmp_path))
        interrupt(run, tmp_path)


def test_a_stopped_daemon_ends_its_run_at_a_limit(tmp_path, monkeypatch):
    """The error names the disk, and not the call that has failed when the disk was ended."""
    monkeypatch.setattr(daemon_watch, "slowness", lambda: 1)

    async def read_stopped_disk() -> None:
        with PowerDisk(tmp_path / "source", tmp_path / "mount") as disk:
            os.kill(disks_in(tmp_path)[0].daemon, signal.SIGSTOP)
            disk._watch.limit_s = 0.5
            (disk.mount / "file").read_bytes()

    with pytest.raises(WorldFailed, match=r"mount: the daemon of the disk has not answered for"):
        WallTimeline().run(read_stopped_disk())
    assert disks_in(tmp_path) == []


@pytest.mark.long("disks")
def test_a_killed_daemon_ends_its_run_with_one_line(tmp_path):
    """The run leaves no mount, and does not blame the program for the errors of its disk."""
    words = [*REPRISE, "run", "register", STORE, "--nemesis=none", "--quiet", "--time-limit=300"]
    command = ["sh", "-c", 'exec "$@" 2>&1', "sh", *words, f"--store={tmp_path}/store"]
    with started(tmp_path, command) as run:
        stop_daemons(tmp_path)
        for disk in disks_in(tmp_path):
            os.kill(disk.daemon, signal.SIGKILL)
        first, *rest = run.communicate(timeout=60)[0].splitlines()

        assert disks_in(tmp_path) == []
    assert run.returncode == 255
    assert "the daemon of the disk was killed by SIGKILL; if the machine ran out" in first
    assert [line.partition(":")[0].strip() for line in rest] == ["logs of all nodes"]


HARNESS = """
import os, signal, sys
from pathlib import Path
from reprise.cluster.worlds.disks.mounted.messages import BeginRecording
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.real_time.timeline import WallTimeline

async def main():
    with PowerDisk(Path(sys.argv[1], "source"), Path(sys.argv[1], "mount")) as disk:
        file = open(disk.mount / "open", "w") if sys.argv[2] == "closing" else None
        if sys.argv[2] != "deadlocked":
            os.kill(disk._process.pid, signal.SIGSTOP)
            os.waitid(os.P_PID, disk._process.pid, os.WSTOPPED | os.WNOWAIT)
        print(flush=True)
        if file:  # this call outlasts SIGKILL, like any that the daemon has read
            file.close()
        if sys.argv[2] == "deadlocked":  # the daemon opens a file on its own disk
            disk._request(BeginRecording(str(disk.mount / "file"), [], []))
        (disk.mount / "file").touch()
        sys.stdin.read()

try:
    WallTimeline().run(main())
except KeyboardInterrupt:
    sys.exit(130)
"""


@contextmanager
def stuck_harness(folder: Path, how: str, *before: str) -> Iterator[subprocess.Popen[str]]:
    """Yield a process whose main thread waits for its disk."""
    with started(folder, [*before, sys.executable, "-c", HARNESS, str(folder), how]) as harness:
        harness.stdout.readline()
        until(lambda: is_waited_for(harness, folder))
        yield harness


@pytest.mark.long("proofs", gate=["deadlocked"])
@pytest.mark.parametrize("how", ["stopped", "deadlocked"])
def test_ctrl_c_ends_a_harness_that_waits_for_its_disk(tmp_path, how):
    """No signal handler runs in such a thread, and a deadlocked daemon outlasts SIGKILL."""
    with stuck_harness(tmp_path, how) as harness:
        interrupt(harness, tmp_path)


@pytest.mark.long("proofs")
def test_ctrl_c_ends_a_deadlocked_daemon_in_a_user_namespace(tmp_path):
    """That is where the disks of a user without root are."""
    entry = ("unshare", "--user", "--map-root-user", "--mount")
    with stuck_harness(tmp_path, "deadlocked", *entry) as harness:
        interrupt(harness, tmp_path)


@pytest.mark.long("proofs")
@pytest.mark.parametrize("how", ["stopped", "closing", "deadlocked"])
def test_a_stuck_daemon_ends_with_a_harness_that_is_killed(tmp_path, how):
    """It removes its mount too."""
    with stuck_harness(tmp_path, how) as harness:
        harness.kill()
        until(lambda: not disks_in(tmp_path) and not processes_of(tmp_path), 30)


@pytest.mark.long("proofs")
def test_the_next_run_removes_the_disk_of_a_daemon_that_a_kill_cannot_end(tmp_path):
    """Such a daemon looks dead, and every run that asked its disk hung."""
    with stuck_harness(tmp_path, "deadlocked") as harness:
        [disk] = disks_in(tmp_path)
        os.kill(disk.daemon, signal.SIGKILL)
        until(lambda: not disk.has_daemon)
        unmount_stale()

        assert disks_in(tmp_path) == []
        harness.wait(15)
        until(lambda: not status_of(disk.daemon), 15)


@pytest.mark.long("proofs")
def test_a_stuck_disk_of_another_process_namespace_is_left_alone(tmp_path):
    """Its daemon only looks dead, and nobody waits for its answer."""
    (mounts := tmp_path / "mounts").mkdir()
    with stuck_harness(mounts, "stopped", "unshare", "--pid", "--fork", "--kill-child"):
        with PowerDisk(tmp_path / "source", tmp_path / "mount"):
            pass

        assert len(disks_in(mounts)) == 1
