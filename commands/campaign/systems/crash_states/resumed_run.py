"""Test one *crash state*: the disks that a crash of all nodes could leave at one moment of a
recorded run.

The nodes start on these disks, and the history goes on from that moment. The run has the final
phases and the checkers of any run, so the cluster must recover and still have every acknowledged
write.
"""

from __future__ import annotations

import secrets
import shutil
import tempfile
import traceback
from collections.abc import Callable, Iterator
from collections.abc import Set as AbstractSet
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.disks.crash_images.image_files import write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange, changes_directory
from reprise.cluster.worlds.masked_folder import mask_folder
from reprise.cluster.worlds.system.resumed_world import LayOut, ResumedWorld
from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    ERROR,
    CauseAndAcceptance,
    RunRecord,
    record_of,
)
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.evidence import ERROR_FILE
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.run_test import run_test
from reprise.commands.campaign.run.unfinished import without_verdict
from reprise.commands.campaign.systems.crash_states.continued_run import (
    Maintained,
    Maintenance,
    continued_run_phases,
)
from reprise.commands.campaign.systems.crash_states.states import ClusterState, StateOrder
from reprise.commands.campaign.systems.crash_states.stored_state import write_state
from reprise.commands.campaign.systems.execution import RealTimeTestbed, store_scenario
from reprise.commands.campaign.systems.plan import SystemPlan
from reprise.commands.campaign.systems.real_world import real_world
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.watching import with_program_hashes
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.cut_off import STUCK_MIN_S
from reprise.harness.checkers.run.exact_faults import ExactFaults
from reprise.harness.checkers.run.unused_disks import UnusedDisks
from reprise.harness.errors import HarnessError
from reprise.harness.generator import (
    SECOND_NS,
    Generator,
    Generatorish,
    clients,
    nemesis,
    on_threads,
    phases,
)
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import COMPARE
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.harness.user_files import describe_error, mistake_in_file
from reprise.nemesis.package import Composed
from reprise.nemesis.process import ProcessNemesis
from reprise.nemesis.ready import ReadyNemesis
from reprise.workloads.resuming import NewWrites, recall

_SETTLE_MIN_S: Final = 2.0
"""After a real crash the load goes on for a moment, in which stale replicas catch up."""
_OF_THE_RECORDING: Final = (ExactFaults.name, UnusedDisks.name)
"""The checkers that have judged the recorded run, and need all of it."""


@contextmanager
def tried_state(order: StateOrder) -> Iterator[tuple[RunRecord, Callable[[RunFolder], Finished]]]:
    """Run a state in a temporary folder. Yield its record, and a function that moves the run into
    an empty folder and returns it.
    """
    with _scratch_folder() as scratch, _disks_of(order.state) as lay_out:
        try:
            finished, masked = _run(order, scratch, lay_out)
        except OutOfTime:
            raise
        except Exception as error:  # noqa: BLE001 - a hook may need what only the recording had
            (scratch.path / ERROR_FILE).write_text(traceback.format_exc(), "utf-8", "replace")
            what = str(error) if isinstance(error, HarnessError) else mistake_in_file(error)
            what = (what or describe_error(error)).partition("\n")[0]
            finished = without_verdict(order.scenario, scratch, error=what)
            record = RunRecord(0, "unknown", "", {}, 0.0, state=ERROR, kind=order.kind, what=what)
            keep = partial(_move, finished, scratch)
        else:
            record = _own_part(record_of(finished.results, kind=order.kind), order.inherited)
            keep = partial(_keep, order.state, finished, masked, scratch)
        yield replace(record, goals=order.goals, crash=order.state.places), keep


def is_worth_keeping(state: RunRecord, known: AbstractSet[CauseAndAcceptance]) -> bool:
    """Return whether a verdict may need the run of a state, beside those of the `known` causes."""
    if state.outcome == "cut off":
        return state.waited_s >= STUCK_MIN_S
    is_failed_control = state.kind == CONTROL and state.outcome == "failed"
    return not known >= state.seen or is_failed_control or state.outcome in ("unknown", "error")


def execute_state(state: ClusterState, scenario: Scenario, folder: RunFolder) -> Finished:
    """Run a state as `execute_system` runs a scenario."""
    with _scratch_folder() as scratch, _disks_of(state) as lay_out:
        return _keep(state, *_run(StateOrder(state, scenario), scratch, lay_out), scratch, folder)


def _own_part(record: RunRecord, of_recording: AbstractSet[CauseAndAcceptance]) -> RunRecord:
    """Return the record of a state without the causes that its recording had already."""
    new = {cause for cause, _ in record.seen - of_recording}
    inherited = {cause for cause, _ in record.seen} - new
    if not inherited:
        return record
    own = tuple(sighting for sighting in record.sightings if sighting.signature in new)
    causes = tuple(cause for cause in record.causes if cause not in inherited)
    signs = tuple(sign for sign in record.signs if sign.signature not in inherited)
    record = replace(record, sightings=own, signs=signs, causes=causes, cause="", further_causes=())
    if record.valid is False and not causes:
        return replace(record, valid="unknown", is_masked=True, signs=())
    return record


def _keep(
    state: ClusterState, finished: Finished, masked: Secrets, scratch: RunFolder, folder: RunFolder
) -> Finished:
    finished = with_program_hashes(finished)
    mask_folder(scratch.path, masked)
    write_state(state, scratch, masked)
    return _move(finished, scratch, folder)


def _move(finished: Finished, scratch: RunFolder, folder: RunFolder) -> Finished:
    scratch.settle_disks(keep=True)
    for entry in scratch.path.iterdir():
        shutil.move(entry, folder.path / entry.name)
    store_scenario(finished.scenario, folder)
    return finished


@contextmanager
def _scratch_folder() -> Iterator[RunFolder]:
    """If this process is killed, the next run removes the folder."""
    path = Path(tempfile.gettempdir(), f"reprise-state-{secrets.token_hex(8)}")
    with closing(ChangeLog(changes_directory(), path.name)) as changes:
        changes.open(HostChange("folder", str(path)))
        path.mkdir(mode=0o711)  # nodes may run as another user
        yield RunFolder(path)


@contextmanager
def _disks_of(state: ClusterState) -> Iterator[LayOut]:
    """Borrow the disks from the store of its recording, if it has one."""
    with ExitStack() as borrowed:

        def lay_out(image: CrashImage, folder: Path) -> None:
            if state.store is None:
                write_image(image, str(folder))
            else:
                borrowed.enter_context(state.store.lent_disk(image, folder))

        yield lay_out


def _run(order: StateOrder, folder: RunFolder, lay_out: LayOut) -> tuple[Finished, Secrets]:
    run, state = resolve(order.scenario), order.state
    run.system.settle_s = max(run.system.settle_s, _SETTLE_MIN_S)
    testbed = _CrashStateTestbed(run, folder, state, lay_out)
    finished = run_test(testbed)
    results = finished.results.replace(crash_state=msgspec.to_builtins(state.crash))
    used = order.used if order.used.commands else finished.used
    scenario = finished.scenario
    if (aim := scenario.drawn.states) and not aim.causes:
        aim = replace(aim, causes=tuple(signatures_of(results)))
        scenario = replace(scenario, drawn=replace(scenario.drawn, states=aim))
    return replace(finished, scenario=scenario, results=results, used=used), testbed.world.secrets


class _CrashStateTestbed(RealTimeTestbed):
    """A system that starts on the disks of a crash state, and continues the history before it."""

    world: ResumedWorld

    def __init__(
        self, run: ResolvedRun, folder: RunFolder, state: ClusterState, lay_out: LayOut
    ) -> None:
        super().__init__(run, folder)
        self._state, self._lay_out = state, lay_out

    def make_world(self) -> ResumedWorld:
        cluster = self._state.cluster
        world = real_world(
            self.run,
            self.folder.path,
            make=partial(ResumedWorld, cluster, self._lay_out),
            home=cluster.home,
            addresses=cluster.addresses,
        )
        assert isinstance(world, ResumedWorld)
        return world

    async def set_starting_point(self, plan: SystemPlan) -> SystemPlan:
        """Take over the history and the events until the crash, and plan only the recovery."""
        for operation in self._state.history:
            self.journal.record(operation, operation.time_ns)
        self.raft_logs.continue_after(self._state.cluster.raft_events)
        return _plan_of_recovery(self._state, self.run.system, plan, self.journal)


def _plan_of_recovery(
    state: ClusterState, system: System, plan: SystemPlan, journal: HistoryJournal
) -> SystemPlan:
    """Return the plan of what follows the crash, whose history is in `journal`."""
    test, workload, members = plan.test, plan.workload, state.cluster.members
    recall(test, state.history, state.cluster.trace)
    writes = NewWrites(test.workload, plan.timeouts)

    def recovery() -> Generator:
        return phases(
            nemesis([{"f": "resume"}, {"f": "start"}, {"f": CATCH_UP}]),
            clients(writes.until_one_succeeds(plan.settings.recovery_ns)),
            # Later writes might overwrite what differs.
            on_threads([0], [{"f": COMPARE}] if plan.settings.replicas else []),
        )

    parts: list[Generatorish] = [recovery()]
    checkers = [checker for checker in test.checkers if checker.name not in _OF_THE_RECORDING]
    if state.crash.second_life:
        load = clients(writes.further_load(state.history))
        parts += continued_run_phases(
            journal.operations, members, system.maintenance, recovery=recovery, load=load
        )
        checkers.append(Maintained())
    ready = ReadyNemesis(lambda is_lost: plan.timeouts.end_load(hopeless=is_lost))
    maintenance = Maintenance(round(system.failover_timeout_s * SECOND_NS))
    test = replace(
        test,
        generator=phases(*parts, clients(workload.final_generator), workload.epilogue),
        nemesis=Composed([ProcessNemesis(), ready, maintenance]),
        client_nodes=tuple(node if node in members else members[0] for node in test.client_nodes),
        checkers=tuple(checkers),
    )
    return replace(plan, test=test)
