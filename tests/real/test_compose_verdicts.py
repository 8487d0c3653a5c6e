"""The verdict on compose files with several stores, or with an application, in simulation."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("containers")]

ROOT = Path(__file__).parents[2]
SERVER = "redis-server --protected-mode no"
SAFE = {
    "command": f"{SERVER} --appendonly yes --appendfsync always",
    "x-reprise": {"protocol": "redis"},
}
SECOND = {"x-reprise": {"protocol": "redis", "store": "second"}}
SCENARIO = """
workload = "register+set"
system = "./compose.yaml"
world = "sim"
rate = 40.0
time_limit_s = 2.0
options = {{ recovery_timeout_s = 2 }}

[[faults]]
f = "kill"
targets = {targets}
value = {{ duration_ns = 500_000_000 }}
when = {{ kind = "at", time_s = 1.0 }}
"""
SCRIPT = "try:\n    load()\nexcept {}:\n    traceback.print_exc()\n"
TRACEBACK = """Traceback (most recent call last):
  File "/app/worker.py", line 2, in <module>
    load()
FileNotFoundError: settings.ini
"""


def reprise(folder: Path, *words) -> str:
    done = subprocess.run(
        [ROOT / "reprise", *words], cwd=folder, capture_output=True, text=True, check=False
    )
    return " ".join((done.stdout + done.stderr).split())


@pytest.fixture
def verdict(tmp_path, require):
    require("compose", "resolves the files")
    require("redis", "is the program of the images")
    require("etcd", "is in an image of the examples")
    subprocess.run([ROOT / "examples/compose/base-images.sh"], check=True)

    def after_killing(*targets: str, **services) -> str:
        named = {
            name: {"image": "reprise-example-redis", **service}
            for name, service in services.items()
        }
        (tmp_path / "compose.yaml").write_text(json.dumps({"services": named}))
        (tmp_path / "kill.toml").write_text(SCENARIO.format(targets=[*targets]))
        return reprise(tmp_path, "run", "--scenario", "kill.toml")

    return after_killing


def test_a_valid_compose_project_has_ticks_and_a_history_for_each_store(verdict, tmp_path):
    """Its worker ends with exit code 0 during the outage, and never opens the port it declares."""
    script = "sleep 0.5; while redis-cli -h a ping >/dev/null; do sleep 0.2; done"
    worker = {"command": ["sh", "-c", script], "restart": "always", "expose": [80]}

    said = verdict("a", "b", a=SAFE, b=SAFE | SECOND, worker=worker)

    assert said.startswith("VALID"), said
    assert "✓ redis: acknowledged elements survived" in said
    assert "✓ second: acknowledged elements survived" in said
    assert "the outage of a needed node" in said
    assert "nothing but exits and logs was checked of worker" in said
    assert "no request went through your own code" in said
    part = next(tmp_path.glob("store/*/*/stores/second/history.jsonl"))
    assert {json.loads(line).get("node") for line in part.read_text().splitlines()} == {None, "b"}
    whole = part.parents[2] / part.name
    assert "has several stores" in reprise(tmp_path, "check", whole, "--model", "set")


@pytest.mark.parametrize("is_mounted", [True, False], ids=["mounted", "in the image"])
@pytest.mark.parametrize(("handled", "start"), [("OSError", "VALID"), ("KeyError", "INVALID")])
def test_the_script_in_a_container_tells_whether_a_traceback_was_survived(
    verdict, tmp_path, is_mounted, handled, start
):
    """The image has no Python, so a shell prints what the script would."""
    (tmp_path / "worker.py").write_text(SCRIPT.format(handled))
    (tmp_path / "Dockerfile").write_text("FROM reprise-example-redis\nCOPY worker.py /app/\n")
    works = "until redis-cli -h a ping; do sleep 0.1; done; while redis-cli -h a ping; do sleep 0.1"
    script = f"({works}; done) >/dev/null 2>&1; echo '{TRACEBACK}connection lost'; exit 1"
    built = {"image": f"reprise-test-worker-{handled.lower()}", "build": "."}
    files = {"volumes": ["./worker.py:/app/worker.py"]} if is_mounted else built
    worker = {"command": ["sh", "-c", script], "restart": "always", **files}

    said = verdict("a", a=SAFE, worker=worker)

    assert re.search(r"\b(?:IN)?VALID", said)[0] == start, said
    assert ("1 of worker: connection lost" in said) is (start == "VALID")


def test_a_store_that_loses_data_and_a_stuck_application_are_both_named(verdict):
    """The application has no health check, and the other store is not blamed."""
    script = f"until mkdir /lock; do sleep 1; done; exec {SERVER}"
    app = {"command": ["sh", "-c", script], "expose": [6379]}

    said = verdict("b", "app", a=SAFE, b={"command": SERVER, **SECOND}, app=app)

    assert said.startswith("INVALID"), said
    assert "! second/" in said
    assert "! redis/" not in said
    assert "app does not serve again within 2 s after the last fault: its port 6379" in said


def test_a_port_that_only_accepts_fails_and_one_of_a_setup_is_not_demanded(verdict):
    """After its restart `app` listens, but is stopped; `slow` comes back while that is checked."""
    hang = "until redis-cli ping; do sleep 0.01; done; kill -STOP $$!; sleep 99"
    script = f"mkdir /lock && exec {SERVER}; {SERVER} & {hang}"
    app = {"command": ["sh", "-c", script], "expose": [6379]}
    setup = f"mkdir /lock && {{ {SERVER} --port 7000 & sleep 1.6; kill $$!; }} || sleep 1.5"
    slow = {"command": ["sh", "-c", f"{setup}; exec {SERVER}"], "expose": [6379, 7000]}

    said = verdict("app", "slow", a=SAFE, app=app, slow=slow)

    assert said.startswith("INVALID"), said
    assert "its port 6379 accepts connections, but no longer replies" in said
    assert "more like it" not in said


@pytest.mark.parametrize(
    ("seconds", "start", "advice"),
    [
        (1.6, "UNKNOWN", "app closed its port 7000 under load"),
        (4, "INVALID", "name another: `x-reprise: {port: 6379}`"),
    ],
    ids=["by itself", "at a kill"],
)
def test_a_port_that_closes_is_no_pass_until_the_file_names_another(
    verdict, seconds, start, advice
):
    """Port 7000 is open for some seconds of the first start."""
    setup = f"mkdir /lock && {{ {SERVER} --port 7000 & sleep {seconds}; kill $$!; }}"
    app = {"command": ["sh", "-c", f"{setup}; exec {SERVER}"], "expose": [6379, 7000]}

    said = verdict("a", "app", a=SAFE, app=app)
    advised = verdict("a", "app", a=SAFE, app=app | {"x-reprise": {"port": 6379}})

    assert said.startswith(start), said
    assert advice in said
    assert advised.startswith("VALID"), advised


def test_a_port_that_only_a_restart_opens_is_named_as_not_checked(verdict):
    """The second start listens on port 7000 while it recovers."""
    recovery = f"mkdir /lock || {{ {SERVER} --port 7000 & sleep 1; kill $$!; }}"
    app = {"command": ["sh", "-c", f"{recovery}; exec {SERVER}"], "expose": [6379, 7000]}

    said = verdict("a", "app", a=SAFE, app=app)

    assert said.startswith("VALID"), said
    assert "port 7000 of app was not checked" in said


def test_two_stores_that_are_taken_for_one_get_the_line_that_separates_them(verdict):
    """They differ before the first fault."""
    said = verdict("a", a=SAFE, b=SAFE)

    assert said.startswith("INVALID"), said
    assert "add to its x-reprise `store: b`" in said
