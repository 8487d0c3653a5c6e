"""Carry out an entry of a nightly plan that has the key ``explore``: check every crash state of a
program, as ``reprise explore --run`` does, and turn the result into the entry's line in the
summary.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.command_name import stored_command
from reprise.commands.campaign.explore.program.exploration import ExplorationRequest
from reprise.commands.campaign.explore.program.request import request_for
from reprise.commands.campaign.explore.program.storing import explore_and_store
from reprise.commands.campaign.nightly.contents import tracked_hash
from reprise.commands.campaign.nightly.observer import never_the_program
from reprise.commands.campaign.project.files import hash_of
from reprise.commands.campaign.run.progress import no_progress
from reprise.harness.errors import UserMistake
from reprise.harness.records.crash_causes import FOR_LACK_OF_TIME, Exploration
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_contents import TRACKED, Contents
from reprise.harness.records.night_evidence import Observation, Sample, TestedProgram, digest
from reprise.harness.records.night_memory import OWN_RUNS, causes_of_step, observation_file
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.records.night_progress import RunLine
from reprise.harness.records.night_sightings import explored_files, seen_in_exploration
from reprise.reports.crash_page import exploration_headline, main_finding

_MESSAGES_SHOWN = 5


def request_of(step: PlanEntry) -> ExplorationRequest:
    """Return what an entry with `explore` asks for. Raises UserMistake."""
    assert step.explore is not None
    given = msgspec.structs.asdict(step.explore)
    given["options"] = {"names": given.pop("names")}
    given["accept"] = Path(step.accept) if step.accept else None
    try:
        return request_for(
            **given,
            accept_all=step.accepts_all,
            is_accept_shared=step.is_accept_shared,
            budget_s=step.budget_s,
        )
    except UserMistake as mistake:
        raise UserMistake(f"entry {step.name!r}: {mistake}") from None


def explore_entry(
    step: PlanEntry, store: Path, folder: Path, show: Callable[[Exploration], None]
) -> RunLine:
    """Explore in the folder of the plan, `show` the result, and return its line. Its causes go to
    the entry's `folder`.
    """
    os.chdir(step.folder)
    request = request_of(step)
    exploration = explore_and_store(request, store, no_progress)
    lines = request.accepted.entries if request.accepted else []
    known = causes_of_step(step.name, folder)
    observation = msgspec.json.encode(_observation(step, exploration, known, store, lines))
    write_atomically(observation_file(folder, OWN_RUNS), observation)
    show(exploration)
    failing = [cause for cause in exploration.causes if not cause.accepted]
    message = (
        main_finding(exploration)
        or "; ".join(exploration.unknown)
        or exploration_headline(exploration)
    )
    if messages := [*dict.fromkeys(f'"{cause.message}"' for cause in failing)]:
        more = len(messages[_MESSAGES_SHOWN:])
        message += f"; messages: {', '.join(messages[:_MESSAGES_SHOWN])}"
        message += f" and {more} more" if more else ""
    return RunLine(
        world="local",
        workload=exploration.name,
        seed=0,
        seeds=0,
        valid=exploration.valid,
        wall_s=exploration.wall_s,
        words="; ".join([message, *(f"no longer occurs: {entry}" for entry in exploration.stale)]),
        report=exploration.report,
        command=stored_command("replay", failing[0].image) if failing else exploration.command,
        interrupted=exploration.interrupted,
        cause="; ".join(sorted({cause.entry for cause in failing})),
        explored=True,
    )


def _observation(
    step: PlanEntry,
    exploration: Exploration,
    known: Sequence[KnownCause],
    store: Path,
    lines: Sequence[str],
) -> Observation:
    """An exploration needs no reproducers: if it comes to its end, it has tried their states.

    `lines` are those of its file of accepted causes.
    """
    explore = step.explore
    assert explore is not None
    seen = seen_in_exploration(exploration)
    is_complete = not exploration.unknown
    accepted = (*(cause.signature for cause in seen if cause.is_accepted), *lines)
    # Only a failure records the files of the program, so those of known causes are hashed again.
    files = {name for cause in known for name in cause.program.parts}
    files.update(*(explored_files(Path(cause.image)) for cause in exploration.causes))
    for word in re.findall(r"[\w./+-]+", f"{explore.prepare} {explore.run} {explore.check}"):
        files.add(word if Path(word).is_file() else shutil.which(word) or "")
    parts = {name: part for name in sorted(files) if (part := hash_of(Path(name).absolute()))}
    parts["commands"] = digest([explore.prepare, explore.run, explore.check])
    parts["options"] = digest([explore.names, explore.zeros, explore.exempt])
    # With fewer kinds of fault, a pass says nothing about the causes of the others.
    faults = digest([explore.only, explore.depth, explore.errors])
    # Only the writes of its steps are recorded, so the tracked files count too.
    tracked = tracked_hash(Path.cwd(), never_the_program(step, store))
    others = {f"the {name} of the exploration": parts[name] for name in ("commands", "options")}
    contents = Contents(
        files={
            name: parts[name] for name in sorted(files - {"commands", "options"}) if name in parts
        },
        others=others | ({TRACKED: tracked} if tracked else {}),
    )
    is_clean = is_complete and not any(
        gap.endswith(FOR_LACK_OF_TIME) for gap in exploration.left_out
    )
    return Observation(
        entry=step.name,
        commit=step.commit,
        program=TestedProgram(parts, contents=contents),
        accept=accepted if is_complete else None,
        seen=seen,
        search=Sample(source=faults, runs=1, clean=int(is_clean), is_exhaustive=True),
    )
