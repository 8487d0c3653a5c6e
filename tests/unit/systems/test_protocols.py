"""What a protocol brings to a compose or TOML file: logins, hooks, weaknesses and repairs."""

from __future__ import annotations

import asyncio
import subprocess
from pathlib import Path

import pytest

from reprise.cluster.systems import etcd
from reprise.cluster.systems.compose.composed import composed
from reprise.cluster.systems.compose.logins import login_of, password_files
from reprise.cluster.systems.compose.printed_yaml import read_printed
from reprise.cluster.systems.compose.reader import deployment_of
from reprise.cluster.systems.described import described
from reprise.cluster.systems.protocols import PROTOCOLS
from reprise.cluster.systems.protocols.mongodb import scram_answer
from reprise.cluster.systems.protocols.server import ServerSettings
from reprise.cluster.systems.refused_logins import LOGIN_REFUSED
from reprise.cluster.systems.services import tells_leader
from reprise.cluster.systems.system import Node, Service
from reprise.cluster.weakness import known_as
from reprise.cluster.worlds.hosts.docker.system_hosts import ContainerHosts
from reprise.commands.campaign.systems.known_client import known_methods
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.search_coverage import left_out, went_through
from reprise.harness.scenario import Scenario

LOSS = "set: acknowledged-survives (lost); after: a power loss"


def deployment(protocol, names=("db",), top=None, **keys):
    service = {"image": "box", "command": "serve", "x-reprise": {"protocol": protocol}, **keys}
    images = {name: {"Id": "box", "Config": {}} for name in names}
    project = {"services": dict.fromkeys(names, service), "x-reprise": top or {}}
    return deployment_of(project, images)


def system(protocol, **keys):
    return composed(deployment(protocol, **keys), Path("/app/compose.yaml"))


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
        ("postgresql", "PG_MAJOR=16 POSTGRESQL_USER=u POSTGRES_PASSWORD=p", "/p/"),
        ("mysql", "MYSQL_MAJOR=8 MYSQL_ROOT_USER=u MYSQL_ROOT_PASSWORD=r", "/r/"),
        ("mysql", "MYSQL_MAJOR=8 MARIADB_ROOT_PASSWORD=m MYSQL_ROOT_PASSWORD=r", "/r/"),
        ("mysql", "BITNAMI_APP_NAME=x MYSQL_ROOT_USER=u MYSQL_ROOT_PASSWORD=r", "u/r/"),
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
    """Another program may lack commands."""
    original = system("redis", command="redis-server")
    assert {"txn", *original.maintenance} <= known_methods(original())
    assert (original.maintenance, original.faults_in_searches) == (("rewrite_log",), ("disk",))
    assert original.repair is not Service.repair
    plain = system("redis", command="my-redis-server")
    assert "txn" not in known_methods(plain())
    assert (plain.maintenance, plain.repair) == ((), Service.repair)
    assert original.stated_protocol.prefix == "reprise_"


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
    advice = " ".join(line.message for line in lines)
    assert "add them to faults in x-reprise" in advice
    assert "attribute" not in advice
    assert "method" not in advice


def test_the_newest_of_two_leaders_leads():
    """One that was cut off still believes that it leads, and a third does not answer."""

    class Split(PROTOCOLS["etcd"]):
        async def term(self, node):
            return {"old": 2, "new": 3, "follower": 0}[node.name]

    nodes = [*map(node, ["down", "follower", "old", "new"])]
    assert asyncio.run(Split(ServerSettings([])).leader(nodes)) == "new"
    assert not asyncio.run(Split(ServerSettings([])).leader(nodes[:2]))


def test_the_repair_of_postgresql_removes_only_blank_lock_files(tmp_path):
    """It finds them below the node's data."""
    for name, content in {"empty": b"", "zeros": bytes(9), "held": b"12\n"}.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "postmaster.pid").write_bytes(content)
    PROTOCOLS["postgresql"](ServerSettings(["postgres"])).repair(node(data=tmp_path))
    assert [file.parent.name for file in tmp_path.glob("*/*")] == ["held"]


@pytest.mark.parametrize(
    ("protocol", "command", "variables", "port"),
    [
        ("redis", "redis-server --port 6380", "", 6380),
        ("redis", "run.sh", "REDIS_PORT_NUMBER=7001", 7001),
        ("redis", "docker-entrypoint.sh redis-server", "REDIS_PORT_NUMBER=7001", 6379),
        ("postgresql", "postgres", "PGPORT=5433", 5433),
        ("postgresql", "docker-entrypoint.sh -c port=5434", "PGPORT=5433", 5434),
        ("postgresql", "postgres -p 5435 -D /data/postgres", "", 5435),
        ("postgresql", "sh -c 'pg_basebackup -U postgres -p 6000 && postgres'", "", 5432),
        ("mysql", "mysqld --port=3307", "", 3307),
        ("mongodb", "sh -c 'mongod --port 27018 & mongosh --port 27019'", "", 27018),
        ("etcd", "etcd --listen-client-urls http://0.0.0.0:4001,http://a:1", "", 4001),
        ("nats", "/nats-server -js -p 4223", "", 4223),
        ("rabbitmq", "rabbitmq-server", "RABBITMQ_NODE_PORT=5673", 5673),
        ("zookeeper", "run.sh", "ZOO_PORT_NUMBER=2182", 2182),
    ],
)
def test_a_protocol_uses_the_port_that_the_file_states(protocol, command, variables, port):
    """The port in ``x-reprise`` wins."""
    keys = {
        "command": command,
        "environment": dict(assignment.split("=") for assignment in variables.split()),
    }

    assert system(protocol, **keys).port == port
    assert system(protocol, **keys, **{"x-reprise": {"protocol": protocol, "port": 9}}).port == 9


def test_the_nodes_of_redis_8_are_recognised_each_with_its_port():
    """Its image has no version among its variables, and ignores REDIS_ARGS."""
    config = {"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["redis-server"]}
    keys = {"image": "box", "x-reprise": {"protocol": "redis"}}
    keys["environment"] = {"REDIS_ARGS": "--appendonly yes"}
    ports = {"a": 7001, "b": 7002}
    services = {name: {**keys, "command": f"--port {port}"} for name, port in ports.items()}
    images = {name: {"Id": "box", "Config": config} for name in ports}

    found = composed(deployment_of({"services": services}, images), Path("/app/compose.yaml"))

    assert found.node_ports == ports
    assert "log of Redis is off" in found.deployment.notes[-1]


@pytest.mark.parametrize(
    "words",
    [
        "nats: 'Authorization Violation'",
        "etcdserver: authentication failed, invalid user ID or password",
        "Authentication failed.",
        "Access denied for user 'u'@'localhost' (using password: YES)",
        'password authentication failed for user "u"',
        "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN.",
    ],
)
def test_a_refused_login_is_recognised_for_every_protocol(words):
    """Real servers have said these."""
    assert LOGIN_REFUSED.search(words)


def test_a_text_that_compose_prints_without_quotes_stays_a_text():
    """Numbers and switches keep their types."""
    assert read_printed("a: [=, <<, 2024-13-01, 0x_, $$b, 7, 0.5, true, null]\nb:") == {
        "a": ["=", "<<", "2024-13-01", "0x_", "$b", 7, 0.5, True, None],
        "b": None,
    }


def test_host_gateway_is_named_as_without_effect():
    """An address is honoured."""
    assert "host-gateway" in deployment("redis", extra_hosts=["host=host-gateway"]).notes[0]
    assert not deployment("redis", extra_hosts=["host=10.0.0.1"]).notes


def test_docker_does_not_get_host_gateway():
    """It would give the name an address, unlike the other worlds."""
    found = deployment("redis", extra_hosts=["host=host-gateway", "other=10.0.0.1"]).containers
    hosts = ContainerHosts(["db"], Path(), image="box", containers=found)

    given = hosts._names("db", {"db": "10.0.0.2"})["extra_hosts"]

    assert "other:10.0.0.1" in given
    assert "host-gateway" not in str(given)


def test_an_etcd_that_demands_a_login_is_not_ready_without_one(monkeypatch):
    """Its status alone would not show that."""

    async def ask(_client, what, _body):
        if what != "maintenance/status":
            raise RuntimeError("etcdserver: user name is empty")
        return {"leader": "1"}

    server = system_with_options(system("etcd"), Scenario(workload="set"))
    monkeypatch.setattr(etcd.EtcdClient, "ask", ask)

    with pytest.raises(RuntimeError, match=LOGIN_REFUSED):
        asyncio.run(server.ready(node("db")))
