"""Jobs take effect exactly once, or at least once, and none is invented.

This is the workload ``jobs``, for task queues and applications with workers. The client's
``submit(job)`` hands in a job with a unique number. Its ``effects()`` lists the number of each job
once for every time that it took effect. Both guarantees are written as a `Promise`, the class with
which users define workloads too.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any, Final

from reprise.harness.history.shown import brief
from reprise.harness.runner.test import Workload
from reprise.workloads.promise.base import Promise
from reprise.workloads.promise.parts import always, eventually, operation, read, unique

_JOBS_SHOWN: Final = 5


class AtLeastOnce(Promise):
    """Every acknowledged job takes effect in the end, and nothing else does."""

    name = "jobs"
    submit = operation(unique(), weight=4)
    effects = read()

    @always(effects)
    def no_job_is_invented(self, effects: object) -> None:
        invented = {*_numbers(effects)} - {call.args[0] for call in self.possible(self.submit)}
        assert not invented, f"{_listed(invented)} took effect, though refused or never submitted"

    @eventually(effects)
    def every_acknowledged_job_takes_effect(self, effects: object) -> None:
        missing = {call.args[0] for call in self.acknowledged(self.submit)} - {*_numbers(effects)}
        assert not missing, f"{_listed(missing)} had no effect"


class ExactlyOnce(AtLeastOnce):
    """Also, a job that is delivered again changes nothing."""

    @always(AtLeastOnce.effects)
    def no_job_takes_effect_twice(self, effects: object) -> None:
        repeated = [job for job, times in Counter(_numbers(effects)).items() if times > 1]
        assert not repeated, f"{_listed(repeated)} took effect more than once"


def _numbers(effects: object) -> list[int]:
    """Return the answer of ``effects``. A set or a dict would hide every second effect."""
    if effects is None:
        return []
    if not isinstance(effects, list | tuple) or not {int}.issuperset(map(type, effects)):
        raise TypeError(f"the client's effects must return a list of ints, not {brief(effects)}")
    return [*effects]


def _listed(jobs: Collection[int]) -> str:
    numbers = ", ".join(map(str, sorted(jobs)[:_JOBS_SHOWN]))
    more = f" and {len(jobs) - _JOBS_SHOWN:,} more" if len(jobs) > _JOBS_SHOWN else ""
    return f"job {numbers}" if len(jobs) == 1 else f"jobs {numbers}{more}"


def workload(_options: Mapping[str, Any]) -> Workload:
    """Return the workload. The promise of the system decides which rules are checked."""
    return ExactlyOnce.workload()
