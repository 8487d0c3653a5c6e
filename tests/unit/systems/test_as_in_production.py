"""Dependencies, commands and logs are as an application knows them; earlier rules stay."""

from __future__ import annotations

import io
import logging
import sys
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from reprise.cluster.systems.dependency import dependency
from reprise.cluster.systems.services import make_services
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.system.library_logs import library_logs_in
from reprise.cluster.worlds.system.preparation import make_slots
from reprise.commands.campaign.systems.options import system_with_options
from reprise.harness.scenario import Scenario


class Shop(System):
    """An application that is never started."""

    def command(self, node):
        return ["shop"]

    def client(self, node):
        return None


def service_db(database):
    kind = type("WithDatabase", (Shop,), {"services": {"db": database}})
    scenario = Scenario(workload="set")
    return make_services(system_with_options(kind, scenario))["db"]


@pytest.mark.parametrize(("name", "word"), [("postgresql", "-E UTF8"), ("mariadb", "=utf8mb4")])
def test_a_database_uses_utf8(name, word):
    """Their own defaults are SQL_ASCII and latin1."""
    service, commands = service_db(name), []
    node = Node(
        "db-1", number=1, address="", port=1, data=Path(), folder=Path(), runs=commands.append
    )

    service.prepare(node)

    assert word in str([commands, service.command(node)])


def test_options_and_a_size_follow_the_name_of_a_dependency():
    """Values get the type of their option, and the other options stay."""
    options = service_db("postgresql isolation=read committed max_wal_size=2MB").database.options
    etcd = service_db("etcd nodes=1 snapshot_count=100")

    assert (options["isolation"], options["max_wal_size"]) == ("read committed", "2MB")
    assert options["empty_lock_file"] == "keep"
    assert (etcd.nodes, etcd.database.options["snapshot_count"]) == (1, 100)
    assert dependency("etcd").nodes == 3


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("redis fsync=no", "redis has no option 'fsync'; allowed: appendfsync"),
        ("redis appendfsync=never", "allowed: always, everysec, no"),
        ("redis nodes=3", "nodes of redis is '3'; allowed: 1$"),
        ("nats nodes=1", "allowed: 3, 5$"),
        ("etcd snapshot_count=many", "whole number"),
        ("postgres nodes=1", "no database 'postgres' ships"),
    ],
)
def test_a_wrong_setting_of_a_dependency_is_refused(text, message):
    """The message says what would do."""
    with pytest.raises(ValueError, match=message):
        service_db(text)


def variables_of_commands(environment, mask):
    hosts = MagicMock()
    system = type("WithVariables", (Shop,), {"environment": environment})()
    make_slots(system, ["n1"], hosts, mask=mask)["n1"].node.run(["migrate"])
    return [call.kwargs["environment"] for call in hosts.hosts["n1"].run.call_args_list]


def test_a_command_has_the_variables_of_its_service():
    """Their passwords are masked before it can print them."""
    variables, masked = {"PGPASSWORD": "dummy-winter-garden"}, []

    assert variables_of_commands(lambda *_: variables, masked.append) == [variables]
    assert masked[0].passwords == ("dummy-winter-garden",)


def test_variables_may_depend_on_commands(tmp_path):
    """They may come from a file that is not prepared yet, or run a command themselves."""

    def from_file(_system, _node):
        return {"KEY": (tmp_path / "key").read_text()}

    def after_command(_system, node):
        node.run(["make-key"])
        return {"A": "1"}

    assert variables_of_commands(from_file, [].append) == [{}]
    assert variables_of_commands(after_command, [].append) == [{}, {"A": "1"}]


def test_what_a_library_would_print_goes_to_the_file(tmp_path, capsys):
    """With or without a handler of its own, and only during the run. Other handlers stay."""
    bare, loud, elsewhere = logging.Logger("bare"), logging.Logger("loud"), io.StringIO()  # noqa: LOG001 - without pytest's handlers

    with library_logs_in(tmp_path / "clients.log"):
        loud.addHandler(logging.StreamHandler(sys.stdout))
        loud.addHandler(logging.StreamHandler(elsewhere))
        bare.error("one")
        loud.error("two")
    bare.error("three")

    assert (tmp_path / "clients.log").read_text() == "one\ntwo\n"
    assert (*capsys.readouterr(), elsewhere.getvalue()) == ("", "three\n", "two\n")
