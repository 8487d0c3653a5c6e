"""Make a nightly plan ready to run: build the user's program, validate the plan's entries (its
searches and runs), and note which commit each of them tests.
"""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from reprise.cluster.masking.written import with_stand_ins
from reprise.cluster.systems.compose.deployment import deployment_in
from reprise.cluster.systems.compose.engine import images_made_since
from reprise.cluster.systems.secrets_around import kept_variables
from reprise.cluster.systems.system import System
from reprise.commands.campaign.bisect.old_builds import outdate_old_builds
from reprise.commands.campaign.bisect.todays_build import Build, build, secrets_of_build
from reprise.commands.campaign.nightly.exploration import request_of
from reprise.commands.campaign.nightly.plan import PlanContext, load_plan, name_and_build
from reprise.commands.campaign.nightly.project import with_commit
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.run.real_worlds import Say
from reprise.commands.campaign.subjects.known_names import known
from reprise.harness.errors import UserMistake
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.toml_reader import read_toml_text


def build_and_load(
    plan: Path, text: str, accepting: dict[str, Any], notice: Say
) -> tuple[NightPlan, Build]:
    """Build the user's program, and then check the entries, which may need its files.

    `accepting` has the options of the command for `PlanContext`. Raises UserMistake.
    """
    _, build_command = name_and_build(text)
    if build_command:
        notice(f"building: {with_stand_ins(build_command, 'build.sh')}")
        outdate_old_builds(plan.parent)
    began_s = time.time()
    built = build(build_command, plan.parent) if build_command else Build()
    context = PlanContext(
        known=known(),
        read=lambda name: read_toml_text(plan.parent / name),
        folder=plan.parent,
        **accepting,
    )
    try:
        loaded = load_plan(text, context)
        for step in loaded.steps:
            if step.explore is not None:
                request_of(step)
    except UserMistake as mistake:
        built = built.masked(secrets_of_build(build_command, plan.parent).mask())
        raise UserMistake(built.failure or str(mistake)) from None
    systems = _systems_of(loaded)
    kept = frozenset(name for system in systems for name in kept_variables(system))
    images = _built_images(loaded, systems, began_s) if build_command else None
    mask = secrets_of_build(build_command, plan.parent, kept).mask()
    steps = tuple(
        replace(step, commit=step.commit.masked(mask), built_images=images)
        for step in map(with_commit, loaded.steps)
    )
    return replace(loaded, steps=steps, keep_variables=kept), built.masked(mask)


def _systems_of(plan: NightPlan) -> list[type[System]]:
    systems = []
    for name in dict.fromkeys(
        scenario.system for step in plan.steps for scenario in step.scenarios
    ):
        with suppress(UserMistake):  # the reference cluster has no class
            systems.append(load_system(name))
    return systems


def _built_images(plan: NightPlan, systems: list[type[System]], began_s: float) -> frozenset[str]:
    worlds = {scenario.world for step in plan.steps for scenario in step.scenarios}
    if "docker" in worlds or any(map(deployment_in, systems)):
        with suppress(ValueError):  # the entry that needs Docker says what is wrong with it
            return images_made_since(began_s)
    return frozenset()
