"""MinIO, four nodes with a drive each. Its documentation promises that reads and lists see each
finished write.
"""

from __future__ import annotations

import hmac
import json
import re
import time
from collections.abc import Sequence
from hashlib import sha256
from typing import Any

from web import Connection

from reprise import Node, System, decoding

_USER, _PASSWORD = "tester", "only-a-test"


class Client(Connection):
    """Registers are objects; a set is the objects whose names begin with ``set-``."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._host = f"{node.address}:{node.port}"

    def ask(self, method: str, path: str, body: str = "", query: str = "") -> str:
        """Return the answer to a request with Amazon's signature of version 4; ``""`` for a
        missing object. The parts of `query` must be sorted.
        """
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), _digest(body)
        headers = {"host": self._host, "x-amz-content-sha256": digest, "x-amz-date": now}
        scope, names = f"{now[:8]}/us-east-1/s3/aws4_request", ";".join(headers)
        lines = [method, path, query, *map(":".join, headers.items()), "", names, digest]
        signed = "\n".join(["AWS4-HMAC-SHA256", now, scope, _digest("\n".join(lines))])
        key = f"AWS4{_PASSWORD}".encode()
        for part in (*scope.split("/"), signed):
            key = hmac.digest(key, part.encode(), "sha256")
        headers["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={_USER}/{scope}, SignedHeaders={names}, "
            f"Signature={key.hex()}"
        )
        status, text = self.request(method, f"{path}?{query}", body, headers)
        if status != 200 and "<Code>NoSuchKey<" not in text:
            raise OSError(f"{status} {text[:200]}")
        return text if status == 200 else ""

    def read(self, key: str) -> Any:
        """Return a value."""
        with decoding(self.ask("GET", f"/test/{key}")) as text:
            return int(text) if text else None

    def write(self, key: str, value: Any) -> None:
        """Set a value."""
        self.ask("PUT", f"/test/{key}", json.dumps(value))

    def add(self, element: int) -> None:
        """Add an element."""
        self.write(f"set-{element}", 1)

    def elements(self) -> list[int]:
        """Return the set, which comes in pages."""
        found: list[str] = []
        while True:
            after = f"set-{found[-1]}" if found else ""
            page = self.ask("GET", "/test", query=f"list-type=2&prefix=set-&start-after={after}")
            found += re.findall(r"<Key>set-([^<]*)<", page)
            if "<IsTruncated>true<" not in page:
                with decoding(found):
                    return [*map(int, found)]


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()


class Minio(System):
    """One erasure set."""

    nodes, port, ready_timeout_s = 4, 9000, 60
    version = ("minio", "--version")
    install = "micromamba install -c conda-forge minio-server"
    unset_variables = ("MINIO_.*",)

    def environment(self, node: Node) -> dict[str, str]:
        """It must not call home, and must accept a drive that is not a device of its own."""
        off = dict.fromkeys(("MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"), "off")
        root = {"MINIO_ROOT_USER": _USER, "MINIO_ROOT_PASSWORD": _PASSWORD}
        return {**off, **root, "MINIO_CI_CD": "on", "HOME": str(node.folder)}

    def command(self, node: Node) -> list[str]:
        """Start a server."""
        drives = [f"http://{peer.address}:{peer.port}{peer.data}/drive" for peer in node.nodes]
        return ["minio", "server", "--address", f"{node.address}:{node.port}", *drives]

    def ready(self, node: Node) -> None:
        """Ask whether the cluster can write."""
        if Connection(node).request("GET", "/minio/health/cluster")[0] != 200:
            raise ConnectionError("it has no quorum")

    def setup(self, nodes: Sequence[Node]) -> None:
        """Make the bucket."""
        Client(nodes[0]).ask("PUT", "/test")

    def client(self, node: Node) -> Client:
        """Connect."""
        return Client(node)
