"""A user who is not root gives the commands of docker-compose.yml in a fresh clone.

Each test runs with Compose 1 and with a later one, and begins without the images of the services.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest
from control_lab import (
    LONG_RUN,
    USER,
    UserFolder,
    control_container,
    folder_of_user,
    output_of,
    run_with_all_traces,
    traces_of,
    wait_until,
)

from reprise.cluster.systems.compose.engine import build_from
from reprise.commands.campaign.control.image import control_base

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.timeout(1800),  # the first test builds four images
    pytest.mark.long("installations"),
]

ROOT = Path(__file__).parents[2]
PROJECT = f"reprise-test-{USER}"
NODES = ("n1", "n2", "n3", "n4", "n5")
IMAGES = {"chaos": f"{PROJECT}-chaos"} | dict.fromkeys(NODES, f"{PROJECT}-node")
"""The usual image of nodes may be in use by another test."""


@cache
def base() -> str:
    """Return a base that needs no registry, and trusts what pip trusts on this machine."""
    if "PIP_CERT" not in os.environ:
        return control_base(print)
    recipe = f"FROM {control_base(print)}\nCOPY pip.conf pip-certificates.pem /etc/\n"
    files = {
        "Dockerfile": recipe.encode(),
        "pip.conf": b"[global]\ncert = /etc/pip-certificates.pem\n",
        "pip-certificates.pem": Path(os.environ["PIP_CERT"]).read_bytes(),
    }
    build_from(files, "reprise-test-base", [])
    return "reprise-test-base"


class Clone(UserFolder):
    """The files that git does not ignore, which only their owner may read."""

    def __init__(self, folder: Path, program: str) -> None:
        super().__init__(folder)
        self.compose = shlex.quote(program)
        self.chaos = f"{self.compose} run --rm chaos"
        names = output_of("git", "-C", ROOT, "ls-files", "-co", "--exclude-standard").splitlines()
        for name in filter(lambda name: (ROOT / name).exists(), names):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name, follow_symlinks=False)
        services = {name: {"image": image} for name, image in IMAGES.items()}
        (folder / "docker-compose.override.yml").write_text(json.dumps({"services": services}))
        (folder / ".env").write_text(f"REPRISE_BASE_IMAGE={base()}\nCOMPOSE_PROJECT_NAME={PROJECT}")
        output_of("chown", "-R", f"{USER}:{USER}", folder)
        output_of("chmod", "-R", "go=", folder)

    def ask(self, node: str, words: str) -> dict:
        command = f"{self.compose} exec -T {node} python -m reprise.reference_client {words}"
        return json.loads(self.run(command).splitlines()[0])


def containers() -> list[str]:
    label = f"--filter=label=com.docker.compose.project={PROJECT}"
    return output_of("docker", "ps", "-aq", label).split()


@pytest.fixture(params=["compose 1", "compose 2"])
def clone(request, require) -> Iterator[Clone]:
    program = require(request.param, "runs docker-compose.yml")
    with folder_of_user(lambda folder: Clone(folder, program)) as made:
        yield made
        for container in containers():
            output_of("docker", "stop", container)
        made.run(f"{made.compose} down --volumes --remove-orphans")
        # The layers stay as a cache for the next test.
        remove = ["docker", "rmi", "--no-prune", *set(IMAGES.values())]
        subprocess.run(remove, capture_output=True, check=False)


def test_the_exit_code_is_the_verdict(clone: Clone) -> None:
    """The report is the user's, and the command that is printed for a seeded bug works."""
    assert re.search(r"(?m)^VALID", clone.run(clone.chaos))

    results = json.loads((clone.folder / "store/latest/results.json").read_text())
    assert (results["world"], results["valid"]) == ("docker", True)
    assert results["facts"]["acked_synced_by_ledger"] > 0, "no disk was mounted"
    assert (clone.folder / "store/latest/report.html").exists()
    assert not (clone.folder / ".venv").exists()

    output = clone.run(f"{clone.chaos} run --world docker --bug B-S1", 1)
    assert re.search(r"(?m)^INVALID", output)
    assert "then 5 containers failed" in output
    words = re.search(r"reproduce: docker[ -]compose run --rm chaos (replay .+)", output)[1]
    assert "INVALID" in clone.run(f"{clone.chaos} {words}")
    assert (containers(), control_container()) == ([], "")
    clone.run("rm -r store")


@pytest.mark.parametrize("has_terminal", [True, False], ids=["terminal", "pipe"])
def test_ctrl_c_leaves_nothing(clone: Clone, has_terminal: bool) -> None:
    """In a terminal it is a character that Compose passes on; else it is a signal to Compose."""
    command = f"{clone.chaos} {LONG_RUN}"
    process = clone.start(
        f"script -qec {shlex.quote(command)} /dev/null" if has_terminal else command
    )
    run = run_with_all_traces(process)

    if not has_terminal:
        os.killpg(process.pid, signal.SIGINT)
    output = process.communicate("\x03" if has_terminal else "")

    assert process.returncode in ((130,) if has_terminal else (1, 130)), output
    assert (traces_of(run), containers()) == (set(), [])
    assert clone.files_of_others() == ""


@pytest.mark.parametrize("killed", ["service", "everything"])
def test_after_a_kill_the_next_start_works(clone: Clone, killed: str) -> None:
    """It removes what was left, if the control container could not do that."""
    process = clone.start(f"{clone.chaos} {LONG_RUN}")
    run = run_with_all_traces(process)
    [service] = containers()

    os.killpg(process.pid, signal.SIGKILL)
    process.communicate()
    if killed == "everything":
        output_of("docker", "pause", service)  # or it would clean up
        output_of("docker", "kill", control_container())
    output_of("docker", "rm", "--force", service)
    wait_until(lambda: not control_container())

    assert ("mounts" in traces_of(run)) == (killed == "everything")
    output = clone.run(f"{clone.chaos} run --time-limit 2")
    assert ("left by" in output) == (killed == "everything")
    assert (traces_of(run), containers()) == (set(), [])


def test_up_builds_and_starts_five_nodes_without_privileges(clone: Clone) -> None:
    """One reads what was written at another."""
    clone.run(f"{clone.compose} up -d")

    assert clone.ask("n1", "put colour blue")["status"] == "ok"
    assert clone.ask("n3", "get colour")["value"]["value"] == "blue"
    settings = "--format={{.Config.User}} {{.HostConfig.Privileged}} {{.HostConfig.CapDrop}}"
    found = output_of("docker", "inspect", settings, *containers()).splitlines()
    assert found == ["reprise false [ALL]"] * len(NODES)
