"""Files that mean something else today, and need a switch of `cluster.rules` or a translation."""

import asyncio
import re

import pytest
import yaml
from reprise.cluster.rules import NEWEST, Rules

import reprise
from reprise.cluster.systems.compose import loading
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.commands.campaign.project import systems
from reprise.commands.campaign.subjects.known_names import known
from reprise.commands.campaign.systems.faults import planned_entries
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.validation import check_system
from reprise.commands.cli.error_handling import run_command
from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.scenario import dump_scenario, load_scenario
from tests.property.nemesis.test_links_of_episodes import first_wrong_step

ON_ETCD = 'workload = "set"\nsystem = "etcd"\nnodes = 3\n'
EPISODE = """
[[faults]]
f = "episode"
when = {{ kind = "at", time_s = 0.1 }}
value.steps = {steps}
"""
COMPOSE = """
services:
  db: {image: redis, command: redis-server, x-reprise: {protocol: redis}}
  web: {image: shop, command: serve}
  worker: {image: shop, command: work, deploy: {restart_policy: {delay: 1s}}}
"""
REWRITES_A_FILE = """
[system]
protocol = "redis"
command = ["sh", "-c", '''
echo pid >{data}/file
redis-server --port {port} --protected-mode no --appendonly yes --appendfsync always &
while sleep 0.1; do echo pid >{data}/file; done''']
"""
OLD_SYSTEM = """
import sys
from reprise import HttpClient, System

SERVER = '''
import json, socket
server, added = socket.create_server(("", 8000)), []
while True:
    with server.accept()[0] as client:
        if request := client.recv(1000):
            added += map(int, request.split()[1][1:].split())
            head = "HTTP/1.0 200 OK\\\\nContent-Type: application/x-ndjson\\\\n\\\\n"
            client.send((head + json.dumps({"added": added})).encode())
'''

class Client(HttpClient):
    def add(self, element):
        self.get(f"/{element}")

    def elements(self):
        return self.get("/")["added"]

class Old(System):
    port = 8000

    def environment(self, node):
        return {"ROLE": "server"}

    def prepare(self, node):
        node.run(["sh", "-c", 'test -z "$ROLE"'])

    def command(self, node):
        return [sys.executable, "-S", "-c", SERVER]

    def client(self, node):
        return Client(node)
"""


def scenario_under(version, text):
    return load_scenario(f"options.workload_rules = {version}\n{text}", known())


def written_without(keys, text):
    """The scenario of a regression test, from a release that did not know these keys."""
    dumped = dump_scenario(load_scenario(text, known()))
    for key in keys:
        dumped = re.sub(rf"(?m)^{key} = .*\n", "", dumped)
    return dumped


@pytest.fixture
def on_compose(tmp_path, monkeypatch):
    """A scenario for `COMPOSE`, with stand-ins for Compose and Docker."""
    (file := tmp_path / "compose.yaml").write_text(COMPOSE)
    services = yaml.safe_load(COMPOSE)["services"]
    images = {name: {"Id": keys["image"]} for name, keys in services.items()}
    monkeypatch.setattr(loading, "resolved", lambda _: yaml.safe_load(COMPOSE))
    monkeypatch.setattr(loading, "images_of", lambda _: images)
    monkeypatch.setattr(systems, "with_test_commands", lambda deployment: deployment)
    return f'workload = "set"\nsystem = "{file}"\nnodes = 1\n'


@pytest.mark.parametrize(("version", "is_one_group"), [(3, True), (4, False)])
def test_the_services_of_one_image_stay_one_group(on_compose, version, is_one_group):
    """A stored episode hits ``all`` of its group."""
    system = resolve(scenario_under(version, on_compose)).system

    assert (("web", "worker") in map(tuple, system.node_groups.values())) is is_one_group


@pytest.mark.parametrize(("version", "restarts"), [(7, True), (8, False)])
def test_a_restart_policy_without_a_condition_still_restarts(on_compose, version, restarts):
    """A worker that exits until its database is up would never start otherwise."""
    run = resolve(scenario_under(version, on_compose))

    assert containers_of(run.system)["worker"].restarts.holds(run.rules) is restarts


@pytest.mark.parametrize(
    ("unknown_keys", "differing"),
    [(["accept", "must_strike"], "restore majority"), (["must_strike"], None)],
    ids=["912d6c69", "bb0d2ea6"],
)
def test_nodes_that_were_cut_off_together_still_return_together(unknown_keys, differing):
    """The model of the links is today's, so it names the step that has another meaning."""
    steps = ["kill follower", "cut others", "restore majority"]
    text = written_without(unknown_keys, ON_ETCD + EPISODE.format(steps=steps))
    version = load_scenario(text, known()).rules.version

    assert asyncio.run(first_wrong_step(steps, ("n1", "n2", "n3"), version)) == differing


@pytest.mark.real
@pytest.mark.parametrize(
    ("unknown_keys", "kills"), [(["must_strike"], 0), ([], 1)], ids=["bb0d2ea6", "4a0aa0f5"]
)
def test_a_crash_at_a_truncate_still_passes_over_opens(tmp_path, require, unknown_keys, kills):
    """Or the crash of an old regression test would come before the truncate that has its bug."""
    require("redis", "serves the clients")
    (tmp_path / "db.toml").write_text(REWRITES_A_FILE)
    steps = ["arm-disk n1 kill before truncate file 1", "sleep 500"]
    text = 'workload = "set"\nsystem = "./db.toml"\nnodes = 1\ntime_limit_s = 1.0\n'
    scenario = written_without(unknown_keys, text + EPISODE.format(steps=steps))

    result = reprise.run(scenario=scenario, folder=tmp_path, store=tmp_path / "store")

    assert result.facts["kills"] == kills


@pytest.mark.real
def test_a_kept_system_still_gets_one_json_line_as_it_is_and_no_variables_for_commands(tmp_path):
    """Its client expects no list, and its command fails with the variables of the server."""
    (system := tmp_path / "old.py").write_text(OLD_SYSTEM)
    load = {"world": "sim", "seed": 0, "time_limit_s": 0.5, "nemesis": ["none"]}

    def run(version):
        options = {"workload_rules": version, "recovery_timeout_s": 1}
        return reprise.run("set", system=str(system), store=tmp_path, options=options, **load)

    assert run(5).valid is True
    assert run(6).valid is not True
    with pytest.raises(HarnessError, match="ROLE"):
        run(8)


def test_a_fault_may_still_wait_for_an_event_that_never_comes():
    """Its run may have failed all the same."""
    fault = '[[faults]]\nf = "kill"\ntargets = ["n1"]\n'
    fault += 'when = { kind = "event", event = "snapshot" }'

    check_system(scenario_under(7, ON_ETCD + fault))
    with pytest.raises(UserMistake, match="only the reference cluster reports"):
        check_system(scenario_under(8, ON_ETCD + fault))


def test_an_entry_without_a_role_stands_for_both_roles():
    """The lists of earlier releases had no roles."""
    drawn = 'drawn = { kind = "everyday faults", entries = ["system: kill"] }'

    entries = planned_entries(resolve(load_scenario(ON_ETCD + drawn, known())))

    assert [entry.name for entry in entries] == ["system follower: kill", "system leader: kill"]


def test_the_results_of_a_run_may_name_older_rules_than_its_keys_suggest():
    """They alone tell that its compose file was no stack."""
    scenario = scenario_under(4, ON_ETCD)

    assert [scenario.under(Rules(version)).rules.version for version in (2, NEWEST)] == [2, 4]


@pytest.mark.real
def test_old_rules_are_accepted_with_a_notice_and_make_todays_operations(tmp_path, capsys, require):
    """The results still name them."""
    require("redis", "is the system")
    words = f"run set --system redis --world sim --time-limit 1 --nemesis none --store {tmp_path}"
    assert run_command([*words.split(), "--seed", "0"]) == 0
    today = reprise.load(tmp_path / "latest")
    operations = [(event.f, event.value) for event in today.history]
    assert "workload_rules" not in capsys.readouterr().err

    assert run_command([*words.split(), "--seed", "0", "-o", "workload_rules=1"]) == 0

    old = reprise.load(tmp_path / "latest")
    assert "workload_rules = 1 has no effect on load, waits and checks" in capsys.readouterr().err
    assert old.data["workload_rules"] == 1
    assert [(event.f, event.value) for event in old.history] == operations
