"""Estimates how much longer than usual work may take on this machine, which may be slow or
overloaded. Timeouts are scaled by that, so that a slow machine is not taken for a bug.
"""

from __future__ import annotations

import os
import time
import timeit
from contextlib import suppress
from functools import cache
from pathlib import Path

from reprise.cluster.long_waits import is_simulated

_USUAL_WORK_S = 0.004
"""Default timeouts suit a processor that needs this long for `_work`. A 2 GHz Xeon needs half."""
_LOAD_OF_A_CORE, _OVERLOAD_MAX = 3.0, 8.0
_SLOWNESS_MAX = 20
_SLOWDOWN_MIN = 3
"""Busy neighbours can make a usual processor measure 2, and its runs must stay as they are."""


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


def slowdown() -> int:
    """Return how many times slower a run must go for the processor to keep up; usually 1."""
    factor = processor_slowness()
    return factor if factor >= _SLOWDOWN_MIN else 1


def load_per_core() -> float:
    """Return the load average of the last minute, divided by the number of cores."""
    return os.getloadavg()[0] / (os.cpu_count() or 1)


def overload(load: float) -> float:
    """Return how many times longer a program may take because of this load per core."""
    return min(_OVERLOAD_MAX, max(1.0, load / _LOAD_OF_A_CORE))


def share_of_a_core(root: Path = Path("/")) -> float:
    """Return how much of one core the quotas of our control groups allow; 1 without a quota."""
    shares = [1.0]
    with suppress(OSError):
        for line in (root / "proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if not controllers or "cpu" in controllers.split(","):
                top, group = root / "sys/fs/cgroup" / controllers, Path(path.lstrip("/"))
                shares += [_quota(top / folder) for folder in (group, *group.parents)]
    return min(shares)


def _quota(group: Path) -> float:
    for names in (["cpu.max"], ["cpu.cfs_quota_us", "cpu.cfs_period_us"]):  # cgroup v2, v1
        with suppress(OSError):
            quota, period = " ".join((group / name).read_text() for name in names).split()
            if quota.isdigit():
                return int(quota) / int(period)
    return 1.0


@cache
def _work_s() -> float:
    """Return how long `_work` takes if no other process wants the processor."""
    busy_s = min(timeit.repeat(_work, timer=time.thread_time, repeat=3, number=1))
    return busy_s / share_of_a_core()


def _work() -> int:
    return sum(len(str(number)) for number in range(25_000))
