"""What a system may say besides command and client: sizes, draws and maintenance."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from reprise.cluster.systems.etcd import Etcd
from reprise.cluster.systems.system import Fail, Node, System
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.client_lint import _lint_hooks
from reprise.harness.errors import UserMistake

TOML = '[system]\ncommand = ["db"]\nclient = ["c"]\noptions = { every = 9, sync = ["a", "b"] }\n'


def test_toml_has_sizes_draws_and_maintenance(tmp_path: Path) -> None:
    """They are attributes of the class, as in Python."""
    keys = 'nodes = 3\nsizes = [1, 3]\ndraws = { every = [5, 9] }\nmaintenance = ["compact"]'
    (tmp_path / "db.toml").write_text(TOML + keys)
    kind = load_system(str(tmp_path / "db.toml"))
    assert (kind.sizes, kind.draws, kind.maintenance) == ([1, 3], {"every": [5, 9]}, ["compact"])


@pytest.mark.parametrize(
    ("key", "message"),
    [
        ("sizes = [0]", "sizes: .* a list of numbers from 1"),
        ("sizes = [1, 3]", "sizes: with nodes = 1 the program is no cluster"),
        ("draws = { every = [] }", "draws: .* each with a list of values"),
        ("draws = { evry = [5] }", "draws: db has no option 'evry'; did you mean 'every'"),
        ('draws = { every = ["x"] }', "draws: option every: 'x' is not allowed"),
        ('draws = { sync = ["c"] }', "draws: option sync: 'c' is not allowed; allowed: a, b"),
        ('maintenance = "compact"', "maintenance: .* a list of methods of the client"),
    ],
)
def test_what_a_run_would_refuse_is_refused_at_once(tmp_path: Path, key: str, message: str) -> None:
    """Not in the middle of a search."""
    (tmp_path / "db.toml").write_text(TOML + key)
    with pytest.raises(UserMistake, match=message):
        load_system(str(tmp_path / "db.toml"))


def test_subclass_inherits_nothing_about_what_it_replaces() -> None:
    """Its client may lack the methods, and its options the names."""

    class Mine(Etcd):
        nodes = 1
        options = {"snapshot_count": 0}  # noqa: RUF012 - as users write it

        def client(self, node):
            return None

    assert (Mine.sizes, [*Mine.draws], Mine.maintenance) == ((), ["snapshot_count"], ())


def test_lint_names_maintenance_that_is_missing_or_that_no_node_does(tmp_path: Path) -> None:
    """One node is enough: only a leader can hand over."""

    class Client:
        def __init__(self, node: Node) -> None:
            self.leads = node.number == 2

        async def hand_over(self) -> None:
            if not self.leads:
                raise Fail("no leader")

        async def compact(self) -> None:
            raise RuntimeError("no permission")

    class Mine(System):
        maintenance = ("hand_over", "compact", "vacuum")

        def command(self, node):
            return []

        async def client(self, node):
            return Client(node)

    places = {"address": "", "port": 0, "data": tmp_path, "folder": tmp_path, "runs": print}
    nodes = [Node(f"n{number}", number=number, **places) for number in (1, 2)]
    found = asyncio.run(_lint_hooks(Mine(), nodes, dir(Client)))
    assert [result.failure for result in found] == [
        "the client's compact fails at every node without any fault: no permission",
        "maintenance names vacuum, but the client has no such method",
    ]


def test_lint_names_a_list_of_members_that_always_fails(tmp_path):
    """A method of that name which needs arguments serves something else."""

    class Failing:
        async def members(self):
            raise RuntimeError("no permission")

    class OfASet:
        async def members(self, key):
            return [key]

    def failures(kind):
        mine = type("Mine", (System,), {"command": list, "client": lambda _self, _node: kind()})
        places = {"address": "", "port": 0, "data": tmp_path, "folder": tmp_path, "runs": print}
        found = asyncio.run(_lint_hooks(mine(), [Node("n1", number=1, **places)], dir(kind)))
        return [result.failure for result in found]

    assert failures(Failing) == [
        "the client's members fails at every node without any fault: no permission"
    ]
    assert failures(OfASet) == []
