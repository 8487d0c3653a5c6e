"""Run the work of a search on the workers of a dask.distributed scheduler, on one machine or many.

`DaskPool` hands out calls like a process pool. It adds three rules:

* Only workers with the same code and libraries get work, because others could give other results.
* A call whose workers are all lost is started again on others, and its result is delivered once.
* A worker carries out one call at a time: SQLite's random numbers belong to the whole process.
"""

from __future__ import annotations

import logging
import pickle
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import CancelledError, Future
from concurrent.futures.process import BrokenProcessPool
from contextlib import ExitStack, contextmanager, suppress
from hashlib import blake2b
from importlib import import_module
from pathlib import Path
from typing import Any, Final, TypeVar

from commands.campaign.extras import require
from commands.campaign.project.extensions import registered_files, reload
from harness.code_version import environment
from harness.errors import RunFailed, UserMistake

LOCAL: Final = "local"
"""The name of a scheduler that is started here, with workers of its own."""

CONNECT_S: Final = 10.0
LOOK_S: Final = 1.0
"""How often the list of workers is compared with the calls in progress."""
ABSENT_S: Final = 60.0
"""How long a search waits for a worker when there is none."""
FETCH_S: Final = 30.0
"""How long a finished worker may take to hand over a result."""
LOSSES_MAX: Final = 3
"""How often dask may give up a call. It does so when four workers died with it."""

IGNORE_INTERRUPTS: Final = "import signal; signal.signal(signal.SIGINT, signal.SIG_IGN)"
"""Ctrl-C reaches the whole foreground group; this process ends its workers."""

QUIET: Final = {
    "distributed.admin.tick.interval": "1s",
    "distributed.worker.profile.enabled": False,
}
"""Without dask's own measurements an embedded cluster needs a third of the processor time."""

GONE: Final = "it left"

Returned = TypeVar("Returned")

_one_at_a_time = threading.Lock()


class _Call:
    """Unpickling this object carries out the call, and the call's result takes its place.

    The scheduler then sees nothing but `pickle.loads` and bytes, and does not need the code of
    Reprise.
    """

    def __init__(self, *call: Any) -> None:
        self._call = call

    def __reduce__(self) -> tuple[Any, ...]:
        return _carry_out, self._call


def _carry_out(function: Callable[..., Any], arguments: Any, named: Any) -> Any:
    with _one_at_a_time:
        return function(*arguments, **named)


class _Task:
    """A call, the workers that may carry it out, and where its result will appear."""

    def __init__(self, call: bytes) -> None:
        self.call = call
        self.result: Future[Any] = Future()
        self.remote: Any = None
        self.workers: frozenset[str] = frozenset()
        self.losses = 0


class DaskPool:
    """Workers of the scheduler at an address. `say` gets a line for each kind of refused worker.

    Raises UserMistake if no worker can be used.
    """

    def __init__(self, client: Any, address: str, say: Callable[[str], None]) -> None:
        self._client, self._address, self._say = client, address, say
        self._killed: type[Exception] = import_module("distributed").KilledWorker
        self._lock = threading.RLock()
        self._tasks: set[_Task] = set()
        self._checked: dict[str, str] = {}
        """Worker -> why it is not used, "" if it is."""
        self._reported: set[str] = set()
        self._workers: frozenset[str] = frozenset()
        self._seen_s = time.monotonic()
        self._closed = threading.Event()
        while not self._look():
            if self._checked:
                problem = next(iter(self._checked.values()))
                raise UserMistake(f"no worker of {address} can be used: {problem}")
            if time.monotonic() - self._seen_s > ABSENT_S:
                raise UserMistake(f"the scheduler at {address} has no workers; start some")
            time.sleep(LOOK_S)
        threading.Thread(target=self._watch, daemon=True).start()

    @property
    def jobs(self) -> int:
        return len(self._workers)

    def submit(
        self, function: Callable[..., Returned], /, *arguments: Any, **named: Any
    ) -> Future[Returned]:
        """Have a worker call `function`. If workers die with the call again and again, its result
        is BrokenProcessPool, as from a process pool.
        """
        task = _Task(pickle.dumps(_Call(function, arguments, named)))
        with self._lock:
            self._tasks.add(task)
            self._start(task)
        return task.result

    def shutdown(self, *, wait: bool = True, cancel_futures: bool = False) -> None:
        """Forget all calls in progress. A worker finishes the one that it is carrying out."""
        self._closed.set()
        with self._lock:
            remote = [task.remote for task in self._tasks]
            self._tasks.clear()
        with suppress(Exception):  # the scheduler may be gone
            self._client.cancel(remote)

    def _start(self, task: _Task) -> None:
        task.workers = self._workers
        task.remote = self._client.submit(
            pickle.loads, task.call, pure=False, workers=list(task.workers)
        )
        task.remote.add_done_callback(lambda remote: self._ended(task, remote))

    def _ended(self, task: _Task, remote: Any) -> None:
        """Deliver a result, or have `_watch` start the task again if its workers were lost."""
        if remote is not task.remote:
            return  # started again since
        result: Any = None
        error: Exception | None = None
        try:
            result = remote.result(timeout=FETCH_S)
        except (CancelledError, TimeoutError, self._killed) as lost:
            task.losses += 1
            if task.losses < LOSSES_MAX:
                task.workers = frozenset()
                return
            error = BrokenProcessPool(str(lost))
        except Exception as raised:  # noqa: BLE001 - raised again where the result is read
            error = raised
        with self._lock:
            if task not in self._tasks:
                return
            self._tasks.remove(task)
        if error is None:
            task.result.set_result(result)
        else:
            task.result.set_exception(error)

    def _watch(self) -> None:
        while not self._closed.wait(LOOK_S):
            try:
                present = self._look()
            except Exception:  # noqa: BLE001 - whatever it is, the scheduler did not answer
                present = False
            with self._lock:
                if present:
                    for task in self._tasks:
                        if not task.workers & self._workers:
                            self._start(task)
                elif time.monotonic() - self._seen_s > ABSENT_S:
                    for task in self._tasks:
                        task.result.set_exception(
                            RunFailed(
                                f"{self._address} has had no usable worker for {ABSENT_S:g} s"
                            )
                        )
                    self._tasks.clear()

    def _look(self) -> bool:
        """Update the workers that may get work. Return whether there are any."""
        present = self._client.scheduler_info()["workers"]
        self._checked = {name: why for name, why in self._checked.items() if name in present}
        new = sorted(present.keys() - self._checked.keys())
        if new:
            found = _problems(self._client, new)
            self._checked |= {worker: found.get(worker, GONE) for worker in new}
        self._workers = frozenset(name for name in present if not self._checked[name])
        if self._workers:
            self._seen_s = time.monotonic()
            for worker in new:
                problem = self._checked[worker]
                if problem and problem not in self._reported:
                    self._reported.add(problem)
                    self._say(f"worker {worker} is not used: {problem}")
        return bool(self._workers)


def _problems(client: Any, workers: list[str]) -> dict[str, str]:
    """Return why each worker cannot be used, "" if it can. Workers load the workloads and nemeses
    that files of the user have added here; they must have the same files.
    """
    *files, _ = registered_files()
    ours = environment()
    theirs = client.run(environment, workers=workers, on_error="return")
    same = [worker for worker, versions in theirs.items() if versions == ours]
    if any(files) and same:
        ours = _digests(*files)
        theirs |= client.run(_load, *files, workers=same, on_error="return")
    return {worker: _difference(ours, found) for worker, found in theirs.items()}


def _difference(ours: Mapping[str, str], theirs: Mapping[str, str] | Exception) -> str:
    if isinstance(theirs, Exception):
        return f"it cannot load Reprise ({theirs}); start it in an environment that has it"
    for name, version in ours.items():
        if theirs.get(name) != version:
            return (
                f"its {name} is {theirs.get(name, 'missing')}, here it is {version}; "
                "make them equal and restart the worker"
            )
    return ""


def _load(workloads: Sequence[str], nemeses: Sequence[str]) -> dict[str, str]:
    """Load the files that exist and return the digests of all."""
    here = [[name for name in names if Path(name).is_file()] for names in (workloads, nemeses)]
    reload(here[0], here[1])
    return _digests(workloads, nemeses)


def _digests(workloads: Sequence[str], nemeses: Sequence[str]) -> dict[str, str]:
    """Return a digest of the content of each file, "" for one that does not exist."""
    return {
        name: blake2b(Path(name).read_bytes(), digest_size=6).hexdigest()
        for name in (*workloads, *nemeses)
        if Path(name).is_file()
    }


@contextmanager
def dask_pool(scheduler: str, jobs: int, say: Callable[[str], None]) -> Iterator[DaskPool | None]:
    """Yield the workers of `scheduler`; None without one. `LOCAL` starts `jobs` workers here.

    Raises UserMistake.
    """
    if not scheduler:
        yield None
        return
    require("distributed", "distributed", "--scheduler")
    distributed: Any = import_module("distributed")  # slow, and brings no types

    if scheduler != LOCAL:
        try:
            distributed.comm.get_address_host_port(scheduler)
        except ValueError:
            raise UserMistake(
                f"--scheduler: {scheduler!r} is no address; write tcp://HOST:PORT, or {LOCAL}"
            ) from None
    logging.getLogger("distributed").setLevel(logging.CRITICAL)
    with ExitStack() as stack:
        address: Any = scheduler
        if scheduler == LOCAL:
            stack.enter_context(import_module("dask").config.set(QUIET))
            address = stack.enter_context(
                distributed.LocalCluster(
                    n_workers=jobs,
                    threads_per_worker=1,
                    host="127.0.0.1",
                    dashboard_address="127.0.0.1:0",
                    memory_limit=None,
                    silence_logs=logging.CRITICAL,
                    preload=[IGNORE_INTERRUPTS],
                )
            )
        try:
            client = stack.enter_context(
                distributed.Client(address, timeout=CONNECT_S, set_as_default=False)
            )
        except OSError:
            raise UserMistake(f"no dask scheduler answers at {scheduler}") from None
        pool = DaskPool(client, scheduler, say)
        stack.callback(pool.shutdown)
        yield pool
