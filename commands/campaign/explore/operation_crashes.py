"""Kill one node of a system at every write, fsync and rename, and start it again.

A run without crashes gives the operations, from the ledger of the node's disk: those of its first
start, or those under a load of writes. Then each of them is met once more from the same prepared
disk, and the node is killed before it. It must serve again, with every acknowledged write.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import msgspec

from cluster.ledger import LedgerRecord
from cluster.systems.system import Node, System
from cluster.worlds.errors import WorldFailed, WorldMissing
from cluster.worlds.host.power_disk.power_disk import NameRule
from cluster.worlds.isolated.host import IsolatedHost
from cluster.worlds.isolated.hosts import IsolatedHosts
from cluster.worlds.log_excerpt import log_excerpt
from cluster.worlds.process.node import log_tail
from cluster.worlds.system.calls import CallThread, call
from cluster.worlds.system.client_programs import end_clients, open_client
from cluster.worlds.system.programs import command_of, find_program
from cluster.worlds.world import DiskCrash
from commands.campaign.explore.log_lines import last_error
from commands.campaign.run.shared_plan import node_names
from harness.checkers.checker import Valid
from harness.errors import UserMistake

KINDS = ("write", "fsync", "rename")
"""Operations at which a node is killed."""
WRITES = 10
"""Writes of the load."""
HOSTS = 4
"""Nodes that are tested at once, each for itself; most of the time they wait."""
SLOWER = 10
"""How many times longer than the first start one after a crash may take ..."""
READY_MIN_S = 5.0
"""... and how long it may take in any case."""
READY_INTERVAL_S = 0.05


class CrashFinding(msgspec.Struct, frozen=True):
    """What was wrong after a crash, and the folder with the node's log and disk."""

    crash: DiskCrash
    path: str
    what: str
    folder: str


class OperationCrashes(msgspec.Struct, frozen=True, kw_only=True):
    """What was covered. `operations` counts by kind what the run without crashes did, and `crashes`
    those that had their turn.
    """

    valid: Valid
    operations: dict[str, int]
    crashes: int
    struck: int
    """Crashes whose operation came again."""
    start_s: float
    """How long the first start took."""
    findings: list[CrashFinding]
    left_out: int = 0
    """Crashes for which the limit or the budget left no time."""
    unknown: list[str] = []
    """Why runs with crashes had no verdict."""
    no_rename_in_s: float = 0.0
    """How long a cluster was recorded without renaming a file, as a snapshot would; 0: it did."""


def crashes_of(records: Iterable[LedgerRecord], *, power: bool) -> list[tuple[DiskCrash, str]]:
    """Return the crashes before each operation in `records`, with its path, one for each state of
    the disk.

    A kill loses nothing, so syncs make no difference to the disk that it leaves; with `power` they
    do.
    """
    seen: Counter[str] = Counter()
    crashes: dict[tuple[int, int], tuple[DiskCrash, str]] = {}
    changes = syncs = 0
    for record in records:
        if record.operation in KINDS:
            seen[record.operation] += 1
            crash = DiskCrash(record.operation, number=seen[record.operation], power=power)  # type: ignore[arg-type]
            crashes.setdefault((changes, syncs if power else 0), (crash, record.path))
        if record.operation in ("fsync", "fsync_dir"):
            syncs += 1
        else:
            changes += 1
    return list(crashes.values())


def start_failure(name: str, nodes: int, problem: str, log: str) -> Exception:
    """Return the error for a system of usually `nodes` nodes of which one does not start alone."""
    if nodes > 1:
        return UserMistake(
            f"{name} does not start as a single node, where len(node.nodes) is 1: {problem}; "
            f"--phase cluster starts all {nodes} nodes"
        )
    return WorldFailed(f"{name} did not start without crashes: {problem}\n{log}")


async def explore_system(
    system: System,
    folder: Path,
    *,
    load: bool,
    power: bool,
    name_rule: NameRule,
    only: DiskCrash | None = None,
    crashes_max: int | None = None,
    budget_s: float = math.inf,
    progress: Callable[[int, int, int], None],
) -> OperationCrashes:
    """Explore one node of `system`; `folder` is a new folder for its files.

    `only` repeats one crash instead of all. No crash begins after `budget_s` seconds.
    `progress` gets the crashes done, all crashes and the findings. Raises WorldFailed if the system
    does not even start without crashes, or UserMistake if it may need its other nodes.
    """
    async with _trials(system, folder, name_rule) as every_trial:
        end_s = time.monotonic() + budget_s
        trials = every_trial[:1] if only else every_trial
        await asyncio.gather(*(trial.prepare(load=load) for trial in trials))
        records, start_s = await trials[0].record(load=load)
        crashes = crashes_of(records, power=power)
        if only is not None:
            paths = [record.path for record in records if record.operation == only.operation]
            crashes = [(only, path) for path in paths[only.number - 1 : only.number]]
        limit_s = max(READY_MIN_S, SLOWER * start_s)
        waiting = crashes[:crashes_max][::-1]
        allowed = len(waiting)
        findings: list[CrashFinding] = []
        struck = done = 0

        async def work(trial: _Trial) -> None:
            nonlocal struck, done
            while waiting and time.monotonic() < end_s:
                crash, path = waiting.pop()
                met, what = await trial.crash(crash, load=load, limit_s=limit_s)
                struck += met
                done += 1
                if what:
                    kept = await trial.keep(
                        folder / "findings" / f"{crash.operation}-{crash.number}"
                    )
                    findings.append(CrashFinding(crash, path, what, str(kept)))
                progress(done, allowed, len(findings))

        await asyncio.gather(*map(work, trials))
    order = [crash for crash, _ in crashes]
    findings.sort(key=lambda finding: order.index(finding.crash))
    operations = Counter(record.operation for record in records)
    return OperationCrashes(
        valid=False if findings else True if struck else "unknown",
        operations={kind: operations[kind] for kind in KINDS},
        crashes=done,
        struck=struck,
        left_out=len(crashes) - done,
        start_s=start_s,
        findings=findings,
    )


@asynccontextmanager
async def _trials(system: System, folder: Path, name_rule: NameRule) -> AsyncIterator[list[_Trial]]:
    hosts = IsolatedHosts([*node_names(HOSTS)], folder, name_rule=name_rule)
    await hosts.open()
    try:
        yield [_Trial(system, host, folder) for host in hosts.hosts.values()]
    finally:
        end_clients(system)
        hosts.close()


class _Trial:
    """A host on which the system runs alone, again and again from the same disk."""

    def __init__(self, system: System, host: IsolatedHost, folder: Path) -> None:
        self._system = system
        self._host = host
        self._thread = CallThread()
        self._prepared = folder / "prepared" / host.name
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
        self._log_start = 0
        """Where the log of the newest start begins."""

    async def prepare(self, *, load: bool) -> None:
        """Make the disk from which all runs begin; with `load`, the system has run on it."""
        await call(self._thread, self._system.prepare, self._node)
        if load:
            self._start()
            await self._must_be_ready()
            await call(self._thread, self._system.setup, [self._node])
            await self._host.kill()
        await self._host.settle()
        self._prepared.parent.mkdir(exist_ok=True)
        await self._host.keep_disk(self._prepared)

    async def record(self, *, load: bool) -> tuple[list[LedgerRecord], float]:
        """Return what a run without crashes does on the disk, and how long the start took."""
        since = self._host.disk.status().newest
        began = time.monotonic()
        self._start()
        await self._must_be_ready()
        start_s = time.monotonic() - began
        if load:
            since = self._host.disk.status().newest
            acknowledged, problem = await self._write(WRITES)
            if not problem and not acknowledged:
                raise WorldFailed("the client has neither write and read, nor add and elements")
            if problem:
                raise WorldFailed(f"a write without any fault failed: {problem}")
        records = self._host.disk.ledger(since)
        problem = await self._examine([], READY_MIN_S, setup=not load)
        if problem:
            raise WorldFailed(f"without any fault the node {problem}")
        await self._host.kill()
        return records, start_s

    async def crash(self, crash: DiskCrash, *, load: bool, limit_s: float) -> tuple[bool, str]:
        """Kill the node at `crash` and start it again.

        Return whether the operation came, and what was wrong then.
        """
        await self._host.restore_disk(self._prepared)
        earlier = len(self._host.struck)
        acknowledged: list[int] = []
        if load:
            self._start()
            await self._until_ready(limit_s)
            self._host.arm(crash)
            acknowledged, _ = await self._write(WRITES)
        else:
            self._host.arm(crash)
            self._start()
            await self._until_ready(limit_s)
        self._host.arm(None)
        await self._host.kill()
        if len(self._host.struck) == earlier:
            return False, ""
        self._start()
        problem = await self._until_ready(limit_s)
        if problem:
            problem = f"does not serve again within {limit_s:.0f} s: {problem}"
        else:
            problem = await self._examine(acknowledged, limit_s, setup=not load)
        await self._host.kill()
        return True, problem

    async def keep(self, folder: Path) -> Path:
        """Keep the disk and the end of the log."""
        _write_log(folder, log_tail(self._host.log))
        await self._host.keep_disk(folder / "data")
        return folder

    def _run(self, command: Sequence[str]) -> None:
        self._host.run(find_program(command, self._system.install), user=self._system.user)

    def _start(self) -> None:
        log = self._host.log
        self._log_start = log.stat().st_size if log.exists() else 0
        command = command_of(self._system, self._node)
        self._host.start(
            find_program(command, self._system.install),
            user=self._system.user,
            environment=self._system.environment(self._node),
            ended=lambda *_: None,
        )

    async def _must_be_ready(self) -> None:
        problem = await self._until_ready(self._system.ready_timeout_s)
        if problem:
            name = self._system.name or type(self._system).__name__
            raise start_failure(name, self._system.nodes, problem, log_excerpt(self._host.log))

    async def _until_ready(self, limit_s: float) -> str:
        """Wait until the node serves, ends, or `limit_s` are over; return why it does not serve,
        with the last error in its log.
        """
        deadline = time.monotonic() + limit_s
        while True:
            if not self._host.is_running:
                problem = f"it ended with exit code {await self._host.wait()}"
                break
            problem = await self._attempt(self._system.ready, self._node)
            if not problem:
                return ""
            if time.monotonic() > deadline:
                break
            await asyncio.sleep(READY_INTERVAL_S)
        error = last_error(log_tail(self._host.log, self._log_start))
        return f"{problem}; its log: {error}" if error else problem

    async def _attempt(self, function: Callable[..., Any], *arguments: Any) -> str:
        """Call a method of the system; return the error, or ``""``."""
        thread = CallThread()
        try:
            async with asyncio.timeout(self._system.timeout_s):
                await call(thread, function, *arguments)
        except TimeoutError:
            return f"no answer within {self._system.timeout_s:g} s"
        except ImportError as error:
            raise WorldMissing(str(error)) from None
        except Exception as error:  # noqa: BLE001 - that is how a node says that it does not serve
            return " ".join(str(error).split()) or type(error).__name__
        finally:
            thread.close()
        return ""

    async def _examine(self, acknowledged: list[int], limit_s: float, *, setup: bool) -> str:
        """Return what is wrong with a node that is ready: it must have all writes, and
        take more.
        """
        deadline = time.monotonic() + limit_s
        while True:
            problem = await self._attempt(self._system.setup, [self._node]) if setup else ""
            if not problem:
                found, problem = await self._read(acknowledged)
                lost = sorted({*acknowledged} - {*found})
                if not problem and lost:
                    return f"{len(lost)} of {len(acknowledged)} acknowledged writes are lost"
            if not problem:
                problem = (await self._write(1, first=WRITES))[1]
            if not problem:
                return ""
            if time.monotonic() > deadline or not self._host.is_running:
                return f"is ready but does not serve: {problem}"
            await asyncio.sleep(READY_INTERVAL_S)

    async def _write(self, count: int, first: int = 0) -> tuple[list[int], str]:
        """Write numbers from `first` on; return the acknowledged ones, and the error that
        ended it.
        """
        acknowledged: list[int] = []

        async def write(client: Any) -> None:
            for number in range(first, first + count):
                if _has(client, "add", "elements"):
                    await call(self._thread, client.add, number)
                elif _has(client, "write", "read"):
                    await call(self._thread, client.write, f"k{number}", number)
                else:
                    return
                acknowledged.append(number)

        return acknowledged, await self._with_client(write)

    async def _read(self, numbers: Sequence[int]) -> tuple[list[int], str]:
        """Return those of `numbers` that are there, and the error if the node does not answer."""
        found: list[int] = []

        async def read(client: Any) -> None:
            if _has(client, "add", "elements"):
                found.extend(await call(self._thread, client.elements))
                return
            values = [await call(self._thread, client.read, f"k{number}") for number in numbers]
            found.extend(value for value in values if value is not None)

        return found, await self._with_client(read)

    async def _with_client(self, use: Callable[[Any], Any]) -> str:
        """Make a client for `use`; return the error, or ``""``."""

        async def run() -> None:
            client = await open_client(self._thread, self._system, self._node)
            try:
                await use(client)
            finally:
                close = getattr(client, "aclose", None) or getattr(client, "close", None)
                if close is not None:
                    await call(self._thread, close)

        problem = await self._attempt(run)
        if problem:
            self._thread.close()  # it may still wait for a reply
            self._thread = CallThread()
        return problem


def _has(client: Any, *methods: str) -> bool:
    return all(hasattr(client, method) for method in methods)


def _write_log(folder: Path, tail: str) -> None:
    folder.mkdir(parents=True)
    (folder / "node.log").write_text(f"{tail}\n", encoding="utf-8")
