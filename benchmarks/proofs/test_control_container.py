"""A member of the group docker, who is not root, works in the control container.

The tests are root, so that they can be that user, and see what is left on the machine. The user
must be able to read the checkout and its Python.
"""

from __future__ import annotations

import grp
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from zlib import crc32

import pytest

from commands.campaign.control.image import control_base
from tests.real.test_tutorial import BLOCK, TUTORIAL, write

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.lengthy,
    pytest.mark.long("installations"),
]

ROOT = Path(__file__).parents[2]
USER = 3_000_000 + os.getpid()
"""Each worker is another user, with a volume and containers of its own."""
VOLUME = f"reprise-control-{USER}"
REPRISE = shlex.quote(str(ROOT / "reprise"))
CONTROL = f"{REPRISE} control"
BLOCKS = {where: text for _, where, text in BLOCK.findall(TUTORIAL)}
POWER_LOSSES = "set --system ./store.toml --nemesis power --time-limit 2"


def output_of(*command: object) -> str:
    return subprocess.check_output([*map(str, command)], text=True).strip()


def wait_until(condition: Callable[[], object]) -> None:
    end_s = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < end_s
        time.sleep(0.5)


class Project:
    """The user's folder, with the example stack and the store of the tutorial."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.started: list[subprocess.Popen[str]] = []
        shutil.copytree(ROOT / "examples/compose/stack", folder / "stack")
        for name in ("store.py", "store.toml"):
            write(folder, name, BLOCKS[name])
        (folder / "Dockerfile").write_text(f"FROM {control_base(print)}\nRUN touch /built\n")
        (folder / "requirements.txt").write_text("six==1.17.0\n")
        output_of("chown", "-R", f"{USER}:{USER}", folder)

    def start(self, command: str, **variables: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            shlex.split(command),
            cwd=self.folder,
            env=os.environ | {"HOME": str(self.folder), "REPRISE_NO_PULL": "1"} | variables,
            user=USER,
            group=USER,
            extra_groups=[grp.getgrnam("docker").gr_gid],
            start_new_session=True,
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
        assert (self.folder / "store.py").exists()
        return output

    def files_of_others(self) -> str:
        return output_of("find", self.folder, "!", "-uid", USER)


@pytest.fixture
def project(require) -> Iterator[Project]:
    require("docker", "runs the control container")
    if os.geteuid() != 0:
        pytest.skip("only root can be another user")
    with tempfile.TemporaryDirectory(prefix="control, ") as folder:
        made = Project(Path(folder))
        yield made
        for process in made.started:
            if process.poll() is None:
                process.terminate()
                process.communicate()
        assert VOLUME not in Path("/proc/self/mountinfo").read_text()
    output_of("docker", "volume", "rm", "--force", VOLUME)


def test_the_main_job_in_containers_is_valid(project: Project) -> None:
    """Without the control container it is refused, in a line that names it."""
    assert f"{CONTROL} ..." in project.run(f"{REPRISE} run --world docker", 254)

    output = project.run(f"{CONTROL} run --world docker --json --quiet")

    results = json.loads(output.splitlines()[0])
    assert (results["world"], results["valid"]) == ("docker", True)
    assert results["facts"]["acked_synced_by_ledger"] > 0, "no disk was mounted"
    assert results["command"].startswith(f"{CONTROL} ")


def test_the_manual_is_named_where_the_user_has_it(project: Project) -> None:
    """Not where the image has it."""
    assert str(ROOT / "docs/systems.md") in project.run(f"{CONTROL} run --help")


def test_a_closed_pipe_is_no_failure_of_docker(project: Project) -> None:
    """The exit code is the same as without the container, which ends by itself."""
    pipeline = shlex.quote(f"{CONTROL} run --help | true")

    assert "cannot start" not in project.run(f"bash -o pipefail -c {pipeline}", 255)
    wait_until(lambda: not control_container())


@pytest.mark.parametrize("world", ["docker", "local"])
def test_the_stack_is_valid_and_invalid_with_its_bug(project: Project, world: str) -> None:
    """A variable of the user's shell switches the bug on."""
    output_of(ROOT / "examples/compose/base-images.sh", "stack")
    command = f"{CONTROL} run --scenario stack/crashes.toml --world {world}"

    assert project.run(command).startswith("VALID")
    assert "no-job-takes-effect-twice" in project.run(command, 1, IDEMPOTENT="no")


def test_a_system_with_a_dockerfile_needs_its_fsync(project: Project) -> None:
    """So its container has the disk that the control container has mounted."""
    command = f"{CONTROL} run {POWER_LOSSES} --seed 0 --world docker -o dockerfile=Dockerfile"

    assert "changes that were not fsynced at a power loss: log" in project.run(command, 1)
    write(project.folder, "store.py replace", BLOCKS["store.py replace"])
    assert project.run(command).startswith("VALID")


@pytest.mark.parametrize("world", ["local", "sim"])
def test_a_search_of_a_python_program_prints_commands_that_work(project: Project, world) -> None:
    """The program needs a library, so the printed command must have that option too."""
    write(project.folder, "store.py", "import six\n" + BLOCKS["store.py"])
    control = f"{CONTROL} --requirements requirements.txt"

    output = project.run(f"{control} search {POWER_LOSSES} --world {world} --jobs 1", 1)

    assert "not fsynced" in output
    printed = re.findall(rf"{re.escape(control)} replay .+", output)
    stored = [json.loads(one.read_text()) for one in project.folder.glob("store/**/results.json")]
    assert any(one.get("command", "").startswith(f"{control} replay ") for one in stored)
    again = project.run(printed[0])
    assert ("byte for byte" if world == "sim" else "INVALID") in again


def test_a_missing_program_is_installed_as_the_error_says(project: Project) -> None:
    """The advice is an option for the image, and not a command for the user's machine."""
    words = "run set --system redis --nemesis kill --time-limit 2 --seed 0"

    [advice] = re.findall(r"try: (.* --install .*) \.\.\.", project.run(f"{CONTROL} {words}", 254))

    assert project.run(f"{advice} {words}").startswith("VALID")


def traces_of(run: str) -> set[str]:
    """Return the kinds of things that the user's run has on this machine."""
    label = f"--filter=label=reprise.run={run}"
    found = {
        "control container": control_container(),
        "containers": output_of("docker", "ps", "-aq", label),
        "network": output_of("docker", "network", "ls", "-q", label),
        "rules": f"reprise_{crc32(run.encode()):08x}" in output_of("nft", "list", "tables"),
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


@pytest.mark.parametrize("end", ["ctrl-c", "kill-command", "kill-container", "kill-both"])
def test_an_interrupt_or_a_kill_leaves_nothing(project: Project, end: str) -> None:
    """Only if both are killed does that take the next command."""
    words = "registry --nodes 3 --world docker -o disk=mounted --nemesis partition"
    process = project.start(f"{CONTROL} run {words} --time-limit 300 --seed 0")
    wait_until(lambda: process.poll() is not None or running_run())
    assert process.poll() is None, process.communicate()
    run = running_run()
    wait_until(lambda: process.poll() is not None or len(traces_of(run)) == 5)
    assert process.poll() is None, process.communicate()

    if end == "kill-both":
        process.send_signal(signal.SIGSTOP)
    if end in ("kill-container", "kill-both"):
        output_of("docker", "kill", control_container())
    if end != "kill-container":
        os.killpg(process.pid, signal.SIGINT if end == "ctrl-c" else signal.SIGKILL)
    output = process.communicate()

    assert process.returncode == {"ctrl-c": 130, "kill-container": 255}.get(end, -9), output
    if end == "kill-both":
        assert "mounts" in traces_of(run)
        assert "left by" in project.run(f"{CONTROL} run --help")
    assert traces_of(run) == set()
    assert project.files_of_others() == ""


@pytest.mark.unpinned
def test_a_wheel_without_extras_is_enough(project: Project) -> None:
    """Outside there is no library for Docker, and the engine does not see the installation."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        output_of(sys.executable, "-m", "venv", "--without-pip", folder)
        output_of(sys.executable, "-m", "pip", "--python", folder, "install", "--no-compile", ROOT)
        control = f"{folder}/bin/reprise control"

        output = project.run(f"{control} run {POWER_LOSSES} --seed 0 --world docker", 1)

    assert "not fsynced" in output
    assert f"{control} replay" in output
    assert f"{control} shrink" in output
