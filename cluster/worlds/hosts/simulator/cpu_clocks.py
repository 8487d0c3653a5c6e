"""The simulated processor time of programs in the deterministic simulator, for clocks such as
CLOCK_PROCESS_CPUTIME_ID.

Computing takes no simulated time, and the real processor time would not repeat. So a thread is
charged some when it spins, and when it reads this clock: a loop that waits for it must end.
"""

from __future__ import annotations

from time import CLOCK_PROCESS_CPUTIME_ID, CLOCK_THREAD_CPUTIME_ID

from reprise.cluster.worlds.hosts.simulator.guests import Process, Thread

ASKING_NS = 10_000
_OF_THREAD = 4
"""A negative id of a clock has this bit, and above it the complement of an id; 0: one's own."""


def use(thread: Thread, duration_ns: int) -> None:
    """Count processor time for a thread and its process."""
    thread.used_ns += duration_ns
    thread.process.used_ns += duration_ns


def user_of(thread: Thread, clock: int) -> Process | Thread | None:
    """Return whose processor time a clock counts for `thread`; None: it is no such clock."""
    if clock >= 0:
        own: dict[int, Process | Thread] = {CLOCK_THREAD_CPUTIME_ID: thread}
        return thread.process if clock == CLOCK_PROCESS_CPUTIME_ID else own.get(clock)
    if clock & _OF_THREAD:
        return thread.process.threads.get(~clock >> 3 or thread.tid)
    return thread.node.processes.get(~clock >> 3 or thread.process.pid)
