"""Make a *recording*: test a user's cluster in real time while its disks record every file
operation. The run is judged like any other. Its `ClusterRecording` is then used to build crash
states, the disks that a crash at some moment could leave.
"""

from __future__ import annotations

from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.worlds.disks.shared_store import SharedStore
from reprise.cluster.worlds.log_times import LOG, TIMES, LogTimes
from reprise.cluster.worlds.system.recorded_world import RecordedWorld
from reprise.commands.campaign.judge.run_record import record_of
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.run_test import run_test
from reprise.commands.campaign.systems.checking import judge_system
from reprise.commands.campaign.systems.crash_states.recording import (
    ClusterRecording,
    RecordedLog,
    stages_in,
)
from reprise.commands.campaign.systems.execution import RealTimeTestbed, store_scenario
from reprise.commands.campaign.systems.observation import Observed
from reprise.commands.campaign.systems.real_world import real_world
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.watching import FileWatch
from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.run.disk_differences import describe_refusals
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

_LOG_BYTES_MAX: Final = 16 << 20


class RecordedRun:
    """A run that records file operations. It has its `recording` after `execute`, unless it was cut
    off.
    """

    def __init__(self, owner: int) -> None:
        """`owner` is the process that will build the states; 0: it may be on another machine."""
        self._owner = owner
        self.recording: ClusterRecording | None = None

    def execute(self, scenario: Scenario, folder: RunFolder) -> Finished:
        """Run `scenario` in real time. Raises RunFailed and UserMistake."""
        store = SharedStore.new(self._owner) if self._owner else None
        try:
            return self._record(scenario, folder, store)
        finally:
            if store and self.recording is None:
                store.remove()

    def _record(self, scenario: Scenario, folder: RunFolder, store: SharedStore | None) -> Finished:
        run = resolve(store_scenario(scenario, folder))
        with closing(FileWatch(run)) as files:
            self._testbed = _RecordingTestbed(run, folder, opened=files.list_file)
            self._testbed.store = store
            finished = run_test(self._testbed)
        finished = files.add_to(finished)
        world, observed = self._testbed.world, self._testbed.observation
        if world.disks and not observed.is_cut_off:
            recording = _recording_of(run.scenario, world, observed, folder.path / "nodes")
            self.recording = replace(
                recording, store=store, used=finished.used, causes=record_of(finished.results).seen
            )
        return finished

    def judged_with(self, checker: Checker) -> RunResult:
        """Return the results of the run with one more checker."""
        testbed = self._testbed
        test = replace(testbed.plan.test, checkers=(*testbed.plan.test.checkers, checker))
        plan = replace(testbed.plan, test=test)
        return judge_system(testbed.run, plan, testbed.observation, testbed.stacks.seen).results


class _RecordingTestbed(RealTimeTestbed):
    """A system on real processes, whose disks record all file operations."""

    world: RecordedWorld
    store: SharedStore | None

    def make_world(self) -> RecordedWorld:
        world = real_world(
            self.run,
            self.folder.path,
            opened=self.opened,
            make=partial(RecordedWorld, self.store),
            records_folders=not containers_of(self.run.system),
        )
        assert isinstance(world, RecordedWorld)
        return world


def _recording_of(
    scenario: Scenario, world: RecordedWorld, observed: Observed, nodes: Path
) -> ClusterRecording:
    history, began_ns = observed.journal.operations, observed.began_ns
    for disk in (*world.disks.values(), *world.folders.values()):
        operations = disk.recording.operations
        operations[:] = [
            replace(operation, at_ns=operation.at_ns - began_ns) for operation in operations
        ]
    cut_ns = min(disk.cut.at_ns for disk in world.disks.values()) - began_ns
    refused = world.node_disks.differences
    return ClusterRecording(
        scenario=scenario,
        disks=world.disks,
        folders=world.folders,
        old_of_disks=world.old_of_disks,
        old_of_folders=world.old_of_folders,
        history=history,
        trace=observed.trace,
        raft_events=observed.raft_events,
        stages=stages_in(history, observed.trace, cut_ns),
        setups=[replace(setup, at_ns=setup.at_ns - began_ns) for setup in world.setups],
        logs={times.parent.name: _log_beside(times) for times in nodes.glob(f"*/{TIMES}")},
        boot_ids=world.boot_ids,
        home=world.home,
        methods=sorted(observed.methods),
        program=observed.program,
        first_start_ns=observed.first_start_ns,
        obstacle=describe_refusals(refused) if refused else world.obstacle,
        rounds=[(first - began_ns, end - began_ns) for first, end in world.writeback.rounds],
        versions_after_crashes=world.versions if world.system.upgrades_after_crash else (),
    )


def _log_beside(times: Path) -> RecordedLog:
    marks = msgspec.json.decode(times.read_bytes(), type=LogTimes)
    with times.with_name(LOG).open("rb") as log:
        return RecordedLog(log.read(_LOG_BYTES_MAX), marks)
