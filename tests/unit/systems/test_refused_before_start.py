"""What can be known to be wrong is refused before a node starts."""

import pytest

from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.known_client import known_methods
from reprise.commands.campaign.systems.validation import check_system
from reprise.commands.cli import main
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

SYSTEM = """
from reprise import System

class Client:
    def __init__(self, node):
        {init}
    def read(self, key): ...
    def write(self, key, value): ...

class Db(System):
    port = 1
    def command(self, node): ...
    def client(self, node):
        {body}
"""


def system_file(folder, body="return Client(node)", init="self.node = node") -> str:
    (folder / "db.py").write_text(SYSTEM.format(body=body, init=init))
    return str(folder / "db.py")


@pytest.mark.parametrize(
    "body",
    [
        "return Client(node)",
        "made = Client(node); made.read(1); return made",
        "from reprise.commands.templates import system; return system.Client(node)",
    ],
)
def test_a_workload_that_the_client_lacks_is_refused_without_an_annotation(tmp_path, body):
    """The class is read off the method."""
    scenario = Scenario(workload="counter", system=system_file(tmp_path, body), nodes=1)
    with pytest.raises(UserMistake, match="needs more methods of the client: increment, count"):
        check_system(scenario)


@pytest.mark.parametrize(
    "given",
    [
        {"init": "self.increment = self.count = print"},
        {"init": "setattr(self, node.name, print)"},
        {"body": "made = Client(node); made.txn = print; return made"},
        {"body": "return Client(node) if node else None"},
        {"body": "return ['./client']"},
    ],
)
def test_a_client_that_may_get_more_methods_is_not_judged_by_its_class(tmp_path, given):
    """The run looks at a real one."""
    assert known_methods(load_system(system_file(tmp_path, **given))()) is None


@pytest.mark.parametrize(
    ("workload", "keys", "options", "says"),
    [
        ("append", 'protocol = "redis"', "", "needs more methods of the client: txn"),
        ("queue", 'protocol = "maelstrom"', "", "needs more methods of the client: enqueue"),
        ("set", 'protocol = "redis"\nmaintenance = ["tidy"]', "", "has no method tidy"),
        ("set", 'client = ["a"]\nport = 1', 'promise = "durabel"', "did you mean 'durable'"),
    ],
)
def test_a_plan_with_a_wrong_name_is_refused_whole(
    tmp_path, capsys, *, workload, keys, options, says
):
    """No entry runs, and there is no store."""
    (tmp_path / "db.toml").write_text(f'[system]\ncommand = ["false"]\n{keys}\n')
    (tmp_path / "plan.toml").write_text(
        f'name = "a"\n[[entries]]\nname = "b"\nbudget = "1m"\nsearch = "{workload}"\n'
        f'scenario = {{ system = "./db.toml", options = {{ {options} }} }}\n'
    )

    code = main(["nightly", str(tmp_path / "plan.toml"), "--store", str(tmp_path / "store")])

    assert (code, says in capsys.readouterr().err, (tmp_path / "store").exists()) == (254, 1, 0)
