"""Where the real-time seeds of a search run: in this process, in a process each, or on dask's
workers.
"""

from __future__ import annotations

import io
import multiprocessing
import os
import shutil
import signal
import tarfile
import tempfile
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import closing, contextmanager, suppress
from functools import partial
from math import inf
from multiprocessing.connection import Connection
from multiprocessing.connection import wait as wait_for_pipes
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, Final, NamedTuple, Protocol

from cluster.worlds.host.archives import unpack
from commands.campaign.project.extensions import registered_files, reload
from commands.campaign.project.systems import is_python_file
from commands.campaign.run.cutting_off import cut_now
from commands.campaign.run.evidence import ERROR_FILE
from commands.campaign.run.process_note import ProcessNote, writing_note
from commands.campaign.run.worker_process import Workers
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.budget import Budget
from commands.campaign.search.parallel_runs import WorkerDied
from commands.campaign.search.run_brief import AttemptResult, unchecked
from commands.campaign.systems.observation import OF_EARLY_CHECKS
from harness.run_result import Summary
from harness.scenario import Scenario
from harness.store import RunFolder, Store

LOOK_S: Final = 0.25
JOBS_MIN: Final = 2
"""So many seeds run also on a busy machine, because each mostly waits."""
JOBS_FOR_EACH_CORE: Final = 4
IDLE_MIN: Final = 0.3
"""Another seed begins only while the processors are idle for this share of the time."""
IDLE_LOOKS: Final = 3
"""So many looks after the last seed began tell that."""
END_S: Final = 20.0
"""How long a run whose search is gone may take to undo its faults."""

_PRELOADED: Final = ("commands.campaign.search.job", "reprise", *OF_EARLY_CHECKS)
"""What most seeds would import."""
_CUT: Final = signal.SIGUSR1
"""Cuts a run off, see `commands.campaign.run.cutting_off`."""

Run = Callable[[Scenario, Store], Summary]
Work = Callable[[Callable[[Scenario], Summary], Attempt, float], AttemptResult]


class SeedHosts(Protocol):
    """Runs attempts; `running` counts those that have not ended."""

    @property
    def running(self) -> int: ...

    def has_room(self) -> bool:
        """Return whether another attempt may begin."""

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        """Begin `work` for `attempt`, which is cut off at `until`."""

    def ended(self) -> Iterator[AttemptResult]:
        """Wait a moment, and yield the results that are there. Raises what their work raised."""

    def close(self, wait_s: float) -> list[AttemptResult]:
        """Cut off all attempts, and return a result for each; those that have none after `wait_s`
        are unchecked.
        """


def seed_hosts(
    run: Run, store: Store, jobs: int, workers: Workers | None, budget: Budget
) -> SeedHosts:
    """Return `workers` or `jobs` processes (0: as many as there is room for) that `run` into
    `store`.
    """
    if workers is not None:
        return _OnWorkers(run, store, workers)
    store = _StoreOfWholeRuns(store.root)
    if jobs == 1 and budget.end_s == inf:
        return _Here(run, store)
    return _Processes(run, store, jobs)


def _run_into(run: Run, store: Store, scenario: Scenario) -> Summary:
    return run(scenario, store)


class _StoreOfWholeRuns(Store):
    """Keeps no run that was interrupted before its verdict."""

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
    """One attempt after the other; only Ctrl-C ends one early."""

    def __init__(self, run: Run, store: Store) -> None:
        self._run = partial(_run_into, run, store)
        self._results: list[AttemptResult] = []

    @property
    def running(self) -> int:
        return len(self._results)

    def has_room(self) -> bool:
        return not self._results

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        self._results = [unchecked(attempt)]  # if it is interrupted
        self._results = [work(self._run, attempt, until)]

    def ended(self) -> Iterator[AttemptResult]:
        if self._results:
            yield self._results.pop()

    def close(self, wait_s: float) -> list[AttemptResult]:
        return self._results


def idle_share(before: str, after: str) -> float:
    """Return the share of the time between two first lines of ``/proc/stat`` in which processors
    were idle.
    """
    ticks = [int(b) - int(a) for a, b in zip(before.split()[1:9], after.split()[1:9], strict=True)]
    return ticks[3] / max(1, sum(ticks))


class _Seed(NamedTuple):
    process: BaseProcess
    attempt: Attempt
    note: ProcessNote


class _Processes:
    """A new process for each attempt, which Ctrl-C does not reach: this one ends it."""

    def __init__(self, run: Run, store: Store, jobs: int) -> None:
        self._run, self._store, self._jobs = run, store, jobs
        self._context = multiprocessing.get_context("forkserver")
        self._context.set_forkserver_preload([*_PRELOADED])
        self._processes: dict[Any, _Seed] = {}
        self._looks: deque[str] = deque(maxlen=IDLE_LOOKS + 1)

    @property
    def running(self) -> int:
        return len(self._processes)

    def has_room(self) -> bool:
        if self._jobs or self.running < JOBS_MIN:
            return self.running < (self._jobs or JOBS_MIN)
        full = self.running >= JOBS_FOR_EACH_CORE * len(os.sched_getaffinity(0))
        looks = self._looks
        return not full and len(looks) > IDLE_LOOKS and idle_share(looks[0], looks[-1]) > IDLE_MIN

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        reader, writer = self._context.Pipe(duplex=False)
        call = partial(work, partial(_run_into, self._run, self._store), attempt, until)
        note = ProcessNote()
        arguments = (call, writer, registered_files(), dict(os.environ), note.path)
        process = self._context.Process(target=_in_process, args=arguments)
        process.start()
        self._processes[reader] = _Seed(process, attempt, note)
        writer.close()
        self._looks.clear()

    def ended(self) -> Iterator[AttemptResult]:
        self._looks.append(Path("/proc/stat").read_text(encoding="ascii").partition("\n")[0])
        for reader in wait_for_pipes([*self._processes], LOOK_S):
            seed = self._processes[reader]
            with closing(seed.note):
                outcome = self._take(reader, time.monotonic() + END_S) or _death_of(seed)
            if isinstance(outcome, BaseException):
                raise outcome
            yield outcome

    def close(self, wait_s: float) -> list[AttemptResult]:
        for seed in self._processes.values():
            if seed.process.pid and seed.process.is_alive():
                with suppress(ProcessLookupError):
                    os.kill(seed.process.pid, _CUT)
        end_s, results = time.monotonic() + wait_s, []
        for reader, seed in [*self._processes.items()]:
            outcome = self._take(reader, end_s)
            with closing(seed.note):
                if not isinstance(outcome, AttemptResult):
                    left = seed.note.folder()
                    spent = str(outcome or "") or seed.note.times()
                    outcome = unchecked(seed.attempt, spent, str(left.path) if left else "")
            results.append(outcome)
        return results

    def _take(self, reader: Any, end_s: float) -> AttemptResult | BaseException | None:
        """Return what a process has sent until `end_s`, None if nothing, and end it."""
        process = self._processes.pop(reader).process
        with reader:
            try:
                return reader.recv() if reader.poll(max(0, end_s - time.monotonic())) else None
            except EOFError:
                process.join(LOOK_S)  # its own exit code says why it ended
                return None
            finally:
                process.kill()
                process.join()


def _death_of(seed: _Seed) -> Exception:
    scenario, code = seed.attempt.scenario, seed.process.exitcode or 0
    if is_python_file(scenario.system):
        return seed.note.crash(scenario.system, code)
    return WorkerDied(f"a worker process died while it ran seed {scenario.seed}")


def _in_process(
    call: Callable[[], AttemptResult],
    writer: Connection,
    files: Any,
    environment: dict[str, str],
    note: str,
) -> None:
    """Send the result of `call`, or what it raised. SIGTERM and the end of the parent act like
    Ctrl-C.
    """
    os.setpgid(0, 0)
    os.environ.clear()
    os.environ.update(environment)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
    signal.signal(_CUT, lambda *_: cut_now())
    threading.Thread(target=_end_with_parent, daemon=True).start()
    outcome: AttemptResult | BaseException
    try:
        with writing_note(note):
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
        self._futures: dict[Future[tuple[AttemptResult, bytes]], tuple[Attempt, float]] = {}
        """With the attempt of each, and when it is cut off."""

    @property
    def running(self) -> int:
        return len(self._futures)

    def has_room(self) -> bool:
        return self.running < max(1, self._workers.jobs)

    def start(self, work: Work, attempt: Attempt, until: float) -> None:
        future = self._workers.submit(_on_worker, work, self._run, attempt, until)
        self._futures[future] = attempt, until

    def ended(self) -> Iterator[AttemptResult]:
        for future in wait(self._futures, LOOK_S, FIRST_COMPLETED).done:
            del self._futures[future]
            yield self._stored(*future.result())

    def close(self, wait_s: float) -> list[AttemptResult]:
        """No signal reaches a worker, so only a run whose own time is up gets a verdict."""
        now_s = time.time()
        wait([one for one, (_, until) in self._futures.items() if until < now_s + wait_s], wait_s)
        self._workers.shutdown(wait=False, cancel_futures=True)
        return [
            self._stored(*future.result())
            if future.done() and not future.exception()
            else unchecked(attempt)
            for future, (attempt, _) in self._futures.items()
        ]

    def _stored(self, result: AttemptResult, archive: bytes) -> AttemptResult:
        if not archive:
            return result
        there = Path(result.brief.run)
        folder = self._store.create(there.parent.name, there.name)
        with tarfile.open(fileobj=io.BytesIO(archive)) as files:
            unpack(files, folder.path)
        results = folder.read_results()
        command = results.command.replace(str(there), str(folder.path))
        folder.write_results(results.replace(command=command))
        return result.with_brief(run=str(folder.path))


def _on_worker(work: Work, run: Run, attempt: Attempt, until: float) -> tuple[AttemptResult, bytes]:
    """Return the result and its run. A start that failed stays here, where its message says."""
    archive, folder = io.BytesIO(), Path(tempfile.mkdtemp(prefix="reprise-"))
    folder.chmod(0o755)  # programs of other users have their disks in it
    try:
        result = work(partial(_run_into, run, Store(folder)), attempt, until)
        if result.brief.run:
            with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=1) as files:
                files.add(result.brief.run, ".")
            Store(folder).remove(RunFolder(Path(result.brief.run)))
    finally:
        if not any(folder.glob(f"*/*/{ERROR_FILE}")):
            shutil.rmtree(folder, ignore_errors=True)
    return result, archive.getvalue()
