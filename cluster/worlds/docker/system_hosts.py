"""Containers as the hosts of a system's nodes. Implements `SystemHosts` of
`cluster.worlds.system.hosts`.

Each node has one container that holds its address and does nothing, and one for each program that
runs (`system_program`). A node's folder has the same short path in the container as here, and its
disk is mounted in it. Programs reach the other nodes and this machine, and nothing else.
"""

from __future__ import annotations

import asyncio
import io
import os
import secrets
import tarfile
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any
from zlib import crc32

from cluster.node_names import OWN, service_of
from cluster.worlds.docker.base import base_image
from cluster.worlds.docker.cleanup import labels, remove_leftovers, remove_run
from cluster.worlds.docker.command_output import output_of
from cluster.worlds.docker.daemon import connect, require_daemon_here, require_host, require_visible
from cluster.worlds.docker.network import make_network
from cluster.worlds.docker.system_program import ContainerProgram
from cluster.worlds.errors import WorldFailed
from cluster.worlds.host.guard import Guard
from cluster.worlds.host.limits import GroupLimits, group_of
from cluster.worlds.host.network import HostNetwork, NodeInterface
from cluster.worlds.host.power_disk.power_disk import NameRule, require_fuse
from cluster.worlds.host.repair_journal import ChangeLog, changes_directory, repair
from cluster.worlds.host.short_path import short_path
from cluster.worlds.isolated.process import RunningProgram
from cluster.worlds.isolated.program_host import ProgramHost
from cluster.worlds.system.programs import portable
from cluster.worlds.world import Limits

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container
    from docker.types import Mount


_PASSWORDS = "/etc/passwd"
_SHARED_MEMORY = "1g"


class ContainerHosts:
    """The hosts of one run."""

    def __init__(
        self,
        nodes: Sequence[str],
        directory: Path,
        *,
        image: str,
        service_images: Mapping[str, str] = {},
        files: Path | None = None,
        name_rule: NameRule = "ext4",
        zeros: bool = True,
        seed: int = 0,
    ) -> None:
        """`image` is that of the system's own nodes. `files` is a folder that programs may read,
        at the same path as here.

        For the others see `cluster.worlds.isolated.hosts.IsolatedHosts`.
        """
        self.hosts: Mapping[str, ContainerHost] = {}
        self._nodes = tuple(nodes)
        self._directory = directory.absolute()
        self._images = {OWN: image, **service_images}
        self._files = files
        self._name_rule: NameRule = name_rule
        self._zeros = zeros
        self._seed = seed
        self._run = f"{directory.name}-{secrets.token_hex(4)}"
        self._network: HostNetwork | None = None
        self._client: DockerClient | None = None
        self._undo = ExitStack()

    @property
    def network(self) -> HostNetwork:
        """The faults of the network; only after `open`."""
        assert self._network is not None, "`open` comes first"
        return self._network

    async def open(self) -> None:
        require_host()
        require_fuse()
        self._client = connect()
        self._undo.callback(Guard(containers=True).dismiss)
        try:
            await asyncio.to_thread(self._open, self._client)
            await asyncio.gather(
                *(asyncio.to_thread(host.disk.start) for host in self.hosts.values())
            )
        except Exception:  # after a cancellation threads still work, so the world closes later
            self.close()
            raise

    def close(self) -> None:
        """See `SystemHosts`. The files of each disk stay in ``data``."""
        self._undo.close()
        if self._client is not None:
            # Again, for a container that was being made meanwhile.
            remove_run(self._client, self._run)
            self._client.close()

    def command(self, command: Sequence[str], install: str) -> list[str]:
        """See `SystemHosts`. The container finds the program; its Python is not ours."""
        return portable(command)

    def version(self, command: Sequence[str], service: str = OWN) -> str:
        if not command:
            return ""
        client = connect()
        try:
            output = output_of(
                client,
                self._images[service],
                self._run,
                stderr=True,
                entrypoint=portable(command),
                userns_mode="host",
                mounts=self._readable(),
            )
        except WorldFailed:
            return ""
        finally:
            client.close()
        return output.strip().partition("\n")[0]

    def _open(self, client: DockerClient) -> None:
        require_daemon_here(client)
        repair(changes_directory())
        remove_leftovers(client)
        self._undo.callback(remove_run, client, self._run)
        network, addresses = make_network(client, self._run, self._nodes, internal=True)
        base = base_image(client, os.environ.get("REPRISE_BASE_IMAGE", ""), lambda _line: None)

        def hold(node: str) -> Container:
            return _hold_address(
                client, node, base, run=self._run, network=str(network.name), addresses=addresses
            )

        with ThreadPoolExecutor(max_workers=len(self._nodes)) as pool:
            holders = dict(zip(self._nodes, pool.map(hold, self._nodes), strict=True))
        changes = ChangeLog(changes_directory(), self._run)
        self._undo.callback(changes.close)
        self._network = HostNetwork(
            {
                node: NodeInterface(
                    address=addresses[node],
                    namespace=f"/proc/{holder.attrs['State']['Pid']}/ns/net",
                )
                for node, holder in holders.items()
            },
            label=f"{crc32(self._run.encode()):08x}",
            namespace="",
            changes=changes,
            seed=self._seed,
        )
        self._undo.callback(self._network.close)
        owners = {name: _Owners(client, image, self._run) for name, image in self._images.items()}
        short = short_path(self._directory / "nodes", changes)
        self.hosts = {
            node: ContainerHost(
                node,
                addresses[node],
                folder=self._directory / "nodes" / node,
                seen_as=short / node,
                name_rule=self._name_rule,
                zeros=self._zeros,
                changes=changes,
                start=self._starter(
                    client, str(holder.id), self._directory / "nodes" / node, short / node
                ),
                owner=owners[service_of(node)].of,
            )
            for node, holder in holders.items()
        }
        for host in self.hosts.values():
            self._undo.callback(host.close)
            host.tear_by(self._seed)

    def _readable(self) -> list[Mount]:
        """Return the mount of the folder that programs may read."""
        from docker.types import Mount  # noqa: PLC0415 - an extra

        if self._files is None or self._files == Path("/"):
            return []
        given = Mount(str(self._files), str(self._files), type="bind", read_only=True)
        given["BindOptions"] = {"NonRecursive": True}
        return [given]

    def _starter(
        self, client: DockerClient, holder: str, folder: Path, seen_as: Path
    ) -> Callable[..., ContainerProgram]:
        """Return what starts a program on the host with the container `holder`."""
        from docker.types import LogConfig, Mount  # noqa: PLC0415 - an extra

        mounts = [*self._readable(), Mount(str(seen_as), str(folder), type="bind")]

        def start(command: Sequence[str], **options: Any) -> ContainerProgram:
            return ContainerProgram(
                client,
                folder / "node.log",
                image=self._images[service_of(folder.name)],
                entrypoint=list(command),
                labels=labels(self._run),
                network_mode=f"container:{holder}",
                userns_mode="host",
                mounts=mounts,
                working_dir=str(seen_as / "data"),
                security_opt=["no-new-privileges"],
                shm_size=_SHARED_MEMORY,
                log_config=LogConfig(type="none"),
                **options,
            )

        return start


class ContainerHost(ProgramHost):
    """The host of one node."""

    def __init__(
        self,
        name: str,
        address: str,
        *,
        folder: Path,
        seen_as: Path | None = None,
        name_rule: NameRule,
        zeros: bool = True,
        changes: ChangeLog,
        start: Callable[..., ContainerProgram],
        owner: Callable[[str], tuple[int, int]],
    ) -> None:
        """`start` starts a program in a container; `owner` returns a user's ids there."""
        super().__init__(
            name, address, folder=folder, name_rule=name_rule, zeros=zeros, seen_as=seen_as
        )
        self._changes = changes
        self._start = start
        self._owner = owner
        self._group: GroupLimits | None = None

    def _launch(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> ContainerProgram:
        from docker.types import Ulimit  # noqa: PLC0415 - an extra

        self.data.parent.chmod(0o755)
        if user:
            os.chown(self.data, *self._owner(user))
        files = self._limits.open_files
        program = self._start(
            command,
            user=user or "0:0",
            environment=dict(environment),
            ulimits=[Ulimit(name="nofile", soft=files)] if files else None,
        )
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


class _Owners:
    def __init__(self, client: DockerClient, image: str, run: str) -> None:
        self._client = client
        self._image = image
        self._run = run
        self._known: dict[str, tuple[int, int]] | None = None

    def of(self, user: str) -> tuple[int, int]:
        """Return the ids of user and group. Raises WorldFailed for an unknown user."""
        if user.isdecimal():
            return int(user), int(user)
        if self._known is None:
            lines = [line.split(":") for line in self._read().splitlines()]
            self._known = {line[0]: (int(line[2]), int(line[3])) for line in lines if len(line) > 3}
        if user not in self._known:
            raise WorldFailed(f"the image {self._image} has no user {user!r}: create it there")
        return self._known[user]

    def _read(self) -> str:
        """Return the list of users; nothing is started for that."""
        container = self._client.containers.create(
            self._image, entrypoint=["true"], labels=labels(self._run)
        )
        try:
            pieces, _ = container.get_archive(_PASSWORDS)
            with tarfile.open(fileobj=io.BytesIO(b"".join(pieces))) as archive:
                file = archive.extractfile("passwd")
                return file.read().decode() if file else ""
        finally:
            container.remove(v=True)


def _hold_address(
    client: DockerClient,
    node: str,
    image: str,
    *,
    run: str,
    network: str,
    addresses: Mapping[str, str],
) -> Container:
    """Start the container that holds the address of a node."""
    container = client.containers.create(
        image,
        entrypoint=["sleep", "infinity"],
        name=f"reprise-{run}-{node}",
        hostname=node,
        labels=labels(run),
        user="65534:65534",
        cap_drop=["ALL"],
        extra_hosts=dict(addresses),
        dns=["127.0.0.1"],
        network=network,
        networking_config={
            network: client.api.create_endpoint_config(ipv4_address=addresses[node])
        },
    )
    container.start()
    container.reload()
    require_visible(container)  # its network gets our rules, and programs are signalled like it
    return container
