"""Note where the plan of a night lies, and find it again from any checkout of its repository."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from reprise.commands.campaign.bisect.clone import top_of
from reprise.harness.git import GitFailed
from reprise.harness.records.night_plan_place import PlanPlace, read_plan_place, write_plan_place


def note_plan_place(store: Path, plan: str, file: Path, accept: Path | None) -> None:
    """Remember the `file` of `plan`, and the file that the command has given as ``--accept``."""
    file = file.parent.resolve() / file.name
    top = _top_of(file.parent)
    place = PlanPlace(
        file=str(file),
        in_repository=os.path.relpath(file, top) if top else "",
        accept=os.path.relpath(accept.resolve(), file.parent) if accept else "",
    )
    write_plan_place(store, plan, place)


def plan_file(store: Path, plan: str) -> Path | None:
    """Return the file of `plan`. That in the checkout around the current folder comes first."""
    place, top = read_plan_place(store, plan), _top_of(Path.cwd())
    files = [top / place.in_repository] if top else []
    return next(filter(Path.is_file, [*files, Path(place.file)]), None)


def _top_of(folder: Path) -> Path | None:
    with suppress(GitFailed):  # a night needs no git
        return top_of(folder)
    return None
