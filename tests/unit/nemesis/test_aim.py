"""Faults mean one Raft group where they mean a leader or its members."""

from __future__ import annotations

from typing import Any

import pytest
from tiny_world import TinyWorld

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.errors import UserMistake
from reprise.harness.generator import new_context
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.nemesis.aim import aimed
from reprise.nemesis.catalogue import check_fault
from reprise.nemesis.targets import targets_of

NODES = ("n1", "n2", "n3")


class TwoGroups(TinyWorld):
    """Node n1 leads group 0, node n3 leads group 1."""

    nodes = NODES
    groups = 2
    capabilities: frozenset[str] = frozenset()

    def running(self, node: str) -> bool:
        return True

    async def inspect(self, node: str, group: int = 0) -> dict[str, Any]:
        return {"role": "leader" if node == ("n1", "n3")[group] else "follower", "term": 1}


@pytest.mark.parametrize(("group", "leader"), [(0, "n1"), (1, "n3")])
def test_the_leader_is_that_of_the_group(group: int, leader: str) -> None:
    """Drawn and written faults resolve it alike; without a group it is that of group 0."""
    world: Any = TwoGroups()
    found: list[list[str]] = []

    async def main() -> None:
        found.append(await targets_of(world, {"targets": ["leader"], "group": group}))
        drawn = {"target": "leader", "order": list(NODES), "group": group}
        found.append(await targets_of(world, drawn))
        found.append(await targets_of(world, {"targets": ["leader"]}))

    world.kernel.run(main())

    assert found == [[leader], [leader], ["n1"]]


def test_random_faults_draw_their_group() -> None:
    """Both groups are hit, and the operation says which; with one group nothing is drawn."""
    fault = {"f": "kill", "value": {"target": "leader", "order": list(NODES)}}
    context = new_context(1, Tape(3).stream("generator"))
    groups = set()
    for _ in range(20):
        answer: Any = aimed(lambda: fault, 2).operation(context)
        assert isinstance(answer[0], Operation)
        groups.add(answer[0].value["group"])

    assert groups == {0, 1}
    assert aimed(fault, 1) is fault


@pytest.mark.parametrize(
    ("groups", "group", "reported"),
    [(1, 1, "allowed: 0 (the nodes have one group)"), (2, 2, "allowed: 0 to 1"), (2, "a", "'a'")],
)
def test_a_group_that_does_not_exist_is_refused(groups: int, group: Any, reported: str) -> None:
    """A fault on it would hit nobody."""
    entry = ExactFault(f="kill", targets=["leader"], value={"group": group}, when=At(time_s=1.0))
    with pytest.raises(UserMistake) as mistake:
        check_fault(entry, NODES, groups)
    assert reported in str(mistake.value)


def test_the_history_says_whose_leader_was_hit() -> None:
    """A killed leader of group 1 leads group 1 until then, whatever it is in group 0."""
    kill = ExactFault(f="kill", targets=["leader"], value={"group": 1}, when=At(time_s=1.0))
    scenario = Scenario(workload="set", seed=1, groups=2, nodes=3, time_limit_s=2.0, faults=[kill])
    done = simulate(scenario)

    killed = next(op for op in done.history if op.process == NEMESIS and op.f == "kill")
    completed = [op for op in done.history if op.process == NEMESIS and op.f == "kill"][-1]
    leaders = [
        event.node
        for event in done.trace
        if getattr(event, "role", "") == "leader"
        and event.group == 1
        and event.at_ns < killed.time_ns
    ]
    assert done.results.valid is True, done.results.evidence[:2]
    assert completed.value == {"group": 1, "targets": ["leader"], "nodes": [leaders[-1]]}
