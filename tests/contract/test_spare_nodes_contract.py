"""The contract of every world with spare nodes: they do not run until started, and join through a
membership change.
"""

from contextlib import closing

import pytest
from world_lab import NODES as MEMBERS
from world_lab import SECOND, checks, get, kinds, leader, put, state_of, until

from reprise.cluster.requests import Request
from reprise.workloads.reference.leader_client import LeaderConnection

SPARE = "n4"
NODES = (*MEMBERS, SPARE)


@pytest.fixture(scope="module", params=kinds("local", "docker", "ssh"))
def check(request, tmp_path_factory):
    """Runs a statement on a world whose members all serve."""
    yield from checks(request.param, tmp_path_factory, NODES)


async def ask(world, kind, **body):
    """Ask the leader until it does not refuse."""

    async def answer():
        with closing(LeaderConnection(world, "n1")) as connection:
            reply = await connection.ask(Request(kind, body), 20 * SECOND)
        return None if reply.status == "refused" else reply

    return await until(world, answer)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_a_node_that_the_world_does_not_have_cannot_join(check):
    """Nobody could reach it, and the cluster stays as it was."""

    async def statement(world):
        await put(world)
        name = await leader(world)
        with closing(LeaderConnection(world, name)) as connection:
            reply = await connection.ask(
                Request("membership.change", {"adds": ["n9"]}), 60 * SECOND
            )
        assert (reply.status, reply.code) == ("refused", "InvalidArgument")
        assert (await state_of(world, name))["configuration"]["index"] == 0

    check(statement)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_a_spare_waits_joins_and_comes_back(check):
    """It is down until `start_spare`, joins by a membership change, leads, and has its data after a
    kill.
    """

    async def statement(world):
        assert world.members == MEMBERS
        assert "membership" in world.capabilities
        await world.start(SPARE)
        assert [world.running(node) for node in NODES] == [True, True, True, False]
        value = await put(world)

        await world.start_spare(SPARE)
        assert (await state_of(world, SPARE))["configuration"]["voters"] == []
        assert (await ask(world, "membership.change", adds=[SPARE])).status == "ok"
        assert (await ask(world, "membership.change", promotes=[SPARE])).status == "ok"
        assert (await ask(world, "membership.transfer", target=SPARE)).status == "ok"
        await leader(world, [SPARE])

        await world.kill(SPARE)
        await world.start(SPARE)
        assert await get(world, SPARE) == value
        assert (await state_of(world, SPARE))["configuration"]["voters"] == list(NODES)

    check(statement, spoils=True)
