"""Two wrappers for generators, which react to the `RunSignals`: the flags that the parts of a
running test share.

`UntilFailed` ends a generator early once the run has failed or is stuck. `ThinInWaits` lowers the
rate of the load while the run only waits, as for a node to come back.
"""

from typing import Final

from msgspec.structs import replace

from reprise.cluster.worlds.run_signals import RunSignals
from reprise.harness.generator import PENDING, SECOND_NS, Answer, Context, Generator
from reprise.harness.generator.base import Wrapper, retimed
from reprise.harness.history.operation import Operation

DENSE_NS: Final = SECOND_NS // 5
"""How long the load keeps its rate in a wait: a fault or a new leader has just come then."""


class UntilFailed(Wrapper, frozen=True):
    """Ends `inner` once the run has failed, or is stuck."""

    signals: RunSignals
    inner: Generator

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        is_over = self.signals.has_failed or self.signals.is_stuck
        answer = None if is_over else self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        return answer[0], UntilFailed(self.signals, answer[1])


class ThinInWaits(Wrapper, frozen=True):
    """Puts at least `gap_ns` between operations while the run waits. Most of them fail then, and
    cost as much as those that prove something.
    """

    signals: RunSignals
    gap_ns: int
    inner: Generator
    last_ns: int = 0
    waits: int = 0
    thin_ns: int = 0
    """The time of the last operation, the waits until then, and when the newest becomes thin."""

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        if type(item) is not Operation:
            return item, replace(self, inner=left)
        waits = self.signals.waits
        thin_ns = self.thin_ns if waits == self.waits else context.time_ns + DENSE_NS
        if self.signals.is_waiting and thin_ns < item.time_ns < self.last_ns + self.gap_ns:
            item = retimed(item, self.last_ns + self.gap_ns)
        return item, ThinInWaits(self.signals, self.gap_ns, left, item.time_ns, waits, thin_ns)
