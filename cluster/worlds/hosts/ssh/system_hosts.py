"""The harness's side of the world ``ssh`` for a system under test: each node runs on a remote host.
Implements `SystemHosts` of `cluster.worlds.system.hosts`.

An agent on each host carries out the commands (`cluster.worlds.hosts.ssh.system_commands`). The
output of a program is copied to the run's folder while it runs, and the files of its disk at the
end.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.effects import DiskCounts
from reprise.cluster.node_names import OWN
from reprise.cluster.worlds.assertion_writes import (
    MOUNTED_FILE,
    RECORD,
    AssertionWrite,
    take_record,
)
from reprise.cluster.worlds.disks.mounted.messages import LostWork
from reprise.cluster.worlds.disks.mounted.power_disk import NameRule
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.hosts.ssh.agent_client import AgentClient
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    FileChunk,
    NodeExit,
    ProgramEnd,
    SystemOrder,
)
from reprise.cluster.worlds.hosts.ssh.agent_pool import Listener, check_reach, on_each, open_agents
from reprise.cluster.worlds.hosts.ssh.clock_alignment import HostClock
from reprise.cluster.worlds.hosts.ssh.node_commands import DISK
from reprise.cluster.worlds.network.held_connection import WantedConnection
from reprise.cluster.worlds.network.packet_queue import report_gap
from reprise.cluster.worlds.real_time.event_loop import is_set_within
from reprise.cluster.worlds.system.programs import portable
from reprise.cluster.worlds.world import DiskCrash, DiskFault, Limits, LinkFault

_INSTALL_TIMEOUT_S = 700.0

RemoteExitCallback = Callable[[int, int], None]


class RemoteFiredCrash(msgspec.Struct, frozen=True):
    """The armed crash that has killed a program."""

    crash: DiskCrash


class RemoteHosts:
    """The hosts of one run: the first of those that `reach` names."""

    def __init__(
        self,
        nodes: Sequence[str],
        directory: Path,
        *,
        reach: SshAccess,
        port: int,
        install: str,
        files: Path,
        name_rule: NameRule = "ext4",
        zeros: bool = True,
        seed: int = 0,
    ) -> None:
        """`port` is that of the nodes, and `install` the command that installs a missing program.

        Files below `files` that a command names are copied to the host.
        """
        folder = directory.absolute() / "nodes"
        self.hosts: Mapping[str, RemoteHost] = {
            node: RemoteHost(node, folder / node, install, files) for node in nodes
        }
        self.network = RemoteNetwork(self.hosts)
        self._reach = reach
        self._port = port
        self._name_rule = name_rule
        self._zeros = zeros
        self._seed = seed
        self._run = f"{directory.name}-{secrets.token_hex(4)}"

    def command(self, command: Sequence[str], install: str) -> list[str]:
        """See `SystemHosts`. The agent looks for the program."""
        return portable(command)

    def version(self, command: Sequence[str], service: str = OWN) -> str:
        """See `SystemHosts`: that of the first host."""
        host = next(iter(self.hosts.values()))
        return str(host.agent.call("system_version", command=portable(command))) if command else ""

    async def open(self) -> None:
        for host in self.hosts.values():
            host.loop = asyncio.get_running_loop()
        agents = await asyncio.to_thread(self._connect)  # after Ctrl-C, nothing more is made
        await asyncio.to_thread(self._open, agents)

    def close(self) -> None:
        on_each(RemoteHost.close, list(self.hosts.values()))

    def _connect(self) -> list[AgentClient]:
        hosts = list(self.hosts.values())
        agents = open_agents(self._reach, [host.listener for host in hosts], as_root=True)
        for host, agent in zip(hosts, agents, strict=True):
            host.connect(agent)
        return agents

    def _open(self, agents: Sequence[AgentClient]) -> None:
        hosts = list(self.hosts.values())
        addresses = {host.name: host.address for host in hosts}

        def open_host(host: RemoteHost) -> None:
            order = SystemOrder(
                cluster=self._run,
                node=host.name,
                addresses=addresses,
                port=self._port,
                name_rule=self._name_rule,
                zeros=self._zeros,
                seed=self._seed,
            )
            host.folder = Path(host.agent.call("system_open", **msgspec.to_builtins(order)))
            host.data = host.folder / "data"
            host.agent.follow_clock(host.clock)

        on_each(open_host, hosts)
        if self._port:
            check_reach(
                [(host.address, self._port) for host in hosts],
                dict(zip(self.hosts, agents, strict=True)),
                f"open TCP port {self._port} between all hosts, and for this machine",
            )
        on_each(lambda agent: agent.call("system_stop_listening"), agents)
        if len(hosts) > 1:  # only now, since the hosts have just tried to reach each other
            on_each(lambda agent: agent.call("system_count_senders", addresses=addresses), agents)


class RemoteHost:
    """The host of one node. Implements `SystemHost`."""

    def __init__(self, name: str, folder: Path, install: str, files: Path) -> None:
        """`folder` is the node's folder of the run on this machine."""
        self.name = name
        self.address = ""
        self.folder = self.data = Path()
        self.log = folder / "node.log"
        self.killed_by: RemoteFiredCrash | None = None
        self.unset_variables: Sequence[str] = ()
        self.loop: asyncio.AbstractEventLoop
        self.listener = Listener(self._receive, self._lose)
        self._kept = folder
        self._install = install
        self._files = files
        self._sent: dict[str, str] = {}
        self._agent: AgentClient | None = None
        self._armed: DiskCrash | None = None
        self._ended: RemoteExitCallback | None = None
        self._exit_code: int | None = None
        self._gone = asyncio.Event()
        self._lost = ""
        self.clock = HostClock(same=False)

    @property
    def agent(self) -> AgentClient:
        """The agent on the host. Raises WorldFailed if the connection is closed."""
        if self._agent is None or self._lost:
            raise WorldFailed(self._lost or "the connection to the host is closed")
        return self._agent

    def connect(self, agent: AgentClient) -> None:
        self._kept.mkdir(parents=True, exist_ok=True)  # `close` copies the disk there
        self._agent, self.address = agent, agent.address

    def close(self) -> None:
        """End the program, undo everything there, and copy the files of its disk."""
        agent, self._agent = self._agent, None
        if agent is None:
            return
        try:
            if not self._lost:
                agent.finish(self._kept, "system_")
        finally:
            agent.close()

    # -- programs ----------------------------------------------------------------------------------

    def write(self, name: str, text: str) -> Path:
        """See `SystemHost`. The run's folder has a copy of files that are not on the disk."""
        if not Path(name).is_absolute():
            (self._kept / name).write_text(text, encoding="utf-8")
        return Path(self.agent.call("system_write", name=name, data=text.encode()))

    def expect_assertions(self) -> Path:
        return self.data / MOUNTED_FILE

    def assertion_writes(self) -> Iterable[AssertionWrite]:
        return take_record(self._kept)

    def run(
        self,
        command: Sequence[str],
        *,
        user: str = "",
        environment: Mapping[str, str] = {},
        timeout_s: float = 60,
    ) -> None:
        self.agent.call(
            "system_run",
            _INSTALL_TIMEOUT_S,
            command=self._with_files(command),
            install=self._install,
            user=user,
            environment=dict(environment),
            unset_variables=[*self.unset_variables],
            limit_s=timeout_s,
        )

    async def launch(
        self,
        command: Sequence[str],
        *,
        user: str,
        environment: Mapping[str, str],
        ended: RemoteExitCallback,
    ) -> None:
        self._ended, self.killed_by, self._exit_code = ended, None, None
        self._gone.clear()
        self.log.touch()
        try:
            await self.agent.ask(
                "system_start",
                command=await asyncio.to_thread(self._with_files, command),
                install=self._install,
                user=user,
                environment=dict(environment),
                unset_variables=[*self.unset_variables],
            )
        except BaseException:
            self._ended = None  # `kill` must not wait for a program that may never have started
            raise

    async def kill(self) -> None:
        if self._ended is not None:
            await self._do("kill")
            await self._gone.wait()

    async def terminate(self) -> None:
        await self._do("terminate")

    async def pause(self) -> None:
        await self._do("pause")

    async def resume(self) -> None:
        await self._do("resume")

    async def wait(self, timeout_s: float) -> int | None:
        await is_set_within(self._gone, timeout_s)
        return self._exit_code

    # -- faults ------------------------------------------------------------------------------------

    async def lose_power(self) -> None:
        await self.kill()
        await self._do("lose_power")

    async def disk_differences(self) -> list[str]:
        return [*await self._do("disk_differences")]

    async def disk_counts(self) -> DiskCounts:
        return msgspec.convert(await self.agent.ask("system_disk_counts"), DiskCounts)

    async def lost_work(self) -> LostWork:
        return msgspec.convert(await self._do("lost_work"), LostWork)

    async def settle(self) -> None:
        await self._do("settle")

    def control_copies(self) -> RemoteCopies:
        return RemoteCopies(self.agent)

    async def begin_first_start(self) -> None:
        await self._do("begin_first_start")

    async def end_first_start(self, *, is_trusted: bool) -> None:
        await self.agent.ask("system_end_first_start", is_trusted=is_trusted)

    def arm(self, crash: DiskCrash | None) -> None:
        """See `SystemHost`. Blocks."""
        self._armed = crash or self._armed  # it may fire while it is disarmed
        self.agent.call("system_arm", crash=msgspec.to_builtins(crash))

    async def set_realtime(self, offset_ns: int, drift_ppm: int) -> None:
        await self._do("set_realtime", offset_ns, drift_ppm)

    async def limit(self, limits: Limits) -> None:
        await self.agent.ask("system_limit", **msgspec.to_builtins(limits))

    async def disk_fault(self, fault: DiskFault) -> None:
        await self.agent.ask("system_disk_fault", **msgspec.to_builtins(fault))

    async def disk_heal(self) -> None:
        await self._do("disk_heal")

    async def limit_disk(self, disk_bytes: int) -> None:
        await self._do("limit_disk", disk_bytes)

    # -- private -----------------------------------------------------------------------------------

    async def _do(self, what: str, *arguments: int) -> Any:
        return await self.agent.ask("system_do", what=what, arguments=arguments)

    def _with_files(self, command: Sequence[str]) -> list[str]:
        """Copy the files that `command` names, and return it with their paths on the host."""
        return [self._on_host(word) for word in map(str, command)]

    def _on_host(self, word: str) -> str:
        path = Path(word)
        if not path.is_absolute() or not path.is_relative_to(self._files) or not path.is_file():
            return word
        if word not in self._sent:
            name = f"files/{path.name}"
            self._sent[word] = self.agent.call("system_write", name=name, data=path.read_bytes())
        return self._sent[word]

    def _receive(self, message: FileChunk | NodeExit | ProgramEnd) -> None:
        if isinstance(message, ProgramEnd):
            self._report_end(message)
        elif isinstance(message, FileChunk) and message.name in (self.log.name, DISK):
            with (self._kept / message.name).open("ab") as file:
                file.write(message.data)
        elif isinstance(message, FileChunk) and message.name == RECORD:
            self._keep_writes(map(AssertionWrite.of, message.data.splitlines()))

    def _keep_writes(self, writes: Iterable[AssertionWrite]) -> None:
        """Give each the latest time that it can have had here, so none precedes its cause."""
        with (self._kept / RECORD).open("ab") as record:
            for write in writes:
                at_ns = self.clock.here(write.at_ns) + self.clock.uncertainty_ns
                record.write(write._replace(at_ns=at_ns).line())

    def _lose(self, reason: str) -> None:
        self._lost = self._lost or reason
        self._report_end(ProgramEnd(-9, crash_fired=False))

    def _report_end(self, end: ProgramEnd) -> None:
        with suppress(RuntimeError):  # the loop is closed: the run is over
            self.loop.call_soon_threadsafe(self._finish, end)

    def _finish(self, end: ProgramEnd) -> None:
        ended, self._ended = self._ended, None
        if ended is None:
            return
        if end.crash_fired and self._armed is not None:
            self.killed_by, self._armed = RemoteFiredCrash(self._armed), None
        self._exit_code = end.exit_code
        self._gone.set()
        ended(end.exit_code, round(self.loop.time() * 1e9))


class RemoteCopies:
    """Implements `cluster.worlds.disks.control_copies.Copies` on a host."""

    def __init__(self, agent: AgentClient) -> None:
        self._agent = agent

    def keep(self) -> None:
        self._agent.call("system_keep_copies")

    def put_disk_back(self) -> list[str]:
        return [*self._agent.call("system_put_disk_back")]

    def put_folder_back(self, changed: Sequence[str]) -> None:
        self._agent.call("system_put_folder_back", changed=[*changed])


class RemoteNetwork:
    """The faults of the links between the hosts; each applies those of its node. Methods block."""

    def __init__(self, hosts: Mapping[str, RemoteHost]) -> None:
        self._hosts = hosts
        self._cut: tuple[tuple[str, str], ...] = ()
        self._faults: dict[tuple[str, str], LinkFault] = {}
        self._shut: tuple[str, ...] = ()
        self._holding: dict[str, RemoteHost] = {}
        self._equipment: dict[str, Any] = {}

    def cut(self, links: Sequence[tuple[str, str]]) -> None:
        self._cut = tuple(links)
        self._apply()

    def cut_clients(self, nodes: Sequence[str]) -> None:
        """Drop all packets between `nodes` and clients; replaces earlier such cuts."""
        self._shut = tuple(nodes)
        addresses = [host.address for host in self._hosts.values()]

        def shut(host: RemoteHost) -> None:
            host.agent.call("system_cut_clients", nodes=addresses, shut=host.name in nodes)

        on_each(shut, list(self._hosts.values()))

    def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        """Apply `fault` to these links; other bad links stay as they are."""
        self._faults |= dict.fromkeys(links, fault)
        self._apply()

    def hold_connection(self, node: str, senders: Sequence[str], least_bytes: int) -> None:
        """See `ConnectionFaults`."""
        host = self._hosts[node]
        wanted = WantedConnection(
            address=host.address,
            nodes=[self._hosts[sender].address for sender in senders or self._hosts],
            is_of_a_client=not senders,
            least_bytes=least_bytes,
        )
        host.agent.call("system_hold_connection", wanted=msgspec.to_builtins(wanted))
        self._holding[node] = host

    def with_held_connections(self) -> list[str]:
        """Return the nodes from which a packet was kept back."""
        return [node for node, host in self._holding.items() if host.agent.call("system_has_held")]

    def heal(self) -> None:
        while self._holding:
            self._holding.popitem()[1].agent.call("system_release_connection")
        self._cut, self._faults = (), {}
        self._apply()
        if self._shut:
            self.cut_clients(())

    def peers(self) -> dict[str, list[str]]:
        """Return for each node the others at which a packet of its host has arrived."""
        senders = {name: host.agent.call("system_senders") for name, host in self._hosts.items()}
        if None in senders.values():
            return {}
        return {node: [peer for peer in senders if node in senders[peer]] for node in senders}

    def _apply(self) -> None:
        addresses = {host.name: host.address for host in self._hosts.values()}
        faults = [(*link, msgspec.to_builtins(fault)) for link, fault in self._faults.items()]

        def ask(host: RemoteHost) -> None:
            self._equipment[host.name] = host.agent.call("system_equipment", address=host.address)

        def apply(host: RemoteHost) -> None:
            links: dict[str, Any] = {"addresses": addresses, "cut": self._cut, "faults": faults}
            gaps.append(host.agent.call("system_links", **links, equipment=self._equipment))

        gaps: list[str] = []
        if len(self._equipment) < len(self._hosts):
            on_each(ask, list(self._hosts.values()))
        on_each(apply, list(self._hosts.values()))
        for gap in gaps:
            report_gap(gap)
