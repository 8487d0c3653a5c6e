"""The final operations of a user-defined workload (a `Promise`), once all faults are healed.

They give its *eventual* rules, such as "every order is shipped", the time to come true:

1. One thread at each node makes every read, and polls it until its eventual rules hold.
2. Each kind of write must get an answer at some node. If it takes an argument from a short list,
   that holds also for each value with which it has stopped working.
3. With eventual rules or a ``settle_s``, step 1 is repeated: only new work shows a dead worker.
   The newest reads are then made several times, because a rule must go on holding.
4. If it did not, work in the background gets time to end, and step 3 is repeated.

A job whose worker crashed may run a second time when its lease ends, long after all jobs are done.
So where a rule could see that, step 3 waits until `watch_ns` is over. `workloads.ending` does the
same for the built-in workloads.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.run_signals import RunSignals
from reprise.cluster.worlds.time_spent import ENDING, LATE_EFFECTS
from reprise.harness.generator import (
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    Generatorish,
    delay,
    generator,
    on_threads,
    phases,
    sleep,
    time_limit,
)
from reprise.harness.history.operation import Operation
from reprise.harness.history.paired import NEVER
from reprise.harness.history.promise_calls import ARGS, RESULT
from reprise.workloads.ending import LAST_READS_NS, RETRY_NS, ReadLimits, at_each_node, when_due
from reprise.workloads.promise.calls import Call, CallView
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.load import PromiseLoad
from reprise.workloads.promise.parts import Action
from reprise.workloads.promise.relapses import Relapses
from reprise.workloads.promise.results import restored
from reprise.workloads.promise.rules import Polling, PromiseMistake, WaitState

_PAUSE_MAX_NS: Final = 2 * SECOND_NS
_CONFIRMATIONS: Final = 12
_CONFIRMED_READS: Final = 3
"""So many further answers of each kind of read must meet its eventual rules, for so many of its
newest arguments. A rule must stay true, and one good answer does not show that.
"""
_CONFIRMATIONS_AFTER_RELAPSE: Final = 60
"""More, so that a rare bad answer which has shown once shows again."""
_FIRST_TRIES: Final = 8
"""How often a write is tried for each node if it has not worked under load."""


def wait_limit_ns(recovery_ns: int, settle_ns: int) -> int:
    """Return how long answers may stand still before an eventual rule is overdue."""
    return max(recovery_ns, settle_ns)


def watch_ns(definition: Definition, limits: ReadLimits) -> int:
    """Return how long after the faults a run looks for late effects.

    An eventual rule means work in the background. Unless the system says how long that takes, a
    second effect gets as much time as a first one. A lease that is longer shows as a lost job.
    """
    is_eventual = any(rule.is_eventual for rule in definition.rules)
    return limits.settle_ns or (limits.recovery_ns + _PAUSE_MAX_NS if is_eventual else 0)


class PromiseEnding:
    """The final operations of one run, on one of `threads` for each node."""

    def __init__(
        self,
        load: PromiseLoad,
        threads: range,
        limits: ReadLimits,
        linger_ns: int,
        signals: RunSignals | None = None,
    ) -> None:
        """`linger_ns` is `watch_ns`, or 0 if no late effect can break a rule."""
        self._load = load
        self._signals = signals or RunSignals()
        self._definition = load.definition
        self._threads = threads
        self._limits = limits
        self._linger_ns = linger_ns
        self._wait_limit_ns = wait_limit_ns(limits.recovery_ns, limits.settle_ns)
        self._polling = Polling(load.definition, self._wait_limit_ns)
        self._relapses = Relapses(self._wait_limit_ns)
        self._has_relapsed_again = False
        self._answers_ns: list[int] = []
        self._writes_seen = 0
        self._is_lost = False

    def generator(self) -> Generator:
        """Return the steps."""
        steps = [self._reads, self._write, self._linger, self._reads_again]
        steps += [self._wait_after_relapse, self._reads_after_relapse]
        return on_threads(self._threads, phases(*map(when_due, steps)))

    def first_reads(self) -> Generator:
        """Return step 1 alone."""
        return when_due(self._reads)

    def is_settled(self, read: Operation) -> bool:
        """Return whether the answer to a final read stands, so that it is not polled again."""
        self._answers_ns.append(read.time_ns)
        self._signals.spent.turn_to(ENDING)
        if self._writes_seen != self._writes():
            self._writes_seen = self._writes()
            self._polling.restart()
            self._relapses.restart()
        call = Call(read.f, tuple(read.value[ARGS]), restored(read.value[RESULT]), ok=True)
        moment = CallView(self._load.log)
        try:
            unmet = self._polling.unmet(read.process, call, moment, read.time_ns)
        except PromiseMistake:  # the checker meets it too, and reports it
            self._is_lost = True
            return True
        if self._relapses.see(read.node, call, unmet, read.time_ns):
            self._has_relapsed_again = True
        is_over = self._limits.timeouts.is_hopeless or any(
            pending.wait is not WaitState.GOES_ON for pending in unmet
        )
        self._is_lost |= is_over
        self._signals.is_overdue |= is_over and bool(unmet)
        return is_over or not unmet

    def _writes(self) -> int:
        return sum(
            len(self._load.log.acknowledged[action.name]) for action in self._definition.writes
        )

    def _reads(self, further: Generatorish = None) -> Generatorish:
        # `is_settled` alone decides when polling ends.
        limits = replace(
            self._limits, may_be_stale=True, settle_ns=NEVER, pause_max_ns=_PAUSE_MAX_NS
        )
        reads: list[Generatorish] = [*self._load.final_reads(), *([further] if further else [])]
        return at_each_node(reads, self, self._threads, limits)

    def _write(self) -> Generatorish:
        # A write that succeeds must not make a system that answers no read look recovered.
        is_silent = not self._answers_ns and self._load.final_reads()
        # A broken rule is no reason to skip the write, because its cause may be accepted.
        has_given_up = self._is_lost and self._limits.timeouts.is_hopeless
        if is_silent or has_given_up or not self._definition.writes:
            return None
        if self._answers_ns and not self._writes():
            return None
        attempts = self._each_write()
        limit_ns = 0 if self._limits.timeouts.is_hopeless else self._limits.recovery_ns
        return time_limit(limit_ns + LAST_READS_NS, attempts)

    def _each_write(self) -> Generator:
        load, writes = self._load, self._definition.writes
        answers = load.answers.copy()
        attempts = load.attempts.copy()
        nodes = len(self._threads)  # only one of them may take writes

        def is_due(name: str) -> bool:
            if load.answers[name] > answers[name]:
                return bool(load.stalled.of(name))
            has_tries_left = load.attempts[name] - attempts[name] < _FIRST_TRIES * nodes
            return answers[name] > 0 or has_tries_left or not self._writes()

        def due() -> list[Action[Any]]:
            return [action for action in writes if load.can_draw(action) and is_due(action.name)]

        return _While(due, delay(RETRY_NS // nodes, load.last_writes(due)))

    def _has_third_step(self) -> bool:
        is_eventual = any(rule.is_eventual for rule in self._definition.rules)
        is_worth_it = is_eventual or self._linger_ns > 0
        return is_worth_it and bool(self._answers_ns) and not self._is_lost

    def _linger(self) -> Generatorish:
        if not (self._has_third_step() and self._linger_ns and self._load.had_faults):
            return None
        self._signals.spent.turn_to(LATE_EFFECTS)
        return sleep(max(0, self._linger_ns - (self._answers_ns[-1] - self._answers_ns[0])))

    def _reads_again(self) -> Generatorish:
        if not self._has_third_step():
            return None
        return self._reads(when_due(self._confirmations))

    def _is_in_doubt(self) -> bool:
        return bool(self._relapses.first_ns) and not (self._is_lost or self._has_relapsed_again)

    def _wait_after_relapse(self) -> Generatorish:
        if not self._is_in_doubt():
            return None
        self._signals.spent.turn_to(LATE_EFFECTS)
        return sleep(self._wait_limit_ns)

    def _reads_after_relapse(self) -> Generatorish:
        if not self._is_in_doubt():
            return None
        again = generator(self._confirmations(_CONFIRMATIONS_AFTER_RELAPSE))
        return self._reads(_While(self._is_in_doubt, again))

    def _confirmations(self, count: int = _CONFIRMATIONS) -> Generatorish:
        if self._is_lost:
            return None
        reads = self._load.final_reads()
        again: list[Generatorish] = []
        for action in self._definition.reads:
            if self._definition.rules_of(action.name, eventual=True):
                newest = [read for read in reads if read["f"] == action.name][-_CONFIRMED_READS:]
                again += [read for read in newest for _ in range(count // len(newest))]
        return again


class _While(msgspec.Struct, frozen=True):
    """The operations of `inner`, as long as anything is `due`."""

    due: Callable[[], object]
    inner: Generator

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context) if self.due() else None
        if answer is None or answer is PENDING:
            return answer
        return answer[0], _While(self.due, answer[1])

    def update(self, context: Context, event: Operation) -> Generator:
        return _While(self.due, self.inner.update(context, event))
