"""Make a plan ready for a night: build the user's program, check the entries, note the commits."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from commands.campaign.nightly.exploration import request_of
from commands.campaign.nightly.plan import PlanContext, load_plan, name_and_build
from commands.campaign.nightly.project import Build, build, commit_of
from commands.campaign.run.places import Say
from commands.campaign.subjects.known_names import known
from harness.errors import UserMistake
from harness.records.night_folder import nights_of
from harness.records.night_plan import NightPlan
from harness.toml_reader import read_toml_text


def build_and_load(
    plan: Path, text: str, store: Path, accepting: dict[str, Any], notice: Say
) -> tuple[NightPlan, Build]:
    """Build the user's program, and then check the entries, which may need its files.

    `accepting` has the options of the command for `PlanContext`. Raises UserMistake.
    """
    name, build_command = name_and_build(text)
    for newest in nights_of(store, name)[:1]:
        newest.require_no_writer()  # two nights would share one program and one memory
    if build_command:
        notice(f"building: {build_command}")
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
        raise UserMistake(built.failure or str(mistake)) from None
    steps = tuple(msgspec.structs.replace(step, commit=commit_of(step)) for step in loaded.steps)
    return msgspec.structs.replace(loaded, steps=steps), built
