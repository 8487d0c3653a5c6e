"""The executor, which runs the scenarios of searches and of shrinking: inline, in processes, or
in a pool such as dask's.

Its one promise is that every call that began has exactly one `CallEnd`, whether it returned,
raised, died with its worker or was stopped. Errors are returned and not raised, because raising
one would drop the outcomes that arrived with it, and one of those may be a failure.
"""

from __future__ import annotations

import os
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Generator, Iterable, Sequence
from concurrent import futures
from ctypes import c_bool
from functools import partial
from math import inf
from multiprocessing.connection import wait as wait_for_pipes
from pathlib import Path
from typing import Any, Final, NamedTuple, Protocol, TypeVar

from reprise.commands.campaign.run.cutting_off import STOP_FLAG, OutOfTime
from reprise.commands.campaign.run.process_note import ProcessNote
from reprise.commands.campaign.run.worker_process import WorkerDied, WorkerProcess

POLL_S: Final = 0.25
STOP_S: Final = 8.0
"""How long runs that are no longer needed may take to undo their faults and to be judged."""

# Without a number of jobs: runs in real time mostly wait, so there may be more of them than cores.
_JOBS_MIN: Final = 2
_JOBS_FOR_EACH_CORE: Final = 4
_IDLE_SHARE_MIN: Final = 0.3
_IDLE_SAMPLES: Final = 4
_IDLE_WITH_SHORT_CALLS: Final = (0.02, 0.1)
"""Each second the number of short calls falls if less is idle, and rises if more is."""

Item = TypeVar("Item")
Value = TypeVar("Value")


class CallEnd(NamedTuple):
    """How the call for `task` ended. The `error` of one that was stopped by force is OutOfTime.
    If its process is gone, the `note` says how far it had come.
    """

    task: Any
    value: Any = None
    error: BaseException | None = None
    note: ProcessNote | None = None

    def result(self) -> Any:
        """Return the value, or raise the error."""
        if self.error is not None:
            raise self.error
        return self.value


class Executor(ABC):
    """Makes calls, `jobs` at a time. A *task* is whatever the caller knows a call by."""

    is_remote = False
    """Whether calls may run on another machine. Such an executor cannot be used after `stop`."""

    def __init__(self, jobs: int = 1) -> None:
        self.jobs = jobs
        self.running: dict[Any, Any] = {}
        """The tasks without an outcome, oldest first, by their call, worker or future."""
        self.waiting = 0
        """So many of them hardly compute. They are not counted, unless the user has set `jobs`."""

    def can_start_call(self) -> bool:
        """Return whether another call would begin at once."""
        return len(self.running) < self.jobs

    def can_start_short_call(self) -> bool:
        """The same for calls that are over before the load of a single one could be measured."""
        return self.can_start_call()

    @abstractmethod
    def start(self, task: Any, call: Callable[[], Any]) -> None:
        """Begin `call`."""

    @abstractmethod
    def wait(self) -> list[CallEnd]:
        """Wait a moment, and return the outcomes of the calls that have ended."""

    @abstractmethod
    def stop(self, wait_s: float) -> list[CallEnd]:
        """Ask all calls to end within `wait_s`, and return the outcomes of those that had begun."""

    def cut_off(self, task: Any) -> None:  # noqa: B027 - most executors cannot
        """Ask one call to end soon."""

    def close(self) -> None:
        """End all workers."""
        self.stop(0)

    def map(self, function: Callable[[Item], Value], items: Iterable[Item]) -> Generator[Value]:
        """Yield the values in the order of `items`, so that nothing depends on timing. Raises the
        first error in that order. Closing the iterator stops the remaining calls.
        """
        waiting, number = enumerate(items), 0
        ended: dict[int, CallEnd] = {}
        try:
            while True:
                while self.can_start_call() and (entry := next(waiting, None)):
                    self.start(entry[0], partial(function, entry[1]))
                if number in ended:
                    yield ended.pop(number).result()
                    number += 1
                elif self.running:
                    ended |= {outcome.task: outcome for outcome in self.wait()}
                else:
                    return
        except (Exception, GeneratorExit):  # Ctrl-C may have torn a message, and leaves `close`
            self.stop(STOP_S)
            raise


class Inline(Executor):
    """Makes each call in this process, inside `wait`. Only an interrupt can end one by force."""

    def start(self, task: Any, call: Callable[[], Any]) -> None:
        self.running[call] = task

    def wait(self) -> list[CallEnd]:
        call, task = self.running.popitem()
        try:
            return [CallEnd(task, call())]
        except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - the caller handles it
            return [CallEnd(task, error=error)]

    def stop(self, wait_s: float) -> list[CallEnd]:
        self.running.clear()
        return []


class Processes(Executor):
    """Makes calls in processes of this machine; with 0 `jobs` its load decides how many.

    The modules in `preload` are imported once for all. Without `reuse` each call gets a new
    process, because a client may leave threads and connections behind.
    """

    def __init__(self, jobs: int, preload: Sequence[str] = (), *, reuse: bool = True) -> None:
        super().__init__(jobs)
        self._preload, self._reuse = preload, reuse
        self._idle: deque[WorkerProcess] = deque()
        self._notes: list[ProcessNote] = []
        self._cpu_samples: deque[str] = deque(maxlen=_IDLE_SAMPLES)
        self._short_jobs = jobs or _JOBS_MIN * len(os.sched_getaffinity(0))
        self._adjusted = (-inf, "")

    def can_start_call(self) -> bool:
        if self.jobs:
            return super().can_start_call()
        samples = self._cpu_samples
        return self._working < _JOBS_MIN or (
            self._working < _JOBS_FOR_EACH_CORE * len(os.sched_getaffinity(0))
            and len(samples) == _IDLE_SAMPLES
            and idle_share(samples[0], samples[-1]) > _IDLE_SHARE_MIN
        )

    def can_start_short_call(self) -> bool:
        since_s, before = self._adjusted
        if not self.jobs and time.monotonic() >= since_s + 1:
            self._adjusted = (time.monotonic(), _cpu_sample())
            cores, (least, most) = len(os.sched_getaffinity(0)), _IDLE_WITH_SHORT_CALLS
            idle = idle_share(before, self._adjusted[1]) if before else least
            if idle < least:
                self._short_jobs = max(cores + 1, self._short_jobs - 1)
            elif idle > most and self._working + 1 >= self._short_jobs:
                self._short_jobs = min(_JOBS_FOR_EACH_CORE * cores, self._short_jobs + 1)
        return self._working < self._short_jobs

    @property
    def _working(self) -> int:
        return len(self.running) - (0 if self.jobs else self.waiting)

    def start(self, task: Any, call: Callable[[], Any]) -> None:
        if not self._idle:
            self._idle.append(WorkerProcess(self._preload, may_fork=self._reuse))
        self._idle[0].send(call)
        self.running[self._idle.popleft()] = task
        self._cpu_samples.clear()  # they do not show the load of this call

    def wait(self, timeout_s: float = POLL_S) -> list[CallEnd]:
        if not self.jobs:
            self._cpu_samples.append(_cpu_sample())
        ready = wait_for_pipes([worker.connection for worker in self.running], timeout_s)
        return [self._receive(worker) for worker in [*self.running] if worker.connection in ready]

    def stop(self, wait_s: float) -> list[CallEnd]:
        for worker in self.running:
            worker.stop_flag.value = True
        outcomes, end_s = [], time.monotonic() + wait_s
        while self.running and (left_s := end_s - time.monotonic()) > 0:
            outcomes += self.wait(left_s)
        outcomes += [self._kill(worker, OutOfTime()) for worker in [*self.running]]
        return outcomes

    def cut_off(self, task: Any) -> None:
        for worker in self.running:
            if self.running[worker] is task and not self.jobs:
                worker.stop_flag.value = True

    def close(self) -> None:
        self.stop(0)
        while self._idle:
            self._end(self._idle.pop())
        while self._notes:
            self._notes.pop().close()

    def _receive(self, worker: WorkerProcess) -> CallEnd:
        value, error = worker.receive()
        if isinstance(error, WorkerDied):
            return self._kill(worker, error)
        if self._reuse:
            self._idle.append(worker)
        else:
            self._end(worker)
        return CallEnd(self.running.pop(worker), value, error)

    def _end(self, worker: WorkerProcess) -> None:
        worker.kill()
        worker.note.close()

    def _kill(self, worker: WorkerProcess, error: Exception) -> CallEnd:
        worker.kill()
        self._notes.append(worker.note)
        return CallEnd(self.running.pop(worker), error=error, note=worker.note)


def _cpu_sample() -> str:
    return Path("/proc/stat").read_text("ascii").partition("\n")[0]


def idle_share(before: str, after: str) -> float:
    """Return the share of the time between two first lines of ``/proc/stat`` in which processors
    were idle.
    """
    ticks = [int(b) - int(a) for a, b in zip(before.split()[1:9], after.split()[1:9], strict=True)]
    return ticks[3] / max(1, sum(ticks))


class _Pool(Executor):
    """Keeps its tasks by their futures."""

    def wait(self, timeout_s: float = POLL_S) -> list[CallEnd]:
        done = futures.wait(self.running, timeout_s, futures.FIRST_COMPLETED).done
        return [self._outcome(future) for future in [*self.running] if future in done]

    def _outcome(self, future: futures.Future[Any]) -> CallEnd:
        task, error = self.running.pop(future), future.exception()
        if isinstance(error, futures.BrokenExecutor):
            error = WorkerDied("a worker process died")
        return CallEnd(task, future.result() if error is None else None, error)


class Threads(_Pool):
    """For simulated systems, where a call mostly waits for the simulator's process. Unlike
    processes, threads share the prepared nodes and the stored project that a replay has loaded.
    """

    def __init__(self, jobs: int) -> None:
        super().__init__(jobs)
        self._stop_flag = c_bool()
        self._pool = futures.ThreadPoolExecutor(jobs, "", STOP_FLAG.set, (self._stop_flag,))

    def start(self, task: Any, call: Callable[[], Any]) -> None:
        self.running[self._pool.submit(call)] = task

    def stop(self, wait_s: float) -> list[CallEnd]:
        self._stop_flag.value = True
        futures.wait(self.running)  # a thread cannot be killed
        self._stop_flag.value = False
        return self.wait(0)

    def close(self) -> None:
        self._stop_flag.value = True
        self._pool.shutdown()


class RemoteWorkers(Protocol):
    """Workers on any machine, see `commands.campaign.search.dask_pool`."""

    @property
    def jobs(self) -> int:
        """How many calls they can make at the same time; this may change."""

    def submit(self, function: Callable[..., Value], /) -> futures.Future[Value]:
        """Have a worker call `function`."""

    def shutdown(self, *, wait: bool = True, cancel_futures: bool = False) -> None:
        """Stop working."""


class RemoteExecutor(_Pool):
    """Makes calls on `workers`. While all are busy, further calls wait at their scheduler."""

    is_remote = True

    def __init__(self, workers: RemoteWorkers) -> None:
        super().__init__(max(1, workers.jobs))
        self._workers = workers

    def start(self, task: Any, call: Callable[[], Any]) -> None:
        self.running[self._workers.submit(call)] = task

    def wait(self, timeout_s: float = POLL_S) -> list[CallEnd]:
        self.jobs = max(1, self._workers.jobs)
        return super().wait(timeout_s)

    def stop(self, wait_s: float) -> list[CallEnd]:
        # These workers cannot be asked to stop, so only a call whose own time is up ends.
        futures.wait(self.running, wait_s)
        outcomes = self.wait(0)
        self._workers.shutdown(wait=False, cancel_futures=True)
        begun = [*self.running.values()][: self.jobs]
        self.running.clear()
        return [*outcomes, *(CallEnd(task, error=OutOfTime()) for task in begun)]


def executor_for(
    jobs: int,
    workers: RemoteWorkers | None = None,
    *,
    preload: Sequence[str] = (),
    reuse: bool = True,
    has_deadline: bool = False,
) -> Executor:
    """Return the cheapest executor that does. A deadline needs another process even for one job:
    checkers and clients do not watch the time, and must be killed.
    """
    if workers is not None:
        return RemoteExecutor(workers)
    if jobs == 1 and not has_deadline:
        return Inline()
    return Processes(jobs, preload, reuse=reuse)
