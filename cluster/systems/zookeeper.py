"""The built-in description of ZooKeeper 3.8 as a system under test, with a client. ``-o
reads=local`` gives stale reads, and ``-o forceSync=no`` a log without fsync.

Needs kazoo: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Any

from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.shipped import Shipped, named_by_most
from reprise.cluster.systems.system import Fail, Node
from reprise.cluster.systems.weaknesses import ZOOKEEPER_FIRST_SNAPSHOT

_SETTINGS = """
tickTime=500
initLimit=20
syncLimit=4
dataDir={data}
clientPortAddress={address}
clientPort={port}
admin.enableServer=false
"""
_CLASSES = "/etc/zookeeper/conf:/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"
_ELEMENTS = "/elements"

logging.getLogger("kazoo").addHandler(logging.NullHandler())


class ZooKeeper(Shipped):
    """A cluster of three servers."""

    nodes = 3
    majority_serves = True
    one_log = True
    port = 2181
    sizes = (3, 5)
    options = {
        "reads": ("sync", "local"),
        "forceSync": ("yes", "no"),
        "snapCount": 0,
        "preAllocSize": 0,
        "snapshotSizeFactor": 0,
    }
    # The wall clock serves only for the timestamps of znodes: "Time in ZooKeeper" in
    # zookeeper-docs/src/main/resources/markdown/zookeeperProgrammers.md of apache/zookeeper.
    faults_in_searches = ("realtime",)
    # A leader has at least 500 writes in memory, but after a restart only those since its last
    # snapshot. With a negative factor it never sends older ones from its log, but a snapshot.
    draws = {"snapCount": (0, 50, 50, 500), "preAllocSize": (0, 64), "snapshotSizeFactor": (-1, 0)}
    snapshot_received = "Getting a snapshot from leader"
    unsafe = {"reads": ("local",), "forceSync": ("no",)}
    source = "https://zookeeper.apache.org/doc/r3.8.0/zookeeperInternals.html"
    known_weaknesses = (ZOOKEEPER_FIRST_SNAPSHOT,)
    install = "apt-get install zookeeper"
    unset_variables = ("ZOO(_.*|CFG.*|MAIN)", "(SERVER_)?JVMFLAGS")
    version = ("java", "-cp", _CLASSES, "org.apache.zookeeper.version.VersionInfoMain")

    def prepare(self, node: Node) -> None:
        data = json.dumps(str(node.data))[1:-1]  # a file of properties has the escapes of JSON
        settings = _SETTINGS.format(data=data, address=node.address, port=node.port)
        servers = [f"server.{peer.number}={peer.address}:2888:3888" for peer in node.nodes]
        node.write("zoo.cfg", "\n".join([settings, *servers, ""]))
        node.write(node.data / "myid", f"{node.number}\n")

    def command(self, node: Node) -> Sequence[str]:
        java = "java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
        settings = {
            "zookeeper.forceSync": self.options["forceSync"],
            "org.slf4j.simpleLogger.defaultLogLevel": "warn",
            # It logs `snapshot_received`.
            "org.slf4j.simpleLogger.log.org.apache.zookeeper.server.quorum.Learner": "info",
        }
        settings |= {f"zookeeper.{name}": self.options.get(name) for name in ZooKeeper.draws}
        defined = [f"-D{name}={value}" for name, value in settings.items() if value]
        main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        return [*java.split(), *defined, "-cp", _CLASSES, main, str(node.folder / "zoo.cfg")]

    async def ready(self, node: Node) -> None:
        if not await mode_of(node):
            raise ConnectionError("it has found no leader")

    async def leader(self, nodes: Sequence[Node]) -> str:
        async def claim(node: Node) -> str:
            return node.name if await mode_of(node) == "leader" else ""

        return await named_by_most(claim, nodes)

    def setup(self, nodes: Sequence[Node]) -> None:
        with closing(ZooKeeperClient(nodes[0])) as client:
            client.create(_ELEMENTS)

    def client(self, node: Node) -> ZooKeeperClient:
        return ZooKeeperClient(
            node, sync=self.options["reads"] == "sync", value_bytes=self.value_bytes
        )


async def mode_of(node: Node) -> str:
    """Return ``leader`` or ``follower``, or ``""`` for a server that does not serve."""
    reader, writer = await asyncio.open_connection(node.address, node.port)
    with closing(writer):
        writer.write(b"srvr")
        answer = (await reader.read()).decode()
    return answer.partition("Mode: ")[2].partition("\n")[0]


class ZooKeeperClient:
    """A session with one server. Its methods block; none is tried again. Writes return
    their zxid.
    """

    def __init__(
        self, node: Node, *, sync: bool = True, value_bytes: int = 0, root: str = ""
    ) -> None:
        """Connect. With `sync` the server catches up with a quorum before each read.

        All its paths are below `root`.
        """
        from kazoo.client import KazooClient  # noqa: PLC0415 - an extra

        self._sync = sync
        self._value_bytes = value_bytes
        self._session: Any = KazooClient(f"{node.address}:{node.port}{root}", timeout=4)
        try:
            self._session.start(timeout=1.5)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """End the session."""
        self._session.stop()
        self._session.close()

    def setup(self, root: str) -> None:
        """Create what clients with this `root` need, unless it exists."""
        self._session.ensure_path(root + _ELEMENTS)

    def create(self, path: str, value: int | None = None) -> int:
        """Create a node of the tree."""
        return int(self._session.create(path, self._stored(value), include_data=True)[1].mzxid)

    def read(self, key: str) -> int | None:
        """Return the value of `key`."""
        found = self._found(key)
        return found and found[0]

    def write(self, key: str, value: int) -> int:
        """Set `key`, and create it if need be."""
        from kazoo.exceptions import NodeExistsError, NoNodeError  # noqa: PLC0415 - an extra

        try:
            return int(self._session.set(f"/{key}", self._stored(value)).mzxid)
        except NoNodeError:
            try:
                return self.create(f"/{key}", value)
            except NodeExistsError as error:
                raise Fail("another client created it") from error

    def cas(self, key: str, old: int, new: int) -> int:
        """Replace `old` by `new`, if nobody writes between the read and the write."""
        from kazoo.exceptions import BadVersionError  # noqa: PLC0415 - an extra

        found = self._found(key)
        if found is None or found[0] != old:
            raise Fail("another value was found")
        try:
            return int(self._session.set(f"/{key}", self._stored(new), version=found[1]).mzxid)
        except BadVersionError as error:
            raise Fail("another client wrote") from error

    def delete(self, key: str) -> None:
        """Remove `key`, if it exists."""
        from kazoo.exceptions import NoNodeError  # noqa: PLC0415 - an extra

        # A recursive delete would first read, and do nothing if this server lacks the key so far.
        with suppress(NoNodeError):
            self._session.delete(f"/{key}")

    def add(self, element: int) -> int:
        """Add an element to the set."""
        return self.create(f"{_ELEMENTS}/{element}")

    def elements(self) -> list[int]:
        """Return the set."""
        self._catch_up()
        with decoding(self._session.get_children(_ELEMENTS)) as names:
            return [int(name) for name in names]

    def newest_revision(self) -> int:
        """Write something, and return its zxid."""
        return int(self._session.set("/", b"").mzxid)

    def local_state(self) -> dict[str, Any]:
        """Return the server's own elements, and its keys with their zxid."""
        keys = {*self._session.get_children("/")} - {"zookeeper"}
        asked = {key: self._session.get_async(f"/{key}") for key in keys}
        zxids = {key: answer.get()[1].mzxid for key, answer in asked.items()}
        return zxids | dict.fromkeys(self._session.get_children(_ELEMENTS), "present")

    def _stored(self, value: int | None) -> bytes:
        return ("" if value is None else str(value)).ljust(self._value_bytes).encode()

    def _found(self, key: str) -> tuple[int, int] | None:
        """Return the value of `key` and its version."""
        from kazoo.exceptions import NoNodeError  # noqa: PLC0415 - an extra

        self._catch_up()
        try:
            value, status = self._session.get(f"/{key}")
        except NoNodeError:
            return None
        with decoding(value):
            return int(value), status.version

    def _catch_up(self) -> None:
        """Write something. ZooKeeper's own ``sync`` asks no quorum, so a replaced leader can answer
        it.
        """
        if self._sync:
            ZooKeeperClient.newest_revision(self)
