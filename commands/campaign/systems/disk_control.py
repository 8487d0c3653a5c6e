"""Plan the *disk control* of a system, and add its result to a run that needs it. Pure.

The control is a short run in which the disks are put back, so that the data must be gone. Otherwise
the system keeps its data where faults of disks do not reach, and a pass through them means nothing.
`harness.checkers.run.disk_control` judges it. It is a run of its own, so a failure keeps its disks
and its logs, and only a pass pays for it.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from msgspec.structs import replace

from reprise.cluster.systems.catalogue import is_known_program
from reprise.commands.campaign.systems.crash_states.continued_run import MAINTAIN, Maintenance
from reprise.commands.campaign.systems.joint_scenarios import with_workloads
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.disk_control import (
    KEEP_FILES,
    PUT_DISKS_BACK,
    PUT_FOLDERS_BACK,
    STARTS_EMPTY,
    DiskControl,
    changed_in_folders,
)
from reprise.harness.checkers.run.unused_disks import NEEDS_CONTROL, WRITES_BESIDE_DISK
from reprise.harness.generator import (
    SECOND_NS,
    Generator,
    Generatorish,
    beside,
    clients,
    nemesis,
    phases,
    sleep,
    stagger,
)
from reprise.harness.run_result import RunResult
from reprise.harness.runner.client import Nemesis
from reprise.harness.runner.test import Test, Workload
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.harness.scenario import DISK_CONTROL, NO_NEMESIS, Drawn, Scenario, workloads_in
from reprise.nemesis.disk_control import AWAIT_WRITES, RESTART, DiskControlNemesis
from reprise.nemesis.package import Composed
from reprise.nemesis.ready import ReadyNemesis
from reprise.workloads.antithesis import TEST_COMMANDS
from reprise.workloads.ending import when_due
from reprise.workloads.exact import EXACT

_RATE_HZ, _SIMULATED_RATE_HZ = 300.0, 100.0
_LARGE_VALUES_HZ: Final = 100.0
_BACKGROUND_HZ: Final = 20.0
"""The rate of a workload whose work may be done in the background: the control waits for it."""
_SHORT_LOAD_S, _LONGEST_LOAD_S = 0.5, 15.0
"""How long the load goes on after its first acknowledged write."""
_REPLAY_S: Final = 2.0
"""How much of `System.settle_s` a node gets to replay its own log, as after a crash state."""
_MOSTLY_ENQUEUES: Final = 90
"""The control needs elements that are still in the queue."""


def controlled_workloads(workload: str) -> list[str]:
    """Return the parts of a joint `workload` for which there is a control."""
    return [name for name in workloads_in(workload) if name != TEST_COMMANDS]


def has_control(scenario: Scenario) -> bool:
    """Return whether a pass of `scenario` can need a disk control.

    Reprise itself tells a built-in database where to keep its data, and its tests make the control
    of each. The largest would spend half of a short search on two more starts.
    """
    return bool(controlled_workloads(scenario.workload)) and not is_known_program(scenario.system)


def needs_long_control(facts: Container[str]) -> bool:
    """Return whether a run with these `facts` has written files beside its disks.

    Its store may move its data there only later: when a log is full, or at a restart.
    """
    return WRITES_BESIDE_DISK in facts


def control_of(scenario: Scenario, *, is_long: bool = False) -> Scenario:
    """Return the disk control for the runs of `scenario`, which has `controlled_workloads`.

    If it `is_long`, its load is no less than theirs, and a restart follows.
    """
    names = controlled_workloads(scenario.workload)
    scenario = with_workloads(scenario, names)
    options = {name: value for name, value in scenario.options.items() if name != EXACT}
    if "queue" in names:
        options.pop("queue.enqueue_percent", None)
        options["enqueue_percent"] = _MOSTLY_ENQUEUES
    rate_hz = _SIMULATED_RATE_HZ if scenario.simulated else _RATE_HZ
    if not {*names} <= {*STARTS_EMPTY, "lock"}:
        rate_hz = _BACKGROUND_HZ * len(names)
    if options.get("value_bytes"):
        rate_hz = min(rate_hz, _LARGE_VALUES_HZ)
    load_s = _SHORT_LOAD_S
    if is_long:
        rate_hz = max(rate_hz, scenario.rate)
        load_s = min(_SHORT_LOAD_S + scenario.time_limit_s, _LONGEST_LOAD_S)
    return replace(
        scenario,
        nemesis=[NO_NEMESIS],
        faults=[],
        stimuli={},
        options=options,
        concurrency=max(2, scenario.nodes),
        rate=rate_hz,
        time_limit_s=load_s,
        must_strike=False,
        keep_disks=False,
        drawn=Drawn(kind=DISK_CONTROL),
    )


def control_test(
    usual: Test, workload: Workload, run: ResolvedRun, timeouts: ClientTimeouts
) -> Test:
    """Return the test of the control, in place of the `usual` one of its scenario."""
    system = run.system
    load = clients(stagger(round(SECOND_NS / run.scenario.rate), workload.generator))
    # A snapshot may go to another place than the log.
    maintenance = [{"f": MAINTAIN, "value": {"name": name}} for name in system.maintenance]
    restart = [{"f": RESTART}] if run.scenario.time_limit_s > _SHORT_LOAD_S else []
    failover_ns = round(system.failover_timeout_s * SECOND_NS)
    control = DiskControlNemesis(round(run.scenario.time_limit_s * SECOND_NS))
    checker = DiskControl(run.scenario.workload, usual.checkers)

    def start_after(step: str, settle_s: float) -> Generator:
        # A node that serves stale reads may not have replayed its log yet.
        return nemesis([{"f": step}, {"f": CATCH_UP}, sleep(round(settle_s * SECOND_NS))])

    def without_folders() -> Generatorish:
        if not changed_in_folders(control.history):
            return None
        return phases(start_after(PUT_FOLDERS_BACK, system.settle_s), clients(workload.own_ending))

    generator = phases(
        nemesis({"f": KEEP_FILES}),
        beside(nemesis([{"f": AWAIT_WRITES}, sleep(0)]), load),
        nemesis([*maintenance, *restart, {"f": CATCH_UP}]),
        clients(workload.final_generator),
        start_after(PUT_DISKS_BACK, min(system.settle_s, _REPLAY_S)),
        clients(workload.epilogue),
        when_due(without_folders),
    )
    nemeses: list[Nemesis] = [
        control,
        Maintenance(failover_ns),
        ReadyNemesis(lambda is_lost: timeouts.end_load(hopeless=is_lost)),
    ]
    return replace(
        usual,
        generator=generator,
        nemesis=Composed(nemeses),
        checkers=(checker,),
        stimuli={},
    )


def needs_control(results: RunResult) -> bool:
    """Return whether a run has passed through faults that reach only its disks."""
    return results.valid is True and NEEDS_CONTROL in results.facts


def with_control(results: RunResult, control: RunResult) -> RunResult:
    """Return the `results` of a run that has passed, and whose `control` has not."""
    undecided = {
        name: checker for name, checker in control.checkers.items() if checker.valid is not True
    }
    return results.replace(
        valid="unknown",
        checkers={**results.checkers, **undecided},
        evidence=[*control.evidence, *results.evidence],
    )
