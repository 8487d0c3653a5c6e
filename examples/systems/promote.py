"""The primary of PostgreSQL is cut off from its replica for a second and then dies, and the replica
is promoted.

Clients reach the primary all the time. What it acknowledged alone is lost, unless it waits for the
replica:

    reprise run set --system postgresql-replica --nemesis ./examples/systems/promote.py
    reprise run set --system postgresql-replica --nemesis ./examples/systems/promote.py
        -o "synchronous_standby_names=*"
"""

from collections.abc import Mapping
from itertools import permutations
from typing import Any

from reprise import Operation, Package, PostgreSQLClient, World

CUT_OFF_NS = 1_000_000_000


class Promote:
    """Carries out the operation `promote`."""

    fs = frozenset({"promote"})

    async def setup(self, world: World) -> None:
        """Nothing to prepare."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Replace the first node by the second."""
        primary, replica = world.places()
        await world.cut([*permutations(world.nodes, 2)])
        await world.sleep(CUT_OFF_NS)
        await world.kill(primary.name)
        await world.heal()
        client = PostgreSQLClient(replica, database="template1")  # the only one that it has
        await client.promote()
        await client.aclose()
        return operation.completed("info", {"nodes": [replica.name]})

    async def undo(self, world: World) -> None:
        """The old primary starts again at the end of the run, and no client uses it."""
        await world.heal()


def nemesis(_options: Mapping[str, Any]) -> Package:
    """Return the fault; it happens once, soon after the begin of the load."""
    return Package(
        name="promote",
        nemesis=Promote(),
        generator=[{"f": "promote"}],
        needs=frozenset({"kill", "cut"}),
    )
