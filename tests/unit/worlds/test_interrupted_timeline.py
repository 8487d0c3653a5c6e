"""A run in real time ends and closes its world, whatever its coroutines and threads do."""

from __future__ import annotations

import asyncio
import signal
import threading
import time
from contextlib import suppress

import pytest

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.real_time import event_loop, timeline
from reprise.cluster.worlds.reference.processes.host import AwaitedProcess

pytestmark = [pytest.mark.slow, pytest.mark.timeout(60)]


class World(timeline.WallTimeline):
    """Calls `closing` when it is closed, and notes that it has got through."""

    def __init__(self, closing=lambda: None) -> None:
        super().__init__()
        self.closing, self.events = closing, []

    def _close(self) -> None:
        self.closing()
        self.events.append("closed")


@pytest.fixture(autouse=True)
def guards(monkeypatch):
    """Shorten the limits for coroutines, and collect the guards instead of starting them."""
    started = []
    limits = {"CANCEL_AGAIN_S": 0.01, "UNDO_S": 0.02, "BLOCKED_S": 0.04, "TASKS_S": 0.06}
    for name, seconds in limits.items():
        monkeypatch.setattr(timeline, name, seconds)
    monkeypatch.setattr(timeline, "guard_until_exit", lambda **given: started.append(given))
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield started
    assert signal.signal(signal.SIGINT, before) is signal.default_int_handler


def ctrl_c() -> None:
    signal.raise_signal(signal.SIGINT)


async def swallows_one() -> None:
    with suppress(asyncio.CancelledError):
        await asyncio.sleep(600)
    await asyncio.sleep(600)


async def swallows_all() -> None:
    while True:
        with suppress(BaseException):
            await asyncio.sleep(600)


async def blocks_the_loop() -> None:
    threading.Event().wait()


async def fails_in_its_cleanup() -> None:
    try:
        await asyncio.sleep(600)
    finally:
        raise WorldFailed("n1 is gone")


@pytest.mark.parametrize("is_main", [True, False])
@pytest.mark.parametrize(
    "habit", [swallows_one, swallows_all, blocks_the_loop, fails_in_its_cleanup]
)
def test_one_ctrl_c_ends_any_coroutine(habit, is_main, guards):
    """The run raises KeyboardInterrupt, after a whole cleanup."""
    world = World()

    async def interrupted():
        ctrl_c()
        await habit()

    async def beside():
        world.spawn(interrupted())
        await asyncio.sleep(600)

    with pytest.raises(KeyboardInterrupt):
        world.run(interrupted() if is_main else beside())

    assert (world.events, guards) == (["closed"], [])


def test_a_coroutine_that_never_ends_does_not_keep_a_finished_run():
    """The limits hold without Ctrl-C too."""
    world = World()

    async def main():
        world.spawn(swallows_all())
        await asyncio.sleep(0)

    world.run(main())

    assert world.events == ["closed"]


def test_the_world_is_closed_after_the_thread_of_a_cancelled_call():
    """Otherwise the container that the thread makes would stay."""
    world, begun = World(), threading.Event()

    def make():
        begun.set()
        while not world._loop.is_closed():
            time.sleep(0.01)
        world.events.append("made")

    async def main():
        making = asyncio.get_running_loop().run_in_executor(None, make)
        begun.wait()
        ctrl_c()
        try:
            await making
        finally:
            world._close_unless_cancelled()

    with pytest.raises(KeyboardInterrupt):
        world.run(main())

    assert world.events == ["made", "closed"]


def test_ctrl_c_does_not_tear_the_cleanup_apart():
    """Nor does a second one; it is raised afterwards."""
    world = World(lambda: (ctrl_c(), ctrl_c()))

    with pytest.raises(KeyboardInterrupt):
        world.run(asyncio.sleep(0))

    assert world.events == ["closed"]


def test_a_cleanup_that_hangs_is_left_to_a_guard(monkeypatch, guards):
    """The interrupt says so."""
    monkeypatch.setattr(timeline, "CLEANUP_S", 0.1)
    world = World(lambda: (ctrl_c(), threading.Event().wait()))

    with pytest.raises(KeyboardInterrupt, match="the cleanup did not end in time"):
        world.run(asyncio.sleep(0))

    assert guards == [{"containers": False}]


def test_a_node_that_survives_its_kill_fails_the_run(monkeypatch):
    """The end of the nodes has a limit."""
    monkeypatch.setattr(event_loop, "NODES_END_S", 0.01)

    async def main():
        async with event_loop.ending_nodes():
            await AwaitedProcess(print).wait()

    with pytest.raises(WorldFailed, match="has not ended after"):
        World().run(main())


@pytest.mark.parametrize("turns", range(3))
def test_a_cancellation_that_comes_with_the_end_of_a_process_is_kept(turns):
    """`asyncio.wait_for` of Python 3.11 returns the result instead."""

    async def main():
        process = AwaitedProcess(lambda *_: None)
        waiting = asyncio.create_task(process.wait(600))
        await asyncio.sleep(0)
        process._report_end(0, 0)
        for _ in range(turns):
            await asyncio.sleep(0)
        was_waiting = waiting.cancel()
        await asyncio.wait([waiting])
        assert waiting.cancelled() == was_waiting

    asyncio.run(main())
