"""How long a run of another system waits for a recovery and for its final operations."""

from __future__ import annotations

from typing import Any

import pytest

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.linux import machine_speed
from reprise.cluster.worlds.system.hooks import start_timeout_s
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.options import system_with_options
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.recovery import Recovery
from reprise.harness.errors import UserMistake
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.runner.timeouts import ClientTimeouts, final_timeout_ns, recovery_limits
from reprise.harness.scenario import Scenario
from reprise.workloads.drain import DrainedQueue

HEALED = Operation(f="start", process=NEMESIS, type="info", time_ns=SECOND_NS)


def redis(**options: Any) -> System:
    """A system with these options."""
    return system_with_options(load_system("redis"), Scenario(workload="set", options=options))


def run_of(*history: Operation) -> Run:
    """A run of one node."""
    return Run(nodes=("n1",), history=history, trace=[], options={}, final_state={})


def done(f: str, value: Any, begin_s: int, end_s: int) -> list[Operation]:
    """An operation that succeeded."""
    return [
        Operation(f=f, value=value, time_ns=begin_s * SECOND_NS),
        Operation(f=f, value=value, time_ns=end_s * SECOND_NS, type="ok"),
    ]


@pytest.mark.parametrize(
    ("work_s", "load", "factor"), [(0.001, 1, 1), (0.032, 1, 8), (0.008, 9, 6), (1.0, 99, 20)]
)
def test_a_start_may_take_longer_on_a_slow_or_overloaded_machine(
    monkeypatch: pytest.MonkeyPatch, work_s: float, load: int, factor: int
) -> None:
    """But not if an option gives the time, and not in virtual time."""
    monkeypatch.setattr(machine_speed, "_work_s", lambda: work_s)
    monkeypatch.setattr(machine_speed, "load_per_core", lambda: load)

    assert start_timeout_s(redis()) == 30 * factor
    assert start_timeout_s(load_system("mongodb")()) == 60 * factor
    assert start_timeout_s(redis(ready_timeout_s=30)) == 30
    monkeypatch.setattr(machine_speed, "is_simulated", lambda: True)
    assert start_timeout_s(redis()) == 30


@pytest.mark.parametrize(
    ("options", "first_start_s", "limits_s"),
    [
        ({}, 1, (30, 30)),
        ({}, 20, (40, 80)),
        ({"ready_timeout_s": 120}, 1, (120, 120)),
        ({"ready_timeout_s": 2}, 1, (15, 30)),
        ({"ready_timeout_s": 120, "recovery_timeout_s": 5}, 20, (5, 5)),
    ],
)
def test_a_system_says_how_long_its_recovery_may_take(
    options: dict[str, int], first_start_s: int, limits_s: tuple[int, int]
) -> None:
    """By default as long as its first start may take, and longer on a slow machine."""
    limits = recovery_limits(redis(**options), first_start_s * SECOND_NS)

    assert (limits.serve_ns / SECOND_NS, limits.rejoin_ns / SECOND_NS) == limits_s


def test_final_operations_of_a_long_run_get_more_time() -> None:
    """Unless the user has given one."""
    assert final_timeout_ns(redis(), 10) == 60 * SECOND_NS
    assert final_timeout_ns(redis(), 600) == 600 * SECOND_NS
    assert final_timeout_ns(redis(final_timeout_s=5), 600) == 5 * SECOND_NS


@pytest.mark.parametrize("value", [0, -1, "long", True, float("inf"), float("nan")])
def test_a_timeout_is_a_positive_number(value: Any) -> None:
    """Anything else is refused before the start."""
    with pytest.raises(UserMistake, match=r"option timeout_s: .* is not allowed"):
        redis(timeout_s=value)


def test_the_timeout_of_final_operations_grows_and_is_spent_once() -> None:
    """A dropped request is soon tried again, and a node that never answers costs the longest wait
    once.
    """
    timeouts = ClientTimeouts(2, 60)
    under_load = timeouts.of_call("n1", 1000)
    timeouts.end_load()
    now_ns, given = 2000, []
    for _ in range(6):
        given.append(timeouts.of_call("n1", now_ns))
        timeouts.record("n1", given[-1], succeeded=False)
        now_ns += given[-1]
    timeouts.record("n2", 1, succeeded=True)

    assert (under_load, given) == (2, [2, 6, 24, 60, 2, 2])
    assert timeouts.of_call("n2", now_ns) == 60


def test_a_slow_read_is_a_recovery() -> None:
    """It began in time, and ended after the limit."""
    assert Recovery(15 * SECOND_NS).check(run_of(HEALED, *done("read", [], 2, 40))).valid is True


@pytest.mark.parametrize(("last", "valid"), [(1, "unknown"), (None, False)])
def test_elements_are_lost_only_if_the_queue_was_found_empty(last: int | None, valid: Any) -> None:
    """A queue that is still being drained may have them."""
    load = [*done("dequeue", None, 0, 0), *done("enqueue", 1, 0, 0), *done("enqueue", 2, 0, 0)]
    run = run_of(*load, HEALED, *done("dequeue", last, 2, 3))

    assert DrainedQueue(redelivers=True).check(run).valid == valid
