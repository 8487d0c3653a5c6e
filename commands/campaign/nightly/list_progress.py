"""Store how far the search of a nightly run has come with its goals (planned faults and crash
states), and read that in the next night. So a list that is too long for one night is completed over
several.
"""

from __future__ import annotations

from collections.abc import Callable
from hashlib import sha256
from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.commands.campaign.search.sources.checklist import ChecklistProgress
from reprise.harness.errors import UserMistake
from reprise.harness.migration.formats import decode_stored
from reprise.harness.migration.nights import migrated_list_progress
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import memory_folder
from reprise.harness.version import FORMAT


class _Stored(msgspec.Struct):
    progress: ChecklistProgress
    format: int = FORMAT


def list_progress(
    step: Path, entry: str, number: int
) -> tuple[ChecklistProgress, Callable[[ChecklistProgress], None]]:
    """Return how far earlier nights have come with the scenario `number` of an `entry`, which has
    the folder `step` tonight, and a function that stores how far this night has. Raises
    UserMistake.
    """
    night = NightFolder(step.parents[1])
    name = sha256(f"{number} {entry}".encode()).hexdigest()[:16]  # an entry may have any name
    kept = memory_folder(night.store, night.path.parent.name) / "lists" / f"{name}.json"
    # A night that is continued after an interruption must plan its seeds as it did before.
    begun = step / f"list-{number}.json"
    progress = read_list(begun if begun.exists() else kept)

    def keep(reached: ChecklistProgress) -> None:
        if reached or kept.exists():
            write_atomically(begun, msgspec.json.encode(_Stored(progress)))
            kept.parent.mkdir(parents=True, exist_ok=True)
            write_atomically(kept, msgspec.json.encode(_Stored(reached)))

    return progress, keep


def read_list(file: Path) -> ChecklistProgress:
    """Read one of these files; a missing one is empty. Raises UserMistake."""
    try:
        return decode_stored(file.read_bytes(), _Stored, file, migrated_list_progress).progress
    except FileNotFoundError:
        return {}
    except msgspec.MsgspecError as error:
        raise UserMistake(f"{file} is damaged: {error}; the next night sets it aside") from None
