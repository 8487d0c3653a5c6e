"""The write that ends every run: a healed cluster must take one in each Raft group.

The final operations of most workloads only read, and a leader that refuses every write answers
them. ``last-write`` comes after them and has a key of its own, so no workload sees it.
`harness.checkers.run.availability` judges its completion.
"""

from contextlib import closing
from itertools import count

from reprise.cluster.reference.group_keys import key_in
from reprise.cluster.reference.raft.quorum import agreed_value
from reprise.cluster.requests import Request
from reprise.cluster.worlds.world import World, groups_of
from reprise.harness.checkers.run.availability import LAST_WRITE, RECOVERY_LIMIT_NS
from reprise.harness.history.operation import Operation
from reprise.nemesis.reference.configuration import configuration_of
from reprise.nemesis.targets import leader_of

_RETRY_NS = 200_000_000
_TIMEOUT_NS = 3_000_000_000


class LastWriteNemesis:
    """Write once to each group."""

    fs = frozenset({LAST_WRITE})

    async def setup(self, world: World) -> None:
        """Nothing to prepare."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Write; the completion lists the groups that ``refused``, each with its last error."""
        errors = [await _write(world, group) for group in range(groups_of(world))]
        refused = [{"group": group, "error": error} for group, error in enumerate(errors) if error]
        return operation.completed("info", {"refused": refused})

    async def undo(self, world: World) -> None:
        """Nothing to undo."""


async def _write(world: World, group: int) -> str:
    """Write until that succeeds or the time for recovery is over; then return why it failed.

    A group without a quorum cannot write. Other checkers judge whether its nodes may be down.
    """
    end_ns = world.now_ns() + RECOVERY_LIMIT_NS
    key = key_in(group, LAST_WRITE, groups_of(world))
    put = {"client": LAST_WRITE, "op": "put", "key": key, "value": 0}
    sequences = count(1)
    while True:
        error = "no node leads"
        if leader := await leader_of(world, group):
            request = Request("kv", {**put, "sequence": next(sequences)}, group)
            with closing(world.connect(leader)) as connection:
                reply = await connection.call(request, _TIMEOUT_NS)
            error = "" if reply.status == "ok" else f"{leader} leads and answers: {reply.message}"
        if not error or not await _has_quorum(world, group):
            return ""
        if world.now_ns() >= end_ns:
            return error
        await world.sleep(_RETRY_NS)


async def _has_quorum(world: World, group: int) -> bool:
    """Return whether enough replicas of `group` answer. One may have halted in a node that runs."""
    configuration = await configuration_of(world, group)
    answers = {
        name: int(world.running(name) and await world.inspect(name, group) is not None)
        for name in configuration.members
    }
    return bool(agreed_value(configuration, answers))
