"""Prepare the world of any scenario, run it with its own seed, and store the run.

The test itself is `commands.campaign.run.run_test.run_test`, which `Subject.execute` calls.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from threading import Timer

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.run.evidence import keeping_evidence, keeping_logs_after_ctrl_c
from reprise.commands.campaign.run.interrupts import interruptible
from reprise.commands.campaign.run.isolation import ensure_isolation
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.real_worlds import Say, ignore, prepare_real_world
from reprise.commands.campaign.run.refusals import offering_another_world
from reprise.commands.campaign.run.stages import LAST_EPISODES, LOAD, RECOVERY, report_stage
from reprise.commands.campaign.run.storing import store_finished
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.interface import Subject
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, Store
from reprise.nemesis.episodes.schedule import EPISODES


def isolate(scenario: Scenario) -> None:
    """Call `ensure_isolation` if the world of `scenario` needs namespaces."""
    subject = subject_of(scenario.system)
    if subject.needs_namespaces(scenario.world):
        with offering_another_world(scenario, subject.try_world):
            ensure_isolation()


def prepare(
    scenario: Scenario,
    say: Say = ignore,
    reach: SshAccess | None = None,
    *,
    subject: Subject | None = None,
) -> None:
    """Make the world of `scenario` ready, see `prepare_real_world`. A simulation needs nothing."""
    if not scenario.simulated:
        subject = subject or subject_of(scenario.system)
        with offering_another_world(scenario, subject.try_world):
            prepare_real_world(scenario.world, subject.needs(scenario, say), say, reach)


def run_seed(
    scenario: Scenario,
    store: Store,
    start_time: str,
    reach: SshAccess | None = None,
    on_begin: Callable[[], None] = ignore,
    *,
    subject: Subject | None = None,
    execute: Callable[[Scenario, RunFolder], Finished] | None = None,
    with_control: bool = True,
) -> Summary:
    """Run the scenario with its own seed, after `prepare`, and store the run. Raises RunFailed.

    `execute` takes the place of `Subject.execute`. The runs of a search share their disk control,
    and so are not each run `with_control`.
    """
    subject = subject or subject_of(scenario.system)
    execute = execute or partial(subject.execute, reach=reach)
    name = subject.run_name(scenario)
    load_s = subject.load_real_s(scenario)
    rest = LAST_EPISODES if EPISODES in scenario.nemesis else RECOVERY
    after_load = Timer(load_s, report_stage, (rest, f"waiting for {rest}"))

    def begin() -> None:
        if not scenario.simulated:
            report_stage(LOAD, f"{load_s:g} s of load and faults")
            after_load.start()
        on_begin()

    try:
        with store.new_run(name, start_time, begin) as folder, keeping_evidence(folder):
            with keeping_logs_after_ctrl_c(folder), interruptible():
                finished = execute(scenario, folder)
                if with_control:
                    finished = subject.controlled(finished, folder, reach)
            return store_finished(finished, folder, reach)
    finally:
        after_load.cancel()
