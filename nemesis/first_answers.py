"""The nemesis waits here before its first random fault, until each kind of client operation has got
an answer.

What has never worked cannot be said to stop working because of a fault. If an answer is still
missing at the limit, the run makes no faults, and `harness.checkers.run.first_answers` gives it the
verdict unknown.
"""

from collections.abc import Collection
from math import inf
from typing import Any, Final

from reprise.cluster.node_names import service_of
from reprise.cluster.worlds.run_signals import outage, signals_of
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.first_answers import IS_EARLY, UNANSWERED
from reprise.harness.checkers.run.operation_kinds import is_answer
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.joint import plain_name
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.promise_calls import is_call
from reprise.nemesis.episodes.refusals import READS, WRITES

_POLL_NS: Final = 50_000_000
_UNCALLED_NS: Final = SECOND_NS
"""How long the load may prefer an operation in vain: it may need a result that no call has had."""


class AnswerWatch:
    """Follows the operations of clients until `wait` has ended.

    The load has the operations `declared` by promises. Unless it `has_known_kinds`, some may fail
    for good reasons, so any answer is enough. It runs for `warm_up_ns` after its first answer, and
    at most until `load_end_ns`.
    """

    def __init__(
        self,
        declared: Collection[str],
        *,
        has_known_kinds: bool,
        warm_up_ns: int,
        load_end_ns: float = inf,
    ) -> None:
        self._uncalled, self._has_known_kinds = {*declared}, has_known_kinds
        self._warm_up_ns, self._load_end_ns = warm_up_ns, load_end_ns
        self._is_answered: dict[tuple[str, str], bool] = {}
        """By the service and the name of each operation that was called."""
        self._has_answer = self._is_over = False
        self._news_ns = 0
        """When an operation last got its first answer."""

    def see(self, event: Operation) -> None:
        """Note an event of the history."""
        if self._is_over or event.process == NEMESIS:
            return
        name = plain_name(event.f)
        self._uncalled.discard(name)
        self._has_answer |= is_answer(event)
        kind = (service_of(event.node), event.f)
        # A correct system may refuse the rarer operations of built-in workloads again and again.
        is_due = is_call(event.value) or name in (*READS, *WRITES) or not self._has_known_kinds
        if is_due and not self._is_answered.get(kind):
            self._is_answered[kind] = is_answer(event)
            self._news_ns = event.time_ns if is_answer(event) else self._news_ns

    def unanswered(self) -> list[str]:
        """Return the operations that were called, and still need an answer."""
        if self._has_answer and not self._has_known_kinds:
            return []
        return sorted({f for (_, f), is_answered in self._is_answered.items() if not is_answered})

    async def wait(self, world: World, limit_ns: int) -> dict[str, Any]:
        """Wait for all answers, and return the fields of the completion. If one is missing after
        `limit_ns`, the run makes no faults.
        """
        signals, late_ns = signals_of(world), world.now_ns() + limit_ns
        end_ns = min(late_ns, self._load_end_ns)

        async def first_answer() -> None:
            while not self._has_answer and world.now_ns() < end_ns:
                await world.sleep(_POLL_NS)

        await outage(world, first_answer())
        await world.sleep(self._warm_up_ns)
        self._news_ns = world.now_ns()
        while world.now_ns() < end_ns and not signals.has_failed and (due := self._due(world)):
            signals.awaited_kinds = due
            await world.sleep(_POLL_NS)
        signals.awaited_kinds, self._is_over = frozenset(), True
        if signals.has_failed or not self.unanswered():
            return {"serves": self._has_answer}
        signals.is_stuck = True
        is_early = world.now_ns() < late_ns
        return {"serves": self._has_answer, UNANSWERED: self.unanswered(), IS_EARLY: is_early}

    def _due(self, world: World) -> frozenset[str]:
        may_be_called = world.now_ns() < self._news_ns + _UNCALLED_NS
        uncalled = self._uncalled if may_be_called else ()
        return frozenset([*map(plain_name, self.unanswered()), *uncalled])
