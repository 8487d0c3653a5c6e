"""The disk-image oracle: a correct node comes back from every legal disk, and a missing sync or a
wrong order does not stay hidden.
"""

from __future__ import annotations

from itertools import takewhile
from typing import Any

import msgspec
import pytest

from reprise.cluster.reference.bugs.catalogue import CATALOGUE
from reprise.commands.campaign.reference.explore import disk_images
from reprise.commands.campaign.reference.explore.disk_images import ImageCoverage, explore_images
from reprise.harness.checkers.reference.durability.disk_images import ImageChecker
from reprise.harness.scenario import Scenario


def explored(
    scenario: Scenario, *, bound: int = 512, passes: int = 3, **options: Any
) -> ImageCoverage:
    """A short run of three nodes, developed."""
    short = msgspec.structs.replace(scenario, nodes=3, time_limit_s=2.5, rate=40.0, options=options)
    return explore_images(short, bound=bound, passes=passes, progress=lambda *_: None)


@pytest.mark.slow
def test_every_image_of_a_short_run_starts():
    """One seed, as a taste; its set of images is complete."""
    covered = explored(Scenario(workload="set", seed=1), passes=1)

    assert covered.valid is True, covered.findings
    assert covered.complete == covered.photographs > 40
    assert covered.boots == 3 * covered.images


@pytest.mark.long("bugs")
@pytest.mark.slow
@pytest.mark.parametrize("durability", ["data", "every", "snapshot"])
@pytest.mark.parametrize("workload", ["registry", "set"])
def test_every_image_starts(workload, durability, thorough):
    """In each mode no image is refused or has lost anything, and almost every crash point was
    photographed.
    """
    points: dict[str, int] = {}
    size = {} if thorough else {"bound": 4, "passes": 1}
    for seed in range(4 if thorough else 1):
        covered = explored(Scenario(workload=workload, seed=seed), durability=durability, **size)
        assert covered.valid is True, (seed, covered.findings[:2])
        points |= covered.points

    assert len(points) >= (32 if workload == "registry" else 27) - (0 if thorough else 8)


BUGS = {
    "B-S10": ("registry", "I5", "a row without fsync"),
    "R-A8": ("set", "D5", "a segment whose directory is not fsynced"),
    "R-A4": ("set", "D5", "entries acknowledged before their fsync"),
    "R-A3": ("set", "D5", "a vote sent before its fsync"),
    "R-A11": ("set", "D5", "a state that is not written"),
    "R-B1": ("set", "I5", "an applied index without its effect"),
    "R-B6": ("set", "I5", "a replay from the wrong place"),
    "R-B12": ("set", "L1", "a legal disk that is refused"),
    "R-C1": ("set", "L1", "a log cut before its snapshot"),
    "R-C2": ("set", "L1", "a received snapshot without a record"),
    "R-C4": ("set", "L1", "a record before its snapshot"),
    "P50": ("set", "L1", "a snapshot purged before the log names the next"),
}
"""Bug -> workload, the invariant that its images break, and what is wrong."""


def boot_no_image_after(invariant: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Spare the images that follow the first one which breaks `invariant`."""
    broken: set[str] = set()
    judge, legal_images = ImageChecker.judge, disk_images.legal_images

    def judge_and_note(*arguments):
        findings = judge(*arguments)
        broken.update(finding["invariant"] for finding in findings)
        return findings

    def images_until_broken(*arguments, **options):
        counted, images = legal_images(*arguments, **options)
        return counted, takewhile(lambda _: invariant not in broken, images)

    monkeypatch.setattr(ImageChecker, "judge", judge_and_note)
    monkeypatch.setattr(disk_images, "legal_images", images_until_broken)


@pytest.mark.long("bugs", gate=["R-A8", "R-A4", "R-B1"])
@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS)
def test_a_bug_of_the_disk_is_found_without_luck(bug, monkeypatch):
    """Two seeds are enough, where a search draws power losses until one strikes in the right
    moment.
    """
    workload, invariant, _ = BUGS[bug]
    boot_no_image_after(invariant, monkeypatch)
    replay = CATALOGUE[bug].replay
    options = {} if replay == "any" else {"durability": replay.split()[0]}
    found = (
        finding["invariant"]
        for seed in range(2)
        for finding in explored(
            Scenario(workload=workload, seed=seed, bug=bug), bound=32, **options
        ).findings
    )

    assert invariant in found


def life_cycle(durability: str, rotations: int, seed: int = 0, bug: str = "") -> ImageCoverage:
    """Nodes with data keys that are killed now and then, with so many rotations before both
    cutovers.
    """
    scenario = Scenario(workload="lifecycle", seed=seed, bug=bug, nemesis=["kill"])
    options = {"step_ms": 100, "interval_s": 0.4, "read_percent": 95, "early_rotations": rotations}
    often = {"snapshot_threshold": 16 if durability == "snapshot" else 1000}
    return explored(scenario, bound=4, passes=1, durability=durability, **options, **often)


@pytest.mark.long("bugs")
@pytest.mark.slow
@pytest.mark.parametrize("durability", ["data", "snapshot"])
def test_every_image_of_a_life_cycle_of_data_keys_starts(durability, thorough):
    """Also those between a change of keys and its applied index; the crash points of both cutovers
    are among them.
    """
    for seed in range(3) if thorough else [1]:
        covered = life_cycle(durability, rotations=seed, seed=seed)
        assert covered.valid is True, (seed, covered.findings[:2])
        assert {"cutover_storage.row", "cutover_raft.row", "rot.row"} <= set(covered.points)


HAZARDS = {
    "HZ-2": ("data", 2, "L1", "a replayed bootstrap halts"),
    "HZ-4": ("snapshot", 2, "I5", "a row is missing after a restore"),
    "HZ-11": ("snapshot", 0, "L1", "a store that is being replaced is missed"),
}
"""Hazard -> what is durable, the rotations before the cutovers, the invariant that its images
break, and what is wrong.
"""


@pytest.mark.long("bugs")
@pytest.mark.slow
@pytest.mark.parametrize("bug", HAZARDS)
def test_a_hazard_of_data_keys_is_found_by_one_seed(bug, monkeypatch):
    """The recovery after the crash goes wrong, whatever the clients do."""
    durability, rotations, invariant, _ = HAZARDS[bug]
    boot_no_image_after(invariant, monkeypatch)

    assert invariant in {
        finding["invariant"] for finding in life_cycle(durability, rotations, bug=bug).findings
    }
