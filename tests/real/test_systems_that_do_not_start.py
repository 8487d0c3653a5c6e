"""A system that does not start, or goes to the background, is refused; only its logs stay."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from reprise.harness.toml_writer import dumps

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]


@pytest.mark.parametrize(
    ("script", "code", "says"),
    [
        (
            "echo no licence; exit 3",
            255,
            "exit code 3 before it was ready. Its log ends:\nno licence",
        ),
        ("sh -c 'sleep 1000; echo {here}' &", 254, "must stay in the foreground"),
        (
            "redis-server --protected-mode no & until [ -e {data}/set-up ]; do sleep 0.05; done",
            254,
            "must stay in the foreground",
        ),
    ],
    ids=["exits", "daemon", "daemon-when-ready"],
)
def test_a_system_that_does_not_stay_is_refused(
    tmp_path: Path, require: Callable[[str, str], str], script: str, code: int, says: str
) -> None:
    """Also if its command ends only when the program serves. The file may have any name."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require("redis", "is the program")
    system = {"command": ["sh", "-c", script], "protocol": "redis", "setup": [["touch", "set-up"]]}
    file = tmp_path / "my störe.TOML"
    file.write_text(dumps({"system": system}))
    words = ["run", "set", "--system", str(file), "--store", str(tmp_path / "store")]
    words += ["-o", "recovery_timeout_s=1", "-o", "final_timeout_s=1"]  # it may never serve again
    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "reprise.commands.cli",
            *words,
            "--nemesis",
            "none",
            "--time-limit",
            "0.5",
        ],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        check=False,
    )

    assert (done.returncode, says in done.stderr) == (code, True), done.stderr
    assert [*tmp_path.glob("store/*/*/nodes/n1/node.log")]
    assert not (tmp_path / "store" / "latest").exists()
    processes = subprocess.run(["ps", "axww"], capture_output=True, text=True, check=True).stdout
    assert str(tmp_path) not in processes


@pytest.mark.parametrize("world", ["local", "sim"])
def test_a_job_that_a_hook_leaves_is_not_blamed_on_the_command(
    tmp_path: Path, require: Callable[[str, str], str], world: str
) -> None:
    """The server stays in the foreground, so the run passes; its log says what was killed."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require("redis", "is the program")
    hook = [["sh", "-c", "sleep 1000 &"]]
    system = {"command": ["redis-server", "--protected-mode", "no"], "protocol": "redis"}
    file = tmp_path / "store.toml"
    file.write_text(dumps({"system": {**system, "setup": hook, "after_start": hook}}))
    words = ["run", "set", "--system", str(file), "--store", str(tmp_path / "store")]
    words += ["--world", world, "--seed", "1", "--nemesis", "none", "--time-limit", "1"]
    done = subprocess.run(
        [sys.executable, "-m", "reprise.commands.cli", *words],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    log = (tmp_path / "store/latest/nodes/n1/node.log").read_text()
    assert (log.count("a hook left a job"), "the command ended" in log) == (2, False)
