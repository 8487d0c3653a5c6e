"""The shipped etcd with logins. Its maintenance also changes a role."""

from base64 import b64encode
from collections.abc import Sequence
from contextlib import aclosing

from reprise import Etcd, EtcdClient, Node

ROOT = {"user": "root", "password": "throwaway"}


class EtcdWithLogins(Etcd):
    """Three nodes, which are never replaced: the shipped hooks for that do not log in."""

    name = "etcd-logins"
    sizes = (3,)
    maintenance = (*Etcd.maintenance, "grant")
    remove_member = add_member = None

    def command(self, node: Node) -> list[str]:
        return [*super().command(node), "--bcrypt-cost=4"]

    async def setup(self, nodes: Sequence[Node]) -> None:
        await super().setup(nodes)
        async with aclosing(Client(nodes[0])) as client:
            root = {"name": "root", "password": ROOT["password"], "options": {"no_password": False}}
            await client.ask("auth/user/add", root)
            for role in ("root", "guest"):
                await client.ask("auth/role/add", {"name": role})
            await client.ask("auth/user/grant", {"user": "root", "role": "root"})
            await client.ask("auth/enable", {})

    async def client(self, node: Node) -> "Client":
        client = Client(node, value_bytes=self.value_bytes, slow=self.slow, login=ROOT)
        await client.connect()
        return client


class Client(EtcdClient):
    """That of the shipped etcd, with one more operation."""

    async def grant(self) -> None:
        """Let a role read a key."""
        permission = {"permType": "READ", "key": b64encode(b"guest").decode()}
        await self.ask("auth/role/grant", {"name": "guest", "perm": permission})
