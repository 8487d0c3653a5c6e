"""Runs the nodes of the reference cluster on remote hosts. On each, an *agent* that was started
over SSH runs the node.

Implements `Site`, `Host` and `ProcessHandle` of `cluster.worlds.reference.processes.host`. Log and
trace of a node are copied to its folder of the run while it runs. If the connection to an agent is
lost, its node counts as killed (the agent ends it when its lease is over), and the world gets the
reason.
"""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.reference.node.process_config import Address, ProcessConfig
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.hosts.ssh.agent_client import AgentClient
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    FileChunk,
    HostAbilities,
    NodeExit,
    OpenedNode,
    OpenOrder,
    ProgramEnd,
)
from reprise.cluster.worlds.hosts.ssh.agent_pool import (
    Listener,
    check_reach,
    examined,
    link_fault_obstacle,
    on_each,
    open_agents,
)
from reprise.cluster.worlds.hosts.ssh.clock_alignment import HostClock, Translator
from reprise.cluster.worlds.hosts.ssh.host_commands import boot
from reprise.cluster.worlds.hosts.ssh.node_commands import DISK
from reprise.cluster.worlds.reference.processes.host import AwaitedProcess, Host
from reprise.cluster.worlds.reference.processes.host import ExitCallback as OnExit

_LOG = "node.log"
_TRACE = "trace.jsonl"
_OPEN_PORT = "--node-port PORT with a port that is open between all of them"


class SshProcess(AwaitedProcess):
    """A process that an agent started. Implements `ProcessHandle`."""

    def __init__(self, agent: AgentClient, ended: OnExit) -> None:
        self.pid = 0
        super().__init__(ended)
        self._client = agent
        self._early_exit: tuple[int, int] | None = None

    def begin(self, pid: int) -> None:
        """Set the process id. The message that the process has exited may have come earlier."""
        self.pid = pid
        if self._early_exit is not None:
            asyncio.get_running_loop().call_soon(self.finish, *self._early_exit)

    async def signal(self, number: signal.Signals) -> None:
        if self.exit_code is None:
            await self._client.ask("signal", number=int(number))

    def finish(self, exit_code: int, ended_ns: int) -> None:
        """Record the exit. Only the first call counts; before `begin` it is kept until then."""
        if self.pid == 0:
            self._early_exit = (exit_code, ended_ns)
        elif self.exit_code is None:
            self._report_end(exit_code, ended_ns)


class SshHost:
    """The remote host of one node. Implements `Host`; `ask` calls any other command of
    the agent.
    """

    def __init__(self, folder: Path, start_ns: int, lost: Callable[[str], None]) -> None:
        """`folder` is the node's folder of the run, `start_ns` our clock at the start of the run.

        `lost` is called with the reason if the connection to the agent is lost.
        """
        self.address: Address = ("", 0)
        self.home = ""
        self.parent = 0
        self.clock = HostClock(same=False)
        self._folder = folder
        self._start_ns = start_ns
        self._lost = lost
        self._is_lost = False
        self._listen: Address = ("", 0)
        self._client: AgentClient | None = None
        self._process: SshProcess | None = None
        self._translator: Translator | None = None
        self._loop = asyncio.get_running_loop()
        self.listener = Listener(self._receive, self._report_loss)

    def open(self, agent: AgentClient, examined: HostAbilities, order: OpenOrder) -> None:
        """Open the node on the host of `agent`. Blocks."""
        self._client = agent
        self.clock = HostClock(same=examined.boot == boot())
        self._translator = Translator(self.clock, self._start_ns)
        agent.follow_clock(self.clock)
        opened = msgspec.convert(agent.call("open", **msgspec.to_builtins(order)), OpenedNode)
        self.home, self.parent, self._listen = opened.home, opened.pid, opened.listen
        self.address = (agent.address, opened.listen[1])

    async def start(self, config: ProcessConfig, ended: OnExit) -> SshProcess:
        """See `Host`.

        The trace has times of the node's own clock; they are converted when received.
        """
        config = msgspec.structs.replace(config, listen=self._listen, run_start_ns=0)
        (self._folder / "config.json").write_bytes(msgspec.json.format(msgspec.json.encode(config)))
        process = SshProcess(self._agent, ended)
        self._process = process
        process.begin(await self.ask("start", config=msgspec.to_builtins(config)))
        return process

    async def lose_power(self) -> None:
        await self.ask("lose_power")

    async def dump(self) -> dict[str, Any]:
        dump: dict[str, Any] = await self.ask("dump")
        return dump

    async def ask(self, act: str, **arguments: Any) -> Any:
        """Run a command of the agent; return its result. Raises WorldFailed."""
        return await self._agent.ask(act, **arguments)

    async def fetch_disk(self) -> Path:
        """Copy the node's disk to the harness; return the packed file."""
        await self.ask("pack")
        return self._folder / DISK

    async def give_disk(self, packed: Path) -> None:
        """Replace the node's disk by a packed one."""
        await asyncio.to_thread(self._agent.send_file, packed, DISK)
        await self.ask("unpack")

    def close(self) -> None:
        """End the node, undo all changes of its host, and copy its disk to the run folder.

        Blocks. A second call does nothing.
        """
        agent, self._client = self._client, None
        if agent is None:
            return
        try:
            if not self._is_lost:
                agent.finish(self._folder)
        finally:
            agent.close()

    def _receive(self, message: FileChunk | NodeExit | ProgramEnd) -> None:
        assert self._translator is not None
        if isinstance(message, NodeExit):
            ended_ns = self._translator.moment(message.ended_ns) + self._start_ns
            self._in_loop(self._finish, message.exit_code, ended_ns)
        elif isinstance(message, ProgramEnd):
            raise WorldFailed("an agent of the reference cluster runs the program of a system")
        elif message.name == _TRACE:
            _append(self._folder / _TRACE, self._translator.lines(message.data))
        elif message.name in (_LOG, DISK):
            _append(self._folder / message.name, message.data)

    def _report_loss(self, reason: str) -> None:
        self._in_loop(self._lose, reason)

    def _lose(self, reason: str) -> None:
        if self._is_lost or self._client is None:
            return
        self._is_lost = True
        self._finish(-signal.SIGKILL, round(self._loop.time() * 1e9))
        self._lost(reason)

    def _finish(self, exit_code: int, ended_ns: int) -> None:
        if self._process is not None:
            self._process.finish(exit_code, ended_ns)

    def _in_loop(self, function: Callable[..., None], *arguments: Any) -> None:
        with suppress(RuntimeError):  # the loop is closed: the run is over
            self._loop.call_soon_threadsafe(function, *arguments)

    @property
    def _agent(self) -> AgentClient:
        if self._client is None:
            raise WorldFailed("the world is not up: the connection to the host is closed")
        return self._client


class SshSite:
    """The remote hosts of a cluster. Implements `Site`."""

    def __init__(
        self,
        reach: SshAccess,
        *,
        seed: int,
        power_disk: bool,
        wall_clocks: bool,
        kek: bytes = b"",
        start_ns: Callable[[], int],
        lost: Callable[[str], None],
    ) -> None:
        """`start_ns` returns our clock at the start of the run; `seed` decides the fate of packets
        on bad links.

        `lost` is called in the event loop with the reason if the connection to an agent is lost.
        """
        self.hosts: dict[str, SshHost] = {}
        self.able: frozenset[str] = frozenset()
        """Those of ``cut``, ``link-faults`` and ``limits`` that every host can do; set
        by `open`.
        """
        self.clocks: dict[str, HostClock] = {}
        """The estimated clock of each node's host; kept after `close`."""
        self._closed: list[SshHost] = []
        """Each `close` closes them again: an interrupted `open` may connect them later."""
        self._agents: dict[str, AgentClient] = {}
        self._reach = reach
        self._seed = seed
        self._power_disk = power_disk
        self._wall_clocks = wall_clocks
        self._kek = kek
        self._start_ns = start_ns
        self._lost = lost

    async def open(self, cluster: str, folders: Mapping[str, Path]) -> Mapping[str, Host]:
        """See `Site`. Raises WorldMissing too."""
        self.hosts = {
            node: SshHost(folder, self._start_ns(), self._lost) for node, folder in folders.items()
        }
        await asyncio.to_thread(self._connect, self.hosts)  # after Ctrl-C, nothing more is made
        return await asyncio.to_thread(self._open, cluster)

    def addresses(self) -> dict[str, str]:
        """Return the IPv4 address of each node."""
        return {node: host.address[0] for node, host in self.hosts.items()}

    def close(self) -> None:
        self._closed += self.hosts.values()
        self.hosts = {}
        try:
            on_each(SshHost.close, self._closed)
        finally:
            for agent in self._agents.values():
                agent.close()

    def _connect(self, hosts: Mapping[str, SshHost]) -> None:
        listeners = [host.listener for host in hosts.values()]
        self._agents = dict(zip(hosts, open_agents(self._reach, listeners), strict=True))

    def _open(self, cluster: str) -> Mapping[str, Host]:
        hosts, agents = self.hosts, self._agents
        found: dict[str, HostAbilities] = {}

        def open_node(node: str) -> None:
            agent = agents[node]
            found[node] = examined(agent)
            order = OpenOrder(
                cluster=cluster,
                node=node,
                address=agent.address,
                port=self._reach.node_port,
                power_disk=self._power_disk,
                wall_clocks=self._wall_clocks,
                seed=self._seed,
                kek=self._kek,
            )
            hosts[node].open(agent, found[node], order)

        try:
            on_each(open_node, list(hosts))
            check_reach([host.address for host in hosts.values()], agents, _OPEN_PORT)
            on_each(lambda agent: agent.call("stop_listening"), [*agents.values()])
        except BaseException:
            for agent in agents.values():
                agent.close()
            self.hosts = {}
            raise
        self.clocks = {node: host.clock for node, host in hosts.items()}
        able = {word for word in ("cut", "link-faults") if not link_fault_obstacle(found, word)[0]}
        if not any("limits" in host.missing for host in found.values()):
            able.add("limits")
        self.able = frozenset(able)
        return dict(hosts)


def _append(path: Path, data: bytes) -> None:
    with path.open("ab") as file:
        file.write(data)
