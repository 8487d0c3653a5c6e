"""Each protocol runs from an image that is made of this machine's programs, with a control."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from struct import pack

import pytest

import reprise
from reprise.cluster.systems.mongodb_documents import encode

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]

ROOT = Path(__file__).parents[2]
TOOLS = "bash sh basename cat chmod chown cp dirname env expr grep id mkdir readlink rm sed sleep"
SCENARIO = """
workload = "{workload}"
rate = 40.0
time_limit_s = 20
options = {{ ready_timeout_s = 120{options} }}

[[faults]]
f = "episode"
when = {{ kind = "at", time_s = 1.0 }}
value.steps = [
    "kill all", "restore all", "await-calm", "await-writes 40",
    "kill all", "restore all", "await-calm",
]
"""


def files_of(protocol: str, found: Path) -> list[Path | str]:
    """Return what the image needs, the program first. `found` is where the package was found."""
    if protocol == "mariadb":
        shared = [*Path("/usr/share").glob("mysql"), *Path("/usr/share").glob("mariadb")]
        return [found, "mariadb-install-db", "my_print_defaults", "resolveip", "hostname", *shared]
    if protocol == "rabbitmq":
        (server,) = Path("/usr/lib/rabbitmq/lib").glob("*/sbin/rabbitmq-server")
        return [server, server.parents[1], "/usr/lib/erlang", "erl", "df", "getconf"]
    if protocol == "zookeeper":
        java = Path(shutil.which("java")).resolve()
        return [java, java.parents[1] / "lib", java.parents[1] / "conf", found.parent]
    return [found]


def message_that_creates_user(password: str) -> bytes:
    """MongoDB's shell is not installed, so the entrypoint sends these bytes."""
    body = encode({"createUser": "app", "pwd": password, "roles": ["root"], "$db": "admin"})
    return pack("<iiiiIB", 21 + len(body), 1, 0, 2013, 0, 0) + body


@pytest.mark.parametrize(
    "protocol", ["nats", "mariadb", "mongodb", "zookeeper", "mysql", "rabbitmq"]
)
def test_a_server_is_valid_unless_it_restores_a_backup(protocol, tmp_path, require, monkeypatch):
    """Its service has one line for Reprise, and is killed twice."""
    require("compose", "resolves the file")
    files = files_of(protocol, Path(require(protocol, "is the program of the image")))
    image = f"reprise-proof-{protocol}"
    make_image = ROOT / "examples/compose/base-images.sh"
    subprocess.run([make_image, image, *TOOLS.split(), *files], check=True)
    project = shutil.copytree(ROOT / "tests/support/protocols", tmp_path / "project")
    password = (project / "password.txt").read_text().strip()
    (project / "create-user").write_bytes(message_that_creates_user(password))
    (project / "path").write_text(str(files[0].parent))
    monkeypatch.setenv("COMPOSE_PROFILES", protocol)
    monkeypatch.setenv("IMAGE", image)
    scenario = SCENARIO.format(workload="set", options="")
    if protocol == "rabbitmq":  # a queue that is nearly empty has nothing to lose
        scenario = SCENARIO.format(workload="queue", options=", enqueue_percent = 90")

    def run(restore: str):
        monkeypatch.setenv("RESTORE", restore)
        system = str(project / "compose.yaml")
        return reprise.run(scenario=scenario, system=system, store=tmp_path / "store")

    safe = run("no")
    assert safe.valid is True, safe.data["evidence"]
    control = run("yes")
    assert control.valid is False, control.data["evidence"]
    assert any("lost" in str(finding) for finding in control.findings), control.findings
