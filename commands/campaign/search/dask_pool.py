"""Run the work of a search on the workers of a dask.distributed scheduler, on one machine or many.

`DaskPool` hands out calls like a process pool. It adds four rules:

* Only workers with the same code and libraries get work, because others could give other results.
* Workers get the user's project, and must have the same of all that is not sent (`shipping`).
* A call whose workers are all lost is started again on others, and its result is delivered once.
* A worker carries out one call at a time: SQLite's random numbers belong to the whole process.
"""

from __future__ import annotations

import logging
import pickle
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import CancelledError, Future
from concurrent.futures.process import BrokenProcessPool
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from importlib import import_module
from typing import Any, Final, TypeVar

from reprise.commands.campaign.project.extensions import extension_files, registered_files, reload
from reprise.commands.campaign.search.shipping.inventory import system_of
from reprise.commands.campaign.search.shipping.messages import SandboxReply
from reprise.commands.campaign.search.shipping.receiver import (
    SandboxGone,
    call_in_sandbox,
    receive,
    release,
)
from reprise.commands.campaign.search.shipping.sender import Sender, difference
from reprise.harness.code_version import environment
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.fetching import require
from reprise.harness.scenario import Scenario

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
_REMEDY: Final = "give it what this machine has"

Returned = TypeVar("Returned")

_one_at_a_time = threading.Lock()


class _Call:
    """Unpickling this object carries out the call, and the call's result takes its place.

    The scheduler then sees nothing but `pickle.loads` and bytes, and does not need the code of
    Reprise.
    """

    def __init__(self, call: Callable[[], Any]) -> None:
        self._call = call

    def __reduce__(self) -> tuple[Any, ...]:
        return _carry_out, (self._call,)


def _carry_out(call: Callable[[], Any]) -> Any:
    with _one_at_a_time:
        return call()


class _Task:
    """A call, the workers that may carry it out, and where its result will appear."""

    def __init__(self, call: Callable[[], Any]) -> None:
        self.call = call
        self.result: Future[Any] = Future()
        self.remote: Any = None
        self.workers: frozenset[str] = frozenset()
        self.key = ""
        """That of the shipment with which it was started."""
        self.losses = 0


class DaskPool:
    """Workers of the scheduler at an address. `say` gets a line for each kind of refused worker.

    Raises UserMistake if no worker can be used.
    """

    def __init__(
        self, client: Any, address: str, say: Callable[[str], None], sender: Sender | None = None
    ) -> None:
        self._sender = sender
        self._keys = [sender.key if sender else ""]
        """Those of all shipments so far; the last is current."""
        self._files = registered_files() if address == LOCAL else ((), ())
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
                self.shutdown()
                raise self._none_usable()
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
        task = _Task(partial(function, *arguments, **named))
        with self._lock:
            self._tasks.add(task)
            self._start(task)
        return task.result

    def shutdown(self, *, wait: bool = True, cancel_futures: bool = False) -> None:
        """Forget all calls in progress. Only those in a sandbox are interrupted."""
        self._closed.set()
        with self._lock:
            remote = [task.remote for task in self._tasks if task.remote]
            self._tasks.clear()
        with suppress(Exception):  # the scheduler may be gone
            self._client.cancel(remote)
            if self._sender is not None:
                self._client.run(release, self._keys, on_error="ignore", callback_timeout=CONNECT_S)

    def _start(self, task: _Task) -> None:
        task.workers, task.key = self._workers, self._keys[-1]
        if not task.workers:
            return  # for dask that would mean any worker; `_watch` starts it later
        call = task.call
        if self._sender is not None:
            call = partial(call_in_sandbox, task.key, pickle.dumps(call))
        task.remote = self._client.submit(
            pickle.loads, pickle.dumps(_Call(call)), pure=False, workers=list(task.workers)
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
            if self._sender is not None:
                worker, reply = result
                if not self._counts(task, worker, reply):
                    return
                result, error = reply.value, reply.error
        except (CancelledError, TimeoutError, SandboxGone, self._killed) as lost:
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

    def _counts(self, task: _Task, worker: str, reply: SandboxReply | SandboxGone) -> bool:
        """Return whether `reply` is about our program; if not, `_watch` starts the task again.

        Raises SandboxGone.
        """
        with self._lock:
            if isinstance(reply, SandboxGone):
                if not self._checked.get(worker):
                    self._checked.pop(worker, None)  # the next check starts another
                self._workers -= {worker}
                raise reply
            if problem := self._objection(reply, task.key):
                self._say(f"a run of worker {worker} does not count and is repeated: {problem}")
                if task.key == self._keys[-1]:
                    self._checked[worker] = f"{problem}; {_REMEDY}"
                    self._workers -= {worker}
                task.workers = frozenset()
            return not problem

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
                    absent = RunFailed(
                        f"{self._address} has had no usable worker for {ABSENT_S:g} s"
                    )
                    error = self._none_usable() if any(self._checked.values()) else absent
                    for task in self._tasks:
                        task.result.set_exception(error)
                    self._tasks.clear()

    def _look(self) -> bool:
        """Update the workers that may get work. Return whether there are any."""
        present = self._client.scheduler_info()["workers"]
        with self._lock:
            self._checked = {name: why for name, why in self._checked.items() if name in present}
        while new := sorted(present.keys() - self._checked.keys()):
            if self._closed.is_set():
                return False
            self._check(new)
        with self._lock:
            self._workers = frozenset(name for name, why in self._checked.items() if not why)
            if self._workers:
                self._seen_s = time.monotonic()
                self._report_refused()
        return bool(self._workers)

    def _check(self, workers: list[str]) -> None:
        """Decide whether `workers` get work, unless the shipment changes meanwhile."""
        versions = self._client.run(environment, workers=workers, on_error="return")
        problems = {worker: _code_problem(found) for worker, found in versions.items()}
        same = [worker for worker, problem in problems.items() if not problem]
        with self._lock:
            key, sender = self._keys[-1], self._sender
            call = (receive, key, sender.shipment) if sender else (reload, *self._files)
        replies = self._client.run(*call, workers=same, on_error="return") if same else {}
        with self._lock:
            for worker in same:
                reply = replies.get(worker, SandboxGone(GONE))
                if isinstance(reply, Exception):
                    problems[worker] = str(reply) or repr(reply)
                elif sender and (problem := self._objection(reply, key)):
                    problems[worker] = f"{problem}; {_REMEDY}"
            if key == self._keys[-1]:
                self._checked |= {worker: problems.get(worker, GONE) for worker in workers}

    def _objection(self, reply: SandboxReply, key: str) -> str:
        """See `Sender.objection`. After a new shipment all workers are checked again."""
        assert self._sender is not None
        problem = self._sender.objection(reply, key)
        if self._sender.key != self._keys[-1]:
            self._keys.append(self._sender.key)
            self._checked, self._workers = {}, frozenset()
        return problem

    def _refused(self, workers: Iterable[str]) -> dict[str, list[str]]:
        """Return those of `workers` that are not used, by the reason."""
        refused: dict[str, list[str]] = {}
        for worker in sorted(workers):
            if problem := self._checked[worker]:
                refused.setdefault(problem, []).append(worker)
        return refused

    def _report_refused(self) -> None:
        for problem, (first, *more) in self._refused(self._checked.keys() - self._reported).items():
            others = f" (also {', '.join(more)})" if more else ""
            self._say(f"worker {first} is not used: {problem}{others}")
            self._reported |= {first, *more}

    def _none_usable(self) -> UserMistake:
        reasons = [
            f"{why} ({', '.join(names)})" for why, names in self._refused(self._checked).items()
        ]
        return UserMistake(f"no worker of {self._address} can be used: {'; '.join(reasons)}")


def _code_problem(theirs: Mapping[str, str] | Exception) -> str:
    if isinstance(theirs, Exception):
        return f"it cannot load Reprise ({theirs}); start it in an environment that has it"
    problem = difference(environment(), theirs)
    return problem and f"{problem}; make them equal and restart the worker"


@contextmanager
def dask_pool(
    scheduler: str, jobs: int, say: Callable[[str], None], scenario: Scenario | None = None
) -> Iterator[DaskPool | None]:
    """Yield the workers of `scheduler`; None without one. `LOCAL` starts `jobs` workers here.

    Other workers get the user's files of `scenario`. Raises UserMistake.
    """
    if not scheduler:
        yield None
        return
    require("distributed", extra="distributed", purpose="--scheduler")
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
        sender = None
        if (
            scenario is not None
            and scheduler != LOCAL
            and (system_of(scenario) or extension_files(scenario))
        ):
            sender = Sender(scenario)
        pool = DaskPool(client, scheduler, say, sender)
        stack.callback(pool.shutdown)
        yield pool
