"""etcd with hooks for changes of its members: ``reprise search register --system THIS_FILE``."""

from collections.abc import Sequence
from contextlib import aclosing
from typing import Any

from cluster.systems.etcd import Client, Etcd
from reprise import Node


class EtcdMembers(Etcd):
    """A search also removes members, and adds them again with empty disks."""

    name = "etcd-members"

    def command(self, node: Node) -> Sequence[str]:
        """A node that is added again must not found a cluster."""
        state = "existing" if node.rejoined else "new"
        return [*super().command(node), f"--initial-cluster-state={state}"]

    async def remove_member(self, node: Node, members: Sequence[Node]) -> None:
        """An earlier call may have removed it."""
        async with aclosing(Client(members[0])) as client:
            if found := await _member(client, node):
                await client.ask("cluster/member/remove", {"ID": found["ID"]}, self.timeout_s)

    async def add_member(self, node: Node, members: Sequence[Node]) -> None:
        """An earlier call may have added it."""
        async with aclosing(Client(members[0])) as client:
            if not await _member(client, node):
                await client.ask("cluster/member/add", {"peerURLs": [_url(node)]}, self.timeout_s)


def _url(node: Node) -> str:
    return f"http://{node.address}:2380"


async def _member(client: Client, node: Node) -> Any:
    """Return the entry of `node`, or None. The list is local, so a read must go before it."""
    await client.ask("kv/range", {"key": "AA=="}, 2)
    listed = (await client.ask("cluster/member/list", {}, 2))["members"]
    return next((one for one in listed if _url(node) in one["peerURLs"]), None)
