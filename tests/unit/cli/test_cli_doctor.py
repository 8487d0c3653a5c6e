"""``reprise doctor``: its rows and exit codes, and probes that go wrong."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest

from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.linux.cleanup import start_ticks
from reprise.commands.campaign.doctor import examination, parts, probe_process
from reprise.commands.campaign.doctor.probe_process import MachineProbe, ProbeOutcome, run_probes
from reprise.commands.cli import main

pytestmark = pytest.mark.slow


def working(_folder: Path) -> str:
    return "fine"


def refused(_folder: Path) -> str:
    raise WorldMissing("no loopback", "ip link set lo up")


@pytest.fixture
def probes(monkeypatch: pytest.MonkeyPatch) -> dict[str, MachineProbe]:
    """The table of probes, in which all work at once."""
    table = dict.fromkeys(examination.PROBES, MachineProbe(working))
    monkeypatch.setattr(examination, "PROBES", table)
    return table


def test_the_ways_in_come_first(probes, capsys) -> None:
    """One that does not work has its reason and remedy; what our tests need is left out."""
    probes["compose file"] = MachineProbe(refused)

    assert main(["doctor"]) == 0

    ways_in, others = capsys.readouterr().out.split("\n\n")
    assert ways_in.splitlines() == [
        "the main job                             works  run",
        "my server or application, in real time   works  fine",
        "my server or application, in simulation  works  fine",
        "a compose file                           does not work",
        "    no loopback",
        "    try: ip link set lo up",
        "a library                                works  fine",
    ]
    assert "report tests" not in others


def test_missing_thing_comes_with_its_remedy(probes, capsys, monkeypatch) -> None:
    """What is missing is followed by the command that installs it, and is no error."""
    probes |= {"systems": MachineProbe(parts.systems), "report tests": MachineProbe(parts.browser)}
    monkeypatch.setattr("shutil.which", lambda _program, **_: None)

    assert main(["doctor", "--tests"]) == 0

    output = capsys.readouterr().out
    assert "apt-get install -y chromium" in output
    assert "redis is not installed" in output


@pytest.mark.parametrize("world", ["sim", "local"])
def test_broken_world_is_an_error(probes, capsys, world: str) -> None:
    """The main job needs both. JSON has a row for each part."""
    probes[world] = MachineProbe(refused)

    assert main(["doctor", "--json"]) == 254

    rows = json.loads(capsys.readouterr().out)
    assert rows[world] == {
        "state": "missing",
        "detail": "no loopback",
        "install": "ip link set lo up",
    }
    assert {"docker", "node image", "mounted disks", "isolated hosts", "simulator"} < rows.keys()
    assert {"systems", "kernel disks", "ssh", "report tests"} < rows.keys()


def test_a_missing_library_is_named_with_its_extra(monkeypatch) -> None:
    """The doctor itself installs nothing."""
    monkeypatch.setattr(parts, "is_installed", lambda _library: False)
    monkeypatch.setattr("sys.prefix", "/elsewhere")

    outcomes = run_probes({"ssh": MachineProbe(parts.ssh), "systems": MachineProbe(parts.systems)})

    assert "[worlds]" in outcomes["ssh"].remedy
    assert "[systems]" in outcomes["systems"].remedy


def test_a_probe_that_raises_crashes_or_hangs_ends_only_itself(monkeypatch, tmp_path) -> None:
    """Its files and processes are removed."""

    def crashing(folder: Path) -> None:
        (folder / "file").touch()
        daemon = subprocess.Popen(["sleep", "600"], start_new_session=True)
        (tmp_path / "pid").write_text(str(daemon.pid))
        os.kill(os.getpid(), signal.SIGKILL)

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(probe_process, "GRACE_S", 0.1)

    outcomes = run_probes(
        {
            "raises": MachineProbe(lambda _folder: {}["key"]),
            "crashes": MachineProbe(crashing),
            "hangs": MachineProbe(
                lambda _folder: signal.raise_signal(signal.SIGSTOP), timeout_s=0.2
            ),
            "works": MachineProbe(working),
        }
    )

    assert outcomes == {
        "raises": ProbeOutcome(False, "KeyError: 'key'"),
        "crashes": ProbeOutcome(False, "the probe has crashed"),
        "hangs": ProbeOutcome(False, "the probe has not ended within 0.2 s"),
        "works": ProbeOutcome(True, "fine"),
    }
    assert not start_ticks(int((tmp_path / "pid").read_text()))
    assert [path.name for path in tmp_path.iterdir()] == ["pid"]
