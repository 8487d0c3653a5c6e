"""How much longer than usual a start may take on this machine: it may be slow, or overloaded."""

from __future__ import annotations

import os
import time
import timeit
from functools import cache

from cluster.long_waits import is_simulated

_USUAL_WORK_S = 0.004
"""Default timeouts suit a processor that needs this long for `_work`. A 2 GHz Xeon needs half."""
_LOAD_OF_A_CORE, _OVERLOAD_MAX = 3.0, 8.0
_SLOWNESS_MAX = 20


def slowness() -> int:
    """Return the factor for timeouts of starts: 1 on a usual machine, and in virtual time."""
    if is_simulated():
        return 1
    return min(_SLOWNESS_MAX, round(processor_slowness() * overload(load_per_core())))


def processor_slowness() -> int:
    """Return the part of `slowness` that does not depend on the load."""
    if is_simulated():
        return 1
    return min(_SLOWNESS_MAX, max(1, round(_work_s() / _USUAL_WORK_S)))


def load_per_core() -> float:
    """Return the load average of the last minute, divided by the number of cores."""
    return os.getloadavg()[0] / (os.cpu_count() or 1)


def overload(load: float) -> float:
    """Return how many times longer a program may take because of this load per core."""
    return min(_OVERLOAD_MAX, max(1.0, load / _LOAD_OF_A_CORE))


@cache
def _work_s() -> float:
    return min(timeit.repeat(_work, timer=time.thread_time, repeat=3, number=1))


def _work() -> int:
    return sum(len(str(number)) for number in range(25_000))
