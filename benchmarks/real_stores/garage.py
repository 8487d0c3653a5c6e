"""Three nodes of Garage through S3, with both of its fsync settings on.

conda-forge has it as ``garage``; this was written for 2.2.0.
"""

import hashlib
import hmac
import http.client
import json
import re
import time
from collections.abc import Sequence
from contextlib import closing
from typing import Any

from reprise import Fail, HttpClient, Node, System, decoding

KEY, SECRET = "GK" + "1" * 24, "2" * 64
RPC_PORT, ADMIN_PORT = 3901, 3903
CONFIGURATION = """
replication_factor = 3
db_engine = "{engine}"
metadata_dir = "{node.data}/meta"
data_dir = "{node.data}/blocks"
metadata_fsync = true
data_fsync = true
rpc_secret = "{rpc_secret}"
rpc_bind_addr = "{node.address}:{rpc}"
rpc_public_addr = "{node.address}:{rpc}"
bootstrap_peers = {peers}
s3_api = {{ api_bind_addr = "{node.address}:{node.port}", s3_region = "garage" }}
admin = {{ api_bind_addr = "{node.address}:{admin}", admin_token = "toy" }}
"""


def admin(node: Node, name: str, body: Any = None) -> Any:
    """Call an endpoint of the administration API."""
    headers = {"Authorization": "Bearer toy"}
    with closing(HttpClient(node, port=ADMIN_PORT, headers=headers, timeout_s=10)) as api:
        return api.get(f"/v2/{name}") if name.startswith("Get") else api.post(f"/v2/{name}", body)


class Garage(System):
    """It has no discovery, so later starts are told the peers that `setup` has found."""

    nodes = 3
    port = 3900
    options = {"engine": ("lmdb", "sqlite")}
    promises = {"register": "durable", "set": "durable"}
    maintenance = ("snapshot",)
    majority_serves = True
    on_old_disk = "catch up"
    peers: Sequence[str] = ()

    def command(self, node: Node) -> list[Any]:
        text = CONFIGURATION.format(
            node=node,
            engine=self.options["engine"],
            peers=json.dumps(self.peers),
            rpc_secret="3" * 64,
            rpc=RPC_PORT,
            admin=ADMIN_PORT,
        )
        return ["garage", "-c", node.write("garage.toml", text), "server"]

    def setup(self, nodes: Sequence[Node]) -> None:
        ids = {node: next(iter(admin(node, "GetNodeInfo?node=self")["success"])) for node in nodes}
        self.peers = [f"{node_id}@{node.address}:{RPC_PORT}" for node, node_id in ids.items()]
        for node in nodes:
            admin(node, "ConnectClusterNodes", self.peers)
        first = nodes[0]
        roles = [
            {"id": node_id, "zone": node_id[:8], "capacity": 10**9, "tags": []}
            for node_id in ids.values()
        ]
        admin(first, "UpdateClusterLayout", {"roles": roles})
        admin(first, "ApplyClusterLayout", {"version": 1})
        time.sleep(1)  # until the others have the layout
        admin(first, "ImportKey", {"accessKeyId": KEY, "secretAccessKey": SECRET})
        bucket = admin(first, "CreateBucket", {"globalAlias": "test"})["id"]
        allowed = {"bucketId": bucket, "accessKeyId": KEY}
        admin(first, "AllowBucketKey", {**allowed, "permissions": {"read": True, "write": True}})

    def client(self, node: Node) -> "Client":
        return Client(node, self.value_bytes)


def signed_headers(host: str, method: str, path: str, query: str, body: str) -> dict[str, str]:
    """Return the headers of a request, with AWS's signature of version 4."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    digest = hashlib.sha256(body.encode()).hexdigest()
    headers = {"host": host, "x-amz-content-sha256": digest, "x-amz-date": now}
    names, scope = ";".join(headers), f"{now[:8]}/garage/s3/aws4_request"
    lines = [f"{name}:{value}" for name, value in headers.items()]
    request = "\n".join([method, path, query, *lines, "", names, digest])
    text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(request.encode()).hexdigest()])
    key = f"AWS4{SECRET}".encode()
    for part in (*scope.split("/"), text):
        key = hmac.digest(key, part.encode(), "sha256")
    proof = f"Credential={KEY}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
    return {**headers, "authorization": f"AWS4-HMAC-SHA256 {proof}"}


class Client:
    """Registers are objects; a set is the objects whose names begin with ``set-``."""

    def __init__(self, node: Node, value_bytes: int) -> None:
        self._node = node
        self._value_bytes = value_bytes
        self._http = http.client.HTTPConnection(node.address, node.port, timeout=60)
        self._http.connect()

    def close(self) -> None:
        self._http.close()

    def ask(self, method: str, key: str, body: str = "", query: str = "") -> Any:
        """Return the text of the answer; None for a missing key."""
        path = f"/test/{key.replace(' ', '_')}"
        headers = signed_headers(self._node.address, method, path, query, body)
        self._http.request(method, f"{path}?{query}", body, headers)
        reply = self._http.getresponse()
        text = reply.read().decode()
        if reply.status >= 300 and "NoSuchKey" not in text:
            raise (Fail if reply.status < 500 else OSError)(f"{reply.status} {text}")
        return text if reply.status < 300 else None

    def read(self, key: str) -> Any:
        with decoding(self.ask("GET", key)) as text:
            return None if text is None else json.loads(text)

    def write(self, key: str, value: Any) -> None:
        self.ask("PUT", key, json.dumps(value).ljust(self._value_bytes))

    def add(self, element: int) -> None:
        self.write(f"set-{element}", 1)

    def elements(self) -> list[int]:
        found: list[str] = []
        query = "prefix=set-"
        while page := re.findall(r"<Key>set-(\d+)<", self.ask("GET", "", query=query)):
            found += page
            query = f"marker=set-{page[-1]}&prefix=set-"
        return [*map(int, found)]

    def snapshot(self) -> None:
        admin(self._node, "CreateMetadataSnapshot?node=self")
