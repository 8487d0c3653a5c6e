"""The example scenarios on real processes and in containers, in every mode of durability."""

from collections import Counter

import docker_lab
import pytest
from appendix_a import MODES, VARIANTS, events, fault_model
from ledger_walk import CONFIG, cut_power_at
from real_examples import TIME_LIMIT_S, run_example, run_replay_variant, run_scenario

from reprise.cluster.trace import Halted, HitPoint

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("reference")]

SETTINGS = [*[("local", mode) for mode in MODES], ("docker", "data")]
WORLDS = ["local", "docker"]


@pytest.mark.parametrize(("world", "mode"), SETTINGS)
def test_an_equal_epoch_replay_changes_nothing(tmp_path, world, mode):
    """A process exits between effect and applied index, its files show that, and nobody halts."""
    finished = run_example("a1-equal-epoch-replay", tmp_path, world, mode)
    (hit,) = events(finished, HitPoint)
    (dump,) = [op for op in finished.history if op.f == "dump" and op.value.get("disks")]
    assert list(dump.value["disks"]) == [hit.node]
    assert dump.value["disks"][hit.node]["groups"]["0"]["store"]["applied"] < hit.index
    assert events(finished, Halted) == []


@pytest.mark.parametrize(
    "variant",
    [
        variant
        for variant in VARIANTS
        if variant[1] == "power" and (variant[2] == "all") != variant[3]
    ],
    ids=str,
)
def test_a_variant_of_the_replay_changes_nothing(tmp_path, variant):
    """The whole cluster loses its power, or one node loses it again while it replays."""
    run_replay_variant(variant, tmp_path)


def assert_a_majority_halts_twice_at_one_entry(halts):
    """Real nodes are restarted once. The third replica may never learn of the commit."""
    times = Counter(event.node for event in halts)
    assert sorted(times.values())[-2:] == [2, 2]
    assert len({event.index for event in halts}) == 1


@pytest.mark.parametrize(("world", "mode"), SETTINGS)
def test_a_rollback_halts_the_replicas_again(tmp_path, world, mode):
    """Restarts do not get a replica past the entry."""
    finished = run_example("a2-rollback-halts", tmp_path, world, mode)
    assert_a_majority_halts_twice_at_one_entry(events(finished, Halted))


@pytest.mark.parametrize(
    ("world", "epoch"),
    [("local", "less"), ("local", "equal"), ("local", "greater"), ("docker", "less")],
)
def test_a_collision_halts_the_replicas_again(tmp_path, world, epoch):
    """The identity decides before any epoch."""
    halts = events(run_example(f"a3-collision-{epoch}", tmp_path, world), Halted)
    assert {event.error_class for event in halts} == {"WriterUint16Collision"}
    assert_a_majority_halts_twice_at_one_entry(halts)


@pytest.mark.parametrize("world", WORLDS)
@pytest.mark.parametrize(
    "name",
    [
        "a1-equal-epoch-replay-with-keys",
        "a2-old-sidecar-is-refused",
        "a2-rollback-halts-with-keys",
        "a7-replica-without-key",
    ],
)
def test_an_example_with_data_keys_is_valid(tmp_path, name, world):
    """What the file promises after the bootstrap of data keys happens on real nodes too."""
    run_example(name, tmp_path, world)


@pytest.mark.parametrize("world", WORLDS)
def test_the_life_cycle_of_data_keys_is_valid_under_five_nemeses(tmp_path, world):
    """They take turns and real restarts are slow, so the run needs more time than in simulation."""
    run_example("a8-life-cycle", tmp_path, world, slower=5)


def test_a_stale_disk_is_refused_in_containers(tmp_path):
    """An old copy of a whole disk is put back under a follower: the node refuses, the cluster goes
    on.
    """
    scenario, right = fault_model("stale-disk-is-refused")
    finished, _ = run_scenario(scenario, tmp_path, "docker", time_limit_s=TIME_LIMIT_S)
    assert str(finished.results.valid).lower() == right, finished.results.evidence


def test_the_disk_of_a_container_holds_what_its_ledger_says(tmp_path, require):
    """The power goes at each durable write; nothing acknowledged is lost."""
    require("fuse", "mounts disks that lose power")
    cut_power_at(docker_lab.world(tmp_path / "run", CONFIG, power_disk=True))
