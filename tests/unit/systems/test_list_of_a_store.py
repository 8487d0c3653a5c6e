"""The list of a replicated store has replays, rollbacks and the life of a snapshot."""

from pathlib import Path

import pytest

from reprise.cluster.systems.attributes import check_values
from reprise.commands.campaign.seeds.seed_plan import SeedPosition
from reprise.commands.campaign.systems.faults import everyday_list
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.scenario import Drawn, Scenario
from reprise.nemesis.episodes.planned_fault_steps import draw_planned_fault
from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS
from reprise.nemesis.episodes.steps import check_steps
from tests.unit.systems.test_everyday_faults import DRAW, facts_of, listed, planner

RAFT = str(Path(__file__).parents[3] / "examples/raft_store/system.py")
STORE = {"system": RAFT, "workload": "register", "nodes": 3}
ETCD = {**STORE, "system": "etcd"}
RECEIVING = "at create of snapshot.new while installing a snapshot"
INSTALLING = "at rename of snapshot while installing a snapshot"
SEEN = {"system follower": {RECEIVING: 1, INSTALLING: 1}}
OLD_DISK, LARGE = "system follower: old disk", f"system follower: large state {RECEIVING}"


def test_only_a_system_that_declares_what_must_happen_gets_an_old_disk():
    """It comes first then. The world ssh cannot copy a disk."""
    assert listed(**STORE)[0] == OLD_DISK
    assert OLD_DISK not in listed(**ETCD)
    assert OLD_DISK not in listed(**STORE, world="ssh")


def test_each_kind_of_fault_comes_before_the_variants_of_another():
    """A short search would otherwise spend its time on members and restores alone."""
    order = listed(**STORE).index
    kinds = ["system follower: late request", "system leader: hung disk"]
    variants = ["system: member with a new name and address", "system leader: restore to new nodes"]

    assert max(map(order, kinds)) < min(map(order, variants))


def test_the_steps_of_an_install_join_the_list_once_one_was_seen():
    """The first two of them come before all else."""
    before, after = listed(**ETCD), listed(SEEN, **ETCD)

    assert not any("a snapshot" in name for name in before)
    assert {f"system follower: kill {INSTALLING}", LARGE} <= {*after}
    assert {name.partition(" at ")[0] for name in after[:2]} == {
        "system follower: partition",
        "system follower: power loss",
    }


@pytest.mark.parametrize("is_repeat", [False, True])
def test_every_entry_of_a_store_is_an_episode(is_repeat):
    """Its steps are checked as those of a scenario."""
    scenario = Scenario(
        **STORE, world="local", nemesis=["episodes"], drawn=Drawn(kind=PLANNED_FAULTS)
    )
    run = resolve(scenario, planner(**STORE).searching.system(scenario))

    for entry in everyday_list(run, SEEN):
        steps = draw_planned_fault(entry, "n1", 20.0, DRAW, is_repeat=is_repeat)
        check_steps({"steps": steps}, run.nodes)
        assert steps[-1] == "await-work"


@pytest.mark.parametrize(
    ("fault", "completion", "is_done"),
    [
        ("snapshot transfer", {}, False),
        ("snapshot transfer", {"installs": [{"bytes": 0}]}, True),
        (f"kill {INSTALLING}", {}, False),
        (f"kill {INSTALLING}", {"installs": [{"bytes": 0}]}, True),
        (f"partition {RECEIVING}", {"installs": [{"bytes": 0}]}, False),
        (
            f"partition {RECEIVING}",
            {"installs": [{"bytes": 0}], "counts": {"files awaited": 1}},
            True,
        ),
        (f"large state {RECEIVING}", {"installs": [{"bytes": 65_000}]}, False),
        (f"large state {RECEIVING}", {"installs": [{"bytes": 2_000_000}]}, True),
    ],
)
def test_an_entry_about_a_snapshot_is_done_only_if_an_install_was_seen(fault, completion, is_done):
    """Its partition or crash strikes in any case."""
    facts = facts_of(f"system follower: {fault}", **completion)

    assert ("everyday_faults_done" in facts) is is_done


def test_the_seed_that_transfers_a_large_state_has_large_values():
    """Otherwise no snapshot would have a second chunk."""
    search = planner(**ETCD)

    plan = search.searching.plan_seed(
        search.scenario, set(), SeedPosition(5, due={LARGE: 7}), wide=False
    )

    assert plan.options["value_bytes"] == 16384


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"on_old_disk": "halt"}, 'allowed: "refuse" or "catch up"'),
        ({"old_disk_message": "stale"}, 'no effect without on_old_disk = "refuse"'),
        ({"snapshot_received": "install ("}, "snapshot_received: 'install \\(' is no regular"),
    ],
)
def test_a_wrong_declaration_is_refused(values, words):
    """The message says what to write."""
    with pytest.raises(ValueError, match=words):
        check_values(values)
