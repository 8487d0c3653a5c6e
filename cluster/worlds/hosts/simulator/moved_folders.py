"""Lets a replay in the deterministic simulator see each folder under the path that it had in the
original run.

Programs print their paths and sort by them, and the length of a path moves their addresses. So a
copy of a project, of Reprise or of a virtual environment makes the same run only under the old
name. All mounts are in the namespace of the simulation; no real folder is changed.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.simulator.fixed_world import HIDDEN, RUN, FixedWorld
from reprise.cluster.worlds.hosts.simulator.programs import GuestCommand
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS
from reprise.cluster.worlds.linux.abi import BIND, RECURSIVE, call, mount

_READ_ONLY_AGAIN = BIND | 0x21
_MOVE = 0x2000
"""Flags of mount."""


class Move(NamedTuple):
    """A folder that is `now` here, and was there `then`.

    If the old folder still exists, only the `parts` are replaced in it, and what it lacks is added:
    it may hold other things that the run needs. The part ``""`` is the whole.
    """

    now: str
    then: str
    parts: Sequence[str] = ("",)
    is_project: bool = False
    """The runner gets the old name of the project; those of other folders only the nodes."""


def renamed(value: Any, folders: Mapping[str, str]) -> Any:
    """Return a text, or a list or table of texts, with other names for `folders`. Pure.

    Of two folders the inner one counts, and a path that has a new name already keeps it.
    """
    if isinstance(value, dict):
        return {name: renamed(item, folders) for name, item in value.items()}
    if isinstance(value, list):
        return [renamed(item, folders) for item in value]
    if not isinstance(value, str) or not folders:
        return value
    names = sorted({RUN, *folders, *folders.values()}, key=len, reverse=True)
    pattern = rf"(?<![\w.])({'|'.join(map(re.escape, names))})(?![\w.-])"
    return re.sub(pattern, lambda found: folders.get(found[0], found[0]), value)


class MovedFolders:
    """Make it before any file of the simulation is opened, because it may replace the root."""

    def __init__(self, moves: Sequence[Move], world: FixedWorld) -> None:
        self._old_names = {move.now: move.then for move in moves}
        self._waiting: list[Move] = []
        """An old folder stays as it is until the new one is named: the system may name the old."""
        self._covers: list[Path] = []
        for move in sorted(moves, key=lambda move: move.then):  # outer folders first
            if move.now == move.then:
                continue
            world.show_named(f"{move.now} {move.then}")
            if not move.is_project and os.access(f"{move.then}/.", os.R_OK):
                self._waiting.append(move)
            else:
                self._show(move)

    def _as_then(self, value: Any) -> Any:
        """Return `value` with the old names of folders; see `renamed`."""
        for move in [*self._waiting]:
            if renamed(value, {move.now: move.then}) != value:
                self._waiting.remove(move)
                self._show(move)
        return renamed(value, self._old_names)

    def command_as_then(self, command: GuestCommand) -> GuestCommand:
        """Return `command` with the old names of folders."""
        arguments, environment = self._as_then([[*command.arguments], {**command.environment}])
        path = command.environment.get("PATH", "")
        if path.endswith("//"):  # `hosts` has filled it up to a fixed length
            environment["PATH"] = environment["PATH"].rstrip("/").ljust(len(path), "/")
        return replace(command, arguments=arguments, environment=environment)

    def _show(self, move: Move) -> None:
        try:
            self._merge(Path(move.now), Path(move.then), move.parts)
        except OSError as error:
            raise WorldFailed(
                f"the simulator cannot show {move.now} as {move.then}, where it was in the run "
                f"({error.strerror}); put it there"
            ) from None
        while self._covers:
            mount("none", str(self._covers.pop()), flags=_READ_ONLY_AGAIN)

    def _merge(self, now: Path, then: Path, parts: Sequence[str]) -> None:
        if "" in parts or not os.access(f"{then}/.", os.R_OK):
            self._make_room(then)
            bind(now, then)
            return
        for name in sorted(os.listdir(now)):
            inner = [part[len(name) + 1 :] for part in parts if part.partition("/")[0] == name]
            if os.path.exists(now / name) and (inner or not os.path.lexists(then / name)):
                self._merge(now / name, then / name, inner)

    def _make_room(self, path: Path) -> None:
        """Let `path` be made. A folder above it that is read-only or closed is covered by one in
        memory, with the same entries as far as this user sees them.
        """
        folder = next(filter(os.path.exists, (path, *path.parents)))
        if folder == path or os.access(folder, os.W_OK):
            return
        cover_folder(folder, Path(HIDDEN, "cover"))
        self._covers.append(folder)


def cover_folder(folder: Path, cover: Path) -> None:
    """Put a folder in memory, with the same entries, over `folder`. It is built at `cover`."""
    cover.mkdir(exist_ok=True)
    mount("none", str(cover), "tmpfs", options="mode=755")
    for name in sorted(os.listdir(folder)) if os.access(folder, os.R_OK) else ():
        with suppress(FileNotFoundError):  # another program has just removed it
            if (folder / name).is_symlink():
                (cover / name).symlink_to((folder / name).readlink())
            else:
                bind(folder / name, cover / name)
    if folder == folder.parent:  # a mount on the root would not be seen
        (cover / ".real").mkdir()
        call("syscall", NUMBERS["pivot_root"], bytes(cover), bytes(cover / ".real"))
    else:
        mount(str(cover), str(folder), flags=_MOVE)


def bind(source: Path, target: Path) -> None:
    """Show `source` at `target`, which is made if it is missing."""
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        (target.mkdir if os.path.isdir(source) else target.touch)()
    mount(str(source), str(target), flags=BIND | RECURSIVE)
