"""Carry out one *attempt* of a search (a seed, a recording, a crash state or a control), in
whichever process the executor has chosen, and store the run.

The process that finds a failure writes it to the store before it tells anybody, so that even ``kill
-9`` cannot lose it. Runs of systems are all stored, because running one again is slow or gives
another run; `commands.campaign.search.recorder` removes those that nobody needs.
"""

from __future__ import annotations

import io
import os
import shutil
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.long_waits import quiet_waits
from reprise.cluster.worlds.linux.archives import unpack
from reprise.commands.campaign.judge.run_record import NOT_STARTED, UNCHECKED
from reprise.commands.campaign.run.cutting_off import OutOfTime, cutting_off, give_up_at
from reprise.commands.campaign.run.evidence import ERROR_FILE, keeping_evidence
from reprise.commands.campaign.run.full_disk import disk_full, has_free_space, is_from_full_disk
from reprise.commands.campaign.run.interrupts import interruptible
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.stages import StageTimes, listening
from reprise.commands.campaign.run.storing import store_finished
from reprise.commands.campaign.run.unfinished import store_unfinished
from reprise.commands.campaign.run.world_errors import DiskLost
from reprise.commands.campaign.search.attempt import Attempt, finish
from reprise.commands.campaign.search.attempt_result import (
    AttemptResult,
    result_of,
    result_with,
    without_results,
)
from reprise.commands.campaign.search.determinism_check import NotDeterministic, check_determinism
from reprise.commands.campaign.search.spare_runs import KnownCauses
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.interface import Subject
from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.commands.campaign.systems.crash_states.recorded_run import RecordedRun
from reprise.commands.campaign.systems.crash_states.resumed_run import is_worth_keeping, tried_state
from reprise.commands.campaign.systems.crash_states.states import StateOrder
from reprise.harness.errors import RunFailed
from reprise.harness.records.coverage import cells_of
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, Store

_QUICK_S: Final = 1.0
"""A run that takes less time is simulated again if it is wanted later."""
_run_without_control = partial(run_seed, with_control=False)


class AttemptOrder(msgspec.Struct, frozen=True):
    """An attempt that is cut off at `cut_s`, and given up if it is not judged at `give_up_s`.

    One that `is_checked` is simulated twice. The `known_causes` have a stored run already.
    """

    attempt: Attempt
    cut_s: float = inf
    give_up_s: float = inf
    is_checked: bool = False
    known_causes: KnownCauses = KnownCauses()


class AttemptRunner(msgspec.Struct, frozen=True):
    """Runs attempts into `store`. Without a store it can only simulate."""

    store: Store | None = None
    start_time: str = ""
    run_in_real_time: Callable[[Scenario, Store, str], Summary] = _run_without_control
    subject: Subject | None = None
    """The subject of the search. Without it, each attempt loads its system itself."""
    owner: int = msgspec.field(default_factory=os.getpid)
    """The process of the search, see `RecordedRun`."""

    def run(self, order: AttemptOrder) -> AttemptResult | None:
        """Return the result; None if it is too late to begin.

        Raises NotDeterministic, DiskFull and DiskLost.
        """
        attempt, began_s, times = order.attempt, time.time(), StageTimes()
        if began_s >= order.cut_s and not attempt.is_first:
            return None
        run = self._simulate if attempt.scenario.simulated else self._run_in_real_time
        try:
            with listening(times.add):
                return replace(run(order), took_s=time.time() - began_s)
        except OutOfTime:
            return without_results(attempt, UNCHECKED, times.describe(time.time()))
        except (NotDeterministic, DiskLost):
            raise
        except Exception as error:
            if self.store and (is_from_full_disk(error) or not has_free_space(self.store.root)):
                raise disk_full(self.store.root) from None
            if not isinstance(error, RunFailed):
                raise
            return without_results(attempt, NOT_STARTED, str(error))

    def _run_in_real_time(self, order: AttemptOrder) -> AttemptResult:
        attempt = order.attempt
        run, recorded = self.run_in_real_time, RecordedRun(self.owner)
        if attempt.is_recorded:
            run = partial(_run_without_control, subject=self.subject, execute=recorded.execute)
        with cutting_off(order.cut_s, is_first=attempt.is_first, when_stopped=True):
            if attempt.state:
                return self._try_state(order, attempt.state)
            found = run(attempt.scenario, self._store, self.start_time)
        return replace(result_of(attempt, found, found.run), recording=recorded.recording)

    def _try_state(self, order: AttemptOrder, state: StateOrder) -> AttemptResult:
        with ExitStack() as stack:
            with interruptible(), quiet_waits():
                record, keep = stack.enter_context(tried_state(state))
            known = order.known_causes
            if is_worth_keeping(record, known.causes) or known.needs_spare(record):
                with self._new_run(state.scenario) as folder:
                    record = replace(record, run=store_finished(keep(folder), folder).run)
        return result_with(order.attempt, record)

    def _simulate(self, order: AttemptOrder) -> AttemptResult:
        attempt, began_cpu_s = order.attempt, time.process_time()
        finished, result = self._simulate_once(order)
        runs = [finished]
        # A finding is reported first. The search runs a failure again afterwards.
        if order.is_checked and not (result.record.is_finding or finished.results.is_cut_off):
            with suppress(OutOfTime, KeyboardInterrupt), interruptible():
                runs.append(check_determinism(attempt, finished, partial(give_up_at, order.cut_s)))
        parts = {name: sum(run.cpu_parts[name] for run in runs) for name in finished.cpu_parts}
        return replace(result, cells=cells_of(finished.trace)).with_record(
            cpu_s=time.process_time() - began_cpu_s + sum(parts.values()),
            cpu_parts=parts,
            checked=len(runs) > 1,
        )

    def _simulate_once(self, order: AttemptOrder) -> tuple[Finished, AttemptResult]:
        attempt, scenario, began_s = order.attempt, order.attempt.scenario, time.monotonic()
        subject, interrupt = self._subject_of(scenario), partial(give_up_at, order.give_up_s)
        cut = cutting_off(order.cut_s, is_first=attempt.is_first)
        if self.store and not subject.quick_seeds:
            with self._new_run(scenario) as folder, keeping_evidence(folder):
                with cut, interruptible():
                    simulate = subject.searching.simulate_into
                    finished = simulate(scenario, attempt.recorded, folder, interrupt)
                run = store_finished(finished, folder).run
            return finished, result_of(attempt, finished.results, run)
        with cut, interruptible():
            finished = finish(attempt, interrupt, subject)
        result = result_of(attempt, finished.results)
        causes = {(cause, False) for cause in result.record.causes}
        is_new = result.record.is_failure and not order.known_causes.causes >= causes
        is_slow = time.monotonic() - began_s >= _QUICK_S
        if self.store and (is_new or is_slow or finished.results.is_cut_off):
            with self._new_run(scenario) as folder:
                stored = store_finished(subject.searching.explained(finished), folder)
                result = result.with_record(run=stored.run)
        return finished, result

    def run_remotely(self, order: AttemptOrder) -> AttemptResult | None:
        """Like `run` on another machine; the stored run travels in the result, see `receive`."""
        if self.store is None:
            return self.run(order)
        store = Store(Path(tempfile.mkdtemp(prefix="reprise-")))
        store.root.chmod(0o755)  # programs of other users have their disks in it
        try:
            result = replace(self, store=store, owner=0).run(order)
            if result is None or not result.record.run:
                return result
            archive = io.BytesIO()
            with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=1) as files:
                files.add(result.record.run, ".")
            store.remove(RunFolder(Path(result.record.run)))
            return replace(result, archive=archive.getvalue())
        finally:
            # The logs of a start that failed stay here, where its message says they are.
            if not any(store.root.glob(f"*/*/{ERROR_FILE}")):
                shutil.rmtree(store.root, ignore_errors=True)

    def receive(self, result: AttemptResult) -> AttemptResult:
        """Store the run that has travelled in `result`, if one has."""
        if not result.archive:
            return result
        with self._new_run(result.attempt.scenario) as folder:
            with tarfile.open(fileobj=io.BytesIO(result.archive)) as files:
                unpack(files, folder.path)
            results = folder.read_results()
            command = results.command.replace(result.record.run, str(folder.path))
            folder.write_results(results.replace(command=command, started=folder.start_time))
        return replace(result, archive=b"").with_record(run=str(folder.path))

    def store_again(self, attempt: Attempt) -> str:
        """Simulate an attempt that was not stored once more, and return its folder."""
        with self._new_run(attempt.scenario) as folder:
            simulate = self._subject_of(attempt.scenario).searching.simulate_into
            return store_finished(simulate(attempt.scenario, attempt.recorded, folder), folder).run

    def store_unchecked(self, result: AttemptResult) -> str:
        """Give results to a run that was ended by force, and return its folder."""
        attempt, record = result.attempt, result.record
        name = self._subject_of(attempt.scenario).run_name(attempt.scenario)
        folder = RunFolder(Path(record.run or self._store.new_folder(name, self.start_time)))
        stored = store_unfinished(
            attempt.scenario, folder, record.what, result.took_s, is_first=attempt.is_first
        )
        return stored.run

    def remove(self, run: str) -> None:
        """Remove a run from the store, if it is stored."""
        if run and self.store:
            self.store.remove(RunFolder(Path(run)))

    def _subject_of(self, scenario: Scenario) -> Subject:
        return self.subject or subject_of(scenario.system)

    @property
    def _store(self) -> Store:
        assert self.store is not None
        return _StoreOfWholeRuns(self.store.root, self.store.source, self.store.list_file)

    @contextmanager
    def _new_run(self, scenario: Scenario) -> Iterator[RunFolder]:
        name = self._subject_of(scenario).run_name(scenario)
        with self._store.new_run(name, self.start_time) as folder:
            folder.is_provisional = scenario.simulated
            yield folder


class _StoreOfWholeRuns(Store):
    """Keeps no run that was given up before its verdict."""

    @contextmanager
    def new_run(
        self, test_name: str, start_time: str, on_begin: Callable[[], None] = lambda: None
    ) -> Iterator[RunFolder]:
        with super().new_run(test_name, start_time, on_begin) as folder:
            try:
                yield folder
            except (KeyboardInterrupt, OutOfTime):
                folder.began, folder.is_evidence = folder.results.exists(), False
                raise
