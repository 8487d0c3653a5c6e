"""Clusters that stop: one in which a follower stays behind for ever, and one whose election never
ends.
"""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.harness.scenario import Scenario


class HearsNoCommit(Raft):
    """A follower that takes what is committed from nobody once it has seen ten entries."""

    __slots__ = ()

    def _take_commit(self, index: int) -> None:
        news = index if self.role == "leader" else min(index, max(10, self.commit))
        super()._take_commit(news)


class NeverAgrees(Raft):
    """A node that has seen ten entries gives its vote to nobody but itself, so the second election
    never ends.
    """

    __slots__ = ()

    def _may_grant_vote(self, message) -> bool:
        return self.log.last_index < 10 and super()._may_grant_vote(message)


def judged(raft: type[Raft] | None, seed: int) -> dict[str, Any]:
    """What the workload's own checker says of a run of the set with kills."""
    scenario = Scenario(
        workload="set", seed=seed, nodes=3, time_limit_s=3.0, rate=30.0, nemesis=["kill"]
    )
    tape = Tape(seed)
    plan = msgspec.structs.replace(make_plan(scenario, tape), parts=Components(raft=raft))
    results = simulate_plan(plan, tape).results
    output = [finding for finding in results.evidence if finding["checker"] == "liveness"]
    return {**results.checkers["liveness"].as_json(), "evidence": output}


@pytest.mark.slow
@pytest.mark.parametrize("broken", [HearsNoCommit, NeverAgrees])
def test_a_cluster_that_stops_is_invalid(broken):
    """Some of five seeds find it, and name who stayed behind."""
    verdicts = [judged(broken, seed) for seed in range(5)]

    invalid = [verdict for verdict in verdicts if verdict["valid"] is False]
    assert invalid
    assert all(verdict["evidence"][0]["invariant"] == "L3" for verdict in invalid)


@pytest.mark.slow
def test_a_right_cluster_catches_up():
    """The same seeds without the mistakes."""
    assert [judged(None, seed)["valid"] for seed in range(5)] == [True] * 5
