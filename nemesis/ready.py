"""The two operations with which the nemesis waits for a system under test, at both ends of the
faults.

``await-service``, before the first fault, ends when clients have got answers: a fault that comes
earlier tests nothing. ``catch-up``, between healing all faults and the final reads, ends when every
node passes its ready check. Both have a time limit.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, cast, runtime_checkable

from reprise.cluster.long_waits import named_wait
from reprise.cluster.node_names import is_majority
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import outage, signals_of
from reprise.cluster.worlds.time_spent import ENDING, RECOVERIES
from reprise.cluster.worlds.world import Programs, World
from reprise.harness.checkers.exits import message_of
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.paired_faults import faults_in_force
from reprise.harness.checkers.run.recovery import AWAIT_SERVICE
from reprise.harness.checkers.run.rejoin import CANNOT_START, broken_at
from reprise.harness.history.operation import Operation
from reprise.harness.runner.timeouts import RecoveryLimits, recovery_limits
from reprise.nemesis.first_answers import AnswerWatch

_POLL_NS = 50_000_000
_SAME_EXITS = 3
"""A run stops waiting after this many exits with one message, if an earlier seed has waited out the
recovery timeout for that message. Otherwise each later seed would cost the whole timeout again.
"""


@runtime_checkable
class ReadyChecks(Protocol):
    """Additional members of worlds for other systems."""

    @property
    def first_start_ns(self) -> int:
        """How long it took to prepare all nodes and to start them."""

    def serves(self) -> bool:
        """Return whether a request to a running node succeeded."""

    def succeeded_since(self, time_ns: int) -> bool:
        """Return whether a request to a running node succeeded that began after `time_ns`."""

    async def not_ready(self, names: Sequence[str] = ()) -> Mapping[str, str]:
        """Return the nodes (of `names`, else of all) that do not serve, with the reason."""

    def grace_ns(self, limit_ns: int) -> int:
        """Return how much longer a node may take because of an overloaded machine or a long
        partition.
        """

    def is_given_up(self, node: str) -> bool:
        """Return whether waiting for a node is in vain: it ends at every start, is damaged, or was
        too late.
        """


class AwaitedNodes(ReadyChecks, Protocol):
    """Where `until_ready` notes the nodes that it is waiting for, with the reason, and since when.
    A run that is cut off reports them.
    """

    awaited: Mapping[str, str]
    awaited_since_ns: int


def _limits(world: World) -> RecoveryLimits:
    first_start_ns = cast("ReadyChecks", world).first_start_ns
    return recovery_limits(getattr(world, "system", System), first_start_ns)


async def until(world: World, holds: Callable[[], bool]) -> bool:
    """Wait until `holds` returns true, at most as long as a recovery may take; return
    its answer.
    """
    end_ns = world.now_ns() + _limits(world).serve_ns
    while not (held := holds()) and world.now_ns() < end_ns:
        await world.sleep(_POLL_NS)
    return held


async def until_ready(
    world: World, names: Sequence[str] = (), is_excused: Callable[[], bool] = lambda: False
) -> Mapping[str, str]:
    """Wait until `names`, or all nodes, serve or `is_excused` says that they need not; return those
    that do not within the time that they may take, with the reason.
    """
    checks = cast("AwaitedNodes", world)
    began_ns, limit_ns = world.now_ns(), _limits(world).rejoin_ns
    checks.awaited_since_ns = began_ns
    with named_wait(lambda: f"{', '.join(checks.awaited or names or world.nodes)} to serve again"):
        while waiting := await checks.not_ready(names):
            if is_excused():
                waiting = {}
                break
            checks.awaited = waiting
            late_ns = world.now_ns() - began_ns - limit_ns
            if late_ns >= 0 and late_ns >= checks.grace_ns(limit_ns):
                break
            if all(map(checks.is_given_up, waiting)):
                checks.awaited = {}
                return dict.fromkeys(waiting, CANNOT_START)
            if await _exit_as_in_an_earlier_seed(world, waiting, began_ns):
                waiting = dict.fromkeys(waiting, CANNOT_START)
                break
            await world.sleep(_POLL_NS)
    checks.awaited = {}
    if isinstance(world, Programs):
        world.give_up(waiting)
    return waiting


async def _exit_as_in_an_earlier_seed(
    world: World, nodes: Mapping[str, str], since_ns: int
) -> bool:
    """Return whether `nodes` exit again and again with a message that the search has waited for in
    vain, while nothing else is wrong.
    """
    if not (known := settings_of(world).lasting_exits):
        return False
    ends = [
        event for event in world.trace() if isinstance(event, Stopped) and event.at_ns >= since_ns
    ]
    for node in nodes:
        last = [stop for stop in ends if stop.node == node][-_SAME_EXITS:]
        messages = [message_of(stop, world.nodes) for stop in last]
        if not any(messages == [message] * _SAME_EXITS for message in known):
            return False
    not_ready = await cast("ReadyChecks", world).not_ready()
    return not_ready.keys() == nodes.keys() and not faults_in_force(world.trace())


class ReadyNemesis:
    """Waits until clients are served, or until all nodes are ready."""

    fs = frozenset({AWAIT_SERVICE, CATCH_UP})

    def __init__(
        self,
        caught_up: Callable[[bool], None] = lambda _: None,
        answers: AnswerWatch | None = None,
    ) -> None:
        """`caught_up` is called at the end of ``catch-up``, when only the final operations are
        left. It is told whether a majority has not come back, although their disks are
        well. Without a watch for `answers`, one request that succeeds ends ``await-service``.
        """
        self._caught_up, self._answers = caught_up, answers
        self.watchers = (answers.see,) if answers else ()

    async def setup(self, world: World) -> None:
        """Nothing to prepare."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Wait; the completion of ``catch-up`` lists the nodes that are still ``behind``,
        and why.
        """
        if operation.f == AWAIT_SERVICE and self._answers:
            waited = await self._answers.wait(world, _limits(world).serve_ns)
            return operation.completed("info", waited)
        if operation.f == AWAIT_SERVICE:
            served = await outage(world, until(world, cast("ReadyChecks", world).serves))
            return operation.completed("info", {"serves": served})
        spent = signals_of(world).spent
        spent.turn_to(RECOVERIES)
        behind = dict(await until_ready(world))
        spent.turn_to(ENDING)
        lost = behind.keys() - broken_at(world.trace())
        self._caught_up(is_majority(lost, world.nodes))
        return operation.completed("info", {"behind": behind})

    async def undo(self, world: World) -> None:
        """Nothing to undo."""
