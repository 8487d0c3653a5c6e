"""What a protocol brings to a compose or TOML file: logins, hooks, weaknesses and repairs."""

from __future__ import annotations

import asyncio
import subprocess
from pathlib import Path

import pytest

from cluster.systems.compose.composed import composed
from cluster.systems.compose.logins import login_of, password_files
from cluster.systems.compose.reader import deployment_of
from cluster.systems.described import described
from cluster.systems.protocols import PROTOCOLS
from cluster.systems.protocols.mongodb import scram_answer
from cluster.systems.protocols.server import Server
from cluster.systems.services import tells_leader
from cluster.systems.system import Node, Service
from cluster.weakness import known_as
from commands.campaign.systems.known_client import known_methods
from commands.campaign.systems.went_through import left_out, went_through
from harness.scenario import Scenario

LOSS = "set: acknowledged-survives (lost); after: a power loss"


def deployment(protocol, names=("db",), top=None, **keys):
    service = {"image": "box", "command": "serve", "x-reprise": {"protocol": protocol}, **keys}
    images = {name: {"Id": "box", "Config": {}} for name in names}
    project = {"services": dict.fromkeys(names, service), "x-reprise": top or {}}
    return deployment_of(project, images)


def system(protocol, *, as_stack=True, **keys):
    return composed(deployment(protocol, **keys), Path("/app/compose.yaml"), as_stack=as_stack)


def login(protocol, **keys):
    found = login_of(deployment(protocol, **keys).containers["db"], protocol)
    return "/".join(found.get(key, "") for key in ("user", "password", "database"))


def node(name="n1", data=Path()):
    runs = subprocess.check_call
    return Node(name, number=1, address="", port=0, data=data, folder=data, runs=runs)


@pytest.mark.parametrize(
    ("protocol", "variables", "expected"),
    [
        ("postgresql", "POSTGRES_USER=u POSTGRES_PASSWORD=p POSTGRES_DB=d", "u/p/"),
        ("postgresql", "BITNAMI_APP_NAME=x POSTGRES_USER=u POSTGRES_DB=d", "u//d"),
        ("postgresql", "POSTGRESQL_USERNAME=u POSTGRESQL_PASSWORD=p", "u/p/"),
        ("postgresql", "POSTGRESQL_USERNAME=u POSTGRESQL_POSTGRES_PASSWORD=r", "/r/"),
        ("mysql", "MYSQL_ROOT_PASSWORD=r MYSQL_USER=u MYSQL_PASSWORD=p MYSQL_DATABASE=d", "/r/"),
        ("mariadb", "MARIADB_USER=u MYSQL_PASSWORD=p MARIADB_DATABASE=d", "u/p/d"),
        ("mongodb", "MONGO_INITDB_ROOT_USERNAME=u MONGO_INITDB_ROOT_PASSWORD=p", "u/p/"),
        ("mongodb", "MONGODB_USERNAME=u MONGODB_PASSWORD=p MONGODB_DATABASE=d", "u/p/d"),
        ("mongodb", "MONGO_VERSION=8 MONGODB_PASSWORD=p", "//"),
        ("rabbitmq", "RABBITMQ_DEFAULT_USER=u RABBITMQ_DEFAULT_PASS=p", "u/p/"),
        ("rabbitmq", "BITNAMI_APP_NAME=rabbitmq", "user/bitnami/"),
        ("nats", "NATS_PASSWORD=p", "nats/p/"),
        ("redis", "VALKEY_PASSWORD=p", "/p/"),
        ("etcd", "BITNAMI_APP_NAME=etcd ETCD_ROOT_PASSWORD=p", "/p/"),
    ],
)
def test_a_login_is_found_in_the_variables_of_the_usual_images(protocol, variables, expected):
    """An administrator is preferred, who needs no room in the application's database."""
    environment = dict(pair.split("=") for pair in variables.split())
    assert login(protocol, environment=environment) == expected


@pytest.mark.parametrize(
    "keys",
    [
        {"environment": {"REDIS_PASSWORD_FILE": "/in/word"}},
        {"command": "redis-server --requirepass 'two words'"},
        {"command": "redis-server /in/redis.conf"},
        {"command": ["sh", "-c", 'exec redis-server --requirepass "$(cat /in/word)"']},
    ],
)
def test_a_password_is_found_in_commands_and_mounted_files(keys, tmp_path):
    """The end of the line is no part of it."""
    (tmp_path / "word").write_text("two words\n")
    (tmp_path / "redis.conf").write_text('requirepass "two words"\n# requirepass other\n')
    assert login("redis", volumes=[f"{tmp_path}:/in"], **keys) == "/two words/"


def test_a_mounted_password_file_is_private(tmp_path):
    """It need not be among the secrets of the compose file."""
    (file := tmp_path / "word").write_text("secret")
    found = deployment("redis", volumes=[f"{file}:/w"], environment={"DB_PASSWORD_FILE": "/w"})
    assert password_files(found.containers.values()) == [file]


def test_the_answer_to_a_challenge_is_that_of_rfc_7677():
    """The values are the example of that standard."""
    nonce = "rOprNGfwEbeRWgbNEkqO"
    challenge = f"r={nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    answer = scram_answer("pencil", f"n=user,r={nonce}", challenge)
    assert answer.endswith(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")


def test_only_the_original_gets_more_than_the_plain_client():
    """Another program may lack commands, and a stored run keeps what it had."""
    original = system("redis", command="redis-server")
    assert {"txn", *original.maintenance} <= known_methods(original())
    assert (original.maintenance, original.faults_in_searches) == (("rewrite_log",), ("disk",))
    assert original.repair is not Service.repair
    stored = system("redis", command="redis-server", as_stack=False)
    for plain in (system("redis", command="my-redis-server"), stored):
        assert "txn" not in known_methods(plain())
        assert (plain.maintenance, plain.repair) == ((), Service.repair)
    assert (original.stated_protocol.prefix, stored.stated_protocol.prefix) == ("reprise_", "")


def test_what_a_file_states_wins():
    """NATS promises nothing at a power loss, and only a cluster has a leader."""
    usual = system("nats", command="nats-server", names="abc")
    assert "power" not in usual.faults
    assert usual.maintenance == ("hand_over",)
    assert tells_leader(usual)
    assert not tells_leader(system("nats", command="nats-server"))
    top = {"faults": ["power"], "maintenance": []}
    stated = system("nats", command="nats-server", names="abc", top=top)
    assert (stated.faults, stated.maintenance) == (["power"], [])


def test_a_system_in_toml_has_the_same_protocols():
    """A part of a login that the protocol cannot use is refused."""
    text = '[system]\ncommand = ["rabbitmq-server"]\nprotocol = "rabbitmq"\nlogin = {user = "u"}'
    kind = described(text, Path("queue.toml"))
    assert (kind.port, kind.promises) == (5672, {"queue": "at-least-once"})
    with pytest.raises(ValueError, match="the login of zookeeper has no 'user'"):
        described(text.replace("rabbitmq", "zookeeper"), Path("queue.toml"))


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("docker-entrypoint.sh redis-server", "the log of Redis is off"),
        ("redis-server --appendonly yes", "Redis answers before it has synced its log"),
        ("redis-server --appendonly yes --appendfsync always", ""),
        ("redis-server /in/the/image.conf", ""),
    ],
)
def test_a_loss_is_explained_by_the_settings_of_redis(command, words):
    """Nothing is claimed about settings that cannot be seen."""
    kind = system("redis", command=command)
    known = known_as(LOSS, kind.known_weaknesses)
    assert known.startswith(words) if words else not known
    assert bool(kind.deployment.notes) == ("is off" in words)


def test_advice_names_only_what_a_compose_file_can_say():
    """It has no attributes and no methods."""
    kind = system("rabbitmq", command="rabbitmq-server", names="abc")
    scenario = Scenario(workload="queue", system="./compose.yaml", nodes=3)
    lines = [*went_through({}, kind, 3)[1], *left_out(scenario, kind(), {}, ["queue"])]
    advice = " ".join(line.words for line in lines)
    assert "add them to faults in x-reprise" in advice
    assert "attribute" not in advice
    assert "method" not in advice


def test_the_newest_of_two_leaders_leads():
    """One that was cut off still believes that it leads, and a third does not answer."""

    class Split(PROTOCOLS["etcd"]):
        async def term(self, node):
            return {"old": 2, "new": 3, "follower": 0}[node.name]

    nodes = [*map(node, ["down", "follower", "old", "new"])]
    assert asyncio.run(Split(Server([])).leader(nodes)) == "new"
    assert not asyncio.run(Split(Server([])).leader(nodes[:2]))


def test_the_repair_of_postgresql_removes_only_blank_lock_files(tmp_path):
    """It finds them below the node's data."""
    for name, content in {"empty": b"", "zeros": bytes(9), "held": b"12\n"}.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "postmaster.pid").write_bytes(content)
    PROTOCOLS["postgresql"](Server(["postgres"])).repair(node(data=tmp_path))
    assert [file.parent.name for file in tmp_path.glob("*/*")] == ["held"]
