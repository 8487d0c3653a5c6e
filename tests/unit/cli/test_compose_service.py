"""What docker-compose.yml starts, and what its service ``chaos`` asks of Docker."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from reprise.cluster import command_name
from reprise.cluster.worlds.hosts.docker.base import OFFICIAL
from reprise.commands.campaign.control.caller import IN_COMPOSE
from reprise.commands.campaign.control.request import INVALID

ROOT = Path(__file__).parents[3]
SERVICES = yaml.safe_load((ROOT / "docker-compose.yml").read_text())["services"]
RECIPE = (ROOT / SERVICES["chaos"]["build"]["dockerfile"]).read_text()
ONLY_LIBRARIES = """
import runpy, sys
class Missing:
    def find_spec(self, name, *_):
        if name.partition(".")[0] not in {*sys.stdlib_module_names, *%r}:
            raise ModuleNotFoundError(name, name=name)
sys.meta_path.insert(0, Missing())
sys.argv.pop(0)
runpy.run_path(sys.argv[0], run_name="__main__")
"""


def test_up_starts_five_nodes_and_nothing_privileged() -> None:
    """They have no capability, and no file or namespace of the machine."""
    started = {name: service for name, service in SERVICES.items() if "profiles" not in service}

    assert [*started] == ["n1", "n2", "n3", "n4", "n5"]
    for name, node in started.items():
        assert (node["cap_drop"], node["volumes"]) == (["ALL"], [f"{name}:/node"])
        assert not {"privileged", "cap_add", "devices", "pid", "network_mode"} & {*node}
        assert "build" in node or node["depends_on"] == ["n1"], "its image would be pulled"


def test_a_build_has_its_stage_and_its_files() -> None:
    """Its base is that of all other images."""
    sent = re.findall(r"(?m)^!(\S+)", (ROOT / ".dockerignore").read_text())

    assert sorted(re.findall(r"(?m)^COPY (\w\S*)", RECIPE)) == sent
    assert all((ROOT / name).exists() for name in sent)
    for build in (SERVICES["chaos"]["build"], SERVICES["n1"]["build"]):
        assert f" AS {build['target']}\n" in RECIPE
        assert build["args"]["BASE_IMAGE"] == f"${{REPRISE_BASE_IMAGE:-{OFFICIAL}}}"


def chaos(folder: Path, version: str, *words: str) -> subprocess.CompletedProcess[str]:
    """Run the service with the libraries of its image, and a Docker that keeps what it is given."""
    image = {"Config": {"Env": ["PYTHON_VERSION=3.11.9", "TAG=old"]}}
    own = {
        "Image": "sha256:c0ffee",
        "Mounts": [{"Source": "/people/me/clone", "Destination": str(ROOT)}],
        "Config": {"Labels": {"com.docker.compose.version": version}},
    }
    run = f'read -r line; echo "$line" >{folder}/request; echo "$@" >{folder}/options'
    answers = (
        f"info) echo {{}};; image) echo '{json.dumps([image])}';; "
        f"container) echo '{json.dumps([own])}';;"
    )
    (folder / "docker").write_text(
        f"#!/bin/sh\ncase $1 in {answers} run) {run}; exit {INVALID};; esac"
    )
    (folder / "docker").chmod(0o755)
    libraries = re.search(r"constraints\.txt ([\w ]+)\n", RECIPE)[1].split()
    _, _, script, command = json.loads(re.search(r"ENTRYPOINT (.*)", RECIPE)[1])
    python = [sys.executable, "-P", "-c", ONLY_LIBRARIES % [*libraries, "reprise"]]
    assert f"ENV {IN_COMPOSE}=" in RECIPE
    return subprocess.run(
        [*python, script.replace("/checkout", str(ROOT)), command, *words],
        cwd=ROOT,
        env={"PATH": str(folder), IN_COMPOSE: "1", "PYTHON_VERSION": "3.11.9", "TAG": "new"},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.slow
@pytest.mark.parametrize(("version", "compose"), [("1.29.2", "docker-"), ("2.40.0", "docker ")])
def test_chaos_runs_the_main_job_for_the_owner_of_the_checkout(tmp_path, version, compose) -> None:
    """The control container gets the engine's paths, and the verdict is the exit code."""
    done = chaos(tmp_path, version, *SERVICES["chaos"]["command"])

    assert (done.returncode, done.stderr) == (1, "")
    request = json.loads((tmp_path / "request").read_text())
    assert request["arguments"] == ["run", "--world", "docker"]
    assert (request["folders"], request["user"]) == (["/people/me/clone"], ROOT.stat().st_uid)
    assert request["variables"][command_name.CONTROL_COMMAND] == f"{compose}compose run --rm chaos"
    assert "--workdir=/people/me/clone " in (tmp_path / "options").read_text()


@pytest.mark.slow
def test_the_variables_of_its_image_do_not_count_as_the_users(tmp_path) -> None:
    """One that the user has changed does."""
    chaos(tmp_path, "2.40.0", "run")

    variables = json.loads((tmp_path / "request").read_text())["variables"]
    assert (variables.get("PYTHON_VERSION"), variables["TAG"]) == (None, "new")


@pytest.mark.slow
def test_a_file_outside_the_checkout_gets_one_line(tmp_path) -> None:
    """It does not name an option that the service cannot use."""
    done = chaos(tmp_path, "2.40.0", "run", "--system", "/people/me/db.py")

    [line] = done.stderr.splitlines()
    assert done.returncode == 254
    assert line.endswith("but only /people/me/clone; put your files there")


def test_its_stored_commands_work_without_compose() -> None:
    """They are printed as the reader has called Reprise."""
    stored = shlex.join(["docker", "compose", "run", "--rm", "chaos", "--install", "a b", "replay"])

    assert command_name.as_called(f"{stored} x") == f"{command_name.CALLED} replay x"
