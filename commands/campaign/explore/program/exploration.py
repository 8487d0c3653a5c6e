"""What an exploration of a program tries in which order, and its verdict."""

from __future__ import annotations

import errno
import os
import time
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import Any

import msgspec

from cluster.ledger import legible
from cluster.worlds.host.crash_images.image_files import opened_disk
from cluster.worlds.host.crash_images.losses import CrashState
from cluster.worlds.host.crash_images.replayed_disk import UNSYNCED_MAX, ReplayedDisk
from cluster.worlds.host.recording.operations import SYNCS, UNSEEN
from cluster.worlds.host.recording.source_lines import SourceLines, missing_tools
from commands.campaign.explore.cause_stories import Stories
from commands.campaign.explore.causes import find_causes
from commands.campaign.explore.checked_states import CheckedStates
from commands.campaign.explore.crash_states import (
    basic_states,
    by_need_of_repair,
    further_states,
    in_turns,
    torn_writes,
)
from commands.campaign.explore.program.steps import Steps, words_for
from commands.campaign.explore.program.trials import FirstRun, Trial, Trials
from commands.campaign.explore.program.workers import Workers
from commands.campaign.explore.program.workplace import new_place
from harness.records.crash_causes import NO_RECOVERY, CrashCause, Exploration, StoredCause

_FOR_TRYING, _WITH_FAILURES = 0.96, 0.85
"""Shares of the budget after which no further state is tried; the rest is for causes and pages."""
_FOR_FURTHER_LOSSES = 0.25
"""Their share of the time that is left, if second runs want it too."""
_BEFORE_SECOND_RUNS, _EARLY_SECOND_RUNS = 0.4, 6
"""The share of the budget after which second runs no longer wait, and how many come then."""
_HANGS = "--run hung after an error at"
_LATE_S = 3.0
"""How long causes are still reduced after the budget, or after Ctrl-C."""

Progress = Callable[[int, str], None]
"""Gets the number of states that were tried, and a remark."""


class Request(msgspec.Struct, frozen=True, kw_only=True):
    """What to explore; `command` does the same again."""

    steps: Steps
    name: str
    command: str
    budget_s: float
    depth: int = 1
    errors: bool = False
    disk_rule: str = "ext4"
    zeros: bool = True


class Explorer:
    """One exploration, whose causes go into the empty `folder`. Enter `workers` as a context first:
    that forks them, so no other thread should run then.
    """

    def __init__(self, request: Request, folder: Path) -> None:
        self._request, self._folder = request, folder
        self._began_s = time.monotonic()
        self._place = new_place()
        (folder / "scratch").mkdir()
        ext4 = request.disk_rule == "ext4"
        trials = Trials(
            request.steps, self._place, folder / "scratch", ext4=ext4, zeros=request.zeros
        )
        self.workers = Workers(trials, len(os.sched_getaffinity(0)))
        self._progress: Progress = lambda *_: None
        self._result = Exploration(
            valid=True, name=request.name, operations=0, states=0, tried={}, failures=0, causes=[]
        )
        self._tried: Counter[str] = Counter()
        """States of further runs; `_checked` counts those of the first."""
        self._causes: list[CrashCause] = []
        self._known: dict[Hashable, CrashCause] = {}
        """The same, by each of their signatures."""
        self._run_again: set[CrashState] = set()
        self._checked: CheckedStates
        self._stories: Stories

    def explore(self, progress: Progress) -> Exploration:
        """Record and try; after Ctrl-C, return what was found until then. Raises UserMistake."""
        self._progress = progress
        first: FirstRun = self.workers.ask(Trials.first_run, self._request.budget_s)
        self.workers.ask_all(Trials.use, first)
        if not first.unrecorded:
            self.workers.ask(Trials.require_copy)
        if self._request.depth > 1 and not first.unrecorded:
            self.workers.ask(Trials.require_second_run)
        ext4 = self._request.disk_rule == "ext4"
        with opened_disk(first.recording, ext4=ext4, zeros=self._request.zeros) as disk:
            self._checked = CheckedStates(disk, partial(self.workers.each, Trials.check))
            self._stories = Stories(disk, SourceLines().of)
            self._judge_the_steps(first)
            try:
                if not first.unrecorded:  # its images would be wrong
                    self._try_everything(disk)
            except KeyboardInterrupt:
                self._result.interrupted = True
                self._result.unknown.append("it was interrupted")
                self._name_causes()
            return self._conclude(disk)

    def _try_everything(self, disk: ReplayedDisk) -> None:
        request, result = self._request, self._result
        if request.depth > 1:
            self._look_ahead(disk)
        if not self._checked.try_all(basic_states(disk), self._go_on):
            result.unknown.append(
                "the budget ended before all single losses were tried; "
                "give a longer --budget or a shorter load"
            )
        self._name_causes()
        later_errors = self._try_errors() if request.errors else []
        share = _FOR_FURTHER_LOSSES if request.depth > 1 else 0.5 if later_errors else 1.0
        if not self._checked.try_all(further_states(disk), self._for_a_share(share)):
            result.left_out.append("other losses, for lack of time")
        self._name_causes()
        go_on = self._for_a_share(_FOR_FURTHER_LOSSES if request.depth > 1 else 1.0)
        if left := len(later_errors) - self._run(Trials.error_run, later_errors, go_on):
            result.left_out.append(f"the other error of {left:,} calls, for lack of time")
        if request.depth > 1:
            self._try_second_runs()

    def _look_ahead(self, disk: ReplayedDisk) -> None:
        """If the first run's states are slow to try, put a few second runs in between."""
        if self._checked.try_all(basic_states(disk), self._for_a_share(_BEFORE_SECOND_RUNS)):
            return
        torn = in_turns(torn_writes(disk), lambda one: self._stories.rough_kind_of(one[1].lost[0]))
        self._checked.try_all(torn[:_EARLY_SECOND_RUNS], self._go_on)
        self._name_causes()
        images = self._images_to_run_again()[:_EARLY_SECOND_RUNS]
        self._run(Trials.second_run, images, self._for_a_share(_BEFORE_SECOND_RUNS))

    def _images_to_run_again(self) -> list[CrashState]:
        recording, passed = self._checked.disk.recording, self._checked.passed
        images = by_need_of_repair(recording, passed, self._stories.rough_kind_of)
        return [state for state in images if state not in self._run_again]

    def _try_errors(self) -> list[tuple[int, int]]:
        """Let each write find the disk full and each sync fail; return the other combinations."""
        recording = self._checked.disk.recording
        calls = in_turns(
            enumerate(recording.may_fail, 1), lambda one: self._stories.rough_kind_of(one[1])
        )
        of_sync, of_write = (errno.EIO, errno.ENOSPC), (errno.ENOSPC, errno.EIO)
        errors = [
            of_sync if recording.operations[index].kind in SYNCS else of_write for _, index in calls
        ]
        usual, other = (
            [(number, pair[which]) for (number, _), pair in zip(calls, errors, strict=True)]
            for which in (0, 1)
        )
        go_on = self._for_a_share(1 - _FOR_FURTHER_LOSSES if self._request.depth > 1 else 1.0)
        if left := len(usual) - self._run(Trials.error_run, usual, go_on):
            self._result.unknown.append(
                f"the budget ended before {left:,} of {len(usual):,} writes and syncs had failed; "
                "give a longer --budget or a shorter load"
            )
        return other

    def _try_second_runs(self) -> None:
        self._run(Trials.second_run, self._images_to_run_again(), self._go_on)
        if not self._run_again:
            self._result.unknown.append("no second run was crashed; give a longer --budget")
        if left := len(self._images_to_run_again()):
            every = left + len(self._run_again)
            self._result.left_out.append(
                f"a second run on {left:,} of {every:,} images, for lack of time"
            )

    def _run(
        self, method: Callable[..., Trial], tasks: Iterable[Any], go_on: Callable[[], bool]
    ) -> int:
        """Hand out further runs; return how many were tried to their end."""
        is_second, done = method is Trials.second_run, 0
        end_s = self._began_s + self._request.budget_s * _FOR_TRYING
        results: Iterator[tuple[Any, Trial]] = self.workers.each(
            method, takewhile(lambda _: go_on(), tasks), lambda one: (one, [*self._known], end_s)
        )
        for task, trial in results:
            done += trial.complete
            if trial.hung_at and not any(_HANGS in one for one in self._result.remarks):
                self._result.remarks.append(f"{_HANGS} {trial.hung_at}, and was killed")
            if is_second and trial.complete:
                self._run_again.add(task)
            self._tried["second" if is_second else "error"] += trial.states
            self._result.second_runs += is_second
            self._result.error_runs += not is_second
            for signature, cause in trial.causes.items():
                self._add(cause, signature, trial.aliases.get(signature, signature))
        return done

    def _name_causes(self) -> None:
        """Reduce the failures of the first recording that have no cause yet."""
        if not self._checked.failures:
            return
        self._progress(self._states, "looking for causes")
        end_s = time.monotonic() + _LATE_S
        if not self._result.interrupted:
            end_s = max(end_s, self._began_s + self._request.budget_s * _FOR_TRYING)
        found = find_causes(self._checked, self._stories.kind_of, lambda: time.monotonic() < end_s)
        causes = [self._stories.cause(one) for one in found]
        by_symptom = {cause.symptom: signature for signature, cause in self._known.items()}
        # The same operations may have source lines in one place, and none in another.
        aliases = [(one.symptom, *(line.operation for line in one.story)) for one in causes]
        for at, one in enumerate(found):
            if not one.minimal:  # it is likely to lose what a known cause does
                one.signature = by_symptom.get(one.symptom, one.signature)
            if one.signature not in self._known:
                causes[at] = self.workers.ask(Trials.keep, one.state, causes[at])
        self._checked.failures.clear()
        for one, cause, alias in zip(found, causes, aliases, strict=True):
            self._add(cause, one.signature, alias)

    def _add(self, cause: CrashCause, *signatures: Hashable) -> None:
        known = next((self._known[one] for one in signatures if one in self._known), cause)
        if known is cause:
            cause.found_after_s = round(time.monotonic() - self._began_s, 2)
            self._causes.append(cause)
        else:
            known.failures += cause.failures
            known.before_first_output &= cause.before_first_output
        for signature in signatures:
            self._known.setdefault(signature, known)

    @property
    def _states(self) -> int:
        return self._checked.tried.total() + self._tried.total()

    @property
    def _failures(self) -> int:
        return len(self._checked.failures) + sum(one.failures for one in self._causes)

    def _go_on(self) -> bool:
        failures = self._failures
        self._progress(self._states, f"{failures:,} fail" if failures else "")
        share = _WITH_FAILURES if failures else _FOR_TRYING
        return time.monotonic() < self._began_s + self._request.budget_s * share

    def _for_a_share(self, share: float) -> Callable[[], bool]:
        """Return a `_go_on` that ends after this share of the time that is left."""
        now_s = time.monotonic()
        end_s = now_s + share * (self._began_s + self._request.budget_s - now_s)
        return lambda: self._go_on() and time.monotonic() < end_s

    def _judge_the_steps(self, first: FirstRun) -> None:
        """Note what makes a pass worth little or nothing."""
        result, recording = self._result, first.recording
        kinds = [operation.kind for operation in recording.operations[recording.start :]]
        result.operations = sum(kind not in (*UNSEEN, "output") for kind in kinds)
        if not {*kinds[kinds.index("output") :]} - {*UNSEEN, "output"}:
            result.unknown.append(
                "all output came after the last operation on the disk; "
                "print and flush each acknowledgement at once"
            )
        if first.unrecorded:
            files = ", ".join(map(legible, first.unrecorded[:3]))
            result.unknown.append(f"{files} changed in a way that cannot be recorded")
        if self.workers.ask(Trials.accepts, None):
            result.remarks.append("--check also accepts an empty disk, so it proves little")
        elif self._request.steps.prepare and self.workers.ask(Trials.accepts, recording.start):
            result.remarks.append(
                "--check also accepts the whole output with none of its writes, so it proves little"
            )
        if recording.refused:
            result.left_out.append(f"{', '.join(recording.refused)}: refused, as by an old kernel")
        if recording.writes_back:
            result.remarks.append("sync_file_range makes nothing durable, as its manual page warns")
        if not self.workers.private:
            result.remarks.append("this machine allows no user namespaces, so one core was used")

    def _conclude(self, disk: ReplayedDisk) -> Exploration:
        request, result = self._request, self._result
        result.causes = sorted(self._causes, key=lambda one: one.before_first_output)
        for number, cause in enumerate(result.causes, 1):
            cause.image = str(Path(cause.image).rename(self._folder / f"cause-{number}"))
            self._stored(cause).write(Path(cause.image))
        lines = [line for cause in result.causes for line in cause.story if line.number]
        if (tools := missing_tools()) and not all(line.source for line in lines):
            result.remarks.append(f"source lines of compiled programs need {tools}")
        disk.seek(len(disk.operations))
        if disk.bytes.written_back:
            result.left_out.append(f"losses of a file's changes before its last {UNSYNCED_MAX:,}")
        steps = {name: getattr(request.steps, name) for name in ("prepare", "run", "check")}
        return msgspec.structs.replace(
            result,
            valid=False if result.causes else "unknown" if result.unknown else True,
            states=self._states,
            tried=dict(self._checked.tried + self._tried),
            failures=self._failures,
            disk_rule=request.disk_rule,
            zeros=request.zeros,
            steps={name: words_for(step) for name, step in steps.items() if step},
            command=request.command,
            wall_s=round(time.monotonic() - self._began_s, 2),
            run=str(self._folder),
        )

    def _stored(self, cause: CrashCause) -> StoredCause:
        steps = self._request.steps
        step = steps.run if cause.kind == NO_RECOVERY else steps.check
        return StoredCause(
            cause=cause,
            check=words_for(step),
            check_is="command" if isinstance(step, str) else "function",
            folder=str(Path.cwd()),
            place=self._place,
            command=self._request.command,
        )
