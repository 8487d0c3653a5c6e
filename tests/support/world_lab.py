"""Worlds of every kind for the contract tests. A real one is slow to start, so a module
shares it.
"""

from __future__ import annotations

import asyncio
import itertools
import queue
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import docker_lab
import pytest
import ssh_lab

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.requests import Request
from reprise.cluster.worlds.reference.local.world import LocalOptions, LocalWorld
from reprise.cluster.worlds.reference.simulator.world import SimOptions, SimWorld
from reprise.cluster.worlds.tape import Tape
from reprise.nemesis.targets import leader_of
from reprise.workloads.reference.leader_client import LeaderConnection

MS = 1_000_000
SECOND = 1_000 * MS
NODES = ("n1", "n2", "n3")
CONFIG = NodeConfig(
    name="",
    peers=NODES,
    election_timeout_ns=600 * MS,
    heartbeat_interval_ns=50 * MS,
    inspection=True,
    crash_points=True,
)
TIMEOUT_S = 120
"""How long a statement may take on a busy machine."""

Statement = Callable[[Any], Awaitable[None]]

_numbers = itertools.count(1)


def kinds(*real: str) -> list[Any]:
    """The parameters of a fixture: the simulation and these real worlds."""
    marks = [pytest.mark.real, pytest.mark.slow]
    return ["sim", *[pytest.param(kind, marks=marks) for kind in real]]


def checks(
    kind: str, folders: pytest.TempPathFactory, nodes: Sequence[str] = NODES, **options: Any
) -> Iterator[Callable[..., None]]:
    """The body of a fixture: yield a function that runs a statement on a healthy world
    of `kind`.
    """

    def make() -> Any:
        folder = folders.mktemp(kind) / "run"
        if kind == "local":
            return local(folder, nodes, **options)
        return {"docker": docker_lab, "ssh": ssh_lab}[kind].world(folder, CONFIG, nodes, **options)

    def check_simulated(statement: Statement, *, spoils: bool = False) -> None:
        world = simulated(nodes)
        world.kernel.run(between_up_and_down(world, statement))

    if kind == "sim":
        yield check_simulated
    else:
        with closing(SharedWorld(make)) as shared:
            yield shared.check


def simulated(nodes: Sequence[str] = NODES) -> SimWorld:
    return SimWorld(nodes, tape=Tape(1), config=CONFIG, parts=Components(), options=SimOptions())


def local(folder: Path, nodes: Sequence[str] = NODES, **options: Any) -> LocalWorld:
    return LocalWorld(nodes, directory=folder, config=CONFIG, options=LocalOptions(**options))


async def between_up_and_down(world: Any, statement: Statement) -> None:
    try:
        await world.up()
        await statement(world)
    finally:
        await world.down()


class SharedWorld:
    """A real world that runs in a thread. It is replaced after a statement failed or spoiled it."""

    def __init__(self, make: Callable[[], Any]) -> None:
        self._make = make
        self._statements: queue.SimpleQueue[Statement | None] = queue.SimpleQueue()
        self._outcomes: queue.SimpleQueue[BaseException | None] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None

    def check(self, statement: Statement, *, spoils: bool = False) -> None:
        """Run `statement` when all members serve; `spoils`: no healing undoes what it does."""
        if self._thread is None:
            self._statements = queue.SimpleQueue()
            self._thread = threading.Thread(target=self._run, args=[self._make()], daemon=True)
            self._thread.start()
        self._send(statement)
        if spoils:
            self.close()

    def close(self) -> None:
        """Take the world down."""
        if self._thread is not None:
            self._send(None)
            self._thread = None

    def _send(self, statement: Statement | None) -> None:
        self._statements.put(statement)
        if (error := self._outcomes.get()) is not None:
            self._thread = None
            raise error

    def _run(self, world: Any) -> None:
        try:
            world.run(between_up_and_down(world, self._serve))
        except BaseException as error:  # noqa: BLE001 - raised again in the thread of the test
            self._outcomes.put(error)
        else:
            self._outcomes.put(None)

    async def _serve(self, world: Any) -> None:
        while True:
            while self._statements.empty():
                await world.sleep(5 * MS)
            if (statement := self._statements.get()) is None:
                return
            async with asyncio.timeout(TIMEOUT_S):
                await _heal(world)
                await statement(world)
            self._outcomes.put(None)


async def _heal(world: Any) -> None:
    await world.heal()
    for node in world.members:
        await world.resume(node)
        await world.disarm(node)
    await asyncio.gather(*map(world.start, world.members))
    value = await put(world)
    for node in world.members:
        assert await get(world, node) == value


async def until(world: Any, find: Callable[[], Awaitable[Any]]) -> Any:
    """Return the first true result of `find`."""
    end_ns = world.now_ns() + 60 * SECOND
    while not (found := await find()):
        assert world.now_ns() < end_ns, f"waited in vain for {find.__qualname__}"
        await world.sleep(20 * MS)
    return found


async def state_of(world: Any, node: str) -> Any:
    """Wait until `node` answers an inspection."""
    return await until(world, lambda: world.inspect(node))


async def leader(world: Any, among: Sequence[str] = NODES) -> str:
    """Wait until one of `among` leads."""

    async def find() -> str:
        return name if (name := await leader_of(world)) in among else ""

    return await until(world, find)


async def events(world: Any, kind: type, since_ns: int, least: int = 1, **fields: Any) -> list[Any]:
    """Wait for `least` events of `kind` with these `fields`, and return all since `since_ns`."""

    async def find() -> list[Any]:
        found = [
            event
            for event in world.trace()
            if type(event) is kind and event.at_ns >= since_ns
            if all(getattr(event, name) == value for name, value in fields.items())
        ]
        return found if len(found) >= least else []

    return await until(world, find)


async def put(world: Any) -> str:
    """Write a new value through the leader until it is acknowledged, and return the value."""
    number = next(_numbers)
    body = {"client": "c", "sequence": number, "op": "put", "key": "k", "value": f"v{number}"}

    async def acknowledged() -> bool:
        with closing(LeaderConnection(world, await leader(world, world.nodes))) as connection:
            return (await connection.ask(Request("kv", body), 5 * SECOND)).status == "ok"

    await until(world, acknowledged)
    return body["value"]


async def get(world: Any, node: str) -> Any:
    """Read the key of `put` at `node`, again until it answers."""

    async def answer() -> Any:
        with closing(world.connect(node)) as connection:
            reply = await connection.call(Request("get", {"key": "k"}), 2 * SECOND)
        return reply.value if reply.status == "ok" else None

    return (await until(world, answer))["value"]
