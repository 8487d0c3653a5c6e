"""Episodes of the reference cluster: changes of members, named crash points, and what they are made
of.
"""

from __future__ import annotations

from typing import Any

import pytest

from reprise.cluster.trace import HitPoint, Reconfigured, Truncated
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.recorded_run import schedule_of
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.shrink.recorded_schedule import scenario_of
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import At, ExactFault, Scenario

pytestmark = pytest.mark.slow

CUT_OFF = ("cut leader", "change touched remove", "await-leader", "await-writes 3", "await-calm")


def run(*steps: str, **more: Any) -> tuple[Any, list[str]]:
    """Return a simulated run with one episode, and what the episode saw."""
    fault = ExactFault(f="episode", when=At(time_s=1.0), value={"steps": [*steps]})
    options = {"loss_percent": 0, "snapshot_threshold": 0}
    size = {"nodes": 3, "rate": 30.0, "time_limit_s": 1.1, "options": options}
    finished = simulate(Scenario(workload="set", faults=[fault], **size, **more))
    done = [operation for operation in finished.history if operation.f == "episode"][-1]
    assert not done.error
    return finished, [line.partition(" s: ")[2] for line in done.value["seen"]]


def test_a_change_that_a_cut_off_leader_accepted_is_truncated_and_the_node_leads_again() -> None:
    """The correct cluster forgets the change; one that keeps it is found by its log."""
    finished, seen = run(*CUT_OFF, "lead touched")
    node = seen[0].split()[1]
    own = [event for event in finished.trace if event.node == node]
    voters = [len(event.voters) for event in own if type(event) is Reconfigured]

    assert finished.results.valid is True
    assert voters[:3] == [3, 2, 3]
    assert any(type(event) is Truncated for event in own)
    assert finished.results.facts["episodes"]["made to lead"] == 1
    finding = run(*CUT_OFF, bug="R-E7")[0].results.checkers["raft"].evidence[0]
    assert (finding["invariant"], finding["node"]) == ("members follow from the log", node)


def test_a_spare_joins_and_the_leader_leaves() -> None:
    """Roles follow the members."""
    finished, seen = run(
        "change leader add",
        "await-writes 5",
        "change leader promote",
        "await-writes 5",
        "change leader leave",
        "await-calm",
        "pause all",
    )
    left = next(line.split()[0] for line in seen if " removes " in line)

    assert finished.results.valid is True
    assert {*seen[-1].split()[1].split(",")} == {"n1", "n2", "n3", "n4"} - {left}


def test_a_node_crashes_at_the_first_of_the_points_that_match() -> None:
    """A pattern that matches none is refused before the run."""
    finished, seen = run("arm-point follower power wal.after_* 1", "await-crash")
    hits = [(event.point, event.action) for event in finished.trace if type(event) is HitPoint]

    assert hits == [("wal.after_write_before_fsync", "power")]
    assert seen[-1].endswith("crashed at the point wal.after_*")
    with pytest.raises(UserMistake, match="matches no crash point"):
        run("arm-point all kill wall.* 1")


def test_episodes_have_only_the_faults_that_are_named_beside_them() -> None:
    """A nemesis that they cannot be made of is refused."""
    verbs = set()
    for seed in range(4):
        named = Scenario(workload="set", nemesis=["episodes", "pause"], seed=seed, time_limit_s=2.0)
        for operation in simulate(named).history:
            verbs |= (
                {step.split()[0] for step in operation.value["steps"]}
                if operation.f == "episode"
                else set()
            )

    assert {verb for verb in verbs if not verb.startswith("await")} - {"restore", "sleep"} == {
        "pause"
    }
    with pytest.raises(UserMistake, match="nemesis disk: episodes cannot be made of it"):
        make_plan(Scenario(workload="set", nemesis=["episodes", "disk"]), Tape(0))


def test_drawn_episodes_run_again_when_they_are_written_down() -> None:
    """Shrinking begins with that, and their nodes include the spares."""
    drawn = Scenario(workload="set", nodes=3, nemesis=["episodes"], rate=20.0, time_limit_s=1.0)
    history = simulate(drawn).history

    again = simulate(scenario_of(schedule_of(make_plan(drawn, Tape(0)), history)))

    assert again.results.valid is True
    assert again.results.facts["episodes"]["episodes"] == 1


def test_a_wait_for_a_crash_that_nobody_has_armed_ends_at_once():
    """Shrinking may leave out the step that arms it."""
    finished, _ = run("await-crash", "kill leader")

    assert (finished.results.valid, finished.results.facts["kills"]) == (True, 1)
