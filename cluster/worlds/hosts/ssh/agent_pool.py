"""Starts an *agent* on each remote host of a run, in parallel, and checks what the hosts can do. An
agent is the process that runs one node there, and injects its faults.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

import msgspec

from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.docker.wheels import ImagePython
from reprise.cluster.worlds.hosts.ssh.addresses import HostAddress, SshAccess
from reprise.cluster.worlds.hosts.ssh.agent_client import AgentClient, Hear
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    FileChunk,
    HostAbilities,
    NodeExit,
    ProgramEnd,
)
from reprise.cluster.worlds.hosts.ssh.bundles import Bundles, find_python, upload
from reprise.cluster.worlds.hosts.ssh.connection import HostConnection, host_addresses

_REACH_TIMEOUT_S = 3.0

Item = TypeVar("Item")
Result = TypeVar("Result")


class Listener(msgspec.Struct, frozen=True):
    """Callbacks for the messages of an agent, and for the loss of its connection (with the reason).

    They are called in a thread of the connection.
    """

    hear: Hear
    lost: Callable[[str], None]


def on_each(act: Callable[[Item], Result], items: Sequence[Item]) -> list[Result]:
    """Call `act` with all items in parallel; return the results.

    Raises the first error when all have ended.
    """
    with ThreadPoolExecutor(max_workers=max(1, len(items))) as pool:
        futures = [pool.submit(act, item) for item in items]
    return [future.result() for future in futures]


def open_agents(
    reach: SshAccess, listeners: Sequence[Listener], *, as_root: bool = False
) -> list[AgentClient]:
    """Start an agent for each listener, on the first hosts of `reach`; return the connections.

    Raises WorldMissing and WorldFailed; then no agent is left running.
    """
    addresses = host_addresses(reach)
    if len(addresses) < len(listeners):
        raise WorldMissing(
            f"{len(listeners)} nodes need as many hosts, but --hosts has {len(addresses)}"
        )
    opened: list[AgentClient] = []
    cache = _BundleCache()

    def start(number: int) -> AgentClient:
        agent = _start(addresses[number], reach, cache, listeners[number], as_root=as_root)
        opened.append(agent)
        return agent

    try:
        agents = on_each(start, range(len(listeners)))
        _check_distinct(agents)
    except BaseException:
        for agent in opened:
            agent.close()
        raise
    return agents


def examine(reach: SshAccess, nodes: int, *, as_root: bool = False) -> list[HostAbilities]:
    """Return what the hosts of `nodes` nodes can do; copy the program there if it is missing.

    No agent is left running. With `as_root` agents use sudo where that needs no password.
    """
    agents = open_agents(reach, [Listener(_unexpected, _ignore_loss)] * nodes, as_root=as_root)
    try:
        return on_each(examined, agents)
    finally:
        for agent in agents:
            agent.close()


def examined(agent: AgentClient) -> HostAbilities:
    """Return what the host of `agent` can do. Blocks."""
    found = msgspec.convert(agent.call("examine"), HostAbilities)
    return msgspec.structs.replace(found, address=agent.address)


def check_reach(
    targets: Sequence[tuple[str, int]], agents: Mapping[str, AgentClient], remedy: str
) -> None:
    """Raise WorldMissing unless the harness and every host can connect to every node's port."""
    failures = [f"from here: {problem}" for problem in on_each(_unreached, targets) if problem]
    found = on_each(lambda node: agents[node].call("reach", addresses=targets), list(agents))
    failures += [
        f"from {node}: {', '.join(problems)}"
        for node, problems in zip(agents, found, strict=True)
        if problems
    ]
    if failures:
        raise WorldMissing(f"nodes cannot be reached {'; '.join(failures)}: a firewall?", remedy)


def _unreached(address: tuple[str, int]) -> str:
    try:
        socket.create_connection(address, _REACH_TIMEOUT_S).close()
    except OSError as error:
        return f"{address[0]}:{address[1]} ({error})"
    return ""


def link_fault_obstacle(examined: Mapping[str, HostAbilities], word: str) -> tuple[str, str]:
    """Return why these hosts cannot do `word` (``cut`` or ``link-faults``), and the remedy.

    Returns two empty strings if they can.
    """
    addresses = {found.address for found in examined.values()}
    for node, found in examined.items():
        if word in found.missing:
            reason, remedy = found.missing[word]
            return f"on the host of {node}, {reason}", remedy
        if found.client in addresses:
            return (
                f"the harness runs on a node's host ({found.client}) and would be cut off with it",
                "run the harness on another machine",
            )
    return "", ""


class _BundleCache:
    """The bundles for each kind of host, made once."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._made: dict[ImagePython, Bundles] = {}

    def get(self, python: ImagePython) -> Bundles:
        with self._lock:
            if python not in self._made:
                self._made[python] = Bundles.make(python)
            return self._made[python]


def _start(
    target: HostAddress, reach: SshAccess, cache: _BundleCache, listener: Listener, *, as_root: bool
) -> AgentClient:
    connection = HostConnection(target, reach)
    try:
        python = find_python(connection)
        bundles = cache.get(python.fits)
        upload(connection, python, bundles)
        return AgentClient(
            connection, python, bundles, listener.hear, listener.lost, as_root=as_root
        )
    except BaseException:
        connection.close()
        raise


def _check_distinct(agents: Sequence[AgentClient]) -> None:
    """Raise WorldMissing if two hosts are the same machine.

    Packet rules distinguish nodes by address.
    """
    seen: dict[str, str] = {}
    for agent in agents:
        if agent.address in seen:
            raise WorldMissing(
                f"{seen[agent.address]} and {agent.target.written} are the same host, "
                f"{agent.address}; "
                "each node needs its own"
            )
        seen[agent.address] = agent.target.written


def _unexpected(message: FileChunk | NodeExit | ProgramEnd) -> None:
    raise WorldFailed(f"an agent without a node sent {type(message).__name__}")


def _ignore_loss(_reason: str) -> None:
    """Do nothing: the next call to the agent raises the error."""
