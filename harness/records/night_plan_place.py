"""Where the plan of a nightly run lies, so that commands which get only a bug's name find it."""

from __future__ import annotations

from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import memory_folder


class PlanPlace(msgspec.Struct, frozen=True, kw_only=True):
    """That of the last night."""

    file: str = ""
    in_repository: str = ""
    """The path of `file` from the top of its repository, which also holds on another machine."""
    accept: str = ""
    """The value of ``--accept``, from the folder of the plan."""


def write_plan_place(store: Path, plan: str, place: PlanPlace) -> None:
    """Store it in the memory of `plan`, or in `store` itself if that is the folder of a night."""
    write_atomically(_file(store, plan), msgspec.json.encode(place))


def read_plan_place(store: Path, plan: str) -> PlanPlace:
    """One that is missing or damaged is empty; the next night writes it again."""
    try:
        content = _file(store, plan).read_bytes()
        return msgspec.json.decode(content, type=PlanPlace)
    except (OSError, msgspec.MsgspecError):
        return PlanPlace()


def _file(store: Path, plan: str) -> Path:
    is_night = NightFolder(store).journal.exists()
    return (store if is_night else memory_folder(store, plan)) / "plan.json"
