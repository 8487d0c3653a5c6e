"""The real runs of ``reprise doctor``: they tell a broken disk, and leave nothing behind."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from lacking_machine import NO_ROOT

from reprise.commands.campaign.doctor.examination import PROBES, WAYS_IN
from reprise.commands.campaign.doctor.probe_process import run_probes

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
BROKEN_DISK = """
import sys
if "reprise.cluster.worlds.disks.mounted" in sys.orig_argv:
    from reprise.cluster.worlds.disks.mounted.operations import Operations
    def refuse(*arguments):
        raise OSError(22, "broken")
    Operations.utimens = refuse
"""
MOUNTED_DISKS = """
import pathlib, sys
from reprise.commands.campaign.doctor.parts import mounted_disks
print(mounted_disks(pathlib.Path(sys.argv[1])))
"""
BESIDE_AN_ENDING_THREAD = """
import os, threading
from reprise.cluster.worlds.linux.entering import stand_for
threading.Timer(0.5, int).start()
stand_for(0, 0)
print(os.getuid())
"""


@pytest.fixture(autouse=True)
def _machine(require) -> None:
    require("fuse", "mounts disks that lose power")
    require("namespaces", "isolates nodes")


def start_doctor(folder: Path) -> subprocess.Popen[bytes]:
    folders = dict.fromkeys(("TMPDIR", "XDG_CACHE_HOME"), str(folder))
    return subprocess.Popen(
        [sys.executable, "-m", "reprise.commands.cli", "doctor", "--json"],
        cwd=folder,
        env={**os.environ, **folders, "PYTHONPATH": f"{ROOT}/src"},
        stdout=subprocess.PIPE,
    )


def has_mounts(folder: Path) -> bool:
    return os.fsencode(folder) in Path("/proc/mounts").read_bytes()


def images_of_probes() -> set[bytes]:
    return set(subprocess.check_output(["docker", "images", "--quiet", "reprise-doctor"]).split())


@pytest.mark.long("runs")
def test_every_way_in_works_here_and_nothing_stays(require, tmp_path: Path) -> None:
    """No file, mount or image is left."""
    require("compose", "is a way in")
    images_before = images_of_probes()

    with start_doctor(tmp_path) as doctor:
        rows = json.loads(doctor.communicate()[0])

    expected = [*WAYS_IN, "sim", "local", "mounted disks", "docker", "ssh"]
    assert [rows[name] for name in expected if rows[name]["state"] != "works"] == []
    assert doctor.returncode == 0
    assert [*tmp_path.iterdir()] == []
    assert images_of_probes() <= images_before


@pytest.mark.long("runs")
@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGKILL, -9)])
def test_an_interrupted_doctor_leaves_nothing(tmp_path: Path, number: int, code: int) -> None:
    """The signal comes while a disk is mounted."""
    with start_doctor(tmp_path) as doctor:
        while not has_mounts(tmp_path):
            assert doctor.poll() is None
            time.sleep(0.02)
        doctor.send_signal(number)
        doctor.communicate()  # the processes that clean up have its output too

    assert doctor.returncode == code
    assert not has_mounts(tmp_path)
    assert [*tmp_path.iterdir()] == []


@pytest.mark.long("runs")
def test_a_disk_that_cannot_set_times_does_not_work(monkeypatch, tmp_path: Path) -> None:
    """It can be mounted and written, but PostgreSQL would not start on it."""
    (tmp_path / "sitecustomize.py").write_text(BROKEN_DISK)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.syspath_prepend(tmp_path)

    outcomes = run_probes({name: PROBES[name] for name in ("isolated hosts", "mounted disks")})

    for outcome in outcomes.values():
        assert not outcome.works
        assert "cp -p fails" in outcome.detail


def test_disks_work_where_only_a_user_namespace_may_mount_them(tmp_path: Path) -> None:
    """So it is where fusermount3 is not setuid."""
    command = [*NO_ROOT, sys.executable, "-c", MOUNTED_DISKS, tmp_path]

    detail = subprocess.check_output(command, cwd=ROOT, text=True)

    assert detail.startswith("for your own programs and the main job, but not with")


def test_a_user_namespace_is_entered_once_the_last_other_thread_has_ended() -> None:
    """The timer of a named wait ends a moment after that wait."""
    command = [*NO_ROOT, sys.executable, "-c", BESIDE_AN_ENDING_THREAD]

    assert subprocess.check_output(command, cwd=ROOT, text=True) == "0\n"
