"""Pools of worker processes that leave Ctrl-C to their parent and end with it."""

from __future__ import annotations

import multiprocessing
import os
import signal
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ProcessPoolExecutor, wait
from contextlib import contextmanager
from ctypes import c_bool
from types import FrameType, MappingProxyType
from typing import Any, Protocol, TypeVar

from commands.campaign.project.extensions import registered_files, reload

Returned = TypeVar("Returned")
_STOP_S = 1.0
_stop: list[c_bool] = []
"""In a worker: the flag that it shares with its parent, if it has one."""


class Workers(Protocol):
    """What a search needs of its workers, on this machine or on others
    (`commands.campaign.search.dask_pool`).
    """

    @property
    def jobs(self) -> int:
        """How many calls can be carried out at the same time; this may change."""

    def submit(
        self, function: Callable[..., Returned], /, *arguments: object, **named: object
    ) -> Future[Returned]:
        """Have a worker call `function`."""

    def shutdown(self, *, wait: bool = True, cancel_futures: bool = False) -> None:
        """Stop working."""


def worker_pool(jobs: int, stop: c_bool | None = None) -> ProcessPoolExecutor:
    """Return a pool of `jobs` processes, see `initialise_worker`. They see the shared
    flag `stop`.
    """
    context, given = multiprocessing.get_context("forkserver"), (*registered_files(), stop)
    return ProcessPoolExecutor(jobs, context, initialise_worker, given)


def end_pool(pool: ProcessPoolExecutor, calls: Sequence[Future[Any]]) -> None:
    """End the workers, whose flag is set; kill them if one of `calls` does not look at it.

    Calls that have not begun see the flag too. If they were cancelled, Python 3.11 would print a
    traceback at the death of a worker.
    """
    if wait(calls, _STOP_S).not_done:
        for process in [*pool._processes.values()]:  # noqa: SLF001 - public from Python 3.14 on
            process.kill()
    pool.shutdown(wait=True, cancel_futures=True)


def is_stopped() -> bool:
    """Return whether this is a worker whose parent needs no more results."""
    return any(_stop)


def initialise_worker(
    workloads: Sequence[str] = (),
    nemeses: Sequence[str] = (),
    files: Mapping[str, str] = MappingProxyType({}),
    stop: c_bool | None = None,
) -> None:
    """Ignore interrupts, exit when the parent does, and load the workloads and nemeses in these
    files.

    Ctrl-C reaches the whole foreground group, but the parent ends the workers. A parent that was
    killed cannot, and the workers would wait for ever: they share the pipe of their tasks, so none
    sees it closed.
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    _stop[:] = [] if stop is None else [stop]
    end_with_parent()
    reload(workloads, nemeses, files)


@contextmanager
def noted_interrupts(*, wanted: bool) -> Iterator[list[int]]:
    """Yield a list of the signals that raise KeyboardInterrupt meanwhile. Python drops that
    exception if it falls into a finalizer, so a long loop must also look here.
    """
    noted: list[int] = []

    def note(number: int, frame: FrameType | None) -> None:
        try:
            before[signal.Signals(number)](number, frame)
        except KeyboardInterrupt:
            noted.append(number)
            raise

    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    wanted = wanted and threading.current_thread() is threading.main_thread()
    before = {one: own for one in numbers if wanted and callable(own := signal.getsignal(one))}
    try:
        for number in before:
            signal.signal(number, note)
        yield noted
    finally:
        for number, own in before.items():
            signal.signal(number, own)


def end_with_parent() -> None:
    """Let this process exit when its parent does, even if that was killed."""
    threading.Thread(target=_exit_after_parent, daemon=True).start()


def _exit_after_parent() -> None:
    parent = multiprocessing.parent_process()
    if parent is not None:
        parent.join()
        os._exit(1)
