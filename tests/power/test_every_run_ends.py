"""Runs end, and say what happened: livelocks, faults that never struck, answers without
a meaning.
"""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.worlds.reference.simulator.kernel import Kernel
from reprise.cluster.worlds.reference.simulator.livelock import Livelock, LivelockGuard
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate, simulate_plan
from reprise.harness.scenario import Scenario


def test_messages_that_multiply_end_the_run() -> None:
    """Each event causes two more; the error names what is on its way."""
    kernel = Kernel()

    def multiply() -> None:
        for _ in range(2):
            kernel.at(kernel.now_ns + 1_000_000, multiply)

    async def idle() -> None:
        multiply()
        await kernel.sleep(1_000_000_000)

    LivelockGuard(kernel, 3, lambda: 0, lambda: ["Append from n1 to n2"] * 5)

    with pytest.raises(Livelock, match="on their way: 5 Append from n1 to n2"):
        kernel.run(idle())


@pytest.mark.long("reference", gate=["heartbeats"])
@pytest.mark.slow
@pytest.mark.parametrize(
    "size",
    [
        {"concurrency": 1000, "seed": 1, "time_limit_s": 6.0},
        {"nodes": 3, "groups": 16, "time_limit_s": 0.7, "options": {"heartbeat_ms": 1}},
    ],
    ids=["clients", "heartbeats"],
)
def test_a_busy_cluster_is_no_livelock(size: dict[str, Any]) -> None:
    """Requests cause events after they were counted, and heartbeats cause them without
    any request.
    """
    results = simulate(Scenario(workload="register", nemesis=["none"], **size)).results

    assert results.valid is True, results.evidence


def test_requests_that_wait_do_not_excuse_a_livelock_for_ever() -> None:
    """What they may cause is allowed once, not at each check."""
    kernel = Kernel()

    def spin() -> None:
        kernel.at(kernel.now_ns, spin)

    async def idle() -> None:
        spin()
        await kernel.sleep(1)

    LivelockGuard(kernel, 1, lambda: 100, list, waiting=lambda: 100)

    with pytest.raises(Livelock, match=r"29,99\d events"):
        kernel.run(idle())


@pytest.mark.slow
def test_a_livelock_is_a_finding_about_the_cluster() -> None:
    """Duplicated rejections of R-C11 cause ever more appends."""
    scenario = Scenario(
        workload="set", bug="R-C11", time_limit_s=6.0, options={"duplication_percent": 5}
    )

    results = simulate(scenario).results

    assert results.valid is False
    assert "AppendReply from" in results.checkers["livelock"].evidence[0]["what"]


@pytest.mark.slow
def test_a_named_fault_strikes_or_the_run_is_unknown() -> None:
    """The verdict names the fault that had no time."""
    scenario = Scenario(
        workload="set",
        time_limit_s=6.0,
        nemesis=["kill", "partition"],
        options={"interval_s": 50.0},
    )

    both = simulate(scenario).results
    short = simulate(msgspec.structs.replace(scenario, time_limit_s=0.4)).results

    assert both.valid is True
    assert min(both.facts["named_faults"].values()) > 0
    assert short.valid == "unknown"
    named = [finding["what"] for finding in short.checkers["named-faults"].evidence]
    assert ["'kill'" in named[0], "'partition'" in named[1]] == [True, True]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 2, 3])
def test_named_faults_all_strike_in_a_short_run_with_frequent_faults(seed: int) -> None:
    """Each has its turn before the random schedule, in which long faults could leave no time for
    another.
    """
    scenario = Scenario(
        workload="set",
        nodes=3,
        seed=seed,
        time_limit_s=2.0,
        nemesis=["kill", "partition", "pause"],
        options={"interval_s": 0.1},
    )

    assert min(simulate(scenario).results.facts["named_faults"].values()) > 0


class _Text(Query, frozen=True):
    """A read whose answer is a text, whatever the value is."""

    def answer(self, machine: StateMachine) -> dict[str, Any]:
        return {**super().answer(machine), "value": "nonsense"}


class _SaysNonsense(Replica):
    def read(self, request: int, query: Query, now_ns: int) -> None:
        super().read(request, _Text(key=query.key, operations=query.operations), now_ns)


@pytest.mark.slow
def test_a_node_that_answers_nonsense_is_invalid() -> None:
    """The harness did nothing wrong; the finding has the answer."""
    tape = Tape(1)
    plan = make_plan(Scenario(workload="set", seed=1, time_limit_s=2.0, nemesis=["none"]), tape)
    parts = Components(replica=_SaysNonsense)

    results = simulate_plan(msgspec.structs.replace(plan, parts=parts), tape).results

    assert results.valid is False
    assert results.checkers["harness"].valid is True
    assert "'nonsense'" in results.checkers["answers"].evidence[0]["what"]
