"""Services without a world: their files, their faults, and what is refused."""

from __future__ import annotations

import asyncio
from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, call

import pytest
from generator_runs import Draws, quick

from reprise.cluster.node_names import is_majority
from reprise.cluster.systems.attributes import check_attributes
from reprise.cluster.systems.described import described
from reprise.cluster.systems.system import Node, Service, System
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.commands.campaign.systems.faults import system_faults
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.services import (
    excusing_exits,
    naming_the_port,
    with_port_advice,
)
from reprise.commands.campaign.systems.validation import check_system
from reprise.commands.cli.accepted_lines import allowed_lines
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.errors import UserMistake
from reprise.harness.generator import limit, new_context
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.partition import links_of
from reprise.reports.services import services_phrase

NODES = ("n1", "n2", "etcd-1", "etcd-2", "etcd-3")
FILE = """
[system]
nodes = 2
protocol = "redis"
command = ["app", "{etcd}", "{etcd:http://{address}}", "{etcd-2}", "{nodes}"]

[services.etcd]
nodes = 3
port = 2379
command = ["etcd", "{number}", "{peers:2380}", "{system}"]
"""


def system_with(more: str = "") -> System:
    return described(FILE + more, Path("app.toml"))()


def drawn(system: System, nemesis: str) -> list[dict]:
    """The values of the first faults of a run."""
    scenario = Scenario(workload="set", world="local", nodes=2, nemesis=[nemesis])
    schedule = limit(60, system_faults(resolve(scenario, system)).package.generator)
    return [
        operation.value for operation in quick(schedule, new_context(1, Draws())) if operation.value
    ]


def test_placeholders_list_the_nodes_of_each_service() -> None:
    """``{nodes}`` and ``{peers}`` stay within the service."""
    place = {"data": Path(), "folder": Path(), "runs": print}
    own = tuple(Node(f"n{n}", number=n, address=f"a{n}", port=1, **place) for n in (1, 2))
    etcd = tuple(Node(f"etcd-{n}", number=n, address=f"e{n}", port=2, **place) for n in (1, 2))
    for nodes in (own, etcd):
        nodes[0].nodes, nodes[0].services = nodes, {"system": own, "etcd": etcd}
    system = system_with()

    assert system.command(own[0]) == ["app", "e1:2,e2:2", "http://e1,http://e2", "e2", "a1:1,a2:1"]
    assert system.services["etcd"]().command(etcd[0]) == ["etcd", "1", "e2:2380", "a1:1,a2:1"]


@pytest.mark.parametrize("nemesis", ["kill", "partition", "episodes"])
def test_each_random_fault_is_about_one_service(nemesis: str) -> None:
    """Both get some, unless one is spared."""
    orders = Counter(tuple(sorted(value["order"])) for value in drawn(system_with(), nemesis))
    spared = {tuple(sorted(value["order"])) for value in drawn(system_with("faults = []"), nemesis)}

    assert orders.keys() == {NODES[:2], NODES[2:]}
    assert spared == {NODES[:2]}


def test_episodes_of_a_service_have_only_its_faults() -> None:
    """The own nodes keep theirs."""
    episodes = drawn(system_with('faults = ["pause"]'), "episodes")
    verbs = {
        (episode["order"][0] in NODES[2:], step.split()[0])
        for episode in episodes
        for step in episode["steps"]
    }

    assert {(True, "pause"), (False, "kill"), (False, "cut")} <= verbs
    assert not {(True, verb) for verb in ("kill", "power", "stop", "cut")} & verbs


def test_an_episode_undoes_slow_disks_and_clocks_at_another_service() -> None:
    """Or they would last beyond the end of the faults."""
    world = AsyncMock(
        nodes=NODES, capabilities=frozenset(), signals=RunSignals(), settings=RunSettings()
    )
    faults = Faults(world)

    async def episode() -> None:
        await faults.begin(NODES[:2], 0)
        await faults.slow_disk(["etcd-1"], "1")
        await faults.slow_clock(["etcd-2"])
        await faults.undo()

    asyncio.run(episode())

    rates = [call.args for call in world.clock_rate.await_args_list]
    assert world.disk_heal.await_args_list == [call("etcd-1")]
    assert [node for node, drift_ppm in rates if drift_ppm < 0] == ["etcd-2"]
    assert dict(rates) == {"n1": 0, "n2": 0, "etcd-2": 0}


@pytest.mark.parametrize(
    ("order", "alone"), [(["n2", "n1"], "n2"), (["etcd-3", "etcd-1", "etcd-2"], "etcd-3")]
)
def test_the_other_services_stay_with_the_majority(order: list[str], alone: str) -> None:
    """A minority is cut off from them too."""
    others = {*NODES} - {alone}
    expected = {link for other in others for link in ((alone, other), (other, alone))}

    assert {*links_of("halves", order, NODES)} == expected


def test_a_service_of_one_node_is_cut_off_from_the_others() -> None:
    """It has no peer to lose."""
    links = links_of("one-way", ["etcd-1"], ("n1", "n2", "etcd-1"))

    assert links == [("etcd-1", "n1"), ("etcd-1", "n2")]


def test_a_majority_is_one_of_a_service() -> None:
    """Two nodes of five can be one."""
    assert is_majority(["etcd-1", "etcd-2"], NODES)
    assert not is_majority(["n1", "etcd-1"], NODES)


def test_only_a_service_that_says_so_may_exit() -> None:
    """The exit of an own node stays a finding, and so does a crash."""
    [checker] = excusing_exits([UnexpectedExits()], system_with("may_exit = true"), 2)

    def verdict(node: str, exit_code: int = 1, message: str = "no quorum") -> object:
        trace = [
            Stopped(node=node, incarnation=1, cause="error", exit_code=exit_code, message=message)
        ]
        run = Run(nodes=NODES, history=[], trace=trace, options={}, final_state={})
        return checker.check(run).valid

    assert (verdict("etcd-1"), verdict("n1")) == (True, False)
    assert verdict("etcd-1", exit_code=-11) is False
    assert verdict("etcd-1", message="KeyError: 'job'") is False


def test_results_name_each_service_with_its_nodes() -> None:
    """A system without services gets no such line."""
    results = RunResult(system="app", nodes=["n1", "n2", "etcd-1"], services={"etcd": "etcd 3.4"})

    assert services_phrase(results) == "app on n1, n2; etcd on etcd-1 (etcd 3.4)"
    assert services_phrase(RunResult(system="app", nodes=["n1"])) == ""


@pytest.mark.parametrize(
    ("more", "fault", "words"),
    [
        ("sizes = [1]", {}, r"\[services.etcd\]: it has no key 'sizes'"),
        ('faults = ["kil"]', {}, "the service etcd: faults: 'kil' is unknown"),
        ('setup = [["x", "{etcd-4}"]]', {}, "is none of etcd-1 to etcd-3"),
        ('[services.leader]\ncommand = ["x"]', {}, "'leader' already means something else"),
        ('[services.My_db]\ncommand = ["x"]', {}, "the name 'My_db' is not allowed"),
        ('[services]\ncache = "rediss"', {}, "no database 'rediss' ships"),
        ("", {"f": "kill", "targets": ["etcd:leader"]}, "etcd, which does not tell who leads"),
        ("", {"f": "kill", "targets": ["etc"]}, "target 'etc' is unknown"),
        ("", {"f": "episode", "value": {"steps": ["maintain etcd-1 x"]}}, "the system's own nodes"),
    ],
)
def test_a_mistake_is_refused_before_the_start(
    more: str, fault: dict, words: str, tmp_path: Path
) -> None:
    """The line names the service."""
    (tmp_path / "app.toml").write_text(FILE + more)
    faults = [ExactFault(when=At(time_s=0.1), **fault)] if fault else []
    given = {"system": str(tmp_path / "app.toml"), "world": "local", "nodes": 2, "faults": faults}

    with pytest.raises(UserMistake, match=words):
        check_system(Scenario(workload="set", **given))


@pytest.mark.parametrize(
    ("parts", "words"),
    [({}, "it has no command"), ({"command": print, "sizes": (1, 3)}, "sizes has no effect")],
)
def test_a_wrong_class_of_a_service_is_refused(parts: dict, words: str) -> None:
    """What only a system can say is not ignored."""
    kind = type("App", (System,), {"services": {"etcd": type("Etcd", (Service,), parts)}})

    with pytest.raises(ValueError, match=f"service etcd: {words}"):
        check_attributes(kind)


@pytest.mark.parametrize("port", [0, 7000])
def test_clients_that_do_not_get_through_are_told_of_a_missing_port(port: int) -> None:
    """They may connect when they are made, or at their first call."""
    system = type("App", (System,), {"port": port, "command": print, "client": print})()
    history = [Operation(process=0, type=kind, f="add") for kind in ("invoke", "fail")]

    with pytest.raises(WorldFailed) as failure, naming_the_port(system):
        raise WorldFailed("refused")
    [stats] = with_port_advice([Stats()], system)
    [found] = stats.check(SimpleNamespace(history=history)).evidence

    assert ("set `port`" in str(failure.value)) == ("set `port`" in found["what"]) == (not port)


def test_allowed_exits_of_the_main_nodes_name_these() -> None:
    """Results store them under ``system``."""
    facts = {"messages_of_allowed_exits": {"system: panic: no db": 2}}
    summary = Summary(system="shop", nodes=["n1", "n2", "db-1"], facts=facts)

    assert allowed_lines(summary) == ["    2 of shop (n1, n2): panic: no db"]
