"""What a seed draws for the faults that a scenario names: which take part, and how often."""

from __future__ import annotations

from collections import Counter

import pytest

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import INTERVALS_S, Plan, make_plan
from reprise.commands.campaign.reference.requirements import check_requirements
from reprise.commands.campaign.reference.world_abilities import CAPABILITIES
from reprise.commands.campaign.run.world_errors import UnsupportedByWorld
from reprise.harness.scenario import Scenario
from reprise.nemesis.catalogue import NEED_NOT_SURVIVE, NEMESES


def plan(*nemesis: str, seed: int = 0, world: str = "sim", **fields: object) -> Plan:
    """The plan of a scenario that names these nemeses."""
    scenario = Scenario(workload="set", nemesis=[*nemesis], seed=seed, world=world, **fields)  # type: ignore[arg-type]
    return make_plan(scenario, Tape(seed))


def test_one_nemesis_always_takes_part() -> None:
    """Nothing is drawn where nothing is left open."""
    for seed in range(20):
        drawn = plan("kill", seed=seed).drawn
        assert drawn["nemesis"] == ["kill"]
        assert "nemesis_interval_s" not in drawn


def test_named_faults_are_part_of_every_run() -> None:
    """Only their pace is drawn, and every pace comes up."""
    drawn = [plan("kill", "partition", "pause", seed=seed).drawn for seed in range(100)]

    assert all(settings["nemesis"] == ["kill", "partition", "pause"] for settings in drawn)
    assert {pace for settings in drawn for pace in settings["nemesis_interval_s"].values()} == {
        *INTERVALS_S
    }
    assert all(list(settings["nemesis_interval_s"]) == settings["nemesis"] for settings in drawn)


def test_of_a_group_each_seed_has_its_own_mix() -> None:
    """Most mixes differ, and a nemesis that is named beside the group is in all of them."""
    mixes = Counter(
        tuple(plan("survivable", "clock", seed=seed).drawn["nemesis"]) for seed in range(40)
    )

    assert len(mixes) > 30
    assert all("clock" in names for names in mixes)


def test_a_scenario_may_say_the_pace() -> None:
    """``interval_s`` holds for all."""
    assert "nemesis_interval_s" not in plan("kill", "pause", options={"interval_s": 2.0}).drawn


def test_all_and_survivable_are_as_far_as_the_world_can() -> None:
    """Over many seeds everything that the world can do takes part, and nothing else; refusals only
    with ``all``.
    """
    for world in ("sim", "local"):
        able = {
            name
            for name, make in NEMESES.items()
            if make({"nodes": ("n1",), "opcode": 1}).needs <= CAPABILITIES[world]
            and name != "episodes"
        }
        for word, wanted in (("all", able), ("survivable", able - NEED_NOT_SURVIVE)):
            seeds = [plan(word, seed=seed, world=world).drawn["nemesis"] for seed in range(40)]
            assert {name for names in seeds for name in names} == wanted


def test_what_is_named_is_asked_of_the_world_whatever_the_seed_draws() -> None:
    """A search does not find at its tenth seed that the world lacks something."""
    for seed in range(10):
        scenario = Scenario(workload="set", nemesis=["kill", "packet"], seed=seed, world="local")
        with pytest.raises(UnsupportedByWorld, match="does not support bad-link"):
            check_requirements(scenario)


def test_refusal_names_mounted_disks_where_they_would_do() -> None:
    """Who asks real nodes for failing disks is told of the option with which they can fail."""
    scenario = Scenario(workload="registry", world="docker", nemesis=("disk",))

    with pytest.raises(UnsupportedByWorld, match="do: sim; this one too with -o disk=mounted"):
        check_requirements(scenario)
