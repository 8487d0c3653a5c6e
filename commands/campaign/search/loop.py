"""The main loop of a search over many seeds: start the runs (*attempts*) that the planner chooses
on an executor, and give every result to the recorder.

Two needs pull against each other. A failure must be known at once, whenever it arrives. But a
simulated search must give the same result on one core and on a hundred, so its seeds must count in
their order. A result is therefore *announced* when it arrives, and *recorded* when its turn comes.

However the loop ends (seeds, budget, failure, interrupt or error), the same steps follow: stop the
runs under way, record all that has arrived, and confirm the failures.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import (
    COUNTED,
    ERROR,
    NOT_STARTED,
    REPLACED,
    UNCHECKED,
    RunRecord,
)
from reprise.commands.campaign.judge.second_tries import after_second_try
from reprise.commands.campaign.project.systems import is_python_file
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.executor import STOP_S, CallEnd, Executor, Inline
from reprise.commands.campaign.run.full_disk import DiskFull, wait_for_free_space
from reprise.commands.campaign.run.interrupts import is_interrupted
from reprise.commands.campaign.run.process_note import FROM_OUTSIDE
from reprise.commands.campaign.run.stages import CHECKERS
from reprise.commands.campaign.run.worker_process import WorkerDied
from reprise.commands.campaign.run.world_errors import DiskLost
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult, without_results
from reprise.commands.campaign.search.budget import SearchBudget, besides_load_s, left_for_load_s
from reprise.commands.campaign.search.determinism_check import is_checked
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.search.policy import Claim
from reprise.commands.campaign.search.recorder import SearchRecorder
from reprise.commands.campaign.search.reruns import (
    can_confirm,
    confirm,
    losses_that_matter,
    second_try,
)
from reprise.commands.campaign.search.runner import AttemptOrder, AttemptRunner
from reprise.commands.campaign.search.waiting_states import TIMES_KEPT, WaitingStates, WaitStatus
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.records.explanation import add_to_explanation

SLOW_SEED_S: Final = 10.0
"""How long the later seeds of a simulated system wait for an earlier one to be recorded. In seed
order a search reports the same failure with any ``--jobs``, but one slow seed delays all others.
"""
_REPLY_S: Final = 0.5
"""How long a worker that gives up needs to say so."""
_FIRST_CHECKED: Final = 20
"""Which seed of a system is the first to be run twice. Its first would delay every finding."""
_QUICK_SEEDS_AHEAD: Final = 16
"""At least so many quick seeds may be planned before the first of them is recorded."""
_KILLED: Final = frozenset(-number for number in FROM_OUTSIDE)
"""The exit codes of a worker that was ended from outside."""


class _Pending:
    """What is `planned` and not yet recorded. `attempt` is its current try."""

    def __init__(self, attempt: Attempt) -> None:
        self.planned = self.attempt = attempt
        self.took_s = 0.0
        """The time of its tries that have ended."""
        self.started_s: float | None = None
        self.results: list[AttemptResult] = []
        self.has_ended = False
        self.was_lost = False
        """Whether the machine has ended one of its tries, see `_is_lost_to_machine`."""
        self.is_last = False
        """Whether the search stops once this is recorded."""
        self.standing: WaitStatus = "works"

    @property
    def was_dismissed(self) -> bool:
        """Whether it is a short run that was cut off because others were waiting too."""
        is_cut_off = any(result.record.outcome == "cut off" for result in self.results)
        return self.standing == "must end" and is_cut_off


def _is_lost_to_machine(error: BaseException | None) -> bool:
    """Return whether a call has met a full disk, or its worker or the daemon of a disk was killed,
    as for lack of memory.

    A worker that has crashed or exited by itself shows a bug, which a second try could hide.
    """
    is_killed = isinstance(error, WorkerDied) and error.exit_code in _KILLED
    return is_killed or isinstance(error, DiskFull | DiskLost)


def _waiting_among(tasks: Iterable[_Pending]) -> int:
    return sum(task.standing == "waits" for task in tasks)


class SearchLoop:
    """One search. `run` raises nothing: it sets `interrupted` and `error`."""

    def __init__(
        self,
        planner: Planner,
        runner: AttemptRunner,
        recorder: SearchRecorder,
        executor: Executor,
        *,
        budget: SearchBudget,
        stop_at_first: bool,
    ) -> None:
        self._planner, self._runner, self._recorder = planner, runner, recorder
        self._executor, self._budget, self._stop_at_first = executor, budget, stop_at_first
        self._is_simulated = planner.scenario.simulated
        self._is_quick = self._is_simulated and subject_of(planner.scenario.system).quick_seeds
        first = 1 if self._is_quick else min(planner.seeds or _FIRST_CHECKED, _FIRST_CHECKED)
        self._is_checked = is_checked(planner.mode.self_check, first - 1)
        self._pending: list[_Pending] = []
        self._unconfirmed: deque[AttemptResult] = deque()
        self._besides_load_s: deque[float] = deque(maxlen=TIMES_KEPT)
        self._waiting = WaitingStates()
        self._is_too_late = bool(recorder.seeds) and time.time() >= budget.end_s
        self._must_stop = recorder.has_failure and stop_at_first
        self._timed_s = time.monotonic()
        self._was_interrupted = False
        self.error: BaseException | None = None
        self.not_started: RunRecord | None = None
        self.confirmations: dict[int, bool] = {}
        """The number of a failure that was run again -> whether that run was the same."""
        self.losses_that_matter = ""

    @property
    def interrupted(self) -> bool:
        """Whether the user has ended the search."""
        return self._was_interrupted or is_interrupted()

    def run(self) -> None:
        """Search, inside `deferring_interrupts`."""
        self._run_and_record()
        # A seed that passes while the others are stopped counts too, and may need a further run.
        is_over = self._must_stop or self.interrupted or self._recorder.has_failure
        self._is_too_late = True
        self._planner.end_seeds()
        if not (is_over or self._executor.is_remote) and self._plan_next():
            self._run_and_record()
        if self._is_simulated and self._runner.store:
            with self._noting_errors():
                self._examine_failures()

    def _run_and_record(self) -> None:
        with self._noting_errors():
            self._run_seeds()
        has_stopped = self._must_stop or self.interrupted
        with self._noting_errors():
            self._receive(self._executor.stop(self._stop_wait_s(has_stopped=has_stopped)))
        for seed in self._pending:
            if seed.was_dismissed and self._waiting.may_end_well:
                seed.results[-1] = seed.results[-1].with_record(waited_s=0.0)
        # Runs with a verdict come first: those that were cut off are compared with them.
        results = [result for seed in self._pending for result in seed.results]
        for result in sorted(results, key=lambda result: result.record.outcome == "cut off"):
            with self._noting_errors():
                self._recorder.record(result, has_stopped=has_stopped)
        self._pending.clear()

    @contextmanager
    def _noting_errors(self) -> Iterator[None]:
        try:
            yield
        except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - findings come first
            self._note(error)
            self._must_stop = True

    def _note(self, error: BaseException) -> None:
        if isinstance(error, KeyboardInterrupt):
            self._was_interrupted = True
        elif not self.interrupted:  # the signal may have hit workers too
            self.error = self.error or error

    def _run_seeds(self) -> None:
        while not (self._must_stop or self.interrupted):
            self._start_runs()
            if seed := self._next_to_record():
                while seed.results:
                    self._recorder.record(seed.results.pop(0))
                self._pending.remove(seed)
                self._must_stop = seed.is_last
            elif self._executor.running and time.time() <= self._deadline_s():
                self._receive(self._timed_wait())
            else:
                return

    def _timed_wait(self) -> list[CallEnd]:
        """Wait for calls to end, and charge those under way with their share of that time."""
        tasks = self._executor.running.values()
        working = [task.attempt for task in tasks if getattr(task, "standing", "") != "waits"]
        ends = self._executor.wait()
        before_s, self._timed_s = self._timed_s, time.monotonic()
        self._planner.spend(self._timed_s - before_s, working)
        return ends

    def _start_runs(self) -> None:
        executor = self._executor
        while self._unconfirmed and not self._stop_at_first and executor.can_start_call():
            self._start_confirmation(self._unconfirmed.popleft())
        self._set_waiting_runs_aside()
        # The way to another machine takes as long as a quick seed, so these wait there.
        queues = self._is_quick and executor.is_remote
        position = 0
        while position < len(self._pending) or self._plan_next():
            seed = self._pending[position]
            if seed.is_last:
                return
            # A short run had a free worker when it was planned; its second try takes the same one.
            needs_no_worker = queues or seed.attempt.is_short
            if seed.started_s is None and (needs_no_worker or executor.can_start_call()):
                self._start(seed)
            position += 1

    def _set_waiting_runs_aside(self) -> None:
        running = [task for task in self._pending if task.started_s and not task.has_ended]
        for task in running:
            if task.standing == "works":
                ran_s, waiting = time.time() - (task.started_s or 0.0), _waiting_among(running)
                task.standing = self._waiting.standing(task.attempt, ran_s, waiting)
                if task.standing == "must end":
                    self._executor.cut_off(task)
        self._executor.waiting = _waiting_among(running)

    def _plan_next(self) -> bool:
        """Add an attempt to the pending ones, and return whether that was possible."""
        left_s = self._budget.end_s - time.time()
        for_load_s = inf if self._is_simulated else left_for_load_s(left_s, self._besides_load_s)
        attempt = self._planner.next_attempt(for_load_s, self._can_start)
        if attempt is None:
            return False
        if attempt.is_needed:
            self._budget = self._budget.with_time_for_a_control(time.time())
        elif left_s <= 0 and not attempt.is_first:
            self._is_too_late = True
            return False
        self._pending.append(_Pending(attempt))
        return True

    def _can_start(self, claim: Claim) -> bool:
        executor = self._executor
        if claim.is_needed or self._is_too_late:
            return claim.is_needed
        if self._is_quick:
            return len(self._pending) < max(_QUICK_SEEDS_AHEAD, 2 * executor.jobs)
        # What an ended seed has left of the list of faults is due once that is recorded.
        if self._next_to_record() or any(task.started_s is None for task in self._pending):
            return False
        return executor.can_start_short_call() if claim.is_short else executor.can_start_call()

    def _start(self, seed: _Pending) -> None:
        budget, number = self._budget, seed.attempt.number
        end_s = budget.end_of(number)
        order = AttemptOrder(
            seed.attempt,
            cut_s=end_s if self._is_simulated else max(end_s, budget.cut_s),
            give_up_s=end_s + budget.cleanup_s - _REPLY_S,
            is_checked=self._is_checked(number),
            known_causes=self._recorder.known_causes,
        )
        seed.started_s = time.time()
        self._executor.start(seed, self._call_for(order))

    def _call_for(self, order: AttemptOrder) -> Callable[[], AttemptResult | None]:
        runner = self._runner
        return partial(runner.run_remotely if self._executor.is_remote else runner.run, order)

    def _next_to_record(self) -> _Pending | None:
        # Only in the end is it known what has become of the waits that others have sat out.
        ended = next(
            (task for task in self._pending if task.has_ended and not task.was_dismissed), None
        )
        if ended is None or ended is self._pending[0] or not self._is_simulated:
            return ended
        started_s = self._pending[0].started_s
        is_slow = started_s is not None and time.time() - started_s >= SLOW_SEED_S
        return ended if is_slow and not self._is_quick else None

    def _deadline_s(self) -> float:
        """Return when the runs under way are stopped."""
        budget = self._budget
        end_s = budget.end_of(min((seed.attempt.number for seed in self._pending), default=1))
        if self._is_simulated:  # they cut themselves off, and a stop would leave them unchecked
            return end_s + budget.cleanup_s
        # Extra time is only for a seed to show, and for a run without which none passes.
        is_needed = not self._recorder.seeds or any(
            seed.attempt.is_needed for seed in self._pending
        )
        return max(budget.cut_s, end_s) if is_needed else budget.cut_s

    def _stop_wait_s(self, *, has_stopped: bool) -> float:
        if has_stopped:
            return 0.0 if self._executor.is_remote else min(STOP_S, self._budget.cleanup_s)
        return _REPLY_S if self._is_simulated else self._budget.cleanup_s

    def _receive(self, ends: list[CallEnd]) -> None:
        for end in ends:
            with self._noting_errors():
                if isinstance(end.task, _Pending):
                    self._receive_run(end.task, end)
                else:
                    self._receive_confirmation(end.task, end)

    def _receive_run(self, seed: _Pending, end: CallEnd) -> None:
        seed.has_ended = True
        if _is_lost_to_machine(end.error) and not (seed.was_lost or self.interrupted):
            self._try_again(seed, end)
            return
        result = end.value if end.error is None else self._result_of_error(end)
        if result is None:  # it was too late to begin
            return
        recording, result = result.recording, self._runner.receive(replace(result, recording=None))
        took_s = time.time() - (seed.started_s or 0.0)  # with the start of its process
        seed.took_s += took_s
        self._waiting.learn(seed.attempt, result.record, took_s, seed.standing)
        if seed.attempt.is_short and result.record.state == UNCHECKED:  # it cannot tell its wait
            until_cut_s = took_s - max(0.0, time.time() - self._budget.cut_s)
            result = result.with_record(waited_s=max(0.0, until_cut_s - self._waiting.slowest_s))
        record, scenario = result.record, seed.attempt.scenario
        seed.results = [
            replace(result, record=after_second_try(result.record, record))
            for result in seed.results
        ]
        seed.results.append(result)
        # One setup that times out is bad luck. If none has ever worked, it is the system's fault.
        may_work = bool(self._recorder.seeds) or not seed.attempt.is_second_try
        cannot_start = record.state == NOT_STARTED and not (record.may_start_later and may_work)
        is_lost = record.state == ERROR and not seed.attempt.is_short
        is_finding = self._stop_at_first and any(
            result.record.is_failure for result in seed.results
        )
        seed.is_last = cannot_start or is_lost or is_finding
        if cannot_start:
            self.not_started = self.not_started or record
        for index, received in enumerate(seed.results):
            if self._recorder.is_new_failure(received.record):
                seed.results[index] = self._recorder.announce(received)
                self._unconfirmed.append(seed.results[index])
        if not self._is_simulated and record.state == COUNTED and seed.attempt.has_usual_ending:
            self._besides_load_s.append(besides_load_s(scenario, record.facts, took_s))
        budget = self._budget
        end_s = budget.end_of(seed.attempt.number) if self._is_simulated else budget.end_s
        if not is_lost and (again := second_try(result, end_s - time.time())):
            seed.attempt, seed.started_s, seed.has_ended = again, None, False
            seed.standing = "works"
        else:
            # Only its source gets a recording, which is large, and of no use once the search stops.
            last = replace(seed.results[-1], recording=None if seed.is_last else recording)
            self._planner.end(seed.planned, [*seed.results[:-1], last], seed.took_s)

    def _try_again(self, seed: _Pending, end: CallEnd) -> None:
        """Let the same attempt begin once more. If that is lost too, it may be the reason."""
        reasons = {DiskFull: "the disk was full", DiskLost: "the daemon of a disk was killed"}
        known = (words for kind, words in reasons.items() if isinstance(end.error, kind))
        why = next(known, "its worker was killed")
        seed.results.append(without_results(seed.attempt, REPLACED, why))
        if end.note and (folder := end.note.folder()):
            self._runner.remove(str(folder.path))
        if self._runner.store and not self._must_stop:
            wait_for_free_space(self._runner.store.root)
        seed.was_lost, seed.started_s, seed.has_ended, seed.standing = True, None, False, "works"

    def _result_of_error(self, end: CallEnd) -> AttemptResult:
        attempt, error, note = end.task.attempt, end.error, end.note
        assert error is not None
        scenario = attempt.scenario
        if isinstance(error, KeyboardInterrupt):
            self._was_interrupted = True
        if isinstance(error, OutOfTime) or self.interrupted:
            if note and (folder := note.folder()):
                return without_results(attempt, UNCHECKED, note.times(), str(folder.path))
            step = f"a step that cannot be interrupted, such as {CHECKERS}" if note else ""
            return without_results(attempt, UNCHECKED, step)
        if isinstance(error, WorkerDied):
            # In real time the user's client runs inside the worker, and is the likely reason.
            if note and not self._is_simulated and is_python_file(scenario.system):
                error = note.crash(scenario.system, error.exit_code)
            else:
                error = WorkerDied(f"{error} while it ran seed {scenario.seed}")
        if not attempt.is_short:  # the error of a short run is left to the judge
            self._note(error)
        return without_results(attempt, ERROR, str(error))

    def _start_confirmation(self, failure: AttemptResult) -> None:
        until_s = self._budget.cut_s
        is_open = self._runner.store and failure.attempt.number not in self.confirmations
        if is_open and can_confirm(failure, until_s - time.time()):
            self._executor.start(failure, partial(confirm, failure, until_s))

    def _receive_confirmation(self, failure: AttemptResult, end: CallEnd) -> None:
        if isinstance(end.error, OutOfTime):  # if it was only stopped, it gets another turn
            self._unconfirmed.append(failure)
        else:
            self.confirmations[failure.attempt.number] = end.error is None
            if _is_lost_to_machine(end.error):  # the failure stands, though it is not confirmed
                return
            if (stacks := end.result()) and failure.record.run:
                with suppress(FileNotFoundError):  # an earlier seed has taken its place
                    add_to_explanation(Path(failure.record.run), stacks=stacks)

    def _examine_failures(self) -> None:
        """Confirm the failures, and find the losses that the one to be shown needs."""
        if self._executor.is_remote:
            self._executor = Inline()
        first = self._recorder.first_failure
        for failure in filter(None, [first, *self._unconfirmed]):
            if not (self.interrupted or self._executor.running):
                self._start_confirmation(failure)
                self._receive(self._wait_within_budget())
        if first and self.confirmations.get(first.attempt.number) and not self._executor.running:
            self._executor.start(None, partial(losses_that_matter, first, self._budget.cut_s))
            for end in self._wait_within_budget():
                self.losses_that_matter = end.result()

    def _wait_within_budget(self) -> list[CallEnd]:
        while self._executor.running and not self.interrupted and time.time() < self._budget.cut_s:
            if ends := self._executor.wait():
                return ends
        return []
