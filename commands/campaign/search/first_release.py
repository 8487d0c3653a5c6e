"""Functions that the first release offered, and that Reprise itself no longer calls."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator
from contextlib import closing

from commands.campaign.run.executor import executor_for
from commands.campaign.run.worker_process import end_with_parent
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.attempt_result import AttemptResult
from commands.campaign.search.runner import Order, Runner


def carried_out(
    decide: Callable[[], Attempt | None], jobs: int, is_checked: Callable[[int], bool]
) -> Iterator[AttemptResult]:
    """Simulate the attempts that `decide` returns until None, and yield the results in order."""
    orders = (Order(one, is_checked=is_checked(one.number)) for one in iter(decide, None))
    with closing(executor_for(jobs)) as executor:
        yield from filter(None, executor.map(Runner().run, orders))


def begin_worker() -> None:
    """Let a worker of a process pool leave Ctrl-C to its parent, and end with it."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    end_with_parent()
