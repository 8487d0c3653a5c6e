"""The built-in description of etcd 3.4 and later as a system under test: how to start its nodes,
and a client for its JSON gateway. ``-o reads=serializable`` gives stale reads.

The client speaks HTTP itself: a library takes more processor time for a request than etcd does.

Settings that depend on the release are chosen for the ``etcd`` of this machine, even if the nodes
run elsewhere.
"""

from __future__ import annotations

import asyncio
import json
import shutil
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Any

from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.shipped import Shipped, named_by_most, release_of
from reprise.cluster.systems.system import Fail, Node
from reprise.cluster.systems.weaknesses import OF_ETCD

_DEFINITE = (
    *("too many requests", "not leader", "duplicate key", "lease not found"),
    "not supported for learner",
)
"""Errors of requests that were refused before they reached the log."""

_VARIABLES = {
    "ETCD_SNAPSHOT_COUNT": "snapshot_count",
    "ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES": "snapshot_count",
    "ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT": "compaction_batch",
}
"""Variable -> its option; 0 leaves etcd's default. A release ignores a variable that it lacks, but
no flag. 3.7 has these names only without ``EXPERIMENTAL_``, and 3.6 refuses to get both.

Before 3.6 the number of entries that stay after a snapshot is fixed at 5,000, more than a node
misses in an episode. But a member that restarts has only the entries since its last snapshot, so
it must send that one.
"""

_HAND_OVER_S = 1.0
_LIST_S = 1.0
"""How long a member may take to tell who the members are."""
_LEASE_S = 1
"""How long a holder that went silent keeps the lock."""
_EVENTS_WAIT_S = 0.15
"""How long a call of `watch` waits; etcd serves watchers that are behind ten times a second."""
_SHOWN_BYTES = 200
"""How much of a watch's unfinished line an error quotes."""

_BALLAST = 100
"""With the option ``slow``, each write first compares so many keys so many times."""


class Etcd(Shipped):
    """A cluster of three nodes."""

    nodes = 3
    majority_serves = True
    one_log = True
    port = 2379
    sizes = (1, 3, 5)
    options = {
        "reads": ("linearizable", "serializable"),
        "snapshot_count": 0,
        "compaction_batch": 0,
    }
    draws = {"snapshot_count": (0, 50, 50, 500), "compaction_batch": (0, 1, 10)}
    snapshot_received = "applying snapshot"
    raft_events = "etcd"
    maintenance = ("compact", "defragment", "hand_over")
    joins_as_new_node = restores_to_new_nodes = True
    # A member that has lost its data must be removed and added again, says
    # https://etcd.io/docs/v3.5/op-guide/runtime-configuration/.
    on_wiped_disk = "refuse"
    # One that was replaced before starts with its first ID. It learns that the cluster has removed
    # that, or first gets a heartbeat which is meant for its later ID.
    wiped_disk_message = (
        "has already been bootstrapped|has been permanently removed"
        "|Was the raft log corrupted, truncated, or lost"
    )
    # Disk: committed writes outlast a member whose hardware fails, says
    # https://etcd.io/docs/v3.4/op-guide/failures/. Clock jumps are not named: `source` makes its
    # promise for keys without a condition on clocks, but lets leases expire by the wall clock.
    faults_in_searches = ("disk", "realtime")
    unsafe = {"reads": ("serializable",)}
    source = "https://etcd.io/docs/v3.5/learning/api_guarantees/"
    known_weaknesses = OF_ETCD
    install = "apt-get install etcd-server etcd-client"
    unset_variables = ("ETCD(CTL|UTL)?_(?!UNSUPPORTED_ARCH).*",)
    version = ("etcd", "--version")

    def command(self, node: Node) -> Sequence[str]:
        client = _client_url(node)
        options = {
            **_identity(node),
            "initial-cluster-state": "existing" if node.rejoined else "new",
            "listen-peer-urls": _peer_url(node),
            "listen-client-urls": client,
            "advertise-client-urls": client,
            "heartbeat-interval": 50,
            "election-timeout": 500,
            "strict-reconfig-check": "false",  # it refuses changes for 5 s after each restart
        }
        return ["etcd", *_flags(options)]

    def environment(self, node: Node) -> Mapping[str, str]:
        values = {name: self.options.get(option) for name, option in _VARIABLES.items()}
        variables = {name: str(value) for name, value in values.items() if value}
        if variables and release_of(self._program(node.version), "etcd Version: ") >= (3, 7):
            return {name.replace("EXPERIMENTAL_", ""): value for name, value in variables.items()}
        return variables

    async def ready(self, node: Node) -> None:
        async with aclosing(EtcdClient(node)) as client:
            await client.ready()

    async def setup(self, nodes: Sequence[Node]) -> None:
        if self.slow:
            puts = [{"request_put": {"key": _text(f"b/{number}")}} for number in range(_BALLAST)]
            async with aclosing(EtcdClient(nodes[0])) as client:
                await client.ask("kv/txn", {"success": puts})

    async def leader(self, nodes: Sequence[Node]) -> str:
        return await named_by_most(_leader, nodes)

    async def remove_member(self, node: Node, members: Sequence[Node]) -> None:
        """An earlier call may have removed it."""
        async with aclosing(EtcdClient(members[0])) as client:
            if found := await _member(client, node):
                await client.ask("cluster/member/remove", {"ID": found["ID"]}, self.timeout_s)

    async def add_member(self, node: Node, members: Sequence[Node]) -> None:
        """It joins as a learner. An earlier call may have added it."""
        async with aclosing(EtcdClient(members[0])) as client:
            if not await _member(client, node):
                learner = {"peerURLs": [_peer_url(node)], "isLearner": True}
                await client.ask("cluster/member/add", learner, self.timeout_s)

    async def promote_member(self, node: Node, members: Sequence[Node]) -> None:
        """The leader refuses until the learner has caught up."""
        async with aclosing(EtcdClient(members[0])) as client:
            if not (found := await _member(client, node)):
                raise ConnectionError(f"{members[0].name} does not list it as a member")
            if found.get("isLearner"):
                await client.ask("cluster/member/promote", {"ID": found["ID"]}, self.timeout_s)

    def lacks_for_backups(self, world: str) -> str:
        if world not in ("local", "sim"):  # an image may have other tools than this machine
            return "the world local or sim"
        has_tool = all(self._tool(version, "etcdctl") for version in self.versions or [""])
        return "" if has_tool else "the program etcdctl"

    def save_backup(self, node: Node, path: Path) -> None:
        tool = self._tool(node.version, "etcdctl")
        node.run([tool, f"--endpoints={_client_url(node)}", "snapshot", "save", str(path)])

    def restore_backup(self, node: Node, path: Path) -> None:
        """From 3.5 on that is the job of etcdutl."""
        has_utl = release_of(self._program(node.version), "etcd Version: ") >= (3, 5)
        tool = self._tool(node.version, "etcdutl") if has_utl else ""
        restore = [tool or self._tool(node.version, "etcdctl"), "snapshot", "restore", str(path)]
        node.run([*restore, *_flags(_identity(node))])

    def _program(self, version: str) -> str | Sequence[str]:
        return self.versions.get(version) or "etcd"

    def _tool(self, version: str, name: str) -> str:
        """Return the program `name` that lies beside this version of etcd, or else any."""
        program = self._program(version)
        server = shutil.which(program) if isinstance(program, str) else None
        beside = shutil.which(name, path=Path(server).parent) if server else None
        return beside or shutil.which(name) or ""

    def client(self, node: Node) -> EtcdClient:
        stale = self.options["reads"] == "serializable"
        return EtcdClient(node, serializable=stale, value_bytes=self.value_bytes, slow=self.slow)


def _identity(node: Node) -> dict[str, object]:
    """Return the options that a start and a restore must agree on."""
    return {
        "name": node.name,
        "data-dir": node.data / "etcd",
        "initial-cluster": ",".join(f"{peer.name}={_peer_url(peer)}" for peer in node.nodes),
        "initial-advertise-peer-urls": _peer_url(node),
    }


def _flags(options: Mapping[str, object]) -> list[str]:
    return [f"--{option}={value}" for option, value in options.items()]


def _client_url(node: Node) -> str:
    return f"http://{node.address}:{node.port}"


def _peer_url(node: Node) -> str:
    return f"http://{node.address}:2380"


async def _member(client: EtcdClient, node: Node) -> Any:
    """Return the entry of `node`, or None. The list is local, so a read must go before it."""
    await client.ask("kv/range", {"key": _text("none")}, _LIST_S)
    listed = (await client.ask("cluster/member/list", {}, _LIST_S))["members"]
    return next((member for member in listed if _peer_url(node) in member["peerURLs"]), None)


async def _leader(node: Node) -> str:
    """Return the name of the leader that `node` knows."""
    async with aclosing(EtcdClient(node)) as client:
        leader = (await client.ask("maintenance/status", {})).get("leader")
        members = (await client.ask("cluster/member/list", {}))["members"]
    return next((member["name"] for member in members if member["ID"] == leader), "")


class EtcdClient:
    """Talks to one node. Writes return their revision."""

    def __init__(
        self,
        node: Node,
        *,
        serializable: bool = False,
        value_bytes: int = 0,
        slow: bool = False,
        prefix: str = "",
        login: Mapping[str, str] = {},
    ) -> None:
        """Its keys begin with `prefix`, which has no slash. `connect` uses the `login`."""
        self._prefix = prefix
        self._login = login
        self._headers = ""
        self._node = node
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None
        self._watcher = _Watcher(node)
        self._reads = {"serializable": serializable}
        self._value_bytes = value_bytes
        # It holds without these keys too: `lint` turns the option on after the setup.
        always = {**_below("b"), "target": "VERSION", "result": "GREATER", "version": -1}
        self._guards = [always] * _BALLAST if slow else []

    async def connect(self) -> None:
        """Log in, if there is a password. Otherwise a request connects when it has to."""
        if "password" in self._login:
            login = {"name": self._login.get("user", "root"), "password": self._login["password"]}
            token = (await self.ask("auth/authenticate", login))["token"]
            self._headers = f"\r\nAuthorization: {token}"
            self._watcher.headers = self._headers

    async def ready(self) -> None:
        """Raise an exception if the node knows no leader."""
        await self.connect()
        if not (await self.ask("maintenance/status", {})).get("leader"):
            raise ConnectionError("there is no leader")

    async def probe_login(self) -> None:
        """Raise an exception if keys need a login. The status needs none, and this no quorum."""
        await self.ask("kv/range", {"key": self._key("none"), "serializable": True})

    async def setup(self) -> None:
        """Nothing has to be created."""

    async def aclose(self) -> None:
        """Close the connections."""
        self._watcher.close()
        if self._streams is not None:
            self._streams[1].close()

    async def ask(self, what: str, body: dict[str, Any], timeout_s: float | None = None) -> Any:
        """Send a request and return the answer. Raises Fail if it certainly had no effect."""
        if self._streams is None or self._streams[0].at_eof():
            await self.aclose()
            try:
                self._streams = await asyncio.open_connection(self._node.address, self._node.port)
            except OSError as error:
                raise Fail(str(error)) from error
        reader, writer = self._streams
        text = json.dumps(body)
        head = f"POST /v3/{what} HTTP/1.1\r\nHost: etcd\r\nContent-Length: {len(text)}"
        writer.write(f"{head}{self._headers}\r\n\r\n{text}".encode())
        async with asyncio.timeout(timeout_s):
            succeeded, answer = await _response(reader)
        if succeeded:
            return answer
        message = answer.get("message", str(answer))
        raise (
            Fail(message)
            if any(phrase in message for phrase in _DEFINITE)
            else RuntimeError(message)
        )

    async def read(self, key: str) -> int | None:
        """Return the value of `key`."""
        with decoding(await self.ask("kv/range", {"key": self._key(key), **self._reads})) as answer:
            found = answer.get("kvs")
            return int(b64decode(found[0]["value"])) if found else None

    async def write(self, key: str, value: int) -> int:
        """Set `key`."""
        if self._guards:
            return _revision(await self._commit([self._put(key, value)]))
        return _revision(await self.ask("kv/put", self._put(key, value)["request_put"]))

    async def cas(self, key: str, old: int, new: int) -> int:
        """Replace `old` by `new`."""
        same = {**self._put(key, old)["request_put"], "target": "VALUE"}
        return _revision(await self._commit([self._put(key, new)], same))

    async def delete(self, key: str) -> int | None:
        """Remove `key`; there is no new revision if it does not exist."""
        with decoding(await self.ask("kv/deleterange", {"key": self._key(key)})) as answer:
            return _revision(answer) if int(answer.get("deleted", 0)) else None

    async def add(self, element: int) -> int:
        """Add an element to the set: a key below ``e/``."""
        return await EtcdClient.write(self, f"e/{element}", element)

    async def elements(self) -> list[int]:
        """Return the set."""
        with decoding(await self.ask("kv/range", self._listing("e"))) as listing:
            return _numbers(listing)

    async def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Read and append to lists in one transaction; each element is a key below its list."""
        requests = [
            {"request_range": self._listing(f"l{key}")}
            if f == "r"
            else self._put(f"l{key}/{value}", value)
            for f, key, value in operations
        ]
        with decoding(await self._commit(requests)) as done:
            return [
                [f, key, _numbers(answer["response_range"]) if f == "r" else value]
                for (f, key, value), answer in zip(operations, done["responses"], strict=True)
            ]

    async def watch(self, prefix: str, after: int) -> Any:
        """Return the next changes after a revision, or up to which they were compacted."""
        events = await self._watcher.events(self._prefix + prefix, after)
        if isinstance(events, dict):
            return events
        return [[at, key.removeprefix(self._prefix), value] for at, key, value in events]

    async def acquire(self) -> int:
        """Create the lock's key under a lease, as etcd's own locks do; its revision is
        the token.
        """
        try:
            if (await self.ask("kv/range", {"key": self._key("lock")})).get("kvs"):
                raise Fail("the lock is held")
            with decoding(await self.ask("lease/grant", {"TTL": _LEASE_S})) as granted:
                lease = granted["ID"]
        except RuntimeError as error:
            raise Fail(str(error)) from error
        put = {"request_put": {"key": self._key("lock"), "lease": lease}}
        return _revision(await self._commit([put], self._held_with(0)))

    async def release(self, token: int) -> None:
        """Give the lock back, if it is still held with `token`."""
        await self._commit(
            [{"request_delete_range": {"key": self._key("lock")}}], self._held_with(token)
        )

    async def stop_renewing(self, token: int) -> None:
        """Let the lease of `token` run out. There is nothing to stop: `acquire` renews none."""

    async def fenced_write(self, token: int, value: int) -> None:
        """Write what the lock protects, if it is still held with `token`."""
        await self._commit([self._put("resource", value)], self._held_with(token))

    async def newest_revision(self) -> int:
        """Return the revision of the store."""
        return _revision(await self.ask("kv/range", {"key": _text("none")}))

    async def local_state(self) -> dict[str, Any]:
        """Return the member's own revision, and its keys with revision, version and value."""
        every = {"key": _text("\0"), "range_end": _text("\0"), "keys_only": self._value_bytes > 0}
        with decoding(await self.ask("kv/range", {**every, "serializable": True})) as answer:
            keys = {_name(pair.pop("key")): pair for pair in answer.get("kvs", [])}
        if self._prefix:  # an application may still write, and so raise the revision
            return {key: pair for key, pair in keys.items() if key.startswith(self._prefix)}
        return {**keys, "revision": _revision(answer)}

    async def members(self) -> list[str]:
        """Return the members that this one knows; it does not ask the leader."""
        with decoding(await self.ask("cluster/member/list", {})) as answer:
            return [
                " ".join([member["ID"], member.get("name", ""), *member["peerURLs"]])
                for member in answer["members"]
            ]

    def _key(self, name: str) -> str:
        return _text(f"{self._prefix}{name}")

    def _held_with(self, token: int) -> dict[str, Any]:
        """Return the condition that the lock has `token`; 0: that it is free."""
        return {"key": self._key("lock"), "target": "CREATE", "create_revision": token}

    def _put(self, key: str, value: int) -> dict[str, Any]:
        padded = str(value).ljust(self._value_bytes)
        return {"request_put": {"key": self._key(key), "value": _text(padded)}}

    def _listing(self, folder: str) -> dict[str, Any]:
        return {**_below(self._prefix + folder), **self._reads, "keys_only": True}

    async def _commit(self, requests: list[Any], *conditions: Any) -> Any:
        body = {"compare": [*self._guards, *conditions], "success": requests}
        if not (answer := await self.ask("kv/txn", body)).get("succeeded"):
            raise Fail("another value was found")
        return answer

    async def compact(self) -> None:
        """Drop all revisions but the newest."""
        await self.ask("kv/compaction", {"revision": await EtcdClient.newest_revision(self)})

    async def defragment(self) -> None:
        """Write the node's database anew."""
        await self.ask("maintenance/defragment", {})

    async def hand_over(self) -> None:
        """Let another voter lead; etcd refuses if this one does not."""
        cluster = await self.ask("cluster/member/list", {})
        voters = {member["ID"] for member in cluster["members"] if not member.get("isLearner")}
        if not (others := voters - {cluster["header"]["member_id"]}):
            raise Fail("no other member can vote")
        # etcd gives up after one election timeout if that member is away, but never answers then.
        await self.ask("maintenance/transfer-leadership", {"targetID": min(others)}, _HAND_OVER_S)


class _Watcher:
    """A stream of events on a connection of its own. It stays open while each call goes on where
    the last one ended.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None
        self._position: tuple[str, int] | None = None
        self._unread = bytearray()
        self._unfinished: list[list[Any]] = []
        """The events of a revision that may go on in the next fragment."""
        self.headers = ""

    def close(self) -> None:
        if self._streams is not None:
            self._streams[1].close()
        self._streams = self._position = None

    async def events(self, prefix: str, after: int) -> Any:
        if self._position != (prefix, after):
            await self._open(prefix, after)
        events: list[list[Any]] = []
        end_s = asyncio.get_running_loop().time() + _EVENTS_WAIT_S
        while not events and (lines := await self._lines(end_s)):
            for line in lines:
                with decoding(bytes(line)):
                    message = json.loads(line)
                    result = message.get("result") or {"canceled": True}
                    oldest = int(result.get("compact_revision", 0))
                    changes = [*map(_event, result.get("events", ()))]
                if result.get("canceled"):
                    self.close()
                    if oldest:
                        return events or {"compacted": oldest - 1}
                    raise ConnectionError(f"the watch ended: {message}")
                events += self._whole_revisions(changes, goes_on=bool(result.get("fragment")))
        self._position = (prefix, events[-1][0] if events else after)
        return events

    def _whole_revisions(self, changes: list[list[Any]], *, goes_on: bool) -> list[list[Any]]:
        """Hold back a fragment's last revision: a new watch cannot begin within a revision."""
        events, self._unfinished = [*self._unfinished, *changes], []
        if goes_on and events:
            revision = events[-1][0]
            while events and events[-1][0] == revision:
                self._unfinished.insert(0, events.pop())
        return events

    async def _open(self, prefix: str, after: int) -> None:
        self.close()
        self._unread.clear()
        self._unfinished.clear()
        self._streams = await asyncio.open_connection(self._node.address, self._node.port)
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        keys = {"key": _text(prefix), "range_end": _text(end), "start_revision": after + 1}
        # The gateway of early releases of 3.4 ends a watch at a message above 4 MiB.
        text = json.dumps({"create_request": {**keys, "fragment": True}})
        # With HTTP/1.0 the messages come as plain lines.
        start = f"POST /v3/watch HTTP/1.0{self.headers}"
        request = f"{start}\r\nContent-Length: {len(text)}\r\n\r\n{text}"
        self._streams[1].write(request.encode())
        head = await self._streams[0].readuntil(b"\r\n\r\n")
        if head.split()[1] != b"200":
            raise ConnectionError(f"the watch was refused: {head.splitlines()[0].decode()}")

    async def _lines(self, end_s: float) -> Sequence[bytearray]:
        """Return the whole lines that have come; none if there is none at the time `end_s`."""
        assert self._streams is not None
        with suppress(TimeoutError):
            async with asyncio.timeout_at(end_s):
                while data := await self._streams[0].read(1 << 20):
                    self._unread += data
                    if b"\n" in data:
                        *lines, self._unread = self._unread.split(b"\n")
                        return lines
                # The gateway's error is a last line without an end.
                rest = self._unread[:_SHOWN_BYTES].decode(errors="replace")
                self.close()
                raise ConnectionResetError(f"etcd closed the watch{rest and f': {rest}'}")
        return []


def _event(event: Any) -> list[Any]:
    pair = event["kv"]
    value = None if event.get("type") == "DELETE" else int(b64decode(pair["value"]))
    return [int(pair["mod_revision"]), _name(pair["key"]), value]


async def _response(reader: asyncio.StreamReader) -> tuple[bool, Any]:
    """Read a response; return whether its status is 200, and its JSON."""
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    if length := head.partition(b"\ncontent-length:")[2].partition(b"\r")[0]:
        parts = [await reader.readexactly(int(length))]
    else:
        parts = []
        while size := int(await reader.readuntil(b"\r\n"), 16):
            parts.append((await reader.readexactly(size + 2))[:-2])
        while await reader.readuntil(b"\r\n") != b"\r\n":
            pass  # trailers
    body = b"".join(parts)
    if head.split()[1] != b"200":
        return False, json.loads(body)
    with decoding(body):
        return True, {**json.loads(body)}


def _revision(answer: Any) -> int:
    with decoding(answer):
        return int(answer["header"]["revision"])


def _below(folder: str) -> dict[str, str]:
    return {"key": _text(f"{folder}/"), "range_end": _text(f"{folder}0")}


def _numbers(listing: Any) -> list[int]:
    """Return the numbers with which keys end, in the order of their writes; those of one
    transaction rise.
    """
    found = listing.get("kvs", [])
    pairs = [
        (int(pair["mod_revision"]), int(b64decode(pair["key"]).split(b"/")[1])) for pair in found
    ]
    return [number for _, number in sorted(pairs)]


def _name(key: str) -> str:
    """Return a key of a reply as text. It may have any bytes; different keys stay different."""
    return b64decode(key).replace(b"\\", b"\\\\").decode(errors="backslashreplace")


def _text(value: object) -> str:
    return b64encode(str(value).encode()).decode()
