"""Compose files in each world, beside Compose itself."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

import reprise
from reprise.cluster.systems.compose import engine, loading, reader
from reprise.cluster.systems.compose.surroundings import Surroundings
from reprise.cluster.worlds.activity import ACTIVITY, Activity
from reprise.commands.campaign.project.copies import choose_copy
from reprise.harness.errors import HarnessError
from reprise.harness.store import RunFolder

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
PROBING = ROOT / "tests/support/probing"
PROJECT = f"reprise-test-{os.getpid()}"
STARTS = {"job": 1, "db": 2, "other-one": 2}
ONE_REDIS = """
services:
  db:
    image: reprise-example-redis
    command: redis-server --requirepass word --appendonly yes --appendfsync ${SYNC:-always}
    x-reprise: {protocol: redis, password: word}
"""
"""It keeps its data in the root folder."""


@pytest.fixture(scope="module", autouse=True)
def _images(require):
    require("compose", "resolves the files")
    require("redis", "is the program of the images")
    require("etcd", "is in an image of the examples")
    subprocess.run([ROOT / "examples/compose/base-images.sh"], check=True)


def run(file: Path, world: str, fault: str, *targets: str):
    scenario = f"""
workload = "register"
world = "{world}"
rate = 60.0
time_limit_s = {1.5 if world == "sim" else 3.0}
options = {{ keys = 20 }}

[[faults]]
f = "{fault}"
targets = {[*targets]}
value = {{ duration_ns = 50_000_000 }}
when = {{ kind = "event", event = "operation", f = "write", type = "ok", nth = 3 }}
"""
    return reprise.run(scenario=scenario, system=str(file), store=file.parent / "store", seed=2)


def written(folder: Path, text: str) -> Path:
    (file := folder / "compose.yaml").write_text(text)
    return file


def probing_project(folder: Path) -> Path:
    (folder / ".env").write_text(f"FROM_FILE=a value\nCONTAINER={PROJECT}-db\n")
    (folder / "host").mkdir()
    for name in ("host/file", "fixed"):
        (folder / name).write_text("host\n")
    return Path(shutil.copy(PROBING / "compose.yaml", folder))


def seen_in(log: str) -> list[str]:
    return [line for line in log.splitlines() if line.startswith("sees ")]


@pytest.fixture(scope="module")
def under_compose(tmp_path_factory):
    """What each node sees in real containers, before and after a kill."""
    engine.output_of(["docker", "build", "-t", "reprise-test-probe", str(PROBING)])
    file = probing_project(tmp_path_factory.mktemp("compose"))
    compose = [*engine.compose_command(), "-p", PROJECT, "-f", str(file)]

    def container(node: str) -> str:
        labels = (f"project={PROJECT}", f"service={node}")
        filters = [f"--filter=label=com.docker.compose.{label}" for label in labels]
        return engine.output_of(["docker", "ps", "-aq", *filters]).strip()

    def log(node: str, starts: int) -> str:
        command = ["docker", "logs", container(node)]
        while (text := engine.output_of(command)).count("Ready to accept") < starts:
            time.sleep(0.2)
        return text

    try:
        engine.output_of([*compose, "up", "-d"])
        log("other-one", 1)
        logs = {"job": log("job", 0)}
        for node in ("db", "other-one"):
            engine.output_of(["docker", "restart", "-t", "0", container(node)])
            logs[node] = log(node, 2)
    finally:
        engine.output_of([*compose, "down", "-v", "-t", "0"])
    return {node: seen_in(text) for node, text in logs.items()}


@pytest.mark.long("containers")
@pytest.mark.parametrize("world", ["local", "sim", "docker"])
def test_an_image_sees_what_it_sees_under_compose(tmp_path, under_compose, world):
    """Arguments, variables, user, names, volumes and files after a restart. The host's stay."""
    result = run(probing_project(tmp_path), world, "kill", "db", "other-one")

    for node, expected in under_compose.items():
        seen = seen_in((result.folder / "nodes" / node / "node.log").read_text())
        assert sum("sees user" in line for line in expected) == STARTS[node]
        assert seen[: len(expected)] == expected
    assert "sees the resolver's answer: 1" in under_compose["db"]
    assert "sees /host/file: host start start" in under_compose["db"]
    assert (tmp_path / "host/file").read_text() == "host\n"
    assert result.valid is not False, result.data["evidence"]


@pytest.mark.long("containers")
@pytest.mark.parametrize("world", ["local", "sim"])
def test_a_power_loss_reaches_files_outside_volumes(tmp_path, monkeypatch, world):
    """Writes that were not synced are lost; those among installed programs earn no pass."""
    monkeypatch.setenv("SYNC", "no")
    script = "echo same >/usr/lib/a.conf; exec $$@ --loglevel verbose --logfile /usr/lib/wal"
    entrypoint = f"    entrypoint: [sh, -c, '{script}', sh]\n"

    result = run(written(tmp_path, ONE_REDIS + entrypoint), world, "power-loss", "db")

    disks = result.data["checkers"]["disks"]
    assert disks["valid"] == "unknown"
    assert disks["evidence"][0]["what"].startswith("db wrote /usr/lib/wal among installed programs")
    lost = [
        event.files for event in RunFolder(result.folder).read_trace() if hasattr(event, "names")
    ]
    assert lost[0][0][0].startswith("appendonlydir/")
    if world == "sim":  # on a busy machine no read may come before the next write
        assert result.valid is False


@pytest.mark.long("containers")
def test_a_replay_has_the_variables_of_its_run_and_knows_its_image(tmp_path, monkeypatch):
    """It says when the image is another, or is missing."""
    monkeypatch.setenv("SYNC", "no")
    engine.output_of(["docker", "tag", "reprise-example-redis", PROJECT])
    try:
        file = written(tmp_path, ONE_REDIS.replace("reprise-example-redis", PROJECT))
        stored = RunFolder(run(file, "sim", "power-loss", "db").folder)
        monkeypatch.delenv("SYNC")
        said = subprocess.run(
            [ROOT / "reprise", "replay", stored.path], capture_output=True, check=False
        )
        assert b"byte for byte" in said.stdout, said

        engine.output_of(["docker", "tag", "reprise-example-etcd", PROJECT])
        monkeypatch.setattr(loading, "_read", {})
        assert choose_copy(stored).changed[0].startswith(f"the image {PROJECT} (was ")
    finally:
        engine.output_of(["docker", "rmi", PROJECT])
    with pytest.raises(HarnessError, match=f"the image {PROJECT} of this run is missing"):
        choose_copy(stored)


SHOP = {
    ".env": "COMPOSE_PROFILES=probing\nPORT=7000\nSETTLE=0.1\nWORD=DUMMY-5\n",
    "compose.yaml": """
x-reprise: {settle_s: $SETTLE}
networks:
  default: {ipam: {config: [{subnet: 10.214.0.0/22}]}}
services:
  pod:
    image: reprise-example-redis
    command: redis-server --protected-mode no
    networks: {default: {ipv4_address: 10.214.3.10}}
    x-reprise: {port: 6379}
  db:
    image: reprise-example-redis
    command: redis-server --port $PORT --requirepass $WORD --dir /data --appendonly yes
      --appendfsync ${SYNC:-always}
    network_mode: service:pod
    healthcheck: {test: redis-cli -h 127.0.0.1 -p 6379 ping}
    volumes: [./data:/data]
    x-reprise: {protocol: redis}
""",
    "compose.override.yaml": """
services:
  db:
    x-reprise: {port: $PORT, password: $WORD}
  probe:
    image: reprise-example-redis
    profiles: [probing]
    depends_on: {db: {condition: service_healthy}}
    volumes: [".:/all:ro"]
    command: sh -ec 'echo /all/data/*;
      for host in 10.214.3.10 shop-pod-1 shop_pod_1; do redis-cli -h $$host ping; done'
    x-reprise: {job: true}
""",
}


@pytest.fixture
def shop(tmp_path) -> Path:
    (tmp_path / "shop").mkdir()
    for name, text in SHOP.items():
        (tmp_path / "shop" / name).write_text(text)
    return tmp_path / "shop/compose.yaml"


@pytest.mark.long("containers")
@pytest.mark.parametrize("world", ["local", "sim", "docker"])
def test_the_project_is_the_one_that_compose_would_start(shop, world):
    """It has an override, a profile, a fixed address, a sidecar and mounts that overlap."""
    result = run(shop, world, "power-loss", "db")

    assert result.valid is True, result.data["evidence"]
    seen = (result.folder / "nodes/probe/node.log").read_text().split()
    assert seen == ["/all/data/appendonlydir", "PONG", "PONG", "PONG"]


@pytest.mark.long("containers")
def test_the_kept_copy_of_such_a_project_replays(shop, tmp_path, monkeypatch):
    """Its folder has another name, and it lacks .env. The store has no password."""
    monkeypatch.setenv("SYNC", "no")
    result = run(shop, "sim", "power-loss", "db")
    assert result.valid is False
    kept = shutil.move(result.folder, tmp_path / "run")
    shutil.rmtree(shop.parent)
    monkeypatch.setenv("WORD", "DUMMY-5")

    said = subprocess.run([ROOT / "reprise", "replay", kept], capture_output=True, check=False)

    assert b"byte for byte" in said.stdout, said
    assert not [
        path for path in kept.rglob("*") if path.is_file() and b"DUMMY" in path.read_bytes()
    ]


@pytest.mark.long("containers")
def test_a_job_that_cannot_start_ends_the_run_with_its_log(tmp_path):
    """The message names the node and the reason."""
    job = "  job: {image: reprise-example-redis, command: id, user: who, x-reprise: {job: true}}\n"

    with pytest.raises(HarnessError, match=r"(?s)job ended with exit code 127.*has no user who"):
        run(written(tmp_path, ONE_REDIS + job), "sim", "kill", "db")


@pytest.mark.long("containers")
def test_a_wrong_password_is_named_long_before_the_timeout(tmp_path):
    """A search would use up its budget, and ask for a larger one."""
    wrong = ONE_REDIS.replace("password: word", "password: other")

    with pytest.raises(HarnessError, match=r"db refuses the login .*WRONGPASS.*x-reprise"):
        run(written(tmp_path, wrong), "sim", "kill", "db")


def test_a_mount_of_a_missing_file_is_named(tmp_path):
    """Without its configuration a program may lose writes, which would look like its bug."""
    file = written(tmp_path, ONE_REDIS + "    volumes: [./redis.cnf:/etc/redis.conf]\n")

    assert "redis.cnf does not exist" in loading.load_deployment(file).notes[-1]


@pytest.mark.long("containers")
def test_a_job_may_wait_by_restarts_and_need_not_be_declared(tmp_path):
    """It fails once, and then ends well although it is never healthy."""
    job = """  job:
    image: reprise-example-redis
    command: sh -c 'cat /tried || ! echo second >/tried'
    healthcheck: {test: exit 1}
    restart: on-failure
"""

    result = run(written(tmp_path, ONE_REDIS + job), "sim", "power-loss", "db")

    assert result.valid is True, result.data["evidence"]
    assert (result.folder / "nodes/job/node.log").read_text().count("second") == 1


@pytest.mark.long("containers")
def test_a_container_that_ends_under_load_is_not_taken_for_a_job(tmp_path):
    """It may be a server that has given up. The file can say what it is."""
    settings = {"silent": "", "job": "job: true", "free": "may_exit: true"}
    seconds = {"silent": 2, "job": 1.2, "free": 2}
    others = "".join(
        f"  {name}: {{image: reprise-example-redis, command: sleep {seconds[name]}, "
        f"x-reprise: {{{settings[name]}}}}}\n"
        for name in settings
    )

    result = run(written(tmp_path, ONE_REDIS + others), "sim", "kill", "db")

    assert result.valid == "unknown"
    assert result.data["evidence"][0]["what"].startswith("silent ended with exit code 0")
    assert "job: true" in result.data["evidence"][0]["what"]


def test_an_exit_of_a_container_just_before_a_kill_is_its_own(tmp_path):
    """Docker tells the exit code only after the kill has begun."""
    under_load = 'until redis-cli dbsize | grep -q "^[1-9]"; do sleep 0.1; done; sleep 2'
    gives_up = f"test -e /ran && exec redis-server; touch /ran; redis-server & {under_load}"
    text = f"""
services:
  db:
    image: reprise-example-redis
    command: [sh, -c, '{gives_up}; echo "no ledger"; exit 3']
    x-reprise: {{protocol: redis}}
""".replace("redis-server", "redis-server --protected-mode no")
    steps = ["await-log db 'no ledger'", "sleep 30", "kill db", "await-calm"]
    fault = {"f": "episode", "when": {"kind": "at", "time_s": 0.1}, "value": {"steps": steps}}

    result = reprise.run(
        "register",
        system=str(written(tmp_path, text)),
        world="docker",
        faults=[fault],
        time_limit_s=1.0,
        store=tmp_path / "store",
    )

    assert any("ended with exit code 3" in found["what"] for found in result.findings)


def test_the_compose_file_of_this_project_is_read():
    """It has five nodes, and keys without effect."""
    project = engine.resolved(Surroundings(ROOT / "docker-compose.yml"))
    reader.check(project)

    found = reader.deployment_of(project, {name: {"Id": "1"} for name in project["services"]})

    assert [*found.containers] == ["n1", "n2", "n3", "n4", "n5"]
    assert found.containers["n2"].command[-2:] == ("--name", "n2")
    assert "cap_drop, ports" in found.notes[0]


TELLS_ITS_SECRETS = """
services:
  db:
    image: reprise-example-redis
    entrypoint:
      - sh
      - -c
      - |
        echo "panic: no login as $$MAIL with $$(cat /run/secrets/db) at ${URL}" >/data/said
        cat /data/said
        exec "$$@"
      - sh
    command: redis-server --requirepass ${REDIS_PASSWORD}
    environment: [REDIS_PASSWORD]
    env_file: settings
    secrets: [db]
    volumes: [/data]
    x-reprise: {protocol: redis}
secrets: {db: {file: word}}
"""
MASKED = "panic: no login as *** with *** at ***"


@pytest.fixture
def with_secrets(tmp_path, monkeypatch) -> Path:
    monkeypatch.setenv("URL", "db://me:DUMMY-1@db")
    (tmp_path / ".env").write_text("REDIS_PASSWORD=DUMMY-2\n")
    (tmp_path / "settings").write_text("MAIL=DUMMY-3\n")
    (tmp_path / "word").write_text("DUMMY-4\n")
    return written(tmp_path, TELLS_ITS_SECRETS)


def leaks_in(store: Path) -> list[Path]:
    contents = {file: file.read_bytes() for file in store.rglob("*") if file.is_file()}
    for file in store.rglob(ACTIVITY):
        blocks = msgspec.msgpack.decode(contents[file], type=Activity).blocks
        contents[file] = repr([block.records() for block in blocks]).encode()
    assert any(b"no login as ***" in content for content in contents.values())
    return [file for file in contents if b"DUMMY" in contents[file]]


@pytest.mark.long("containers", gate=["sim"])
@pytest.mark.parametrize("world", ["local", "sim", "docker"])
def test_a_program_that_tells_its_secrets_leaves_none_in_the_store(with_secrets, world):
    """They are in its command, its log, its disk, its messages and its finding."""
    result = run(with_secrets, world, "kill", "db")

    assert any(MASKED in finding["what"] for finding in result.findings)
    assert leaks_in(with_secrets.with_name("store")) == []


@pytest.mark.long("containers")
@pytest.mark.parametrize("world", ["local", "sim"])
def test_a_run_that_does_not_start_leaves_no_secret(with_secrets, world):
    """Its error quotes the log."""
    with_secrets.write_text(TELLS_ITS_SECRETS.replace('exec "$$@"', "exit 3"))

    with pytest.raises(HarnessError, match=re.escape(MASKED)):
        run(with_secrets, world, "kill", "db")

    assert leaks_in(with_secrets.with_name("store")) == []


@pytest.mark.long("containers")
def test_a_replay_with_another_password_has_the_same_cause_and_names_it(with_secrets, monkeypatch):
    """That its log differs is no defect of the simulator."""
    stored = RunFolder(run(with_secrets, "sim", "kill", "db").folder)
    monkeypatch.setenv("URL", "db://me:DUMMY-and-longer@db")

    command = [ROOT / "reprise", "replay", stored.path]
    said = subprocess.run(command, capture_output=True, text=True, check=True).stdout

    assert "proves no fix: $URL differs" in said
    for run_folder in (stored, RunFolder(stored.path / "replayed")):
        assert MASKED in [found.get("message") for found in run_folder.read_results().evidence]
    assert leaks_in(stored.path) == []


def test_a_system_without_a_compose_file_masks_the_passwords_of_its_commands(tmp_path):
    """They are known only when a node starts."""
    (file := tmp_path / "db.toml").write_text("""[system]
nodes = 1
protocol = "redis"
command = ["sh", "-c", "echo no login as $1; exit 3", "--password", "DUMMY-1"]
""")

    with pytest.raises(HarnessError, match=r"no login as \*\*\*"):
        run(file, "sim", "kill", "n1")

    assert leaks_in(tmp_path / "store") == []


@pytest.mark.long("containers")
@pytest.mark.parametrize(
    ("call", "keys", "what"),
    [
        ("wait", "command: sleep 3, x-reprise: {may_exit: true}", "app"),
        ("exec_inspect", "command: sleep 99, healthcheck: {test: ls}", "a command of app"),
    ],
)
def test_an_exit_code_that_docker_withholds_is_no_kill(tmp_path, monkeypatch, call, keys, what):
    """The run ends without a verdict."""
    monkeypatch.setattr(f"docker.APIClient.{call}", Mock(side_effect=TimeoutError))
    file = written(tmp_path, f"{ONE_REDIS}  app: {{image: reprise-example-redis, {keys}}}")

    with pytest.raises(HarnessError, match=f"did not say in time how {what} has ended"):
        run(file, "docker", "pause", "db")
