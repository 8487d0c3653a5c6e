"""The options for versions: what they mean, and what is refused before a run."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.systems.system import Node, System
from reprise.cluster.trace import VersionStarted
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.system.programs import command_of, program_versions
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.fault_choice import check_faults
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.versions import first_versions, running_versions
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.reports.wording import version_phrase, versions_phrase


def node(version: str) -> Node:
    """A node that runs nowhere, with a version."""
    place = {"address": "10.0.0.1", "port": 1, "data": Path("/data"), "folder": Path("/folder")}
    made = Node("n1", number=1, runs=lambda _: None, **place)
    made.version = version
    return made


def scenario(**options: Any) -> Scenario:
    """A scenario of three nodes with these options."""
    return Scenario(workload="set", system="etcd", nodes=3, world="local", options=options)


def etcd(**options: Any) -> System:
    """The system of such a scenario."""
    return system_with_options(load_system("etcd"), scenario(**options))


def test_a_version_replaces_the_program_of_the_command() -> None:
    """The arguments stay; a list of words is allowed, too."""
    system = etcd(versions={"old": "/bin/true", "new": ["/bin/env", "X=1", "etcd"]})

    commands = [command_of(system, node(version)) for version in ("old", "new")]

    assert [command[0] for command in commands] == ["/bin/true", "/bin/env"]
    assert commands[0][1:] == commands[1][3:]


def test_a_version_replaces_a_program_that_a_shell_starts() -> None:
    """In the script and as a word of its own, but not in the names of files; quoted where it must
    be.
    """

    class Sentinel(System):
        version = ("db-server", "--version")

        def command(self, _node: Node) -> list[str]:
            script = 'db-server "$1/db-server.conf" --watch & exec "$2"'
            return ["sh", "-c", script, "/data", "db-server"]

        def client(self, _node: Node) -> None:
            """Nobody connects."""

    system = Sentinel()
    system.versions = {"old": "/opt/db 1/server", "same": ""}

    assert command_of(system, node("old")) == [
        *("sh", "-c", '\'/opt/db 1/server\' "$1/db-server.conf" --watch & exec "$2"'),
        *("/data", "/opt/db 1/server"),
    ]
    assert command_of(system, node("same"))[4] == "db-server"
    Sentinel.version = ("sh", "-c", "cat VERSION")
    with pytest.raises(WorldFailed, match="have no effect: sh starts the program"):
        command_of(system, node("old"))


def test_each_version_is_asked_what_it_is(tmp_path: Path) -> None:
    """Also by a script, which finds the programs beside this one first."""
    for name in ("1.4", "1.5"):
        (tmp_path / name).mkdir()
        for program in ("server", "tell"):
            (tmp_path / name / program).write_text(f"#!/bin/sh\necho {program} $1 {name}\n")
            (tmp_path / name / program).chmod(0o755)
    system = etcd(versions={name: f"{tmp_path}/{name}/server" for name in ("1.4", "1.5")})

    system.version = ("server", "--version")
    assert program_versions(system) == "1.4: server --version 1.4; 1.5: server --version 1.5"
    system.version = ("sh", "-c", "tell me")
    assert program_versions(system) == "1.4: tell me 1.4; 1.5: tell me 1.5"


def test_versions_can_be_given_on_the_command_line() -> None:
    """As pairs, in order."""
    assert etcd(versions="b=/bin/true, a=/bin/false").versions == {
        "b": "/bin/true",
        "a": "/bin/false",
    }


@pytest.mark.parametrize(
    ("first", "expected"), [(None, "aaa"), ("b", "bbb"), ("a,b", "abb"), (["b", "a"], "baa")]
)
def test_nodes_start_with_the_versions_of_the_scenario(first: Any, expected: str) -> None:
    """By default with the oldest; the last one named is that of all further nodes."""
    options = {"versions": "a=/bin/true,b=/bin/true"} | ({"first_versions": first} if first else {})

    assert first_versions(etcd(**options), scenario(**options)) == [*expected]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"versions": "/bin/true,/bin/false"}, "write old=PROGRAM,new=PROGRAM"),
        ({"versions": "a=/no/such"}, "version a: there is no program /no/such"),
        ({"versions": "a=/bin/true", "first_versions": "b"}, "'b' is unknown; .*a"),
        ({"first_versions": "b"}, "the option versions names some"),
    ],
)
def test_wrong_versions_are_refused(options: dict[str, Any], message: str) -> None:
    """Before anything starts, with what is allowed."""
    with pytest.raises(UserMistake, match=message):
        etcd(**options)


def test_an_upgrade_needs_two_versions() -> None:
    """The message tells how to name them; a mixed cluster stays mixed unless a fault is named."""
    versions = {"versions": "a=/bin/true,b=/bin/true"}
    named = Scenario(workload="set", system="etcd", nodes=3, nemesis=["upgrade"])

    with pytest.raises(UserMistake, match=r"it needs versions \(-o versions=old=PROGRAM"):
        check_faults(named)
    assert check_faults(named, ("a", "b")) == ["upgrade"]
    assert "upgrade" in check_faults(scenario(**versions), ("a", "b"))
    assert "upgrade" not in check_faults(scenario(**versions, first_versions="a,b"), ("a", "b"))


def test_a_misspelt_fault_of_a_system_is_refused() -> None:
    """A run without the fault would look like one that survived it."""
    with pytest.raises(UserMistake, match=r"faults of the system: 'kil' is unknown; .*kill"):
        check_faults(scenario(), usual=("kil",))


def test_an_exact_upgrade_names_a_version_that_exists() -> None:
    """A run that ended with an error in the middle would have tested nothing."""
    fault = ExactFault(f="upgrade", targets=["n1"], value={"version": "c"}, when=At(time_s=1.0))
    wrong = Scenario(workload="set", system="etcd", nodes=3, faults=[fault])

    with pytest.raises(UserMistake, match="version 'c' is unknown"):
        check_faults(wrong, ("a", "b"))


def test_the_trace_tells_which_node_ran_which_version_when() -> None:
    """Nodes with the same versions and times share a phrase."""
    trace = [
        VersionStarted(node="n1", incarnation=1, version="a", at_ns=0),
        VersionStarted(node="n2", incarnation=1, version="b", at_ns=0),
        VersionStarted(node="n3", incarnation=1, version="b", at_ns=0),
        VersionStarted(node="n1", incarnation=2, version="b", at_ns=2_310_000_000),
    ]

    found = running_versions(trace)

    assert found["n1"] == [["a", 0], ["b", 2.31]]
    assert versions_phrase(found) == "n1: a, from 2.3 s on b; n2, n3: b"


@pytest.mark.parametrize(
    ("output", "shown"),
    [
        ("Redis server v=7.0.15 sha=00000000:0 bits=64", "Redis server v=7.0.15"),
        ("1.4: server 1.4.2 for linux; 1.5: server 1.5.0", "1.4: server 1.4.2; 1.5: server 1.5.0"),
        ("a build of today", "a build of today"),
    ],
)
def test_a_version_is_shown_without_how_it_was_built(output: str, shown: str) -> None:
    """Each of several versions keeps its name."""
    assert version_phrase(output) == shown
