"""What the plans of the reference cluster and of systems have in common."""

from __future__ import annotations

from typing import Any

import pytest

from reprise.cluster.systems.system import System
from reprise.cluster.trace import Fault
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.systems import faults
from reprise.commands.campaign.systems.plan import plan_system
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.checker import Checker, Run
from reprise.harness.scenario import Scenario
from reprise.nemesis.catalogue import NEMESES


@pytest.fixture(autouse=True)
def _wall_clocks_on_any_processor(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.machine", lambda: "x86_64")


def clock_checkers(system: str, *nemeses: str) -> list[Checker]:
    """The checkers of wall clocks in the plan of a scenario."""
    scenario = Scenario(workload="set", system=system, world="local", nodes=1, nemesis=[*nemeses])
    if system == "reprise":
        test = make_plan(scenario, Tape(0)).test
    else:
        test = plan_system(
            resolve(scenario, load_system(system)()), Tape(0), {"add", "elements"}
        ).test
    return [checker for checker in test.checkers if checker.name == "clocks"]


def run_with(*trace: Fault) -> Run:
    """A run in which no node reported its clock."""
    return Run(nodes=("n1",), history=[], trace=trace, options={}, final_state={})


@pytest.mark.parametrize("system", ["reprise", "redis"])
def test_both_kinds_check_wall_clocks(system: str) -> None:
    """A run whose only nemesis changed no clock is unknown; one of several need not have
    its turn.
    """
    [alone] = clock_checkers(system, "realtime")
    [among_others] = clock_checkers(system, "realtime", "kill")

    assert alone.check(run_with()).valid == "unknown"
    assert among_others.check(run_with()).valid is True
    assert clock_checkers(system, "kill") == []


def test_the_trace_shows_the_wrong_clocks_of_a_system() -> None:
    """Its nodes cannot be asked; those of the reference cluster must confirm the jump."""
    run = run_with(Fault(at_ns=1, incarnation=0, node="", action="clock-set", target="n1"))

    assert clock_checkers("redis", "realtime")[0].check(run).valid is True
    assert clock_checkers("reprise", "realtime")[0].check(run).valid == "unknown"


@pytest.mark.parametrize(("options", "interval_s"), [({}, 2.0), ({"interval_s": 0.1}, 0.1)])
def test_the_default_faults_of_a_system_have_their_pace_in_one_table(
    monkeypatch: pytest.MonkeyPatch, options: dict[str, Any], interval_s: float
) -> None:
    """The option replaces it, and nemeses get nothing that only the reference cluster has."""
    given: list[Any] = []
    kill = NEMESES["kill"]
    monkeypatch.setitem(NEMESES, "kill", lambda options: given.append(options) or kill(options))
    scenario = Scenario(workload="set", system="redis", world="local", nodes=1, options=options)

    faults.system_faults(resolve(scenario, load_system("redis")()))

    assert list(faults.INTERVALS_S) == list(System.faults)
    assert given[-1]["interval_s"] == interval_s
    assert "opcode" not in given[-1]
