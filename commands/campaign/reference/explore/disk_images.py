"""Boot every disk image that a power loss could leave at the crash points of one simulated run, and
check each.

A seed is run once. At the 1st, 2nd, 4th, 8th ... pass of each crash point of each node, counted
anew after each cutover of data keys, a `DiskCapture` is taken: the disk, its unsynced writes, and
what the node has promised to others. `cluster.worlds.reference.simulator.disk_images` lists the
possible images. A node with the same components starts alone on each, is killed and starts again,
and `harness.checkers.reference.durability.disk_images` checks what it recovered. The result says
what was covered and what was not.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import CATALOGUE, FAILURE_POINTS
from reprise.cluster.reference.node.dump import dump_disk
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.worlds.reference.simulator.disk_images import PowerLossImage, legal_images
from reprise.cluster.worlds.reference.simulator.observed_world import ObservedWorld
from reprise.cluster.worlds.reference.simulator.recovery_check import check_recovery
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.explore.acknowledgements import Acknowledgements
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.harness.checkers.reference.durability.disk_images import (
    AcknowledgedState,
    CheckedImage,
    ImageChecker,
    StartResult,
)
from reprise.harness.checkers.reference.run_keys import KEK
from reprise.harness.scenario import Scenario

POINTS = tuple(point for point in CATALOGUE if point not in FAILURE_POINTS)
"""Crash points; those that stand for a failing disk are left out."""

FINDINGS_MAX = 20
"""How many findings are kept: one missing fsync shows in thousands of images."""


class DiskCapture(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a node at one pass of a crash point. `config` is that of the node's
    next start.
    """

    node: str
    group: int
    point: str
    nth: int
    disk: SimDisk
    config: NodeConfig
    promised: AcknowledgedState


class ImageCoverage(msgspec.Struct, frozen=True, kw_only=True):
    """What was tried. `images` is the number of booted images; `complete` counts captures whose
    possible images were all booted.
    """

    points: dict[str, int]
    """Crash point -> number of captures."""
    photographs: int
    complete: int
    choices_max: int
    """The largest number of unsynced sectors and directory entries in a capture."""
    combinations: int
    images: int
    boots: int
    findings: Sequence[dict[str, Any]]
    findings_found: int

    @property
    def valid(self) -> Any:
        """False if there are findings, unknown if no image was booted: a pass must be earned."""
        return not self.findings if self.images else "unknown"

    @property
    def missed(self) -> list[str]:
        """Crash points that the run never reached."""
        return [point for point in POINTS if point not in self.points]


class _Capturer:
    """Takes the captures; see `WorldObserver`."""

    def __init__(self, passes: int) -> None:
        self.captures: list[DiskCapture] = []
        self.promises = Acknowledgements()
        self._last = 1 << (passes - 1)
        self._passed: dict[tuple[str, int, str, int], int] = {}

    def passed(self, node: str, group: int, point: str, disk: SimDisk, config: NodeConfig) -> None:
        if point in FAILURE_POINTS:
            return
        key = (node, group, point, self.promises.cutovers(node))
        nth = self._passed[key] = self._passed.get(key, 0) + 1
        if nth > self._last or nth & (nth - 1):
            return
        self.captures.append(
            DiskCapture(
                node=node,
                group=group,
                point=point,
                nth=nth,
                disk=disk.image(),
                config=msgspec.structs.replace(
                    config,
                    incarnation=config.incarnation + 1,
                    force_restore_on_start=False,
                    watched_points=(),
                ),
                promised=self.promises.of(node, group),
            )
        )

    def sent(self, group: int, message: Message) -> None:
        self.promises.sent(group, message)


def explore_images(
    scenario: Scenario, *, bound: int, passes: int, progress: Callable[[int, int, int], None]
) -> ImageCoverage:
    """Run `scenario` with its seed and boot the images that a power loss could leave.

    At most `bound` combinations of unsynced sectors and entries are tried for each capture, and
    `passes` captures taken of each crash point of each node. `progress` is called with the
    number of finished captures, of all captures, and of findings.
    """
    tape = Tape(scenario.seed)
    plan = make_plan(scenario, tape)
    capturer = _Capturer(passes)
    finished = simulate_plan(
        plan,
        tape,
        observers=(capturer.promises.observe,),
        make_world=partial(ObservedWorld, watcher=capturer),
    )
    checker = ImageChecker(finished.trace)
    # A separate tape: these draws do not belong to the run.
    below = Tape(scenario.seed).stream("images").below
    return _boot_all(
        capturer.captures,
        checker=checker,
        parts=plan.parts,
        bound=bound,
        below=below,
        zeros=scenario.zeros,
        progress=progress,
    )


def _boot_all(
    captures: Sequence[DiskCapture],
    *,
    checker: ImageChecker,
    parts: Components,
    bound: int,
    below: Callable[[int], int],
    zeros: bool,
    progress: Callable[[int, int, int], None],
) -> ImageCoverage:
    points: dict[str, int] = {}
    findings: list[dict[str, Any]] = []
    counts = dict.fromkeys(("complete", "choices_max", "combinations", "images", "boots"), 0)
    findings_found = 0
    for done, capture in enumerate(captures, 1):
        points[capture.point] = points.get(capture.point, 0) + 1
        counted, images = legal_images(capture.disk, bound, below, zeros=zeros)
        for image in images:
            seen = _boot(capture, image, parts)
            counts["boots"] += 1 + len(seen.again)
            problems = checker.judge(capture.promised, seen)
            findings_found += len(problems)
            findings += problems[: FINDINGS_MAX - len(findings)]
        counts["complete"] += counted.complete
        counts["choices_max"] = max(counts["choices_max"], counted.choices)
        counts["combinations"] += counted.tried
        counts["images"] += counted.images
        progress(done, len(captures), findings_found)
    return ImageCoverage(
        points=points,
        photographs=len(captures),
        findings=findings,
        findings_found=findings_found,
        **counts,
    )


def _boot(capture: DiskCapture, image: PowerLossImage, parts: Components) -> CheckedImage:
    """Start a node on the image, end it by a kill and by a power loss, and start it again; the
    image is read first.
    """
    group = capture.group
    dump = dump_disk(image.disk)
    disk = image.disk
    first = _start(disk, capture.config, parts, group, "the crash")
    powerless = disk.image()
    powerless.power_loss(None)
    later = msgspec.structs.replace(capture.config, incarnation=capture.config.incarnation + 1)
    again = [
        _start(disk, later, parts, group, "a kill"),
        _start(powerless, later, parts, group, "a power loss"),
    ]
    return CheckedImage(
        node=capture.node,
        group=group,
        point=capture.point,
        words=f"pass {capture.nth} of it, {image.description}",
        dump=dump["groups"].get(str(group), {"log": {"unreadable": "no directory"}}),
        epochs=dump["epochs"],
        first=first,
        again=again,
    )


def _start(
    disk: SimDisk, config: NodeConfig, parts: Components, group: int, how: str
) -> StartResult:
    awake = check_recovery(disk, config, parts, (lambda: KEK) if config.encryption else None)
    return StartResult(
        how=how, refusal=awake.refusal, halted_at=awake.halted_at, state=awake.states.get(group, {})
    )
