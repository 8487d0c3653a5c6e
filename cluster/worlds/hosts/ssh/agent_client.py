"""The harness's connection to an *agent*, the process that runs one node on a remote host over SSH.
It sends commands, and receives answers and the output of the node.

One thread reads messages and handles them in order, so that the output of a node is in the run
folder before its exit is reported. Commands can be sent from the event loop or from any thread. A
second thread reads the host's clock once a second, for `clock_alignment` and to renew the agent's
lease.
"""

from __future__ import annotations

import asyncio
import itertools
import tarfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any

from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    AgentAnswer,
    AgentCall,
    FileChunk,
    FrameDecoder,
    NodeExit,
    ProgramEnd,
    ToAgent,
    ToHarness,
    message_frame,
)
from reprise.cluster.worlds.hosts.ssh.bundles import Bundles, HostPython, launch_script
from reprise.cluster.worlds.hosts.ssh.clock_alignment import HostClock
from reprise.cluster.worlds.hosts.ssh.connection import HostConnection
from reprise.cluster.worlds.hosts.ssh.node_commands import DISK
from reprise.cluster.worlds.linux.archives import unpack

_READ_BYTES = 1 << 16
_HEARTBEAT_S = 1.0
_HEARTBEAT_TIMEOUT_S = 30.0
_FIRST_READINGS = 8
_CALL_TIMEOUT_S = 120.0
_PACK_TIMEOUT_S = 600.0
_ERROR_BYTES = 4096

Hear = Callable[[FileChunk | NodeExit | ProgramEnd], None]
"""Called in the reading thread."""


class AgentClient:
    """The connection to a running agent.

    Raises WorldMissing and WorldFailed with the name of the host.
    """

    def __init__(
        self,
        connection: HostConnection,
        python: HostPython,
        bundles: Bundles,
        hear: Hear,
        lost: Callable[[str], None],
        *,
        as_root: bool = False,
    ) -> None:
        """Start an agent on the host of `connection`; `close` closes that too.

        `hear` gets the agent's messages, `lost` the reason if the connection is lost.
        """
        self.target = connection.target
        self.address = connection.address
        self._connection = connection
        self._hear = hear
        self._lost = lost
        self._numbers = itertools.count(1)
        self._open: dict[int, Future[Any]] = {}
        self._lock = threading.Lock()
        self._sending = threading.Lock()
        self._broken = ""
        self._clock = HostClock(same=True)
        self._closing = threading.Event()
        self._channel = self._connection.open(launch_script(python, bundles, as_root=as_root))
        threading.Thread(target=self._read, name=f"reads {self.target.shown}", daemon=True).start()
        self.call("read_clock")
        # From now on: the agent's lease runs while the other hosts still get their programs.
        name = f"heartbeats {self.target.shown}"
        threading.Thread(target=self._send_heartbeats, name=name, daemon=True).start()

    def call(self, act: str, timeout_s: float = _CALL_TIMEOUT_S, **arguments: Any) -> Any:
        """Run the command `act` of the agent; return its result. Blocks."""
        try:
            return self._start_call(act, arguments).result(timeout_s)
        except TimeoutError:
            raise WorldFailed(
                f"{self.target.shown}: no answer to {act!r} in {timeout_s:g} s"
            ) from None

    async def ask(self, act: str, **arguments: Any) -> Any:
        """Do the same as `call`, for the event loop."""
        return await asyncio.wrap_future(self._start_call(act, arguments))

    def follow_clock(self, clock: HostClock) -> None:
        """Read the host's clock for `clock`, several times now and then once a second."""
        for _ in range(_FIRST_READINGS):
            self._read_clock(clock)
        self._clock = clock

    def send_file(self, file: Path, name: str) -> None:
        """Send the content of `file` as pieces of `name`. Blocks."""
        with file.open("rb") as content:
            while data := content.read(_READ_BYTES):
                self._send(FileChunk(name, data))

    def finish(self, folder: Path, prefix: str = "") -> None:
        """End the node, undo all changes of its host, and move its disk into `folder`. Blocks.

        `prefix` is that of the node's commands. The caller appends the chunks of `DISK` in
        `folder`.
        """
        self.call(f"{prefix}close")
        self.call(f"{prefix}pack", _PACK_TIMEOUT_S)
        if (folder / DISK).exists():
            with tarfile.open(folder / DISK) as archive:
                unpack(archive, folder / "data")
            (folder / DISK).unlink()
        self.call(f"{prefix}forget")

    def close(self) -> None:
        """Close the connection; the agent then ends its node. A second call does nothing."""
        self._closing.set()
        self._connection.close()

    def _start_call(self, act: str, arguments: dict[str, Any]) -> Future[Any]:
        number = next(self._numbers)
        future: Future[Any] = Future()
        with self._lock:
            if self._broken:
                raise WorldFailed(self._broken)
            self._open[number] = future
        self._send(AgentCall(number, act, arguments))
        return future

    def _send(self, message: ToAgent) -> None:
        with self._sending:
            try:
                self._channel.sendall(message_frame(message))
            except (OSError, EOFError) as error:
                if not self._broken:
                    raise WorldFailed(f"cannot send to {self.target.shown}: {error}") from error

    def _read(self) -> None:
        frames = FrameDecoder(ToHarness)
        reason = ""
        try:
            while data := self._channel.recv(_READ_BYTES):
                for message in frames.feed(data):
                    self._take(message)
        except (OSError, EOFError, ValueError) as error:
            reason = str(error)
        self._fail_calls(reason)

    def _take(self, message: ToHarness) -> None:
        if not isinstance(message, AgentAnswer):
            self._hear(message)
            return
        with self._lock:
            future = self._open.pop(message.number)
        if not message.failed:
            _settle(future, lambda: future.set_result(message.value))
            return
        text = f"{self.target.shown}: {message.failed}"
        error = WorldMissing(text, message.remedy) if message.remedy else WorldFailed(text)
        _settle(future, lambda: future.set_exception(error))

    def _fail_calls(self, reason: str) -> None:
        """Fail all open calls after the end of the agent; `reason` may be empty."""
        errors = self._channel.recv_stderr(_ERROR_BYTES).decode(errors="replace").strip()
        reason = reason or errors.rpartition("\n")[2] or "the connection was closed"
        error = WorldFailed(f"lost the agent on {self.target.shown}: {reason}")
        with self._lock:
            self._broken = str(error)
            waiting = list(self._open.values())
            self._open.clear()
        for future in waiting:
            _settle(future, lambda future=future: future.set_exception(error))  # type: ignore[misc]
        if not self._closing.is_set():
            self._lost(str(error))

    def _send_heartbeats(self) -> None:
        while not self._closing.wait(_HEARTBEAT_S):
            try:
                self._read_clock(self._clock)
            except WorldFailed as failure:
                if not self._closing.is_set():
                    self._lost(str(failure))
                    self.close()  # fails the calls that still wait for an answer
                return

    def _read_clock(self, clock: HostClock) -> None:
        sent_ns = time.monotonic_ns()
        host_ns = self.call("read_clock", _HEARTBEAT_TIMEOUT_S)
        clock.learn(sent_ns, host_ns, time.monotonic_ns())


def _settle(future: Future[Any], settle: Callable[[], None]) -> None:
    """Settle a future unless its waiter has cancelled it."""
    if future.set_running_or_notify_cancel():
        settle()
