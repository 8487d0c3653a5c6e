"""Cut the power of one node at each of its durable writes, and compare its disk with its ledger."""

import signal

from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import CATALOGUE, FAILURE_POINTS
from reprise.cluster.requests import CrashOrder, Request
from reprise.harness.checkers.reference.durability.disk_ledgers import LedgerChecker

MS = 1_000_000
SECOND = 1000 * MS
POINTS = tuple(
    point
    for point in CATALOGUE
    if point.split(".")[0] in ("wal", "eng", "reg", "snap")
    and point not in FAILURE_POINTS
    and point != "eng.halt"
)
"""The durable writes of one node alone; those of a received snapshot are in `soak.py points`."""
CONFIG = NodeConfig(
    name="",
    peers=("n1",),
    election_timeout_ns=100 * MS,
    heartbeat_interval_ns=30 * MS,
    inspection=True,
    crash_points=True,
    snapshot_threshold=6,
)


class Client:
    """Registers and writes until its one node is gone, and remembers what was acknowledged."""

    def __init__(self, world) -> None:
        self.world = world
        self.sequence = 0
        self.epoch = 0
        self.acknowledged = 0

    async def until(self, status: str) -> None:
        """Ask until a reply has this status: ``ok``, or ``unknown`` of a node that exited
        meanwhile.

        A node may also die between two requests.
        """
        while self.world.running("n1") or status == "ok":
            self.sequence += 1
            body = {"client": "c", "sequence": self.sequence, "op": "put", "key": "k"}
            put = Request("kv", {**body, "value": self.sequence})
            self.epoch += 1
            writer = {"dek_id": 1, "full_node_id": full_node_id("n1"), "local_epoch": self.epoch}
            for request in (put, Request("inspect.register", writer)):
                reply = await self.world.connect("n1").call(request, 5 * SECOND)
                if request is put and reply.status == "ok":
                    self.acknowledged = self.sequence
                if reply.status == status:
                    return
                if reply.status == "refused":
                    await self.world.sleep(20 * MS)

    async def check(self) -> None:
        """What the node shows is the last acknowledged value, or one that was asked for
        after it.
        """
        while True:
            reply = await self.world.connect("n1").call(Request("get", {"key": "k"}), 5 * SECOND)
            if reply.status == "ok":
                break
            await self.world.sleep(20 * MS)
        shown = reply.value["value"] or 0
        assert self.acknowledged <= shown <= self.sequence


def cut_power_at(world, points=POINTS) -> None:
    """Assert that names and contents are those that were synced, and that nothing acknowledged is
    lost.
    """
    client = Client(world)

    async def strike(point: str) -> None:
        await client.until("ok")
        await world.arm("n1", CrashOrder(point=point, action="power"))
        await client.until("unknown")
        assert await world.wait_exit("n1", 10 * SECOND) == -signal.SIGKILL
        ledger = world.ledger("n1")
        marks = [record.path for record in ledger if record.operation == "mark"]
        assert marks[-1] == point
        await world.start("n1")
        await client.check()

    async def main() -> None:
        try:
            await world.up()
            for point in points:
                await strike(point)
        finally:
            await world.down()

    world.run(main())
    checker = LedgerChecker("durability")
    checker.read("n1", world.ledgers()["n1"])

    assert checker.differences == []
    assert checker.broken == []
    assert (checker.images, checker.not_compared) == (len(points), 0)
    assert checker.promises > len(points)
