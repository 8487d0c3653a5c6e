"""A recorded run of a system becomes a scenario with the same faults, in the same order and at the
same times.
"""

from __future__ import annotations

from typing import Any

import pytest

from reprise.cluster.trace import RoleChanged
from reprise.commands.campaign.systems.recorded_faults import written_down
from reprise.harness.errors import UserMistake
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import At, ExactFault, Scenario

ORDER = ["n2", "n1", "n3"]


def recorded(*faults: tuple[float, str, Any, Any]) -> list[Operation]:
    """A history with these faults (seconds, name, value, value of the completion) and
    the healing.
    """
    history = []
    for time_s, f, value, completed in (*faults, (9.0, "resume", None, None)):
        time_ns = round(time_s * SECOND_NS)
        fault = Operation(time_ns=time_ns, process=NEMESIS, type="info", f=f)
        done = Operation(time_ns=time_ns + 1, process=NEMESIS, type="info", f=f, value=completed)
        add = Operation(time_ns=time_ns, process=0, f="add", value=1)
        history += [Operation(**{**_fields(fault), "value": value}), add, done]
    return history


def _fields(operation: Operation) -> dict[str, Any]:
    return {name: getattr(operation, name) for name in Operation.__struct_fields__}


def again(*faults: tuple[float, str, Any, Any], trace: Any = (), **fields: Any) -> Scenario:
    """The scenario that repeats a run with these faults."""
    scenario = Scenario(workload="set", system="db", world="local", nodes=3, **fields)
    drawn = {"nemesis": ["kill"], "read_percent": 5}
    return written_down(scenario, drawn, recorded(*faults), trace)


def led(node: str) -> RoleChanged:
    """A node leads from the beginning."""
    return RoleChanged(
        node=node, incarnation=1, role="leader", term=0, last_index=0, last_term=0, at_ns=0
    )


@pytest.mark.parametrize(("trace", "target"), [([led("n3")], "leader"), ([], "n3")])
def test_faults_keep_their_times_and_the_nodes_that_they_hit(trace: Any, target: str) -> None:
    """What the seed drew is written out; waiting for the system and the healing are no faults.

    A leader is the leader of the next run, if the system tells who leads.
    """
    drawn = {"target": "one", "order": ORDER, "duration_ns": 5}
    scenario = again(
        (0.0, "await-service", None, {"serves": True}),
        (1.25, "power-loss", drawn, {**drawn, "nodes": ["n1"]}),
        (2.5, "kill", {**drawn, "target": "leader"}, {**drawn, "nodes": ["n3"]}),
        trace=trace,
    )

    assert scenario.faults == [
        ExactFault(f="power-loss", when=At(time_s=1.25), targets=["n1"], value={"duration_ns": 5}),
        ExactFault(f="kill", when=At(time_s=2.5), targets=[target], value={"duration_ns": 5}),
    ]
    assert (scenario.nemesis, scenario.options) == ([], {"read_percent": 5})


@pytest.mark.parametrize("leader", ["n2", "n3"])
def test_a_partition_isolates_the_leader_again(leader: str) -> None:
    """Another node may lead in the next run, so a node that led by chance is named by its role."""
    cut = {"grudge": "isolate-one", "around_leader": False, "order": ORDER}

    [fault] = again((1.0, "start-partition", cut, cut), trace=[led(leader)]).faults

    assert fault.value == {**cut, "around_leader": leader == "n2"}


def test_a_run_without_faults_has_none_again() -> None:
    """An empty list of nemeses would draw new faults."""
    assert again().nemesis == ["none"]


def test_exact_faults_are_repeated_as_they_are() -> None:
    """The scenario says already what to do."""
    fault = ExactFault(f="heal", when=At(time_s=1.0))

    assert again((1.0, "heal", {"targets": []}, {}), faults=[fault]).faults == [fault]


def test_faults_of_a_users_own_nemesis_are_refused() -> None:
    """No scenario can name them; the message says what to do instead."""
    with pytest.raises(UserMistake, match=r"'rolling-restart' .* ./reprise run --scenario"):
        again((1.0, "rolling-restart", None, None))
