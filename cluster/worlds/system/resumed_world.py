"""`ResumedWorld` tests the recovery from a crash without repeating the load that came before it.

Its nodes are all down at first, on the disks that a crash at one moment of an earlier, recorded run
could have left (a `CrashedCluster`). It continues the time and the trace of that run.
"""

from __future__ import annotations

import os
import pwd
import stat
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal
from uuid import UUID

import msgspec
from msgspec.structs import replace

from reprise.cluster.trace import Backtrace, Event, Logged, Reported, Started
from reprise.cluster.worlds.disks.crash_images.image_files import write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.file_tree import entries_below
from reprise.cluster.worlds.images.node_files import FILLED, NodeFiles
from reprise.cluster.worlds.masked_folder import RunSecrets
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.system.effect_watch import EffectWatch
from reprise.cluster.worlds.system.node import Incarnation, NodeSlot
from reprise.cluster.worlds.system.progress import ExitRules
from reprise.cluster.worlds.system.world import SystemWorld

Membership = Literal["member", "changing", "out"]
"""A node that is joining or leaving is started, but need not serve. One that is out stays down."""
LayOut = Callable[[CrashImage, Path], None]
"""Lets an empty folder, or another that takes its place, hold the image of a disk."""
_TICK_S = 0.02
"""The times of files advance at least so often."""


class CrashedNode(msgspec.Struct, frozen=True, kw_only=True):
    """One node after the crash."""

    disk: CrashImage
    folder: CrashImage
    """Of a container: its `ContainerChanges`."""
    given: dict[str, int] = {}
    """The files, with their modes, that are on the disk as a container has got them from its image
    or from the host. `disk` lacks them: they are many, and some are private.
    """
    log: str
    """Its last lines."""
    boot_id: str
    """Empty after a power loss, which ends a boot."""
    membership: Membership = "member"
    has_rejoined: bool = False
    version: str = ""
    """The one with which it starts, if the system has several."""

    def without_given(self, numbers: Mapping[str, int]) -> CrashedNode:
        """Move to `given` the files that still have these `numbers`."""
        files = self.disk.files
        given = {path: mode for path, (at, mode, _) in files.items() if numbers.get(path) == at}
        own = {path: file for path, file in files.items() if path not in given}
        return replace(self, disk=replace(self.disk, files=own), given=given)


class CrashedCluster(msgspec.Struct, frozen=True, kw_only=True):
    """All nodes after a crash at `at_ns` of their run, with what that run knew about them."""

    at_ns: int
    nodes: dict[str, CrashedNode]
    trace: list[Event]
    raft_events: list[Reported] = []
    home: str
    addresses: dict[str, str] = {}
    attributes: dict[str, Any]
    """`RecordedWorld` explains these three."""
    methods: list[str]
    program: str
    first_start_ns: int

    @property
    def members(self) -> tuple[str, ...]:
        """The nodes that must serve again."""
        return tuple(name for name, node in self.nodes.items() if node.membership == "member")


class ResumedWorld(SystemWorld):
    """Continues the time and the trace of that run. Once it is up, its `nodes` are the members."""

    def __init__(
        self, crashed: CrashedCluster, lay_out: LayOut, *arguments: Any, **more: Any
    ) -> None:
        super().__init__(*arguments, **more)
        self._crashed, self._lay_out = crashed, lay_out
        self.member_record.is_known = False
        self.program, self._progress.first_start_ns = crashed.program, crashed.first_start_ns
        # Most such runs are thrown away. A caller that keeps one masks its folder with `secrets`.
        self._masks = RunSecrets(self._folder, is_guarded=False, patterns=())

    async def up(self) -> None:
        """Give the nodes their files. The nemesis starts them, as after any crash."""
        self._mask(self._first_secrets())
        await self._hosts.open()
        vars(self.system).update(self._crashed.attributes)
        self._make_nodes()
        for name, node in self._crashed.nodes.items():
            self._restore(self.slots[name], node)
        self.slots.members = self.client_nodes = self._crashed.members
        self._progress.is_up = True

    async def client_methods(self) -> frozenset[str]:
        return frozenset(self._crashed.methods)

    def begin(self, settings: RunSettings, exit_rules: ExitRules) -> None:
        super().begin(settings, exit_rules)
        self._timeline.start_ns -= self._crashed.at_ns
        self._trace.events[:0] = self._crashed.trace

    def _watch_effects(self) -> EffectWatch:
        return EffectWatch({}, self._hosts)  # it makes no faults

    def _before_launch(self, nodes: Sequence[str]) -> Sequence[str]:
        changing = [
            name for name, slot in self.slots.items() if slot.is_leaving and not slot.began_ns
        ]
        return [*nodes, *changing]

    def restarted_without_install(self, _nodes: Sequence[str]) -> None:
        """Its disks keep no ledger."""

    def trace(self) -> Sequence[Event]:
        """A node that need not serve may also log why it does not."""
        return [
            event
            for event in super().trace()
            if event.node in self.nodes or not isinstance(event, Logged | Backtrace)
        ]

    def _restore(self, slot: NodeSlot, node: CrashedNode) -> None:
        host = self._hosts.hosts[slot.name]
        if host.files:
            _restore_container(host.files, replace(node, disk=node.disk.whole()), host.data)
            host.expect_assertions()  # Docker mounts that file in any case
        else:
            write_image(node.folder, str(host.folder))
            self._lay_out(node.disk, host.real_files)
        if slot.service.user and self.name == "local":
            _give_to(slot.service.user, host.data)
        host.log.write_text(node.log, encoding="utf-8")
        if node.boot_id:
            host.boot_id = UUID(node.boot_id)
        slot.node.rejoined = node.has_rejoined
        slot.node.version = node.version or slot.node.version
        slot.is_leaving = node.membership == "changing"
        slot.is_out = node.membership == "out"
        slot.incarnations = [
            Incarnation(event.incarnation, log_start=0, ended_ns=self._crashed.at_ns)
            for event in self._crashed.trace
            if isinstance(event, Started) and event.node == slot.name
        ]


def _restore_container(files: NodeFiles, node: CrashedNode, disk: Path) -> None:
    try:
        _keep_only_given(node, Path(files.disk))
    except FileNotFoundError as error:
        lacking = os.path.relpath(error.filename, files.disk)
        raise WorldFailed(
            f"the crash state needs /{lacking}, which its image and mounts no longer have; "
            "record anew with the scenario.toml of its run"
        ) from None
    times = {path: ns for path, ns in node.disk.modified_ns.items() if path not in node.given}
    write_image(replace(node.disk, modified_ns=times), str(disk))
    Path(files.changed).mkdir(exist_ok=True)
    write_image(node.folder, files.changed)


def _keep_only_given(node: CrashedNode, disk: Path) -> None:
    """Make a disk that was just filled ready for the files of a crash state. Only the given files
    stay. They get their modes and owners.
    """
    state = node.disk
    for path, found in reversed([*entries_below(disk)]):
        name = os.path.relpath(path, disk)
        if stat.S_ISDIR(found.st_mode):
            if name not in state.folders:
                Path(path).rmdir()
        elif name not in node.given or not stat.S_ISREG(found.st_mode):
            Path(path).unlink()
    for name, mode in node.given.items():
        file = disk / name
        with suppress(OSError):  # without root all files are ours
            os.chown(file, *state.owners[name])
        file.chmod(mode & ~(stat.S_ISUID | stat.S_ISGID))
        os.utime(file, ns=(state.modified_ns[name], state.modified_ns[name]))
    if FILLED in node.given:
        os.chown(disk / FILLED, -1, -1)  # its time of change must be the last
        time.sleep(_TICK_S)


def _give_to(user: str, folder: Path) -> None:
    """A state from another machine, or from a run without root, has other ids of users."""
    # A user namespace has no other users, and the start reports one that this machine lacks.
    with suppress(OSError, KeyError):
        account = pwd.getpwnam(user)
        if folder.stat().st_uid == account.pw_uid:
            return
        for path, _ in entries_below(folder):
            os.chown(path, account.pw_uid, account.pw_gid, follow_symlinks=False)
