"""Run the example scenarios on real processes and in containers."""

from pathlib import Path

import docker_lab
import msgspec
from appendix_a import equal_epoch_replay, example
from frame_rows import assert_operations

from reprise.commands.campaign.reference.real_nodes import execute
from reprise.harness.store import Store

TIME_LIMIT_S = 90.0
"""For a scenario that ends with its last operation: long enough on a busy machine."""


def run_scenario(scenario, store: Path, world: str = "local", **changes):
    """Run `scenario` with these changes; return the finished run and its folder."""
    if world == "docker":
        docker_lab.image()
    folder = Store(store).create(scenario.workload, "20260101T000000.000Z")
    return execute(msgspec.structs.replace(scenario, world=world, **changes), folder), folder


def run_example(name: str, store: Path, world: str = "local", mode: str = "data", slower: int = 2):
    """Run an example with the durability `mode` and assert that it is valid; an endless load lasts
    `slower` times as long.
    """
    scenario = example(name)
    # The replays of a rebuilt store insert and advance, so no-ops cannot be required.
    stimuli = {fact: least for fact, least in scenario.stimuli.items() if fact != "replayed_noops"}
    if name.startswith("a1"):
        stimuli["replayed_registrations"] = 1
    ends = "operations" in scenario.options
    finished, folder = run_scenario(
        scenario,
        store,
        world,
        options={**scenario.options, "durability": mode},
        stimuli=stimuli,
        time_limit_s=TIME_LIMIT_S if ends else slower * scenario.time_limit_s,
    )
    assert finished.results.valid is True, finished.results.evidence
    assert finished.results.world == world
    assert_operations(folder.path)
    return finished


def run_replay_variant(variant, store: Path) -> None:
    """Run a variant of the equal-epoch replay; assert that it is valid and replayed
    a registration.
    """
    finished, _ = run_scenario(equal_epoch_replay(*variant), store, time_limit_s=TIME_LIMIT_S)
    assert finished.results.valid is True, finished.results.evidence
    assert finished.results.facts["replayed_registrations"] >= 1
