"""The backup and restore that a nemesis can ask for: saves a backup of the system under test and
restores it into wiped nodes, by the *hooks* (methods) that the user has written for that.

Each node gets a copy of the backup in its own folder, since its commands may see no other.
"""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from pathlib import Path

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.system import System
from reprise.cluster.trace import RestoreBegun, Restored
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.file_tree import files_below
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.data_damage import DataDamage
from reprise.cluster.worlds.system.hooks import hook_timeout_s, start_timeout_s, try_hook
from reprise.cluster.worlds.system.leadership import Leadership
from reprise.cluster.worlds.system.new_identities import NewIdentities
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.preparation import prepare
from reprise.cluster.worlds.system.startup import Startup
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder

_AGAIN_S = 0.5


class Backups:
    """The capability ``backups`` of a world."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        system: System,
        slots: NodeSlots,
        timeline: WallTimeline,
        trace: TraceRecorder,
        thread: CallThread,
        leaderships: Mapping[str, Leadership],
        damage: DataDamage,
        startup: Startup,
        identities: NewIdentities,
    ) -> None:
        self._system = system
        self._slots = slots
        self._timeline = timeline
        self._trace = trace
        self._thread = thread
        self._leaderships = leaderships
        self._damage = damage
        self._startup = startup
        self._identities = identities

    async def save(self, node: str, limit_ns: int) -> str:
        """Try to save a backup at `node` for `limit_ns`; return what went wrong, or ``""``."""
        slot, path = self._slots[node], _path(self._slots[node])

        async def save() -> str:
            await asyncio.to_thread(self._clear, slot)
            return await self._try("save_backup", slot)

        if error := await self._until_it_works(save, limit_ns / 1e9):
            return error
        if not await asyncio.to_thread(_has_bytes, path):
            return (
                f"save_backup has left an empty backup at {node}; "
                "it must write to the path that it gets, which is {backup} in TOML"
            )
        return ""

    async def restore(self, saved_at: str, applied_ns: int, *, as_new: bool) -> None:
        """Wipe the system's own nodes, which were just killed, and give them the backup of
        `saved_at`; `as_new` nodes, under new names and addresses. They may still have to be
        started. Raises WorldFailed.
        """
        slots, began_ns = self._slots.of_service(OWN), self._timeline.now_ns()
        for slot in slots:
            self._trace.record(RestoreBegun(node=slot.name, incarnation=len(slot.incarnations)))
        for slot in slots:
            await self._damage.empty_disk(slot.name)
            slot.node.rejoined = False
            if as_new:
                await self._identities.give(slot)
            if slot.name != saved_at:
                await asyncio.to_thread(self._clear, slot)
                await asyncio.to_thread(_copy, _path(self._slots[saved_at]), _path(slot))
        if self._system.restores_online:
            await self._startup.start_as_new()
            error = await self._until_it_works(self._restore_online, start_timeout_s(self._system))
        else:
            error = await self._restore_offline()
        if error:
            raise WorldFailed(f"{error}; see whether that works by hand, with {_shown(saved_at)}")
        for slot in slots:
            restored = Restored(
                node=slot.name,
                incarnation=len(slot.incarnations),
                began_ns=began_ns,
                saved_at=saved_at,
                applied_ns=applied_ns,
            )
            self._trace.record(restored)

    def _clear(self, slot: NodeSlot) -> None:
        """Leave an empty folder for the backup, into which the user of the node can write."""
        folder = _path(slot).parent
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        folder.parent.chmod(0o755)
        folder.chmod(0o755)
        if self._timeline.name == "docker":  # only an image knows its user, who owns the data
            owner = slot.host.data.stat()
            shutil.chown(folder, owner.st_uid, owner.st_gid)
        elif slot.service.user:
            with suppress(OSError, LookupError):  # a user namespace has no other users
                shutil.chown(folder, slot.service.user)

    async def _restore_online(self) -> str:
        leaders = await self._leaderships[OWN].leaders()
        slot = self._slots[leaders[0]] if leaders else self._slots.of_service(OWN)[0]
        return await self._try("restore_backup", slot)

    async def _restore_offline(self) -> str:
        """There is no second try: it would meet the files of the first."""
        for slot in self._slots.of_service(OWN):
            await prepare(self._system, slot, self._thread)
            if error := await self._try("restore_backup", slot):
                return error
            await slot.host.settle()  # an operator is slower than the kernel's writeback
        return ""

    async def _try(self, name: str, slot: NodeSlot) -> str:
        hook, limit_s = getattr(self._system, name), hook_timeout_s(self._system)
        error = await try_hook(self._system, name, hook, slot.node, _path(slot), limit_s=limit_s)
        return error and f"{name} fails at {slot.name}: {error}"

    async def _until_it_works(self, attempt: Callable[[], Awaitable[str]], limit_s: float) -> str:
        end_ns = self._timeline.now_ns() + limit_s * 1e9
        while (error := await attempt()) and self._timeline.now_ns() < end_ns:  # noqa: ASYNC110 - no event tells
            await asyncio.sleep(_AGAIN_S)
        return error


_IN_FOLDER = Path("kept", "last-backup", "backup")
"""A run that passes removes this with the disks."""


def _path(slot: NodeSlot) -> Path:
    return slot.host.folder / _IN_FOLDER


def _shown(node: str) -> str:
    return f"{Path('nodes', node, _IN_FOLDER)} of this run"


def _has_bytes(path: Path) -> bool:
    if path.is_dir():
        return any(status.st_size for _, status in files_below(path))
    return path.exists() and path.stat().st_size > 0


def _copy(source: Path, target: Path) -> None:
    """A tool may have made its backup readable only to its owner."""
    shutil.copytree(source.parent, target.parent, symlinks=True, dirs_exist_ok=True)
    owner = source.stat()
    if target.stat().st_uid != owner.st_uid:
        for path in (target, *target.rglob("*")):
            os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)
