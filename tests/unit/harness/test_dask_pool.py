"""The rules of a pool on many machines, with a scheduler that the test plays itself."""

from __future__ import annotations

import pickle
import time
from collections.abc import Callable
from concurrent.futures.process import BrokenProcessPool
from typing import Any

import pytest

from reprise.commands.campaign.search import dask_pool
from reprise.commands.campaign.search.dask_pool import DaskPool
from reprise.harness.code_version import environment
from reprise.harness.errors import RunFailed, UserMistake

pytestmark = pytest.mark.slow  # imports dask.distributed


class Remote:
    """A call at the scheduler, which ends when the test says so."""

    def __init__(self, function: Callable[..., Any], argument: bytes, workers: list[str]) -> None:
        self.call, self.workers = (function, argument), workers

    def add_done_callback(self, reported: Callable[[Any], None]) -> None:
        self._told = reported

    def end(self, error: Exception | None = None) -> None:
        self._error = error
        self._told(self)

    def result(self, timeout: float) -> Any:
        if self._error is not None:
            raise self._error
        function, argument = self.call
        return function(argument)


class Scheduler:
    """The part of dask's client that the pool uses."""

    def __init__(self, **codes: str) -> None:
        self.codes = codes
        self.started: list[Remote] = []

    def scheduler_info(self) -> dict[str, Any]:
        return {"workers": dict.fromkeys(self.codes)}

    def run(self, _function: object, *_: object, workers: list[str], on_error: str) -> Any:
        return {worker: {**environment(), "code": self.codes[worker]} for worker in workers}

    def submit(self, function: Any, argument: bytes, *, pure: bool, workers: list[str]) -> Remote:
        self.started.append(Remote(function, argument, workers))
        return self.started[-1]

    def cancel(self, _remote: object) -> None: ...


OURS = environment()["code"]


@pytest.fixture
def reported() -> list[str]:
    """The lines that the user sees."""
    return []


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dask_pool, "LOOK_S", 0.01)


def until(happened: Callable[[], bool]) -> None:
    """Wait for the thread that watches the workers."""
    end_s = time.monotonic() + 60
    while not happened():
        assert time.monotonic() < end_s
        time.sleep(0.005)


def test_work_goes_to_workers_with_our_code_only(reported: list[str]) -> None:
    """Others are named once for each difference."""
    scheduler = Scheduler(a=OURS, b="old", c="old")
    pool = DaskPool(scheduler, "tcp://here:1", reported.append)
    result = pool.submit(divmod, 7, 2)
    scheduler.started[0].end()
    pool.shutdown()

    assert result.result(0) == (3, 1)
    assert scheduler.started[0].workers == ["a"]
    assert pool.jobs == 1
    assert len(reported) == 1
    assert reported[0].startswith(f"worker b is not used: its code is old, here it is {OURS}; ")


def test_no_usable_worker_is_a_mistake_of_the_user(reported: list[str]) -> None:
    """The difference stands in the error, and nowhere else."""
    with pytest.raises(UserMistake, match="no worker of tcp://here:1 can be used: its code is old"):
        DaskPool(Scheduler(b="old"), "tcp://here:1", reported.append)

    assert reported == []


def test_a_call_whose_workers_left_is_started_on_others_and_counts_once(
    reported: list[str],
) -> None:
    """The late result of the first start is ignored."""
    scheduler = Scheduler(a=OURS)
    pool = DaskPool(scheduler, "tcp://here:1", reported.append)
    result = pool.submit(divmod, 7, 2)
    scheduler.codes = {"b": OURS}
    until(lambda: len(scheduler.started) == 2)
    first, second = scheduler.started
    first.end(ValueError("late"))
    assert not result.done()
    second.end()
    pool.shutdown()

    assert result.result(0) == (3, 1)
    assert second.workers == ["b"]


def test_a_call_that_kills_its_workers_breaks_the_pool(reported: list[str]) -> None:
    """It is not tried for ever."""
    scheduler = Scheduler(a=OURS)
    pool = DaskPool(scheduler, "tcp://here:1", reported.append)
    result = pool.submit(divmod, 7, 2)
    for losses in range(1, dask_pool.LOSSES_MAX + 1):
        until(lambda count=losses: len(scheduler.started) == count)
        scheduler.started[-1].end(TimeoutError())
    pool.shutdown()

    assert isinstance(result.exception(0), BrokenProcessPool)


def test_a_search_does_not_wait_for_ever_for_workers(
    reported: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """When all have left and none comes, the call fails with a reason."""
    monkeypatch.setattr(dask_pool, "ABSENT_S", 0.1)
    scheduler = Scheduler(a=OURS)
    pool = DaskPool(scheduler, "tcp://here:1", reported.append)
    result = pool.submit(divmod, 7, 2)
    scheduler.codes = {}

    with pytest.raises(RunFailed, match="has had no usable worker"):
        result.result(60)
    pool.shutdown()


def test_the_scheduler_needs_none_of_our_code() -> None:
    """It sees `pickle.loads` and bytes."""
    scheduler = Scheduler(a=OURS)
    pool = DaskPool(scheduler, "tcp://here:1", print)
    pool.submit(environment)
    pool.shutdown()

    assert scheduler.started[0].call[0] is pickle.loads
