"""The process pool of ``reprise explore --run``, which checks crash states in parallel. It forks a
worker for each core. Each has a `WorkerTasks` object, whose methods the parent calls by name, and a
private folder for the data.
"""

from __future__ import annotations

import ctypes
import gc
import os
import signal
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from multiprocessing import Pipe
from multiprocessing.connection import Connection, wait
from typing import Any, NoReturn, Self, TypeVar

from reprise.commands.campaign.explore.program.trials import WorkerTasks
from reprise.commands.campaign.explore.program.workplace import make_private
from reprise.harness.errors import HarnessError, RunFailed

Task = TypeVar("Task")
_AT_PARENTS_DEATH, _DETACH = 1, 2
_ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class ExplorationWorkers:
    """Up to `jobs` workers; one, if this machine cannot give each a private folder."""

    def __init__(self, trials: WorkerTasks, jobs: int) -> None:
        self._trials = trials
        self.private = _can_be_private(trials.workplace.work_folder)
        self.jobs = jobs if self.private else 1
        """How many work at a time. It can be lowered between two tasks."""
        self._workers: dict[Connection, int] = {}
        self._busy: dict[Connection, Any] = {}

    def __enter__(self) -> Self:
        try:
            with _signals_held():
                self._fork_all()
        except BaseException:
            self.__exit__()
            raise
        return self

    def _fork_all(self) -> None:
        parent = os.getpid()
        for _ in range(self.jobs):
            ours, theirs = Pipe()
            if not (pid := os.fork()):
                for other in (ours, *self._workers):
                    other.close()
                _serve(self._trials, theirs, parent, private=self.private)
            theirs.close()
            self._workers[ours] = pid

    def __exit__(self, *_: object) -> None:
        for connection, pid in self._workers.items():
            os.kill(pid, signal.SIGTERM)
            connection.close()  # a signal that comes just before a read does not interrupt it
            with suppress(ChildProcessError):  # the caller may ignore SIGCHLD
                os.waitpid(pid, 0)
        self._trials.remove_files()

    def ask(self, method: Callable[..., Any], *arguments: Any) -> Any:
        """Let one worker call a `method` of `WorkerTasks`; return its result or raise."""
        [(_, result)] = self.each(method, [arguments], lambda task: task)
        return result

    def ask_all(self, method: Callable[..., Any], *arguments: Any) -> list[Any]:
        """Let every worker call a `method` of `WorkerTasks`; return the results."""
        for connection in self._workers:
            connection.send((method.__name__, arguments))
        return [*map(_receive, self._workers)]

    def each(
        self,
        method: Callable[..., Any],
        tasks: Iterable[Task],
        arguments: Callable[[Task], tuple[Any, ...]] = lambda task: (task,),
    ) -> Iterator[tuple[Task, Any]]:
        """Yield each task with its result as they end; the next task is taken meanwhile."""
        for connection in [*self._busy]:  # left by an interruption
            self._collect(connection)
        for task in tasks:
            done = [self._collect(self._ready())] if len(self._busy) == self.jobs else []
            free = next(worker for worker in self._workers if worker not in self._busy)
            self._busy[free] = task
            free.send((method.__name__, arguments(task)))
            yield from done
        while self._busy:
            yield self._collect(self._ready())

    def _ready(self) -> Connection:
        ready: Any = wait(self._busy)
        return ready[0]  # type: ignore[no-any-return]  # one of those given

    def _collect(self, connection: Connection) -> tuple[Any, Any]:
        return self._busy.pop(connection), _receive(connection)


def _receive(connection: Connection) -> Any:
    try:
        result, error = connection.recv()
    except (EOFError, ConnectionError):
        raise RunFailed("a worker was killed; the machine may be out of memory") from None
    if error is not None:
        raise error
    return result


@contextmanager
def _signals_held() -> Iterator[None]:
    """Hold back the signals that end a process. Python drops one that falls into a fork, and the
    parent's handler would send a child into the parent's code.
    """
    before = signal.pthread_sigmask(signal.SIG_BLOCK, _ENDING)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _can_be_private(work_folder: str) -> bool:
    """Try it in a child: a process cannot leave a namespace in which it may do nothing."""
    answer, tell = os.pipe()
    with _signals_held():
        if not (pid := os.fork()):
            try:
                make_private(work_folder)
                os.write(tell, b".")
            finally:
                os._exit(0)
    os.close(tell)
    with os.fdopen(answer, "rb") as reply, suppress(ChildProcessError):
        worked = bool(reply.read())
        os.waitpid(pid, 0)
    return worked


def _serve(trials: WorkerTasks, connection: Connection, parent: int, *, private: bool) -> NoReturn:
    libc = ctypes.CDLL(None)

    def end(*_: object) -> NoReturn:
        try:
            trials.workplace.close()
            if os.getppid() != parent:  # it was killed, so nobody else tidies up
                libc.umount2(trials.workplace.work_folder.encode(), _DETACH)
                trials.remove_files()
        finally:
            os._exit(0)

    try:
        os.setsid()  # Ctrl-C is for the parent
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        signal.signal(signal.SIGTERM, end)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _ENDING)
        if private:
            make_private(trials.workplace.work_folder)
        trials.workplace.own_all_children()
        libc.prctl(_AT_PARENTS_DEATH, signal.SIGTERM, 0, 0, 0)
        gc.freeze()  # a collection in a forked check would copy every page
        while True:
            name, arguments = connection.recv()
            try:
                connection.send((getattr(trials, name)(*arguments), None))
            except (HarnessError, OSError) as error:
                connection.send((None, error))
            except Exception:  # noqa: BLE001 - a defect, which the parent reports
                connection.send((None, RuntimeError(traceback.format_exc())))
    finally:
        end()
