"""A member of the group docker, who is not root, works in the control container.

The tests are root, so that they can be that user, and see what is left on the machine. The user
must be able to read the checkout and its Python.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from control_lab import (
    LONG_RUN,
    USER,
    VOLUME,
    UserFolder,
    control_container,
    folder_of_user,
    output_of,
    run_with_all_traces,
    traces_of,
    wait_until,
)

from reprise.commands.campaign.control.image import control_base, control_image
from tests.real.test_tutorial import BLOCK, TUTORIAL, write

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.long("installations"),
]

ROOT = Path(__file__).parents[2]
REPRISE = shlex.quote(str(ROOT / "reprise"))
CONTROL = f"{REPRISE} control"
BLOCKS = {where: text for _, where, text in BLOCK.findall(TUTORIAL)}
POWER_LOSSES = "set --system ./store.toml --nemesis power --time-limit 2"


class Project(UserFolder):
    """The user's folder, with the example stack and the store of the tutorial."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        shutil.copytree(ROOT / "examples/compose/stack", folder / "stack")
        for name in ("store.py", "store.toml"):
            write(folder, name, BLOCKS[name])
        (folder / "Dockerfile").write_text(f"FROM {control_base(print)}\nRUN touch /built\n")
        (folder / "requirements.txt").write_text("six==1.17.0\n")
        output_of("chown", "-R", f"{USER}:{USER}", folder)

    def run(self, command: str, exit_code: int = 0, **variables: str) -> str:
        output = super().run(command, exit_code, **variables)
        assert (self.folder / "store.py").exists()
        return output


@pytest.fixture
def project(require) -> Iterator[Project]:
    require("docker", "runs the control container")
    with folder_of_user(Project) as made:
        yield made


def test_the_image_has_no_credentials_of_pip(require, monkeypatch) -> None:
    """The user's own commands still get them."""
    require("docker", "builds the image")
    monkeypatch.setenv("PIP_TRUSTED_HOST", "swordfish.invalid")
    install = "echo ${#PIP_TRUSTED_HOST} >/length"

    image = control_image(control_base(print), [install], b"", print)

    history = output_of("docker", "history", "--no-trunc", image)
    assert "swordfish" not in history + output_of("docker", "inspect", image)
    script = "cat /length; python -c 'import msgspec'"
    shown = output_of("docker", "run", "--rm", "--network=none", image, "sh", "-ec", script)
    assert shown.split() == ["17"]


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


def test_a_compose_file_gets_the_variables_of_the_user_alone(project: Project) -> None:
    """The control image sets both of these, and the refusal shows what was filled in."""
    service = {"image": "missing:${DEBIAN_FRONTEND:-unset}-${LANG:-unset}"}
    write(project.folder, "compose.yaml", json.dumps({"services": {"db": service}}))
    output_of("chown", USER, project.folder / "compose.yaml")
    command = f"{CONTROL} run set --system ./compose.yaml"

    assert "missing:unset-unset" in project.run(f"env -u DEBIAN_FRONTEND {command}", 254)
    assert "missing:mine-unset" in project.run(command, 254, DEBIAN_FRONTEND="mine")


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
    stored = [json.loads(path.read_text()) for path in project.folder.glob("store/**/results.json")]
    assert any(results.get("command", "").startswith(f"{control} replay ") for results in stored)
    again = project.run(printed[0])
    assert ("byte for byte" if world == "sim" else "INVALID") in again


def test_a_missing_program_is_installed_as_the_error_says(project: Project) -> None:
    """The advice is an option for the image, and not a command for the user's machine."""
    words = "run set --system redis --nemesis kill --time-limit 2 --seed 0"

    [advice] = re.findall(r"try: (.* --install .*) \.\.\.", project.run(f"{CONTROL} {words}", 254))

    assert project.run(f"{advice} {words}").startswith("VALID")


@pytest.mark.parametrize("end", ["ctrl-c", "kill-command", "kill-container", "kill-both"])
def test_an_interrupt_or_a_kill_leaves_nothing(project: Project, end: str) -> None:
    """Only if both are killed does that take the next command."""
    process = project.start(f"{CONTROL} {LONG_RUN}")
    run = run_with_all_traces(process)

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


def test_only_containers_need_an_engine_that_shares_mounts(project: Project) -> None:
    """The volume is made a private mount, as on an engine that shares none."""
    output_of("docker", "volume", "create", VOLUME)
    place = output_of("docker", "volume", "inspect", "--format={{.Mountpoint}}", VOLUME)
    command = f"{CONTROL} run {POWER_LOSSES} --seed 0 --world"
    output_of("mount", "--bind", "--make-private", place, place)
    try:
        assert "not fsynced" in project.run(f"{command} local", 1)
        refusal = project.run(f"{command} docker", 254)
    finally:
        output_of("umount", place)

    assert re.search("is not a shared mount.*--world local, which works here", refusal)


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
    assert "run that with shrink in place of replay" in output
