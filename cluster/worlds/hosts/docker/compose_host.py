"""`ComposeHost` runs one container of the user's compose file as a node, in the world ``docker``.

The container is started again after each end, so its files outlast a restart. Docker keeps them,
and only volumes are on the node's disk. No volume of Docker is made: each is a folder of that disk.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.systems.compose import deployment
from reprise.cluster.systems.compose.settings import is_spared
from reprise.cluster.worlds.assertion_writes import MOUNTED_FILE
from reprise.cluster.worlds.disks.container_changes import ContainerChanges
from reprise.cluster.worlds.hosts.docker.further_command import FurtherCommand
from reprise.cluster.worlds.hosts.docker.system_host import ContainerHost
from reprise.cluster.worlds.hosts.docker.system_program import ContainerProgram
from reprise.cluster.worlds.hosts.docker.writable_layer import changes_of, put_changes
from reprise.cluster.worlds.hosts.namespaces.process import RunningProgram
from reprise.cluster.worlds.images.node_files import FILLED, ContainerLayout, NodeFiles, filled
from reprise.cluster.worlds.linux.limits import limit_open_files

if TYPE_CHECKING:
    from docker.models.containers import Container


def without_volumes(containers: Mapping[str, deployment.Container]) -> list[str]:
    """Return the nodes from which a power loss can take nothing."""
    return [
        node
        for node, container in containers.items()
        if all(
            mount.kind == "tmpfs" or mount.read_only or mount.kept_by for mount in container.mounts
        )
    ]


def limit_of_power_losses(containers: Mapping[str, deployment.Container]) -> str:
    """Return what the verdict says about power losses in this world."""
    bare = [node for node in without_volumes(containers) if not is_spared(containers[node])]
    named = f", and there is none on {', '.join(bare)}" if bare else ""
    return f"in docker a power loss reaches only volumes{named}"


class ComposeHost(ContainerHost):
    """The host of one container of a compose file. Call `fill` once its disk is mounted."""

    files: NodeFiles
    _newest: ContainerProgram | None = None
    _made_for: object = None
    """The command and the variables of the container of `_newest`."""

    def fill(self, site: ContainerLayout) -> None:
        """Give the volumes their first content. Raises WorldFailed."""
        self.files = filled(self.name, site, self.disk.source, self.real_files, only_mounts=True)

    def expect_assertions(self) -> Path:
        return Path("/", MOUNTED_FILE)

    def container_changes(self) -> ContainerChanges | None:
        """Return what its container keeps outside its volumes; None unless it runs."""
        if self._newest is None or not self.is_running:
            return None
        mounted = [target for _, target, _ in self._mounts()]
        return changes_of(self._newest.container, self._newest.pid, mounted)

    async def terminate(self) -> None:
        """Send the container's signal to its command alone, as Docker does."""
        if self._newest is not None:
            self._newest.signal_command(self.files.container.stop_signal)

    def _launch_container(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> RunningProgram:
        if self.is_running:
            return self._launch_inside(command, environment, self.log)
        if not (self.real_files / FILLED).exists():  # it was wiped
            self.files.fill(only_mounts=True)
            self._made_for = None
        if is_hook:
            return self._start(self._new_container(command, environment))
        if self._newest is not None and self._made_for == (command, environment):
            self._newest.await_container()
            container = self._newest.container
        else:
            container = self._new_container(command, environment)
        self._newest, self._made_for = self._start(container, is_kept=True), (command, environment)
        for pid in self._newest.members() if self._limits.open_files else ():
            limit_open_files(pid, self._limits.open_files)
        return self._newest

    def _launch_inside(
        self, command: Sequence[str], environment: Mapping[str, str], output: Path
    ) -> FurtherCommand:
        assert self._newest is not None, "a program runs"
        return FurtherCommand(self._setting.client, self._newest, command, environment, output)

    def _mounts(self) -> list[tuple[str, str, bool]]:
        assertions = (str(self.disk.mount / MOUNTED_FILE), f"/{MOUNTED_FILE}", False)
        return [*self.files.mounts(), assertions]

    def _new_container(self, command: Sequence[str], environment: Mapping[str, str]) -> Container:
        from docker.types import Mount  # noqa: PLC0415 - an extra

        wanted, mounts = self.files.container, self._mounts()
        container = self._create(
            wanted.image_id,
            command,
            environment={**wanted.environment, **environment},
            user=wanted.user,
            group_add=[*wanted.further_groups],
            working_dir=wanted.folder,
            read_only=wanted.read_only,
            mounts=[
                Mount(target, self._setting.paths.of(source), type="bind", read_only=is_read_only)
                for source, target, is_read_only in mounts
                if source
            ],
            tmpfs={target: "exec,mode=1777" for source, target, _ in mounts if not source},
        )
        put_changes(container, Path(self.files.changed))
        return container
