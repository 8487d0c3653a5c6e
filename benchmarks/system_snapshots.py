"""Every shipped system past its first snapshot and past 100,000 elements: does its client read them
all?

Each system is loaded in bulk until every node has a snapshot or checkpoint, and gets some more
elements from its client. All nodes are killed and started, and the client reads everything at each
node. Ends with exit code 1 if something is missing.

    python benchmarks/system_snapshots.py [--only etcd,redis] [--store DIR]

Each has at least 105,010 elements. MongoDB gets 700,010, more than fit into one reply. RabbitMQ's
queue is emptied with one request for each message, which takes minutes.
"""

# ruff: noqa: SLF001 - bulk loads use the connections of the shipped clients

from __future__ import annotations

import argparse
import asyncio
import json
import shutil
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

from cluster.systems import etcd, mariadb, mongodb, postgresql, redis  # noqa: E402 - as above
from cluster.systems.catalogue import SHIPPED  # noqa: E402 - as above
from cluster.systems.system import Fail, Node, System  # noqa: E402 - as above
from cluster.worlds.isolated.hosts import IsolatedHosts  # noqa: E402 - as above
from cluster.worlds.system.calls import CallThread, call  # noqa: E402 - as above
from cluster.worlds.system.world import SystemWorld  # noqa: E402 - as above
from commands.campaign.project.systems import load_system  # noqa: E402 - as above

LATER = 10
"""Elements that are added after the snapshot."""
WAIT_S = 180
"""How long a snapshot, a restart or a read may take."""
DEQUEUERS = 8
"""Connections to each node that empty a queue."""


async def _etcd(client: Any, batch: range) -> None:
    puts = [{"key": etcd._text(f"e/{one}"), "value": etcd._text(one)} for one in batch]
    await client.ask("kv/txn", {"success": [{"request_put": put} for put in puts]})


async def _redis(client: Any, batch: range) -> None:
    await client.ask("SADD", "elements", *batch)


async def _maelstrom(client: Any, batch: range) -> None:
    message = {"src": "c1", "dest": "n0", "body": {"type": "gossip", "elements": [*batch]}}
    client._writer.write(json.dumps(message).encode() + b"\n")
    await client.add(batch[0])


def _mysql(client: Any, batch: range) -> None:
    client.ask("insert into elements values " + ",".join(f"({one})" for one in batch))  # noqa: S608 - numbers


async def _mongodb(client: Any, batch: range) -> None:
    await client.ask({"insert": "elements", "documents": [{"_id": one} for one in batch]})


async def _nats(client: Any, batch: range) -> None:
    await asyncio.gather(*map(client.add, batch))


async def _postgresql(client: Any, batch: range) -> None:
    await client._ask("execute", "insert into elements select unnest($1::int[])", [*batch])


async def _pysyncobj(client: Any, batch: range) -> None:
    await client.txn([["append", "elements", one] for one in batch])


async def _rabbitmq(client: Any, batch: range) -> None:
    await asyncio.gather(*map(client.enqueue, batch))


async def _tarantool(client: Any, batch: range) -> None:
    program = (
        "box.begin() for _, one in ipairs(...) do box.space.elements:replace{one} end box.commit()"
    )
    await client._ask(program, [*batch])


def _zookeeper(client: Any, batch: range) -> None:
    with client._session.transaction() as transaction:
        for one in batch:
            transaction.create(f"/elements/{one}")


async def _ask_redis(node: Node, command: str) -> None:
    client = redis.Client(node)
    await client.connect()
    await client.ask(command)
    await client.aclose()


async def _checkpoint_postgresql(node: Node) -> None:
    """Return when recovery would begin after the load; a replica must have replayed the primary's
    checkpoint.
    """
    client = postgresql.Client(node, database=postgresql.DATABASE)
    await client.connect()
    await client._ask("execute", "checkpoint")
    current = (
        "select next_xid = '0:' || pg_snapshot_xmax(pg_current_snapshot()) from "
        "pg_control_checkpoint()"
    )
    done = await client._ask("fetchval", current)
    await client.aclose()
    if not done:
        raise TimeoutError("its checkpoint is older than the load")


def _checkpoint_innodb(node: Node) -> None:
    """Return when InnoDB has a checkpoint after all that it has logged so far."""
    client = mariadb.Client(node, database=None)

    def position(label: str) -> int:
        status = client.ask("show engine innodb status")[1][0][2]
        return int(status.partition(label)[2].split()[0])

    logged, end_s = position("Log sequence number"), time.monotonic() + WAIT_S
    client.ask("set global innodb_max_dirty_pages_pct_lwm = 0, innodb_max_dirty_pages_pct = 0")
    # MariaDB's record of a checkpoint comes after it.
    while position("Last checkpoint at") < logged - 100:
        if time.monotonic() > end_s:
            raise TimeoutError("InnoDB makes no checkpoint")
        time.sleep(0.2)
    client.close()


async def _checkpoint_mongodb(node: Node) -> None:
    client = mongodb.Client()
    await client.connect(node)
    await client.ask({"fsync": 1}, database="admin")
    client.close()


async def _snapshot_tarantool(node: Node) -> None:
    client = await load_system("tarantool")().client(node)
    await client._ask("box.snapshot()")
    client.close()


class Recipe(msgspec.Struct, frozen=True):
    """How a system gets its elements and its snapshot."""

    load: Callable[[Any, range], Any]
    """Adds `batch` elements with a shipped client."""
    file: str = ""
    """A pattern for a file that a snapshot of the load leaves on a node's disk."""
    snapshot: Callable[[Node], Any] | None = None
    """Asks a node for a snapshot, and raises an exception if it has to be asked again."""
    options: Mapping[str, Any] = {}
    environment: Mapping[str, str] = {}
    batch: int = 1000
    elements: int = 105_000
    taken: int = 0
    """How many leave a queue before the snapshot."""
    in_memory: bool = False
    """Whether there are no snapshots; one node then stays up."""


_REDIS = Recipe(
    _redis, "appendonlydir/*.[2-9].base.rdb", lambda node: _ask_redis(node, "BGREWRITEAOF")
)
_INNODB = Recipe(_mysql, snapshot=_checkpoint_innodb)
_POSTGRESQL = Recipe(_postgresql, snapshot=_checkpoint_postgresql)
RECIPES = {
    "etcd": Recipe(
        _etcd, "etcd/member/snap/*.snap", environment={"ETCD_SNAPSHOT_COUNT": "400"}, batch=128
    ),
    "kvrocks": Recipe(_redis, "db/*.sst", lambda node: _ask_redis(node, "COMPACT")),
    "maelstrom": Recipe(
        _maelstrom,
        options={"command": f"python3 {ROOT}/examples/maelstrom/broadcast.py"},
        batch=105_000,
        in_memory=True,
    ),
    "mariadb": _INNODB,
    "mariadb-galera": _INNODB,
    # More than fit into one reply.
    "mongodb": Recipe(_mongodb, snapshot=_checkpoint_mongodb, batch=5000, elements=700_000),
    "mysql": _INNODB,
    "mysql-group-replication": _INNODB,
    "nats": Recipe(_nats, "jetstream/$SYS/_js_/S-*/snapshots/snap.*", batch=200),
    "postgresql": _POSTGRESQL,
    "postgresql-replica": _POSTGRESQL,
    "pysyncobj": Recipe(_pysyncobj, "dump", options={"snapshot_entries": 50}),
    # A queue takes snapshots of what has left it.
    "rabbitmq": Recipe(
        _rabbitmq,
        "*/quorum/*/*/snapshots/*/snapshot.dat",
        batch=200,
        elements=115_000,
        taken=10_000,
    ),
    "redis": _REDIS,
    "redis-sentinel": _REDIS,
    "tarantool": Recipe(_tarantool, "*[1-9]*.snap", _snapshot_tarantool),
    "valkey": _REDIS,
    "zookeeper": Recipe(
        _zookeeper,
        "version-2/snapshot.?????????",
        environment={"JAVA_TOOL_OPTIONS": "-Dzookeeper.snapCount=50"},
    ),
}


async def _again(attempt: Callable[[], Awaitable[Any]], after: type[Exception] = Exception) -> Any:
    """Return the result of the first attempt that does not raise `after`."""
    end_s = time.monotonic() + WAIT_S
    while True:
        try:
            return await attempt()
        except after:
            if time.monotonic() > end_s:
                raise
        await asyncio.sleep(0.5)


def _batches(recipe: Recipe) -> Iterator[range]:
    for first in range(0, recipe.elements, recipe.batch):
        yield range(first, min(first + recipe.batch, recipe.elements))


async def _ask(connection: Any, method: str, *arguments: Any) -> Any:
    """Call a method of the shipped client, as a run does."""
    reply = await connection.invoke(method, arguments, WAIT_S * 10**9)
    if reply.status != "ok":
        raise ConnectionError(f"{method} at {connection.node}: {reply.code}: {reply.message}")
    return reply.value


async def _dequeue(world: SystemWorld, count: int) -> set[int]:
    """Take about `count` elements from the queue, or all that it has."""
    found: set[int] = set()

    async def take(node: str) -> None:
        connection = world.connect(node)
        while len(found) < count:
            if (one := await _again(lambda: _ask(connection, "dequeue"))) is None:
                break
            found.add(one)
        connection.close()

    await asyncio.gather(*map(take, world.nodes * DEQUEUERS))
    return found


async def _snapshot(recipe: Recipe, node: Node) -> None:
    """Return when `node` has a snapshot."""

    async def look() -> None:
        if not any(node.data.glob(recipe.file)):
            raise FileNotFoundError(f"{node.name} has no snapshot {recipe.file}")

    if recipe.snapshot is not None:
        await _again(lambda: call(CallThread(), recipe.snapshot, node))
    if recipe.file:
        await _again(look)


async def _restart(world: SystemWorld, nodes: Sequence[str]) -> None:
    async def ready() -> None:
        if waiting := await world.not_ready():
            raise TimeoutError(f"not ready after the restart: {waiting}")

    await asyncio.gather(*map(world.kill, nodes))
    await asyncio.gather(*map(world.start, nodes))
    await _again(ready)


async def _exercise(world: SystemWorld, system: System, recipe: Recipe) -> tuple[int, float]:
    """Return how many elements the worst read lacks or has in excess, and the seconds of the
    slowest.
    """
    thread = CallThread()
    client = await _again(lambda: call(thread, system.client, world.places()[0]))
    for batch in _batches(recipe):
        await _again(partial(call, thread, recipe.load, client, batch), after=Fail)
    await call(thread, getattr(client, "close", None) or client.aclose)
    taken = await _dequeue(world, recipe.taken)
    for node in world.places():
        await _snapshot(recipe, node)
    connection = world.connect(world.nodes[0])
    for element in range(recipe.elements, recipe.elements + LATER):
        await _ask(connection, "enqueue" if recipe.taken else "add", element)
    connection.close()
    await _restart(world, world.nodes[1:] if recipe.in_memory else world.nodes)
    await asyncio.sleep(system.settle_s)
    readers = world.nodes[:1] if recipe.taken else world.nodes
    reads = [await _again(partial(_read, world, one, queue=bool(recipe.taken))) for one in readers]
    expected = set(range(recipe.elements + LATER))
    return max(len((found | taken) ^ expected) for found, _ in reads), max(s for _, s in reads)


async def _read(world: SystemWorld, node: str, *, queue: bool) -> tuple[set[int], float]:
    """Return all elements, and the seconds that reading them took."""
    connection, began_s = world.connect(node), time.monotonic()
    try:
        found = await (_dequeue(world, sys.maxsize) if queue else _ask(connection, "elements"))
    finally:
        connection.close()
    return set(found), time.monotonic() - began_s


def measure(name: str, folder: Path) -> tuple[int, float]:
    """Run one system with its files in `folder`; see `_exercise`."""
    recipe, results = RECIPES[name], []
    system = load_system(name)(**recipe.options)
    usual = system.environment
    system.environment = lambda node: {**usual(node), **recipe.environment}
    nodes = [f"n{number}" for number in range(1, system.nodes + 1)]
    world = SystemWorld(system, nodes, hosts=IsolatedHosts(nodes, folder), folder=folder)

    async def run() -> None:
        try:
            await world.up()
            results.append(await _exercise(world, system, recipe))
        finally:
            await world.down()

    world.run(run())
    return results[0]


def main() -> None:
    """Measure and print. The files of a system that fails are kept."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    every = ",".join(one.name for one in SHIPPED)
    parser.add_argument("--only", default=every, help="systems, separated by commas")
    parser.add_argument("--store", help="where the files of the nodes are; by default in /tmp")
    arguments = parser.parse_args()
    failed = False
    for name in arguments.only.split(","):
        folder, began_s = (
            Path(tempfile.mkdtemp(prefix=f"{name}-", dir=arguments.store)),
            time.monotonic(),
        )
        folder.chmod(0o755)  # some programs run as other users
        try:
            wrong, read_s = measure(name, folder)
            text = (
                f"{RECIPES[name].elements + LATER:,} elements, {wrong:,} wrong, "
                f"read in {read_s:.1f} s"
            )
        except Exception as error:  # noqa: BLE001 - the other systems still run
            wrong, text = 1, f"{type(error).__name__}: {error}"
        print(
            (
                f"{name}: {text} ({time.monotonic() - began_s:.0f} "
                f"s){f', see {folder}' if wrong else ''}"
            ),
            flush=True,
        )
        failed |= bool(wrong)
        if not wrong:
            shutil.rmtree(folder)
    sys.exit(failed)


if __name__ == "__main__":
    main()
