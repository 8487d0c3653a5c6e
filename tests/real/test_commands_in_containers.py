"""Test commands run inside the containers of a compose file, and a run leaves nothing behind."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import docker_lab
import pytest

import reprise
from reprise.cluster.worlds.hosts.docker.daemon import connect
from reprise.commands.campaign.run.cleanup import clean_up_killed_runs
from reprise.harness.errors import HarnessError

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(reprise.__file__).parents[2]
COMPOSE = """
services:
  box:
    image: reprise-example-redis
    command: sh /given/start
    user: "1234:56"
    hostname: cupboard
    working_dir: /given
    environment: {COLOUR: blue}
    ports: ["127.0.0.1::7000"]
    networks: {default: {aliases: [chest]}}
    volumes: ["./given:/given", "./main:/opt/antithesis/test/v1/main:ro", "/anonymous"]
"""
START = """
echo start >>/tmp/starts
echo changed >>/given/note
echo '{"antithesis_setup": {"status": "complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
exec sleep 1000
"""
COMMANDS = {
    "first_note": "echo first >>/tmp/starts",
    "serial_driver_endless": "echo begun; sleep 1000",
    "eventually_tell": """
        until [ $(wc -l </tmp/starts) = 3 ]; do sleep 0.1; done
        echo $(id -u):$(id -g) $(hostname) $PWD $COLOUR $(getent hosts chest | wc -l) \\
            $(cat /tmp/starts)
        exit 200
    """,
}


@pytest.fixture
def file(tmp_path: Path, require) -> Path:
    require("fuse", "mounts disks that lose power")
    require("compose", "resolves the file")
    require("redis", "is in the image")
    require("etcd", "is in an image of the examples")
    docker_lab.image()
    subprocess.run([ROOT / "examples/compose/base-images.sh"], check=True)
    scripts = {f"main/{name}": f"#!/bin/sh\n{text}" for name, text in COMMANDS.items()}
    texts = {"compose.yaml": COMPOSE, "given/start": START, "given/note": "mine", **scripts}
    for name, text in texts.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o777)
    return tmp_path / "compose.yaml"


@pytest.mark.long("containers", gate=["local"])
@pytest.mark.parametrize("world", ["sim", "local", "docker"])
def test_a_command_sees_its_container_as_the_file_describes_it(file: Path, world: str) -> None:
    """Files outlast a kill, a command that is killed is no finding, and mounts are copies."""
    under_way = {"kind": "after", "f": "serial_driver_endless", "type": "invoke", "delay_s": 0.5}
    faults = [{"f": "kill", "when": under_way, "targets": ["box"], "value": {"duration_ns": 1}}]

    result = reprise.run(
        "test-commands",
        system=str(file),
        world=world,
        store=file.parent / "store",
        time_limit_s=6.0,
        faults=faults,
    )

    seen = "1234:56 cupboard /given blue 1 start first start"
    assert [finding["what"] for finding in result.data["evidence"]] == [
        f"eventually_tell on box ended with exit code 200: {seen}"
    ]
    assert ("serial_driver_endless", "info") in {
        (operation.f, operation.type) for operation in result.history
    }
    assert seen in (result.folder / "nodes/box/commands.log").read_text()
    assert (file.parent / "given/note").read_text() == "mine"
    assert ("reaches only volumes" in str(result.data["not_honoured"])) == (world == "docker")


@pytest.mark.long("containers")
def test_a_command_that_is_killed_without_a_fault_is_a_finding(file: Path) -> None:
    """A watchdog ends a command in this way, and so does a lack of memory."""
    (file.parent / "main/first_note").write_text("#!/bin/sh\nkill -9 $$")

    result = reprise.run(
        "test-commands", system=str(file), world="sim", store=file.parent / "store"
    )

    assert result.valid is False
    assert result.data["evidence"][0]["what"] == "first_note on box ended with exit code -9"


def test_no_command_runs_without_setup_complete(file: Path) -> None:
    """The message says how to send it."""
    (file.parent / "given/start").write_text("exec sleep 1000")

    with pytest.raises(HarnessError, match="no container reported setup_complete within 2 s: send"):
        reprise.run(
            "test-commands",
            system=str(file),
            world="sim",
            store=file.parent / "store",
            options={"ready_timeout_s": 2},
        )


@pytest.mark.long("containers")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL], ids=["Ctrl-C", "kill"])
def test_an_interrupted_run_leaves_nothing_in_docker(file: Path, number: int) -> None:
    """It has no volume of Docker, no published port, and none of the user's files."""
    store = file.parent / "store"
    words = "run test-commands --world docker --nemesis none --time-limit 600 --quiet"
    command = [sys.executable, "-P", "commands/cli/__main__.py", *words.split()]
    with (
        closing(connect()) as client,
        subprocess.Popen([*command, "--system", file, "--store", store], cwd=ROOT) as run,
    ):
        try:
            while not any(log.read_text() for log in store.glob("*/*/nodes/box/command-2.log")):
                assert run.poll() is None
                time.sleep(0.1)
            *containers, network = docker_lab.made_by(client, run.pid)
        finally:
            run.send_signal(number)
        assert run.wait() == (130 if number == signal.SIGINT else -number)
        if number == signal.SIGKILL:
            clean_up_killed_runs(containers=True)  # as the next run does

        assert docker_lab.made_by(client, run.pid) == []
    mounts = [mount for container in containers for mount in container.attrs["Mounts"]]
    assert {(mount["Type"], Path(mount["Source"]).is_relative_to(store)) for mount in mounts} == {
        ("bind", True)
    }
    assert not any(container.attrs["Ports"] for container in containers)
    assert network.attrs["Internal"]
    assert str(store) not in Path("/proc/mounts").read_text()
