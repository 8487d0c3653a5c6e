"""Run a test: take operations from the generator, give them to workers, and record the completions.

One coroutine makes all decisions; each thread has a worker (`harness.runner.workers`). Completions
are handled first, because an unread one would make operations look concurrent that were not. An
operation that is due later is kept until then. If a completion arrives earlier, the operation is
dropped, the generator is updated and asked again.

Time and concurrency belong to the world, so the same code runs simulations and real clusters. A
process whose operation ended ``info`` has crashed: its thread continues as process + concurrency
with a new client. The generator sees the completion before that, while the process still belongs to
its thread.

The loop follows Jepsen's. In addition every wait has a limit, and a run without progress raises
RunStuck.
"""

from __future__ import annotations

from reprise.cluster.worlds.world import World
from reprise.harness.errors import GeneratorFailed, RunStuck, UserMistake
from reprise.harness.generator import (
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    Item,
    LogLine,
    RandomSource,
    new_context,
    validate,
)
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.runner.client import watchers_of
from reprise.harness.runner.test import Test
from reprise.harness.runner.trigger_polling import TriggerPoller
from reprise.harness.runner.workers import RunWorkers
from reprise.harness.user_files import mistake_in_file

PENDING_WAIT_NS = 10_000_000
"""First wait before a pending generator is asked again, if nothing happens in the meantime."""

PENDING_WAIT_MAX_NS = 160_000_000
"""Limit of that wait, which doubles each time. Hardly any generator stops pending by time alone,
and asking uses draws.
"""

PENDING_IDLE_MAX_NS = 60 * SECOND_NS
"""How long a generator may be pending with no operation in progress, after the time limit."""

INSTANT_ITEMS_MAX = 100_000
"""How many items may be dispatched at one time. Simulated time does not pass while nothing takes
time.
"""


async def run(test: Test, world: World, journal: HistoryJournal, random: RandomSource) -> None:
    """Run `test` in `world`, which is up, and record everything in `journal`.

    Generators draw from `random`, a stream of the tape. Returns when the generator is exhausted and
    every operation has completed. Raises GeneratorFailed (a defect in the generator), UserMistake
    (one in a user's file), RunStuck (no progress), HistoryInvalid (an operation is not plain data),
    and what the nemesis raises in `setup` or `undo`. In every case all faults are undone, all
    clients closed and the journal written.
    """
    loop = _Loop(test, world, journal, random)
    try:
        await test.nemesis.setup(world)
        loop.workers.start()
        await loop.run()
    except GeneratorExit:
        # The simulation was abandoned: nothing in it can be awaited, and nothing needs undoing.
        journal.close()
        raise
    except GeneratorFailed as failure:
        await _end(loop)
        cause = failure.__cause__ or failure
        if line := str(cause) if isinstance(cause, UserMistake) else mistake_in_file(cause):
            raise UserMistake(line) from cause
        raise
    except BaseException:
        await _end(loop)
        raise
    await _end(loop)


async def _end(loop: _Loop) -> None:
    try:
        await loop.workers.stop()
        await loop.test.nemesis.undo(loop.world)
    finally:
        loop.journal.close()


class _Loop:
    """The state of a run.

    `in_progress` maps busy threads to their items. `idle_since_ns` is the time since which the
    generator has been pending with no item in progress, -1 if it is not; before `limit_ns`, the end
    of the load, it may wait for an event of the run. `instant_items` counts the items dispatched at
    `instant_ns`, the time of the last dispatch.
    """

    def __init__(
        self, test: Test, world: World, journal: HistoryJournal, random: RandomSource
    ) -> None:
        self.test = test
        self.world = world
        self.journal = journal
        self.workers = RunWorkers(test, world, journal)
        self.context: Context = new_context(test.concurrency, random)
        for earlier in journal.operations:  # a crash state continues the history of another run
            if earlier.type == "info" and earlier.process != NEMESIS:
                self.context = self.context.renumbered(self.context.thread_of(earlier.process))
        self.generator: Generator = validate(test.generator)
        self.in_progress: dict[int, Item] = {}
        self.limit_ns = world.now_ns() + test.time_limit_ns
        self.idle_since_ns = -1
        self.pending_wait_ns = PENDING_WAIT_NS
        self.watching = TriggerPoller(world, test.triggers)
        self.watchers = [self.watching.record, *watchers_of(test.nemesis)]
        self.instant_ns = -1
        self.instant_items = 0

    async def run(self) -> None:
        """Run until nothing is left to do."""
        end_ns = self.limit_ns + self.test.overtime_ns
        completions = self.workers.completions
        answer: Answer = None
        keeps_answer = False
        until_ns = 0
        while True:
            completed = await completions.get(self._wake_ns(until_ns))
            if completed is not None:
                self._complete(*completed)
                keeps_answer, until_ns = False, 0
                continue
            # The mailbox is empty and stays so until the next await: dispatch everything that is
            # due.
            now_ns = self.world.now_ns()
            self.journal.flush_if_due()
            if self.watching.active and self._update_triggers(now_ns):
                keeps_answer = False
            if now_ns >= end_ns:
                raise RunStuck(
                    f"the run should have ended by now; in progress: {self._busy_words()}"
                )
            while self.context.free:
                if not keeps_answer:
                    self.context = self.context.at(now_ns)
                    answer = self.generator.operation(self.context)
                keeps_answer = False
                if answer is None or answer is PENDING or answer[0].time_ns > now_ns:
                    break
                self._dispatch(now_ns, *answer)
            if not self.context.free:
                until_ns = end_ns
            elif answer is None:
                if not self.in_progress:
                    return
                until_ns = end_ns
            elif answer is PENDING:
                self._check_idle(now_ns)
                until_ns = min(now_ns + self.pending_wait_ns, end_ns)
                self.pending_wait_ns = min(2 * self.pending_wait_ns, PENDING_WAIT_MAX_NS)
            else:
                keeps_answer, until_ns = True, min(answer[0].time_ns, end_ns)

    def _wake_ns(self, until_ns: int) -> int:
        """Return the latest time to wake up; the journal or a trigger may need attention before
        `until_ns`.
        """
        wait_ns = self.journal.wait_ns()
        if self.watching.active and (wait_ns is None or wait_ns > self.watching.interval_ns):
            wait_ns = self.watching.interval_ns
        return until_ns if wait_ns is None else min(until_ns, self.world.now_ns() + wait_ns)

    def _update_triggers(self, now_ns: int) -> bool:
        """Update the generator with triggers that fired; return whether there were any."""
        fired = self.watching.look(now_ns)
        for event in fired:
            self.generator = self.generator.update(self.context, event)
        return bool(fired)

    def _dispatch(self, now_ns: int, item: Item, left: Generator) -> None:
        """Start `item`; `left` is the generator from now on."""
        self.idle_since_ns = -1
        self.pending_wait_ns = PENDING_WAIT_NS
        self._count_instant(now_ns)
        if type(item) is LogLine:
            self.journal.note(now_ns, item.message)
            self.generator = left
            return
        thread = self.context.thread_of(item.process)
        self.context = self.context.busy(now_ns, thread)
        if type(item) is Operation:
            item = self.journal.record(item, now_ns)
            for see in self.watchers:
                see(item)
            left = left.update(self.context, item)
        self.generator = left
        self.in_progress[thread] = item
        self.workers.hand(thread, item)

    def _complete(self, thread: int, item: Item) -> None:
        now_ns = self.world.now_ns()
        del self.in_progress[thread]
        self.idle_since_ns = -1
        self.pending_wait_ns = PENDING_WAIT_NS
        self.context = self.context.freed(now_ns, thread)
        if type(item) is Operation:
            recorded = self.journal.record(item, now_ns)
            for see in self.watchers:
                see(recorded)
            self.generator = self.generator.update(self.context, recorded)
            if recorded.type == "info" and thread != NEMESIS:
                self.context = self.context.renumbered(thread)

    def _count_instant(self, now_ns: int) -> None:
        """Raise RunStuck if too many items are dispatched without time passing."""
        if now_ns != self.instant_ns:
            self.instant_ns, self.instant_items = now_ns, 0
        self.instant_items += 1
        if self.instant_items > INSTANT_ITEMS_MAX:
            raise RunStuck(
                f"the generator gave {INSTANT_ITEMS_MAX} items at {now_ns} ns, "
                "and time stands still: "
                "what takes no time must be paced (stagger, delay)"
            )

    def _check_idle(self, now_ns: int) -> None:
        """Raise RunStuck if a generator has waited too long for an event that cannot happen."""
        if self.in_progress:
            return
        if self.idle_since_ns < 0:
            self.idle_since_ns = now_ns
        elif now_ns - max(self.idle_since_ns, self.limit_ns) >= PENDING_IDLE_MAX_NS:
            idle_s = PENDING_IDLE_MAX_NS // SECOND_NS
            raise RunStuck(
                f"the generator has been pending for {idle_s} s with nothing in progress"
            )

    def _busy_words(self) -> str:
        """Return the items in progress as text."""
        words = [
            f"{item.f!r} of process {item.process} since {item.time_ns / SECOND_NS:.3f} s"
            if type(item) is Operation
            else f"a sleep of process {item.process}"
            for item in self.in_progress.values()
        ]
        return ", ".join(words) or "nothing"
