"""Systems by name and file: what is found, and what a mistake in a file says."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.systems.catalogue import SHIPPED
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.system.programs import command_of
from reprise.commands.campaign.project.systems import (
    changed_options,
    load_system,
    name_of,
    with_options,
)
from reprise.commands.campaign.subjects.catalogue import scenario_from_file
from reprise.commands.campaign.systems.validation import found_system
from reprise.commands.cli import main
from reprise.commands.cli.call_arguments import checked_scenario
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario
from reprise.harness.toml_writer import dumps

PYTHON = """
from reprise.cluster.systems.system import System

class MyDb(System):
    def command(self, node):
        return ["mydb"]

    def client(self, node):
        return None
"""

TOML = """
[system]
command = ["mydb", "--listen", "{address}:{port}", "--sync={sync}"]
protocol = "redis"
options = { sync = ["yes", "no"] }
"""


def written(folder: Path, name: str, text: str) -> str:
    """The path of a new file with `text`."""
    path = folder / name
    path.write_text(text)
    return str(path)


def some_node(tmp_path: Path) -> Node:
    """A node that runs nowhere."""
    place = {"address": "10.0.0.1", "port": 6379, "data": tmp_path, "folder": tmp_path}
    return Node("n1", number=1, runs=lambda _: None, **place)


PROGRAMS = {
    "etcd",
    "java",
    "kvrocks",
    "mariadbd",
    "mongod",
    "mysqld",
    "nats-server",
    "postgres",
    "rabbitmq-server",
    "redis-server",
    "tarantool",
    "valkey-server",
    Path(sys.executable).name,
}


@pytest.mark.parametrize("entry", SHIPPED, ids=lambda entry: entry.name)
def test_every_shipped_system_is_found_by_its_name(entry, tmp_path: Path) -> None:
    """Each has a client port, a source for its promise, and a command for a node.

    If a shell starts the program, its version command tells whether it is missing.
    """
    system = load_system(entry.name)()
    program = command_of(system, some_node(tmp_path))[0]

    assert name_of(type(system)) == entry.name
    assert system.port
    assert system.source.startswith("https://")
    assert Path(system.version[0] if program == "sh" else program).name in PROGRAMS


def test_a_file_with_one_system_is_a_system(tmp_path: Path) -> None:
    """Its name is that of the class."""
    assert name_of(load_system(written(tmp_path, "mydb.py", PYTHON))) == "mydb"


def test_a_description_fills_its_command(tmp_path: Path) -> None:
    """Placeholders stand for the node's address and port and for options."""
    kind = load_system(written(tmp_path, "mydb.toml", TOML))

    command = with_options(kind, {"sync": "no"}).command(some_node(tmp_path))

    assert command == ["mydb", "--listen", "10.0.0.1:6379", "--sync=no"]


def test_a_description_sets_up_its_first_node(tmp_path: Path) -> None:
    """Its commands run there one after the other, with the same placeholders."""
    text = '[system]\ncommand = ["db"]\nclient = ["c"]\nsetup = [["make", "{name}"], ["grant"]]\n'
    ran: list[list[str]] = []
    place = {"address": "10.0.0.1", "port": 1, "data": tmp_path, "folder": tmp_path}
    nodes = [Node(f"n{number}", number=number, runs=ran.append, **place) for number in (1, 2)]

    asyncio.run(load_system(written(tmp_path, "mydb.toml", text))().setup(nodes))

    assert ran == [["make", "n1"], ["grant"]]


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("a.py", "x = 1\n1 / 0\n", r"a\.py:2: ZeroDivisionError: division by zero"),
        ("a.py", "def f(:\n", r"a\.py:1: SyntaxError"),
        ("a.py", "import couchdb9.x\n", r"'couchdb9'; to install a package: .* PACKAGE$"),
        ("a.py", "x = 1\n", r"needs a class derived from reprise\.System"),
        ("a.py", PYTHON.partition("    def client")[0], "MyDb has no client"),
        ("a.py", PYTHON + PYTHON.replace("MyDb", "Other"), r"several systems \(MyDb, Other\)"),
        ("a.toml", "[system]\n", "line 1: system.command: this key is missing"),
        ("a.toml", TOML.replace("redis", "rediss"), "'rediss' is unknown; allowed: .*redis"),
        ("a.toml", TOML + "prots = 1\n", r"\[system\] has no key 'prots'; did you mean 'port'\?"),
        ("a.toml", TOML.replace("{address}", "{adress}"), "did you mean {address}"),
        ("a.toml", TOML.replace('["yes", "no"]', "[]"), "a length from 1"),
        ("a.toml", TOML + "setup = [[]]\n", "a command is empty"),
        ("a.toml", "[system\n", "is not TOML: .*line 1"),
    ],
)
def test_a_mistake_in_a_file_is_one_line(
    tmp_path: Path, name: str, text: str, message: str
) -> None:
    """It names the file, the place and what is missing."""
    with pytest.raises(UserMistake, match=message) as mistake:
        load_system(written(tmp_path, name, text))

    assert "\n" not in str(mistake.value)


def test_options_with_their_default_are_not_named() -> None:
    """Neither are those of the workload, and a number may be given as text."""

    class Db(System):
        options = {"reads": ["consistent", "stale"], "size": "1", "keep": 2.0, "binary": str}  # noqa: RUF012

    usual = {"reads": "consistent", "size": 1, "keep": 2, "keys": 5}
    changed = {"binary": "/db", "reads": "stale"}

    assert changed_options(Db, usual) == {}
    assert changed_options(Db, {**usual, **changed}) == {"reads": "stale", "binary": "/db"}


def test_an_unknown_system_is_refused_with_the_closest_name() -> None:
    """The message lists all names, and how a file is given."""
    with pytest.raises(UserMistake, match=r"did you mean 'redis'\? .*etcd, .*\./reddis\.py"):
        load_system("reddis")


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"appendfsync": "sometimes"}, "allowed: always, everysec, no"),
        ({"appendfsynk": "no"}, "did you mean 'appendfsync'"),
    ],
)
def test_options_of_a_system_are_checked(given: dict[str, str], message: str) -> None:
    """An unknown option and a value that is not allowed are refused."""
    with pytest.raises(UserMistake, match=message):
        with_options(load_system("redis"), given)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.py", PYTHON + '    options = {"keys": ["1", "2"]}\n'),
        ("a.py", PYTHON + '    options = {"keys": ("1", "2")}\n'),
        ("a.toml", '[system]\ncommand = ["db"]\nclient = ["c"]\noptions = { keys = ["1", "2"] }\n'),
    ],
)
def test_a_list_or_a_tuple_has_the_allowed_values(tmp_path: Path, name: str, text: str) -> None:
    """The first is the default. `-o` makes a number of what looks like one."""
    kind = load_system(written(tmp_path, name, text))

    assert (kind().options, with_options(kind, {"keys": 2}).options) == (
        {"keys": "1"},
        {"keys": "2"},
    )
    with pytest.raises(UserMistake, match="3 is not allowed; allowed: 1, 2"):
        with_options(kind, {"keys": 3})


@pytest.mark.parametrize(
    ("given", "message"),
    [({}, "needs the option command: -o command="), ({"command": 3}, "allowed: str")],
)
def test_an_option_without_a_default_must_be_given(given: dict[str, Any], message: str) -> None:
    """Only its type is known."""
    with pytest.raises(UserMistake, match=message):
        with_options(load_system("maelstrom"), given)


def test_a_scenario_file_without_a_system_gets_the_defaults_of_the_one_that_runs_it(tmp_path):
    """So the command and `reprise.run` both start real processes."""
    system = written(tmp_path, "mydb.toml", TOML)
    file = Path(written(tmp_path, "short.toml", 'workload = "set"'))

    of_command = scenario_from_file(Scenario(workload="set"), file, system)
    of_python = checked_scenario(scenario=file, system=system)

    assert of_command.world == "local"
    for field in ("world", "nodes", "rate", "concurrency", "time_limit_s"):
        assert getattr(of_command, field) == getattr(of_python, field)


def test_a_scenario_file_of_a_system_may_be_short(tmp_path: Path) -> None:
    """World and size are those of the system; its file and paths are relative to the scenario."""
    written(tmp_path, "mydb.toml", TOML)
    file = Path(
        written(tmp_path, "short.toml", 'workload = "set"\nsystem = "mydb.toml"\nrate = 5.0')
    )
    options = {"command": "python3 ./node.py a.b/c", "versions": {"old": "../old/db"}, "keys": 3}
    scenario = Scenario(workload="set", system="mydb.toml", rate=5.0, options=options)

    found = scenario_from_file(scenario, file)

    assert (found.world, found.nodes, found.rate) == ("local", 1, 5.0)
    assert found.system == str(tmp_path / "mydb.toml")
    assert found.options == {
        "command": f"python3 {tmp_path}/./node.py a.b/c",
        "versions": {"old": f"{tmp_path}/../old/db"},
        "keys": 3,
    }


@pytest.mark.parametrize("key", ["system", "workload", "nemesis"])
def test_a_missing_file_of_a_scenario_is_refused_with_the_folders_searched(
    tmp_path: Path, key: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """These are the folder of the scenario and the current one."""
    keys = {"workload": "set", "nemesis": ["none"], "system": "redis"}
    keys[key] = ["./gone.py"] if key == "nemesis" else "./gone.py"
    (tmp_path / "a").mkdir()
    file = written(tmp_path / "a", "a.toml", dumps(keys))

    assert main(["run", "--scenario", file]) == 254
    places = f"looked in {tmp_path / 'a'} and in {Path.cwd()}"
    assert f"there is no file ./gone.py; {places}" in capsys.readouterr().err


def test_a_program_beside_a_scenario_does_not_replace_a_system_that_ships(tmp_path: Path) -> None:
    """Only a name that looks like a file is one."""
    written(tmp_path, "redis", "the program")

    assert found_system("redis", tmp_path) == "redis"
