"""What the nemesis needs to wait for the effect of a fault, in place of sleeping for a fixed time.

`wait_until` polls a condition on the clock of the run, which may be simulated. `FailoverTimeout`
adapts the limit of such waits to the failovers that the run has seen. `ClientProgress` follows the
history, and counts the reads and writes that have succeeded since a given moment.
"""

from collections.abc import Callable
from inspect import isawaitable
from typing import Final

from reprise.cluster.worlds.world import World
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.writes import is_unserved_write, only_reads

POLL_NS: Final = SECOND_NS // 50
REACTION_NS: Final = 3 * SECOND_NS // 10
"""How long a node has to end or go on after the death of a child or an error of its disk, and again
once that is healed; also how long its recovery may go on after it has begun to serve.
"""


async def wait_until(
    world: World, holds: Callable[[], object], limit_ns: int, poll_ns: int = POLL_NS
) -> bool:
    """Wait until `holds` returns something true, at most `limit_ns`; return whether it did."""
    end_ns = world.now_ns() + limit_ns
    while True:
        held = await answer if isawaitable(answer := holds()) else answer
        if held or world.now_ns() >= end_ns:
            return bool(held)
        await world.sleep(poll_ns)


async def wait_no_longer(world: World, holds: Callable[[], object], limit_ns: int) -> bool:
    """Like `wait_until`, but the limit also holds while an answer of `holds` is outstanding: a node
    that does not serve may let its ready check hang for seconds.
    """
    answers: list[bool] = []

    async def ask() -> None:
        answers.append(await wait_until(world, holds, limit_ns))

    world.spawn(ask())
    await wait_until(world, lambda: answers, limit_ns)
    return any(answers)


class FailoverTimeout:
    """How long to wait for a new leader or a first write.

    Until a failover was seen that is `first_ns`, and half as long after each wait in vain, because
    the program may have none. Then it is `TIMES` the slowest one.
    """

    TIMES: Final = 3
    LEAST_NS: Final = SECOND_NS

    def __init__(self, first_ns: int) -> None:
        self.first_ns = self._guess_ns = first_ns
        self._slowest_ns = 0

    @property
    def limit_ns(self) -> int:
        """The longest wait."""
        return max(self.LEAST_NS, self.TIMES * self._slowest_ns or self._guess_ns)

    def recovered(self, after_ns: int) -> None:
        """Note that clients could write again so long after the leader was lost."""
        self._slowest_ns = max(self._slowest_ns, after_ns)

    def in_vain(self) -> None:
        """Note that a wait reached its limit."""
        self._guess_ns //= 2


class ClientProgress:
    """What clients have achieved with operations that began since `count_from`."""

    def __init__(self) -> None:
        self.writes = self.reads = 0
        self.served_at: dict[str, None] = {}
        """The nodes at which an operation succeeded."""
        self.written_at: dict[str, None] = {}
        self.unserved_at: dict[str, None] = {}
        """Those at which a write did, and those at which one did not."""
        self.served_ns = 0
        """When the last acknowledged write of the whole run began."""
        self._since_ns = 0
        self._invoked_ns: dict[int, int] = {}

    def count_from(self, time_ns: int) -> None:
        """Forget what was achieved so far."""
        self._since_ns, self.writes, self.reads, self.served_at = time_ns, 0, 0, {}
        self.written_at, self.unserved_at = {}, {}

    def see(self, event: Operation) -> None:
        """Note an event of the history."""
        if event.type == "invoke":
            self._invoked_ns[event.process] = event.time_ns
        elif event.process != NEMESIS:
            began_ns = self._invoked_ns.pop(event.process, -1)
            if event.type == "ok" and not only_reads(event):
                self.served_ns = max(self.served_ns, began_ns)
            if event.type == "ok" and began_ns >= self._since_ns:
                self.writes += not only_reads(event)
                self.reads += only_reads(event)
                self.served_at[event.node] = None
                if not only_reads(event):
                    self.written_at[event.node] = None
            elif began_ns >= self._since_ns and is_unserved_write(event):
                self.unserved_at[event.node] = None
