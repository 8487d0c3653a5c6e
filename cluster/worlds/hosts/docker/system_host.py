"""`ContainerHost` is the host of one node of a system under test in the world ``docker``. It starts
each of the node's programs in a new container.

A node's folder has the same short path in the container as here, and its disk is mounted in it.
"""

from __future__ import annotations

import io
import os
import tarfile
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.docker.cleanup import labels
from reprise.cluster.worlds.hosts.docker.engine_paths import EnginePaths
from reprise.cluster.worlds.hosts.docker.system_program import ContainerProgram
from reprise.cluster.worlds.hosts.docker.waits import DAEMON_S, waiting_for_docker
from reprise.cluster.worlds.hosts.namespaces.process import RunningProgram
from reprise.cluster.worlds.hosts.namespaces.program_host import ProgramHost
from reprise.cluster.worlds.linux.call_counter import CallCounter, can_count
from reprise.cluster.worlds.linux.limits import GroupLimits, group_of
from reprise.cluster.worlds.linux.repair_journal import ChangeLog
from reprise.cluster.worlds.world import Limits

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container
    from docker.types import Mount

_REFUSED_BY_LINUX = {
    "FALLOC_FL_COLLAPSE_RANGE": {"fallocate": "mode & 0x08"},
    "FALLOC_FL_INSERT_RANGE": {"fallocate": "mode & 0x20"},
    "ioctl FS_IOC_FIEMAP": {"ioctl": "cmd == 0xC020660B"},
    "RWF_NOWAIT": {"preadv2": "flags & 0x8", "pwritev2": "flags & 0x8"},
}
"""These calls never reach a mounted disk. A tracepoint does not tell which file they were for."""

_SHARED_MEMORY = "1g"


class ContainerSetting(NamedTuple):
    """What is needed to create the containers of one node."""

    client: DockerClient
    run: str
    holder: str
    """The container whose network they use."""
    image: str
    readable: Sequence[Mount]
    paths: EnginePaths


class ContainerHost(ProgramHost):
    """The host of one node."""

    def __init__(
        self, name: str, address: str, *, setting: ContainerSetting, changes: ChangeLog, **disk: Any
    ) -> None:
        """`disk` are the other arguments of `ProgramHost`."""
        super().__init__(name, address, **disk)
        self._setting, self._changes = setting, changes
        self._group: GroupLimits | None = None
        self._syncs = CallCounter({"sync": "", "syncfs": ""})
        """Docker starts its programs, so their `sync` and `syncfs` store nothing on its disk."""
        self._refusals = {name: CallCounter(calls) for name, calls in _REFUSED_BY_LINUX.items()}

    def use_holder(self, holder: str) -> None:
        """Give its next programs the network and the host name of another holder."""
        self._setting = self._setting._replace(holder=holder)

    def close(self) -> None:
        super().close()
        for counter in (self._syncs, *self._refusals.values()):
            counter.close()

    async def disk_differences(self) -> list[str]:
        refused = [name for name, counter in self._refusals.items() if counter.calls]
        return [*await super().disk_differences(), *refused]

    def _missed_syncs(self) -> str:
        if not can_count():
            return "any sync or syncfs (this kernel cannot count them; use --world local)"
        return "sync or syncfs (use --world local)" if self._syncs.calls else ""

    async def await_past_exit(self) -> None:
        """See `cluster.worlds.system.exits.ReportsExitsLate`."""
        if isinstance(self._program, ContainerProgram) and self._program.has_ended():
            await self.wait(DAEMON_S)

    def _launch(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> RunningProgram:
        with waiting_for_docker(f"start {self.name}"):
            return self._launch_container(command, user, environment, is_hook=is_hook)

    def _launch_container(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> RunningProgram:
        from docker.types import Mount, Ulimit  # noqa: PLC0415 - an extra

        self.data.parent.chmod(0o755)
        if user:
            os.chown(self.data, *self._ids_of(user))
        files = self._limits.open_files
        real = self.recorded_folder.disk.mount if self.recorded_folder else self.log.parent
        own = Mount(str(self.folder), self._setting.paths.of(real), type="bind")
        container = self._create(
            self._setting.image,
            command,
            user=user or "0:0",
            environment=dict(environment),
            mounts=[*self._setting.readable, own],
            working_dir=str(self.data),
            security_opt=["no-new-privileges"],
            ulimits=[Ulimit(name="nofile", soft=files)] if files else None,
        )
        return self._start(container)

    def _create(self, image: str, command: Sequence[str], **options: Any) -> Container:
        """Make a container of the run in the network of this host. Raises WorldFailed."""
        from docker.errors import APIError  # noqa: PLC0415 - an extra
        from docker.types import LogConfig  # noqa: PLC0415 - an extra

        try:
            return self._setting.client.containers.create(
                image,
                entrypoint=[*command],
                labels=labels(self._setting.run),
                network_mode=f"container:{self._setting.holder}",
                userns_mode="host",
                shm_size=_SHARED_MEMORY,
                log_config=LogConfig(type="none"),
                healthcheck={"test": ["NONE"]},  # the world asks when it wants to know
                **options,
            )
        except APIError as error:
            raise WorldFailed(
                f"Docker makes no container for {self.name}: {error.explanation}"
            ) from None

    def _start(self, container: Container, *, is_kept: bool = False) -> ContainerProgram:
        program = ContainerProgram(container, self.log, is_kept=is_kept)
        members = program.members()
        for counter in (self._syncs, *self._refusals.values()):
            counter.watch(members)
        self._group = None
        self._limit_group(program, self._limits)
        return program

    def _limit_group(self, program: RunningProgram | None, limits: Limits) -> None:
        if program is None:
            return
        if self._group is None:
            if not limits.cpu_percent and not limits.memory_bytes:
                return
            try:
                membership = Path(f"/proc/{program.pid}/cgroup").read_text()
            except OSError:
                return
            self._group = GroupLimits(group_of(membership), self._changes)
        self._group.apply(limits)

    def _ids_of(self, user: str) -> tuple[int, int]:
        """Return the ids of user and group. Raises WorldFailed for an unknown user."""
        if user.isdecimal():
            return int(user), int(user)
        if user not in self._users:
            raise WorldFailed(
                f"the image {self._setting.image} has no user {user!r}: create it there"
            )
        return self._users[user]

    @cached_property
    def _users(self) -> dict[str, tuple[int, int]]:
        """The users of the image; nothing is started to read them."""
        container = self._create(self._setting.image, ["true"])
        try:
            pieces, _ = container.get_archive("/etc/passwd")
            with tarfile.open(fileobj=io.BytesIO(b"".join(pieces))) as archive:
                file = archive.extractfile("passwd")
                rows = [line.decode().split(":") for line in file or ()]
        finally:
            container.remove(v=True)
        return {row[0]: (int(row[2]), int(row[3])) for row in rows if len(row) > 3}
