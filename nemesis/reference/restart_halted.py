"""A nemesis for the end of a run of the reference cluster on real nodes with one Raft group, whose
log has got a *poison*: an entry at which every replica must halt instead of applying it.

``restart-halted`` waits until the replicas have halted, and starts them once to show that they halt
again. A real start takes about a second, so the world starts no node after that.
`harness.checkers.reference.registry.checker` judges the halts.
"""

from typing import Final, Protocol, cast

from reprise.cluster.reference.raft.quorum import agreed_value
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.availability import RECOVERY_LIMIT_NS, RESTART_HALTED
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import Operation
from reprise.nemesis.episodes.waits import wait_until
from reprise.nemesis.process import start_all
from reprise.nemesis.reference.configuration import configuration_of

_FOLLOWERS_NS: Final = SECOND_NS // 2
"""How long the last replicas get to halt once no quorum is left. A minority may never learn that
the entry is committed.
"""


class _RealNodes(Protocol):
    def start_no_more(self) -> None: ...


class RestartHaltedNemesis:
    """Restart the halted replicas once."""

    fs = frozenset({RESTART_HALTED})

    async def setup(self, world: World) -> None:
        """Nothing to prepare."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Wait, restart and wait again; the completion lists the replicas that are ``running``."""
        await _await_halts(world)
        # In a small cluster, a crash on the way to the halt may have ended the quorum already.
        for _ in range(1 if _has_any_halted(world) else 2):
            await start_all(world, world.nodes)
            await _await_halts(world)
        cast("_RealNodes", world).start_no_more()
        return operation.completed("info", {"running": _running(world)})

    async def undo(self, world: World) -> None:
        """Nothing to undo."""


async def _await_halts(world: World) -> None:
    """Wait until no quorum runs. Followers may first have to elect a leader that commits."""

    async def lacks_quorum() -> bool:
        configuration, running = await configuration_of(world), _running(world)
        votes = {node: int(node in running) for node in configuration.members}
        return not agreed_value(configuration, votes)

    await wait_until(world, lacks_quorum, RECOVERY_LIMIT_NS)
    await wait_until(world, lambda: not _running(world), _FOLLOWERS_NS)


def _running(world: World) -> list[str]:
    return [node for node in world.nodes if world.running(node)]


def _has_any_halted(world: World) -> bool:
    """Return whether the last process of some node has ended with a halt."""
    causes = {event.node: event.cause for event in world.trace() if type(event) is Stopped}
    return any(cause == "halt" and not world.running(node) for node, cause in causes.items())
