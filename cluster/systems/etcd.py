"""etcd 3.4 and later, through its JSON gateway: ``-o reads=serializable`` for stale reads.

Needs httpx: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

import asyncio
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from typing import Any

from cluster.systems.shipped import Shipped
from cluster.systems.system import Fail, Node

__all__ = ["Client", "Etcd"]

_DEFINITE = ("too many requests", "not leader", "duplicate key")
"""Errors of requests that were refused before they reached the log."""

_VARIABLES = {
    "ETCD_SNAPSHOT_COUNT": "snapshot_count",
    "ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES": "snapshot_count",
    "ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT": "compaction_batch",
}
"""Variable -> its option; 0 leaves etcd's default. A release ignores a variable that it lacks, but no flag."""


class Etcd(Shipped):
    """A cluster of three nodes."""

    nodes = 3
    port = 2379
    sizes = (1, 3, 5)
    options = {
        "reads": ("linearizable", "serializable"),
        "snapshot_count": 0,
        "compaction_batch": 0,
    }
    draws = {"snapshot_count": (0, 50, 500), "compaction_batch": (0, 1, 10)}
    maintenance = ("compact", "defragment", "hand_over")
    unsafe = {"reads": ("serializable",)}
    source = "https://etcd.io/docs/v3.5/learning/api_guarantees/"
    install = "apt-get install etcd-server"
    version = ("etcd", "--version")

    def command(self, node: Node) -> Sequence[str]:
        peers = ",".join(f"{one.name}=http://{one.address}:2380" for one in node.nodes)
        peer, client = f"http://{node.address}:2380", f"http://{node.address}:{node.port}"
        options = {
            "name": node.name,
            "data-dir": node.data / "etcd",
            "initial-cluster": peers,
            "listen-peer-urls": peer,
            "initial-advertise-peer-urls": peer,
            "listen-client-urls": client,
            "advertise-client-urls": client,
            "heartbeat-interval": 50,
            "election-timeout": 500,
        }
        return ["etcd", *(f"--{option}={value}" for option, value in options.items())]

    def environment(self, node: Node) -> Mapping[str, str]:
        values = {name: self.options.get(option) for name, option in _VARIABLES.items()}
        return {name: str(value) for name, value in values.items() if value}

    async def ready(self, node: Node) -> None:
        client = Client(node)
        try:
            if not (await client.ask("maintenance/status", {})).get("leader"):
                raise ConnectionError("there is no leader")
        finally:
            await client.aclose()

    async def leader(self, nodes: Sequence[Node]) -> str:
        return next(filter(None, await asyncio.gather(*map(_leads, nodes))), "")

    def client(self, node: Node) -> Client:
        return Client(node, serializable=self.options["reads"] == "serializable")


async def _leads(node: Node) -> str:
    """Return the name of `node` if it is the leader, else ``""``."""
    client = Client(node)
    try:
        status = await client.ask("maintenance/status", {}, timeout_s=0.4)
    except Exception:  # noqa: BLE001 - it is down or cut off
        return ""
    finally:
        await client.aclose()
    return node.name if status.get("leader") == status["header"]["member_id"] else ""


class Client:
    """Talks to one node."""

    def __init__(self, node: Node, *, serializable: bool = False) -> None:
        import httpx  # noqa: PLC0415 - an extra

        self._http = httpx.AsyncClient(
            base_url=f"http://{node.address}:{node.port}/v3/",
            trust_env=False,
            verify=False,  # noqa: S501 - without TLS; loading certificates takes longer than a request
            timeout=None,  # noqa: S113 - the harness cancels
        )
        self._reads = {"serializable": serializable}

    async def aclose(self) -> None:
        """Close the connection."""
        await self._http.aclose()

    async def ask(self, what: str, body: dict[str, Any], timeout_s: float | None = None) -> Any:
        """Send a request and return the answer. Raises Fail if it certainly had no effect."""
        reply = await self._http.post(what, json=body, timeout=timeout_s)
        answer = reply.json()
        if reply.status_code == 200:
            return answer
        message = answer.get("message", str(answer))
        raise Fail(message) if any(one in message for one in _DEFINITE) else RuntimeError(message)

    async def read(self, key: str) -> int | None:
        """Return the value of `key`."""
        found = (await self.ask("kv/range", {"key": _text(key), **self._reads})).get("kvs")
        return int(b64decode(found[0]["value"])) if found else None

    async def write(self, key: str, value: int) -> None:
        """Set `key`."""
        await self.ask("kv/put", {"key": _text(key), "value": _text(value)})

    async def cas(self, key: str, old: int, new: int) -> None:
        """Replace `old` by `new`."""
        compare = {"key": _text(key), "target": "VALUE", "value": _text(old)}
        put = {"request_put": {"key": _text(key), "value": _text(new)}}
        if not (await self.ask("kv/txn", {"compare": [compare], "success": [put]})).get(
            "succeeded"
        ):
            raise Fail("another value was found")

    async def add(self, element: int) -> None:
        """Add an element to the set: a key below ``e/``."""
        await self.write(f"e/{element}", element)

    async def elements(self) -> list[int]:
        """Return the set."""
        keys = {"key": _text("e/"), "range_end": _text("e0"), **self._reads}
        return [
            int(b64decode(one["value"]))
            for one in (await self.ask("kv/range", keys)).get("kvs", [])
        ]

    async def compact(self) -> None:
        """Drop all revisions but the newest."""
        newest = (await self.ask("kv/range", {"key": _text("none")}))["header"]["revision"]
        await self.ask("kv/compaction", {"revision": newest})

    async def defragment(self) -> None:
        """Write the node's database anew."""
        await self.ask("maintenance/defragment", {})

    async def hand_over(self) -> None:
        """Let another member lead; etcd refuses if this one does not."""
        cluster = await self.ask("cluster/member/list", {})
        others = {one["ID"] for one in cluster["members"]} - {cluster["header"]["member_id"]}
        if not others:
            raise Fail("there is no other member")
        await self.ask("maintenance/transfer-leadership", {"targetID": min(others)})


def _text(value: object) -> str:
    return b64encode(str(value).encode()).decode()
