"""macOS, faked: what only Linux has is taken from Python before anything of ours is imported."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from reprise.cluster.worlds.platforms import CONTROL_INSTEAD
from reprise.commands.cli import main

ROOT = Path(__file__).parents[3]
MACOS = """
import os, platform, select, signal, socket, sys, time
platform.system = lambda: "Darwin"
for module, names in {
    os: "pidfd_open fdatasync sched_getaffinity sched_setaffinity memfd_create eventfd O_PATH"
        " posix_fallocate posix_fadvise setresuid copy_file_range P_PIDFD",
    select: "epoll",
    signal: "pidfd_send_signal sigtimedwait sigwaitinfo",
    socket: "AF_NETLINK AF_PACKET SO_PASSCRED SOCK_CLOEXEC SO_MARK",
    time: "CLOCK_BOOTTIME",
}.items():
    for name in names.split():
        if hasattr(module, name):
            delattr(module, name)
if __name__ == "__main__":
    from reprise.commands.campaign.search import choices
    from reprise.commands.cli import main
    choices.RUN_SEEDS = choices.MAIN_JOB_SEEDS = 20
    sys.exit(main())
"""


@pytest.mark.long("runs")
@pytest.mark.slow
def test_the_first_command_runs_the_simulated_part_on_macos(tmp_path: Path) -> None:
    """`./reprise run` says that real processes were left out, and why; the verdict is that of the
    simulation.
    """
    script = tmp_path / "macos.py"
    script.write_text(MACOS)

    done = subprocess.run(
        [
            sys.executable,
            str(script),
            "run",
            "--time-limit",
            "2",
            "--json",
            "--quiet",
            "--store",
            str(tmp_path / "s"),
        ],
        cwd=ROOT,
        env={"PYTHONPATH": f"{ROOT}/src", "PATH": "/usr/bin:/bin", "HOME": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )

    reported = (
        "reprise: only the simulated part runs: real processes need Linux, and this is macOS; "
        "for all, try: ./reprise control ... (a privileged container; needs only Docker)\n"
    )
    assert (done.returncode, done.stderr) == (0, reported)
    results = json.loads(done.stdout)
    assert (results["world"], results["valid"]) == ("sim", True)


@pytest.mark.parametrize("world", ["local", "sim", "docker"])
def test_a_system_is_offered_no_other_world_on_macos(monkeypatch, capsys, tmp_path, world) -> None:
    """All of them need Linux."""
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    monkeypatch.chdir(tmp_path)

    assert main(["run", "set", "--system", "redis", "--world", world]) == 254
    assert capsys.readouterr().err.endswith(f"this is macOS; try: {CONTROL_INSTEAD}\n")


@pytest.mark.slow
def test_real_processes_are_refused_elsewhere(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    """Who asks for them gets one line and the remedy; the examination of the machine says the same
    and ends well.
    """
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    monkeypatch.chdir(tmp_path)

    assert main(["run", "set", "--world", "local"]) == 254
    assert (
        f"real processes need Linux, and this is macOS; try: {CONTROL_INSTEAD}, or --world sim"
        in capsys.readouterr().err
    )
    assert main(["doctor", "--json"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert found["sim"]["state"] == "works"
    assert found["local"]["detail"] == found["docker"]["detail"]
    assert "need Linux" in found["local"]["detail"]
