"""Where the real-time seeds of a search run: in this process, in a process each, or on dask's
workers.
"""

from __future__ import annotations

import io
import multiprocessing
import os
import signal
import tarfile
import tempfile
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import contextmanager
from functools import partial
from multiprocessing.connection import Connection
from multiprocessing.connection import wait as wait_for_pipes
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, Final, Protocol

import msgspec

from cluster.worlds.host.archives import unpack
from commands.campaign.extensions import registered_files, reload
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.parallel_runs import AttemptResult, WorkerDied
from commands.campaign.search.worker_process import Workers
from harness.run_result import Summary
from harness.scenario import Scenario
from harness.store import RunFolder, Store

LOOK_S: Final = 0.25
JOBS_FOR_EACH_CORE: Final = 3
IDLE_MIN: Final = 0.3
"""Another seed begins only while the processors are idle for this share of the time."""
IDLE_LOOKS: Final = 4
"""So many looks after the last seed began tell that."""
END_S: Final = 20.0
"""How long a run that is cut off may take to undo its faults."""

Run = Callable[[Scenario, Store], Summary]
Work = Callable[[Callable[[Scenario], Summary], Attempt, float], AttemptResult]


class SeedHosts(Protocol):
    """Runs attempts; `running` counts those that have not ended."""

    @property
    def running(self) -> int: ...

    def has_room(self) -> bool:
        """Return whether another attempt may begin."""

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        """Begin `work` for `attempt`."""

    def ended(self) -> Iterator[AttemptResult]:
        """Wait a moment, and yield the results that are there. Raises what their work raised."""

    def close(self) -> None:
        """Cut off all attempts, and remove what they have stored."""


def seed_hosts(run: Run, store: Store, jobs: int, workers: Workers | None) -> SeedHosts:
    """Return `workers` or `jobs` processes (0: as many as there is room for) that `run` into
    `store`.
    """
    if workers is not None:
        return _OnWorkers(run, store, workers)
    store = _StoreOfWholeRuns(store.root)
    return _Here(run, store) if jobs == 1 else _Processes(run, store, jobs)


def _run_into(run: Run, store: Store, scenario: Scenario) -> Summary:
    return run(scenario, store)


class _StoreOfWholeRuns(Store):
    """Keeps no run that was cut off."""

    @contextmanager
    def new_run(
        self, test_name: str, start_time: str, on_begin: Callable[[], None] = lambda: None
    ) -> Iterator[RunFolder]:
        with super().new_run(test_name, start_time, on_begin) as folder:
            try:
                yield folder
            except KeyboardInterrupt:
                folder.began = False
                raise


class _Here:
    """One attempt after the other; none is cut off."""

    running = 0

    def __init__(self, run: Run, store: Store) -> None:
        self._run = partial(_run_into, run, store)
        self._results: list[AttemptResult] = []

    def has_room(self) -> bool:
        return True

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        self._results.append(work(self._run, attempt, until))

    def ended(self) -> Iterator[AttemptResult]:
        while self._results:
            yield self._results.pop()

    def close(self) -> None:
        pass


def idle_share(before: str, after: str) -> float:
    """Return the share of the time between two first lines of ``/proc/stat`` in which processors
    were idle.
    """
    ticks = [int(b) - int(a) for a, b in zip(before.split()[1:9], after.split()[1:9], strict=True)]
    return ticks[3] / max(1, sum(ticks))


class _Processes:
    """A new process for each attempt, which Ctrl-C does not reach: this one ends it."""

    def __init__(self, run: Run, store: Store, jobs: int) -> None:
        self._run, self._store, self._jobs = run, store, jobs
        self._context = multiprocessing.get_context("forkserver")
        self._context.set_forkserver_preload(["commands.campaign.run.jobs"])
        self._processes: dict[Any, tuple[BaseProcess, Attempt]] = {}
        self._looks: deque[str] = deque(maxlen=IDLE_LOOKS + 1)

    @property
    def running(self) -> int:
        return len(self._processes)

    def has_room(self) -> bool:
        if self._jobs or not self.running:
            return self.running < max(1, self._jobs)
        full = self.running >= JOBS_FOR_EACH_CORE * len(os.sched_getaffinity(0))
        looks = self._looks
        return not full and len(looks) > IDLE_LOOKS and idle_share(looks[0], looks[-1]) > IDLE_MIN

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        reader, writer = self._context.Pipe(duplex=False)
        call = partial(work, partial(_run_into, self._run, self._store), attempt, until)
        arguments = (call, writer, registered_files(), dict(os.environ))
        process = self._context.Process(target=_in_process, args=arguments)
        process.start()
        self._processes[reader] = (process, attempt)
        writer.close()
        self._looks.clear()

    def ended(self) -> Iterator[AttemptResult]:
        self._looks.append(Path("/proc/stat").read_text(encoding="ascii").partition("\n")[0])
        for reader in wait_for_pipes([*self._processes], LOOK_S):
            seed = self._processes[reader][1].scenario.seed
            outcome = self._take(reader)
            if isinstance(outcome, BaseException):
                raise outcome
            if outcome is None:
                raise WorkerDied(f"a worker process died while it ran seed {seed}")
            yield outcome

    def close(self) -> None:
        for process, _ in self._processes.values():
            process.terminate()
        for reader in [*self._processes]:
            outcome = self._take(reader)
            if isinstance(outcome, AttemptResult) and outcome.brief.run:
                self._store.remove(RunFolder(Path(outcome.brief.run)))

    def _take(self, reader: Any) -> AttemptResult | BaseException | None:
        """Return what a process has sent, None if nothing, and end it."""
        process, _ = self._processes.pop(reader)
        with reader:
            try:
                return reader.recv() if reader.poll(END_S) else None
            except EOFError:
                return None
            finally:
                process.kill()
                process.join()


def _in_process(
    call: Callable[[], AttemptResult], writer: Connection, files: Any, environment: dict[str, str]
) -> None:
    """Send the result of `call`, or what it raised. SIGTERM and the end of the parent act like
    Ctrl-C.
    """
    os.setpgid(0, 0)
    os.environ.clear()
    os.environ.update(environment)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
    threading.Thread(target=_end_with_parent, daemon=True).start()
    outcome: AttemptResult | BaseException
    try:
        reload(*files)
        outcome = call()
    except BaseException as error:  # noqa: BLE001 - raised again in the parent
        outcome = error
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        writer.send(outcome)
    finally:
        os._exit(0)


def _end_with_parent() -> None:
    if (parent := multiprocessing.parent_process()) is not None:
        parent.join()
        os.kill(os.getpid(), signal.SIGINT)
        time.sleep(END_S)
        os._exit(1)


class _OnWorkers:
    """Workers run into a store of their own, and send the run."""

    def __init__(self, run: Run, store: Store, workers: Workers) -> None:
        self._run, self._store, self._workers = run, store, workers
        self._futures: set[Future[tuple[AttemptResult, bytes]]] = set()

    @property
    def running(self) -> int:
        return len(self._futures)

    def has_room(self) -> bool:
        return self.running < max(1, self._workers.jobs)

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        self._futures.add(self._workers.submit(_on_worker, work, self._run, attempt, until))

    def ended(self) -> Iterator[AttemptResult]:
        done, self._futures = wait(self._futures, LOOK_S, FIRST_COMPLETED)
        for result, archive in map(Future.result, done):
            yield self._stored(result, archive) if archive else result

    def close(self) -> None:
        self._workers.shutdown(wait=False, cancel_futures=True)

    def _stored(self, result: AttemptResult, archive: bytes) -> AttemptResult:
        there = Path(result.brief.run)
        folder = self._store.create(there.parent.name, there.name)
        with tarfile.open(fileobj=io.BytesIO(archive)) as files:
            unpack(files, folder.path)
        results = folder.read_results()
        command = results.command.replace(str(there), str(folder.path))
        folder.write_results(results.replace(command=command))
        brief = msgspec.structs.replace(result.brief, run=str(folder.path))
        return msgspec.structs.replace(result, brief=brief)


def _on_worker(work: Work, run: Run, attempt: Attempt, until: float) -> tuple[AttemptResult, bytes]:
    archive = io.BytesIO()
    with tempfile.TemporaryDirectory(prefix="reprise-") as folder:
        Path(folder).chmod(0o755)  # programs of other users have their disks in it
        result = work(partial(_run_into, run, Store(Path(folder))), attempt, until)
        if result.brief.run:
            with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=1) as files:
                files.add(result.brief.run, ".")
    return result, archive.getvalue()
