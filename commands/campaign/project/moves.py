"""Find the folders of a simulated run that are at another path when it is replayed, such as a
project that was copied. An exact replay needs the same paths.

`cluster.worlds.hosts.simulator.moved_folders` shows them to the nodes where they were.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Sequence
from typing import Final

from reprise.cluster.python_path import ROOT
from reprise.cluster.worlds.hosts.simulator.fixed_world import TEMPORARY
from reprise.cluster.worlds.hosts.simulator.moved_folders import Move, renamed
from reprise.commands.campaign.project.copies import ProgramCopy
from reprise.commands.campaign.project.files import OUR_PARTS
from reprise.commands.campaign.project.systems import is_file
from reprise.harness.store import RunFolder

_OURS: Final = {"reprise": Move(str(ROOT), str(ROOT), OUR_PARTS)}
"""By their names in `RunResult.folders`."""
if sys.prefix != sys.base_prefix:
    _OURS["virtual environment"] = Move(sys.prefix, sys.prefix)


def folders_seen(moves: Sequence[Move]) -> dict[str, str]:
    """Return `RunResult.folders` for a run with these `moves`."""
    seen = {move.now: move.then for move in moves}
    return {name: seen.get(ours.now, ours.now) for name, ours in _OURS.items()} | seen


def moves_since(run: RunFolder, copy: ProgramCopy) -> tuple[Move, ...]:
    """Return the moves for a replay of `run`. A changed program needs none: its run is another
    anyway, and its messages should name the files that the user edits.
    """
    seen = run.read_results().folders
    moves = [ours._replace(then=seen.get(name, ours.now)) for name, ours in _OURS.items()]
    if (project := copy.project) and copy.root:
        has_its_name = not is_file(copy.system) or copy.system.endswith(f"/{project.main}")
        then = seen.get(project.root, project.root) if has_its_name else str(copy.root)
        moves.append(Move(str(copy.root), then, tuple(project.files), is_project=True))
    moves = [move for move in moves if _is_plain(move.now) and _is_plain(move.then)]
    has_moved = any(move.now != move.then for move in moves)
    return tuple(moves) if has_moved and not copy.changed else ()


def as_now(words: Iterable[str], moves: Sequence[Move]) -> list[str]:
    """Return what guests have named, with the paths that it has outside the simulation."""
    new_names = {move.then: move.now for move in moves}
    return [renamed(word, new_names) for word in words]


def _is_plain(folder: str) -> bool:
    """Return whether this is no folder that a simulation makes itself."""
    is_whole = folder.startswith("/") and folder == os.path.normpath(folder)
    return is_whole and folder not in TEMPORARY and folder.split("/")[1] not in ("", "proc", "sys")
