"""Every call that an executor has begun has one outcome, however it ends."""

from __future__ import annotations

import os
import signal
import threading
from concurrent.futures import Future
from concurrent.futures.process import BrokenProcessPool
from contextlib import closing
from functools import partial
from types import SimpleNamespace

import pytest

from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.run.cutting_off import OutOfTime, give_up_at
from reprise.commands.campaign.run.executor import Inline, Processes, RemoteExecutor, Threads
from reprise.commands.campaign.run.interrupts import (
    deferring_interrupts,
    interruptible,
    is_interrupted,
)
from reprise.commands.campaign.run.worker_process import WorkerDied, is_safe_to_fork
from reprise.harness.scenario import Scenario


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Inline, partial(Threads, 2), partial(Processes, 2)])
def test_values_and_errors_come_in_the_order_of_the_items(kind) -> None:
    """The executor can be used again after an error."""
    with closing(kind()) as executor:
        values = executor.map(int, ["1", "2", "three", "4"])

        assert [next(values), next(values)] == [1, 2]
        with pytest.raises(ValueError, match="three"):
            next(values)
        assert [*executor.map(give_up_at, [float("inf")])] == [None]


@pytest.mark.slow
def test_a_worker_that_dies_or_hangs_costs_no_other_outcome() -> None:
    """The one that hangs is killed."""
    calls = {"dies": partial(os._exit, 7), "hangs": signal.pause, "ends": partial(int, "3")}
    outcomes = []
    with closing(Processes(3)) as executor:
        for task, call in calls.items():
            executor.start(task, call)
        while len(outcomes) < 2:
            outcomes += executor.wait()
        dies, ends, hangs = sorted(outcomes + executor.stop(0))

    assert (type(dies.error), dies.error.exit_code) == (WorkerDied, 7)
    assert (ends.value, type(hangs.error)) == (3, OutOfTime)


def test_remote_calls_that_still_wait_for_a_worker_have_not_begun() -> None:
    """Results behind a call that never ends are delivered."""
    futures = [Future() for _ in range(4)]
    futures[1].set_exception(BrokenProcessPool())
    futures[2].set_result("failure")
    executor = RemoteExecutor(SimpleNamespace(jobs=1, submit=lambda call: call(), shutdown=dict))
    for task in range(4):
        executor.start(task, partial(futures.__getitem__, task))

    outcomes = {end.task: end.value or type(end.error) for end in executor.stop(0)}

    assert outcomes == {0: OutOfTime, 1: WorkerDied, 2: "failure"}


@pytest.mark.slow
def test_a_search_that_ends_does_not_wait_for_its_other_seeds() -> None:
    """They would take hours; the timeout of the test ends a wait for them."""
    short, endless = (Scenario(workload="register", time_limit_s=limit) for limit in (0.2, 1e5))
    with closing(Processes(2)) as executor:
        results = executor.map(simulate, [short, endless, endless])

        assert next(results).results.valid is not False
        results.close()


def test_a_signal_is_only_noted_until_work_may_be_thrown_away() -> None:
    """Afterwards the handler is the old one."""
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with deferring_interrupts():
            signal.raise_signal(signal.SIGTERM)
            assert is_interrupted()
            with pytest.raises(KeyboardInterrupt), interruptible():
                pytest.fail("the work has begun")
        assert not is_interrupted()
        assert signal.getsignal(signal.SIGTERM) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGTERM, before)


def test_a_process_with_an_unknown_thread_is_not_forked() -> None:
    """The thread may hold a lock, which nobody would release in the worker."""
    over = threading.Event()
    thread = threading.Thread(target=over.wait)
    thread.start()
    is_safe = is_safe_to_fork()
    over.set()
    thread.join()

    assert not is_safe
