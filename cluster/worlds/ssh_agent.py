"""The agent: a process that runs one node on a remote host, for a harness on another machine.

``python -m reprise.cluster.worlds.ssh_agent`` is started over SSH and exchanges `agent_messages` on
standard input and output. It is the parent of the node, so it gets the node's exit code, and the
node dies with it. At the end of its input, or after `LEASE_S` without a message (the network drops
everything, or the harness's machine hangs), it ends the node, undoes all changes of the host, and
exits. A harness that is killed closes the connection, so the agent usually exits at once.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    AgentAnswer,
    AgentCall,
    FileChunk,
    FrameDecoder,
    ToAgent,
    ToHarness,
    message_frame,
)
from reprise.cluster.worlds.hosts.ssh.host_commands import HostCommands
from reprise.cluster.worlds.hosts.ssh.node_commands import Send
from reprise.cluster.worlds.hosts.ssh.system_commands import SystemCommands

if TYPE_CHECKING:
    from reprise.cluster.worlds.reference.ssh.agent_commands import AgentCommands

LEASE_S = 20.0
"""How long the node runs at most after the last message from the harness."""
_READ_BYTES = 1 << 16


class _Connection:
    """The connection to the harness: standard input and output."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._frames = FrameDecoder(ToAgent)
        self.last_message_s = time.monotonic()

    async def send(self, message: ToHarness) -> None:
        """Send a message. If the harness is gone, end the input, so that `receive` returns None."""
        self._writer.write(message_frame(message))
        try:
            await self._writer.drain()
        except ConnectionError:
            self._reader.feed_eof()

    async def receive(self) -> list[AgentCall | FileChunk] | None:
        """Return the next messages, or None if the harness is gone."""
        data = await self._reader.read(_READ_BYTES)
        self.last_message_s = time.monotonic()
        return list(self._frames.feed(data)) if data else None


class _Catalogue:
    """All commands by name. The tasks that send the output of a node are added to `tasks`."""

    def __init__(self, send: Send, tasks: set[asyncio.Task[Any]]) -> None:
        self._send, self._tasks = send, tasks
        self._system = SystemCommands(send)
        self._reference: AgentCommands | None = None
        tasks.add(asyncio.create_task(self._system.follow()))
        self._commands = {f"system_{name}": command for name, command in self._system.acts.items()}
        self._commands |= {name: getattr(HostCommands(), name) for name in HostCommands.NAMES}

    def named(self, name: str) -> Callable[..., Awaitable[Any]]:
        """Return a command. Raises KeyError."""
        return self._commands.get(name) or self.of_reference_cluster().acts[name]

    def of_reference_cluster(self) -> AgentCommands:
        """Return the commands for its node, which the host of a system never imports."""
        if self._reference is None:
            from reprise.cluster.worlds.reference.ssh.agent_commands import AgentCommands  # noqa: PLC0415

            self._reference = AgentCommands(self._send)
            self._tasks.add(asyncio.create_task(self._reference.follow()))
        return self._reference

    async def close(self) -> None:
        """End the node and undo all changes of the host."""
        await self._system.close()
        if self._reference is not None:
            await self._reference.close()


async def _run() -> None:
    connection = await _connect()
    tasks: set[asyncio.Task[Any]] = set()
    commands = _Catalogue(connection.send, tasks)
    serving = asyncio.create_task(_serve(connection, commands, tasks))
    lease = asyncio.create_task(_wait_for_silence(connection))
    try:
        done, _ = await asyncio.wait({serving, lease}, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
    finally:
        for task in (serving, lease, *tasks):
            task.cancel()
        await commands.close()


async def _serve(
    connection: _Connection, commands: _Catalogue, tasks: set[asyncio.Task[Any]]
) -> None:
    while (messages := await connection.receive()) is not None:
        for message in messages:
            if isinstance(message, FileChunk):
                commands.of_reference_cluster().take(message)
                continue
            task = asyncio.create_task(_answer(connection, commands, message))
            tasks.add(task)
            task.add_done_callback(tasks.discard)


async def _answer(connection: _Connection, commands: _Catalogue, call: AgentCall) -> None:
    try:
        value = await commands.named(call.act)(**call.arguments)
        answer = AgentAnswer(call.number, value)
    except WorldMissing as missing:
        answer = AgentAnswer(call.number, failed=str(missing), remedy=missing.remedy)
    except WorldFailed as failure:
        answer = AgentAnswer(call.number, failed=str(failure))
    except Exception as error:  # noqa: BLE001 - reported to the harness, which raises it
        answer = AgentAnswer(call.number, failed=f"{call.act}: {type(error).__name__}: {error}")
    await connection.send(answer)


async def _wait_for_silence(connection: _Connection) -> None:
    """Return when no message has come for `LEASE_S`."""
    while (left_s := connection.last_message_s + LEASE_S - time.monotonic()) > 0:  # noqa: ASYNC110
        await asyncio.sleep(left_s)


async def _connect() -> _Connection:
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin.buffer)
    transport, protocol = await loop.connect_write_pipe(
        lambda: asyncio.StreamReaderProtocol(asyncio.StreamReader()), sys.stdout.buffer
    )
    return _Connection(reader, asyncio.StreamWriter(transport, protocol, reader, loop))


def main() -> None:
    """Run the agent until the harness is gone."""
    asyncio.run(_run())


if __name__ == "__main__":
    main()
