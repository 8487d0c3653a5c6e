"""Run one node of a system alone, for ``reprise explore --system``. `SingleNode` first records the
node's file operations during its start or under a load of writes. It then starts the node on each
disk image that a crash could have left, and checks that it serves and has every acknowledged write.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.error_line import is_error, rough_line, without_particulars
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.systems.secrets_around import secrets_of_start
from reprise.cluster.systems.services import variables_for_commands
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.disks.crash_images.image_files import write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.disks.recorded_operations import FileRecording
from reprise.cluster.worlds.disks.recording.outside import OutsideRecorder, with_outputs
from reprise.cluster.worlds.disks.recording.stacks import python_environment
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing, how_to_wait_longer
from reprise.cluster.worlds.hosts.namespaces.host import IsolatedHost
from reprise.cluster.worlds.log_excerpt import log_excerpt
from reprise.cluster.worlds.log_tail import failure_in, log_tail
from reprise.cluster.worlds.masked_folder import RunSecrets
from reprise.cluster.worlds.system.calls import CallThread, call
from reprise.cluster.worlds.system.client_programs import open_client
from reprise.cluster.worlds.system.hooks import HookTimeout, ask_hook, run_hook, start_timeout_s
from reprise.cluster.worlds.system.programs import find_program, start_of
from reprise.cluster.worlds.system.readiness import LoginWatch
from reprise.commands.campaign.explore.symptom import Symptom, shortened
from reprise.harness.checkers.signature import signed_error
from reprise.harness.errors import UserMistake

LARGE_BYTES = 9000
"""The `System.value_bytes` of a large write: more than two pages."""
ROUNDS = ((0, 0, LARGE_BYTES, 0, LARGE_BYTES), (0, LARGE_BYTES, 0))
"""The sizes of the writes before and after the reopening. Maintenance precedes the last of each."""
WRITES = sum(map(len, ROUNDS))
MAINTENANCE_S = 0.3
"""Time for maintenance that goes on in the background."""
SLOWER = 10
"""How many times longer than any before a start after a crash may take ..."""
READY_MIN_S = 5.0
"""... and how long it may take in any case."""
READY_INTERVAL_S = 0.02
TRACED = 3
"""About how many times slower a program starts if it stops at each system call."""


class NodeRecording(msgspec.Struct, frozen=True):
    """A run without crashes. Each acknowledged write is a line of output with its number."""

    recording: FileRecording
    ready_ns: int
    """When the node first served, by CLOCK_MONOTONIC."""
    start_s: float


def start_failure(name: str, nodes: int, problem: str, log: str) -> Exception:
    """Return the error for a system of usually `nodes` nodes of which one does not start alone."""
    if nodes > 1:
        return UserMistake(
            f"{name} does not start as a single node, where len(node.nodes) is 1: {problem}; "
            f"--phase cluster starts all {nodes} nodes"
        )
    return WorldFailed(f"{name} did not start without crashes: {problem}\n{log}")


class SingleNode:
    """A host on which the system runs alone. With `load` it has run before, and gets writes."""

    def __init__(
        self, system: System, host: IsolatedHost, *, load: bool, secrets: RunSecrets
    ) -> None:
        self._secrets = secrets
        self._system, self._host, self._load = system, host, load
        host.unset_variables = system.unset_variables
        self._thread = CallThread()
        self._node = Node(
            "n1",
            number=1,
            address=host.address,
            port=system.port,
            data=host.data,
            folder=host.folder,
            runs=self._run,
        )
        self._node.version = next(iter(system.versions), "")
        self._start_s, self._limit_s = 0.0, READY_MIN_S
        """The longest start so far, and how long the next may take."""
        self._acknowledged: list[tuple[int, int]] = []
        """Time and number of each write."""
        self._is_recorded = False
        self._log_start = 0
        """Where the log of the newest start begins."""

    async def record(self, data: Path) -> NodeRecording:
        """Prepare the node, and record it with its bytes in the file `data`. Raises WorldFailed."""
        await run_hook(self._system, self._thread, "prepare", self._system.prepare, self._node)
        if self._load:
            await self._start_and_wait()
            self._system.value_bytes = LARGE_BYTES  # some systems pad by their tables
            await run_hook(self._system, self._thread, "setup", self._system.setup, [self._node])
            self._system.value_bytes = 0
            await self._host.kill()
        tracebacks = self._host.write("tracebacks", "")
        tracebacks.chmod(0o666)
        with closing(OutsideRecorder(self._host.data, data, tracebacks)) as recorder:
            self._host.before_start = recorder.follow
            try:
                start_s, ready_ns = await self._work(tracebacks)
            finally:
                self._host.before_start = None
                await self._host.kill()
                recording = recorder.finish()  # its error explains all others
        self._start_s, self._limit_s = start_s / TRACED, TRACED * start_timeout_s(self._system)
        self._is_recorded = True
        outputs = [(at_ns, f"acknowledged {number}") for at_ns, number in self._acknowledged]
        return NodeRecording(with_outputs(recording, outputs), ready_ns, start_s)

    async def check(self, image: CrashImage, output: bytes) -> Symptom | None:
        """Start the node on `image`, and return what is wrong with it, if anything."""
        await self._host.replace_disk(lambda folder: write_image(image, folder))
        self._start()
        began_s = time.monotonic()
        symptom: Symptom | None
        if problem := await self._until_ready(self._limit_s):
            symptom = self._refusal(f"does not serve again within {self._limit_s:.0f} s", problem)
        else:
            self._start_s = max(self._start_s, time.monotonic() - began_s)
            self._limit_s = max(READY_MIN_S, SLOWER * self._start_s)
            symptom = await self._examine([int(line.split()[-1]) for line in output.splitlines()])
        await self._host.kill()
        return symptom

    def _refusal(self, what: str, problem: str) -> Symptom:
        """Return the symptom of a node that does not serve, where a client has this `problem`."""
        line, crash = self._failure()
        # What a client sees of a node that exits depends on the moment.
        reasons = [problem, line] if self._host.is_running else [line or problem]
        reasons, nodes = [*filter(None, reasons)], [self._node.name]
        roughly = (rough_line(line, crash) if reason == line else reason for reason in reasons)
        rough = "; ".join(without_particulars(reason, nodes) for reason in roughly)
        error, location = crash or (line, "")
        errors = (signed_error(error if reason == line else reason, nodes) for reason in reasons)
        symptom = self._symptom(f"{what}: {_with_log(problem, line)}", "; ".join(errors))
        return msgspec.structs.replace(symptom, rough_message=rough, place=location)

    def _symptom(self, message: str, error: str) -> Symptom:
        log = log_tail(self._host.log, self._log_start)
        return Symptom(masked(message), error, log=masked(log))

    def _failure(self) -> tuple[str, LoggedCrash | None]:
        has_ended = not self._host.is_running
        line, crash = failure_in(self._host.log, self._log_start, has_ended=has_ended)
        return (line, crash) if is_error(line) or has_ended else ("", None)

    async def _work(self, tracebacks: Path) -> tuple[float, int]:
        """Do what is recorded; return how long the first start took, and when it was over."""
        start_s, ready_ns = await self._start_and_wait(tracebacks), time.monotonic_ns()
        for number, sizes in enumerate(ROUNDS if self._load else ()):
            if number:
                await self._host.kill()
                await self._start_and_wait(tracebacks)
            for at, size in enumerate(sizes, 1):
                if at == len(sizes):
                    await self._maintain()
                await self._must_write(size)
        return start_s, ready_ns

    async def _must_write(self, size: int) -> None:
        number, self._system.value_bytes = len(self._acknowledged), size
        deadline = time.monotonic() + self._system.timeout_s
        times, problem = await self._write(number, SLOWER)
        while problem and time.monotonic() < deadline:  # a busy node may refuse any request
            await asyncio.sleep(READY_INTERVAL_S)
            times, problem = await self._write(number, SLOWER)
        self._system.value_bytes = 0
        if problem:
            raise WorldFailed(f"a write without any fault failed: {problem}")
        if not times:
            raise WorldFailed("the client has neither write and read, nor add and elements")
        self._acknowledged.append((times[0], number))

    async def _maintain(self) -> None:
        """Call each maintenance operation. One may refuse, as when another is still under way."""
        for name in self._system.maintenance:

            async def maintain(client: Any, name: str = name) -> None:
                await call(self._thread, getattr(client, name))

            await self._with_client(maintain, SLOWER)
            await asyncio.sleep(MAINTENANCE_S)

    def _run(self, command: Sequence[str]) -> None:
        variables = variables_for_commands(self._system, self._node)
        self._secrets.add(secrets_of_start(self._system, (), variables))
        arguments = find_program(command, self._system.install)
        self._host.run(arguments, user=self._system.user, environment=variables)

    def _start(self, tracebacks: Path | None = None) -> None:
        log = self._host.log
        self._log_start = log.stat().st_size if log.exists() else 0
        command, environment, _ = start_of(self._system, self._system, self._node)
        self._secrets.add(secrets_of_start(self._system, command, environment))
        if tracebacks is not None:
            path = environment.get("PYTHONPATH", os.environ.get("PYTHONPATH", ""))
            environment |= python_environment(str(tracebacks), path)
        self._host.start(
            find_program(command, self._system.install),
            user=self._system.user,
            environment=environment,
            ended=lambda *_: None,
        )

    async def _start_and_wait(self, tracebacks: Path | None = None) -> float:
        """Start a node that has had no crash; return how long that took."""
        self._start(tracebacks)
        began_s = time.monotonic()
        limit_s = start_timeout_s(self._system) * (TRACED if tracebacks else 1)
        if problem := await self._until_ready(limit_s, LoginWatch()):
            name = self._system.name or type(self._system).__name__
            if time.monotonic() > began_s + limit_s:
                problem += f"; {how_to_wait_longer(start_timeout_s(self._system))}"
            problem = _with_log(problem, self._failure()[0])
            raise start_failure(name, self._system.nodes, problem, log_excerpt(self._host.log))
        return time.monotonic() - began_s

    async def _until_ready(self, limit_s: float, logins: LoginWatch | None = None) -> str:
        """Wait until the node serves, ends, or `limit_s` are over; return why it does not serve."""
        deadline, is_started = time.monotonic() + limit_s, False
        while True:
            if not self._host.is_running:
                return f"it ended with exit code {await self._host.wait()}"
            if not is_started:
                problem = await self._try_hook("after_start", self._node, SLOWER)
                is_started = not problem
            if is_started and not (problem := await self._try_hook("ready", self._node)):
                return ""
            if is_started and logins:
                logins.note(self._node.name, self._system, problem, time.monotonic())
            if time.monotonic() > deadline:
                return problem
            await asyncio.sleep(READY_INTERVAL_S)

    async def _try_hook(self, name: str, argument: Any, slower: int = 1) -> str:
        return await self._attempt(name, getattr(self._system, name), argument, slower=slower)

    async def _attempt(
        self, name: str, function: Callable[..., Any], *arguments: Any, slower: int = 1
    ) -> str:
        """Call the user's code, which messages call `name`; return the error, or ``""``."""
        limit_s = slower * self._system.timeout_s
        try:
            await ask_hook(self._system, limit_s, name, function, *arguments)
        except (TimeoutError, HookTimeout):
            # After a crash these words are in the signature of a cause, which users have accepted.
            asked = "" if self._is_recorded else f" from {name}"
            return f"no answer{asked} within {limit_s:g} s"
        except ImportError as error:
            raise WorldMissing(str(error)) from None
        except Exception as error:  # noqa: BLE001 - that is how a node says that it does not serve
            return " ".join(str(error).split()) or type(error).__name__
        return ""

    async def _examine(self, acknowledged: list[int]) -> Symptom | None:
        """Return what is wrong with a ready node: it must have all writes, and take more."""
        deadline = time.monotonic() + self._limit_s
        while True:
            problem = "" if self._load else await self._try_hook("setup", [self._node])
            if not problem:
                found, problem = await self._read(acknowledged)
                lost = sorted({*acknowledged} - {*found})
                if not problem and lost:
                    message = "acknowledged writes are lost"
                    return self._symptom(f"{len(lost)} of {len(acknowledged)} {message}", message)
            if not problem:
                problem = (await self._write(WRITES))[1]
            if not problem:
                return None
            if time.monotonic() > deadline or not self._host.is_running:
                return self._refusal("is ready but does not serve", problem)
            await asyncio.sleep(READY_INTERVAL_S)

    async def _write(self, number: int, slower: int = 1) -> tuple[list[int], str]:
        """Write a number; return the time of its acknowledgement if there is one, and the error."""
        times: list[int] = []

        async def write(client: Any) -> None:
            adds = _has(client, "add", "elements")
            # Not every client can pad the element of a set.
            if _has(client, "write", "read") and (self._system.value_bytes or not adds):
                await call(self._thread, client.write, f"k{number}", number)
            elif adds:
                await call(self._thread, client.add, number)
            else:
                return
            times.append(time.monotonic_ns())

        return times, await self._with_client(write, slower)

    async def _read(self, numbers: Iterable[int]) -> tuple[list[int], str]:
        """Return those of `numbers` that are there, and the error if the node does not answer."""
        found: list[int] = []

        async def read(client: Any) -> None:
            if _has(client, "add", "elements"):
                found.extend(await call(self._thread, client.elements))
            for number in numbers if _has(client, "write", "read") else ():
                if number not in found:
                    found.append(await call(self._thread, client.read, f"k{number}"))

        return found, await self._with_client(read)

    async def _with_client(self, use: Callable[[Any], Any], slower: int = 1) -> str:
        """Make a client for `use`; return the error, or ``""``."""

        async def run() -> None:
            client = await open_client(self._thread, self._system, self._node)
            try:
                await use(client)
            finally:
                close = getattr(client, "aclose", None) or getattr(client, "close", None)
                if close is not None:
                    await call(self._thread, close)

        problem = await self._attempt("the client", run, slower=slower)
        if problem:
            self._thread.close()  # it may still wait for a reply
            self._thread = CallThread()
        return problem


def _with_log(problem: str, line: str) -> str:
    return f"{problem}; its log: {shortened(masked(line))}" if line else problem


def _has(client: Any, *methods: str) -> bool:
    return all(getattr(client, method, None) for method in methods)
