"""A step of a scenario that worked at no node makes the run unknown, unless a fault explains it."""

import json
from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]

EXAMPLE = Path(__file__).parents[2] / "examples" / "raft_store" / "system.py"
STORE = """
import runpy, time
example = runpy.run_path({example!r})

class Client(example["Client"]):
    def __init__(self, node, value_bytes):
        super().__init__(node, value_bytes)
        self.name = node.name

    def snapshot(self):
        time.sleep(1 if self.name == "n3" else 0)
        if self.name != "n2":
            raise OSError("no such command")

class Store(example["RaftStore"]):
    def client(self, node):
        return Client(node, self.value_bytes)

    def leader(self, nodes):
        return "n1" if nodes[0].name == "n1" else ""
"""
SCENARIO = """
workload = "set"
system = "./store.py"
world = "sim"
seed = 1
rate = 20.0
time_limit_s = 1.0
must_strike = {must_strike}
options = {{ failover_timeout_s = 2 }}

[[faults]]
f = "episode"
when = {{ kind = "at", time_s = 0.5 }}
value.steps = {steps}
"""


@pytest.fixture
def reasons(tmp_path, monkeypatch):
    """Return a function that runs steps, and returns why the run is unknown."""
    monkeypatch.chdir(tmp_path)
    Path("store.py").write_text(STORE.format(example=str(EXAMPLE)))

    def run(steps: str, *, must_strike: bool = True) -> str:
        listed = json.dumps(["await-calm", *steps.split(", ")])
        Path("a.toml").write_text(
            SCENARIO.format(steps=listed, must_strike=json.dumps(must_strike))
        )
        reprise.run(scenario="a.toml")
        results = json.loads(Path("store/latest/results.json").read_text())
        found = "; ".join(
            finding["what"] for finding in results["checkers"]["exact-faults"]["evidence"]
        )
        assert results["valid"] == ("unknown" if found else True)
        return found

    return run


@pytest.mark.parametrize(
    ("steps", "reason"),
    [
        ("maintain n1 snapshot, await-maintenance", "no such command"),
        ("maintain n1 snapshot", "no such command"),
        ("maintain n3 snapshot", "no such command"),
        ("partition n3, await-writes 5, maintain n1 snapshot, await-maintenance", "no such"),
        ("kill n1, await-calm, maintain n1 snapshot, await-maintenance", "no such command"),
        ("lead n2, kill n3", "'lead n2' failed: n1 leads, not n2"),
        ("await-file n1 nothing", "no such file was created"),
        ("kill-child n1 1", "no node has a child 1"),
    ],
)
def test_a_step_that_worked_at_no_node_is_named_with_its_error(reasons, steps, reason):
    """Neither an earlier fault explains it, nor a later one, nor one that spares its node."""
    assert reason in reasons(steps)


@pytest.mark.parametrize(
    "steps",
    [
        "maintain all snapshot, await-maintenance",
        "pause n1, maintain n1 snapshot, await-maintenance",
        "kill n1, maintain n1 snapshot, await-maintenance",
        "partition n1, await-writes 5, maintain n1 snapshot, await-maintenance",
        "kill n2, lead n2",
        "kill majority, await-leader, await-writes 1, await-reads 1",
    ],
)
def test_a_step_may_fail_at_some_nodes_or_because_of_a_fault(reasons, steps):
    """The run is valid."""
    assert not reasons(steps)


def test_a_step_may_fail_if_faults_need_not_strike(reasons):
    """Stored scenarios have that setting."""
    assert not reasons("maintain n1 snapshot, await-maintenance", must_strike=False)
