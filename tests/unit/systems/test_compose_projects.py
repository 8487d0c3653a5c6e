"""A compose file with several stores and an application: its plan, and its verdict."""

from __future__ import annotations

from pathlib import Path

import pytest

from reprise.cluster.node_names import name_services
from reprise.cluster.systems.compose.composed import composed
from reprise.cluster.systems.compose.left_out import without_left_out
from reprise.cluster.systems.compose.reader import check, deployment_of
from reprise.cluster.systems.services import methods_of_stores, named_groups, stores_of
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.systems.exit_rules import RulesOfRun, needs_of
from reprise.commands.campaign.systems.plan import plan_system
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

REDIS = {"image": "redis:7", "x-reprise": {"protocol": "redis"}}
SQL = {"image": "postgres:16", "x-reprise": {"protocol": "postgresql"}}
PATRONI = {
    **{f"etcd{n}": {"image": "patroni", "command": f"etcd --name etcd{n}"} for n in (1, 2)},
    "haproxy": {"image": "patroni", "command": "haproxy"},
    **{f"patroni{n}": {"image": "patroni"} for n in (1, 2)},
}


@pytest.fixture(autouse=True)
def _forget_the_groups():
    yield
    name_services({})


def compose_project(services, **more):
    services = {name: {"image": "shop", **keys} for name, keys in services.items()}
    project = without_left_out({"services": services})
    check(project)
    usual = {"Entrypoint": ["/bin/sh", "/entrypoint.sh"]}
    images = {name: {"Id": keys["image"], "Config": usual} for name, keys in services.items()}
    kind = composed(deployment_of(project, images), Path("/project/compose.yaml"), **more)
    name_services(named_groups(kind))
    return kind()


@pytest.mark.parametrize(
    ("one", "other", "are_alike"),
    [
        ("etcd --name a", "etcd --name b", True),
        ("server /etc/primary.conf", "server /etc/replica.conf", True),
        ("server node1", "sh -c 'sleep 5 && exec server node2'", True),
        ("etcd --name a", "", False),
        ("python3 -u web.py", "python3 -u worker.py", False),
        ("redis-server a.conf", "redis-server b.conf --sentinel", False),
    ],
)
def test_groups_follow_the_program(one, other, are_alike):
    """One image may serve several programs."""
    services = {"db": SQL, "a": {"command": one}, "b": {"command": other}}

    assert (("a", "b") in named_groups(compose_project(services)).values()) == are_alike


@pytest.mark.parametrize(
    ("key", "value", "are_alike"),
    [
        ("volumes", "/project/app{}:/var/www/html", False),
        ("volumes", "/project/app{}/main.py:/app/main.py:ro", False),
        ("working_dir", "/srv/app{}", False),
        ("command", "php /srv/app{}/index.php", False),
        ("volumes", "/project/app:/var/www/html", True),
        ("volumes", "/project/node{}:/app/data", True),
        ("volumes", "/project/node{}:/var/lib/shop", True),
        ("volumes", "/project/node{}.yaml:/app/node.yaml", True),
        ("volumes", "node{}:/raft", True),
    ],
)
def test_groups_follow_the_code_that_one_image_runs(key, value, are_alike):
    """Replicas may have their own data and settings, and `group` has the last word."""
    given = {f"app{number}": value.format(number) for number in (1, 2)}
    apps = {name: {key: [value] if key == "volumes" else value} for name, value in given.items()}
    joined = {name: {**keys, "x-reprise": {"group": "web"}} for name, keys in apps.items()}

    assert (
        ("app1", "app2") in named_groups(compose_project({"db": SQL, **apps})).values()
    ) == are_alike
    assert named_groups(compose_project({"db": SQL, **joined}))["web"] == ("app1", "app2")


@pytest.mark.parametrize(
    ("services", "hint"),
    [
        (PATRONI, "to patroni1, patroni2 the line .*: postgresql}"),
        ({"a": {"image": "redis"}, "b": {"image": "postgres"}}, "to b the line .*: postgresql}"),
        ({"a": {"image": "postgres-exporter"}, "b": {"image": "valkey"}}, "to b .*: redis}"),
        ({"app": {"scale": 3}, "b": {"image": "x", "ports": ["1:6379"]}}, "to b .*: redis}"),
        ({"a": {}, "web": {"image": "x", "expose": [80]}}, "to web .*client.py, port: 80}"),
    ],
)
def test_the_hint_names_the_database(services, hint):
    """It is not misled by a larger group, or by a tool that is named after a database."""
    with pytest.raises(ValueError, match=hint):
        compose_project(services)


def test_a_refusal_shows_the_line_that_leaves_the_service_out():
    """With that line, nothing waits for it."""
    services = {"db": {**SQL, "depends_on": ["agent"]}, "agent": {"privileged": True}}
    with pytest.raises(ValueError, match=r"without agent, add to it .*\{leave_out: true\}"):
        compose_project(services)

    services["agent"]["x-reprise"] = {"leave_out": True}

    [left] = compose_project(services).deployment.containers.values()
    assert (left.service, left.depends_on) == ("db", {})


def test_nodes_of_one_protocol_are_one_store_unless_the_file_says_otherwise():
    """Their images may differ."""
    cache = {"x-reprise": {"protocol": "redis", "store": "cache"}}
    services = {"a": REDIS, "b": {**REDIS, "image": "valkey"}, "c": cache, "d": SQL}

    assert stores_of(compose_project(services)) == {
        "redis": ("a", "b"),
        "cache": ("c",),
        "postgresql": ("d",),
    }


def test_each_store_runs_what_its_client_supports_under_its_own_promise():
    """A workload that none supports is refused."""
    cache = {"x-reprise": {"protocol": "redis", "promises": {"register": "durable"}}}
    system = compose_project({"cache": cache, "db": SQL})
    methods = methods_of_stores(
        {"redis": ["read", "write"], "postgresql": ["read", "write", "txn"]}
    )

    def plan(workload):
        scenario = Scenario(workload=workload, system="stack", world="local", nodes=1)
        return plan_system(resolve(scenario, system), Tape(0), methods)

    assert plan("register").promise == "redis: durable; postgresql: linearizable"
    assert {*plan("append").test.client_nodes} == {"db"}
    with pytest.raises(UserMistake, match="needs more methods"):
        plan("register+queue")


def test_a_restart_policy_excuses_exits_without_depends_on():
    """But a database does not need its application, and without a policy nothing is excused."""
    always = {"restart": "always"}
    services = {
        "db": {**SQL, **always, "environment": {"POSTGRES_DB": "web"}},
        "mail": {"command": "mail", "expose": [25]},
        "web": {**always, "command": "web", "expose": [80], "environment": {"URL": "sql://db/x"}},
        "worker": {"command": "work", "deploy": {"restart_policy": {"condition": "any"}}},
    }

    needs = needs_of(compose_project(services), [*services])

    assert needs == {"web": ["db"], "worker": ["db", "mail", "web"]}


ONE_ATTEMPT = {"deploy": {"restart_policy": {"condition": "on-failure", "max_attempts": 1}}}


@pytest.mark.parametrize(
    ("keys", "exit_code", "causes", "is_excused"),
    [
        ({}, 1, ["error"], False),
        ({"restart": "always"}, 0, ["error"], True),
        ({"restart": "on-failure"}, 0, ["error"], False),
        ({"restart": "on-failure"}, 1, ["error"] * 30, True),
        ({"restart": "on-failure:2"}, 1, ["error"] * 2, True),
        ({"restart": "on-failure:2"}, 1, ["error"] * 3, False),
        ({"restart": "on-failure:10"}, 1, ["error"] * 30, True),  # Docker would have waited longer
        (ONE_ATTEMPT, 1, ["error", "error"], False),
        (ONE_ATTEMPT, 1, ["error", "kill", "error"], True),
    ],
)
def test_only_an_exit_that_docker_follows_with_a_start_is_excused(
    keys, exit_code, causes, is_excused
):
    """The worker ends once a second."""
    system = compose_project({"db": REDIS, "worker": {"command": "work", **keys}})
    trace = [
        Stopped(at_ns=at * 10**9, node="worker", incarnation=at, cause=cause, exit_code=exit_code)
        for at, cause in enumerate(causes, 1)
    ]

    rules = RulesOfRun(resolve(Scenario(workload="set", nodes=1), system))

    assert rules.may_excuse(trace[-1], "", trace) is is_excused
    assert rules.may_excuse(trace[-1], "", trace, lost_a_process=True)


def test_a_restart_policy_without_a_condition_excuses_no_exit():
    """Compose never starts such a service again, and the policy overrides `restart`."""
    keys = {"restart": "always", "deploy": {"restart_policy": {"delay": "1s"}}}
    system = compose_project({"db": REDIS, "worker": {"command": "work", **keys}})
    ending = Stopped(at_ns=1, node="worker", incarnation=1, cause="error", exit_code=1)
    scenario = Scenario(workload="set", nodes=1)

    assert not RulesOfRun(resolve(scenario, system)).may_excuse(ending, "", [ending])
