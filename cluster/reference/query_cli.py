"""Command-line client for a running cluster: ``python -m reprise.reference_client put colour
blue``.

For manual use with docker-compose.yml. A follower refuses the request and names the leader, to
which the request is then sent. This is safe because a refused request had no effect; a request
whose outcome is ``unknown`` is not sent again.
"""

import argparse
import asyncio
import json
import secrets
import sys
from collections.abc import Mapping, Sequence

from reprise.cluster.reference.client import NodeConnection
from reprise.cluster.reference.node.process_config import Address
from reprise.cluster.reference.node.start_node import CLUSTER, PORT, parse_addresses
from reprise.cluster.requests import Reply, Request

ROUNDS_MAX = 20
PAUSE_S = 0.1
TIMEOUT_NS = 3_000_000_000
EXIT_STATUS = {"ok": 0, "refused": 1, "unknown": 2}


def main(arguments: Sequence[str] | None = None) -> int:
    """Print the reply as JSON; return 0 (took effect), 1 (had no effect) or 2 (outcome unknown)."""
    parser = argparse.ArgumentParser(
        prog="python -m reprise.reference_client",
        description="Send one request to a running cluster.",
    )
    parser.add_argument(
        "--nodes",
        metavar="NAME=HOST:PORT,...",
        type=parse_addresses,
        default=",".join(f"n{number}=n{number}:{PORT}" for number in range(1, 6)),
        help="where the nodes listen (default: n1 to n5, by name)",
    )
    parser.add_argument("what", choices=("put", "get", "delete", "status"))
    parser.add_argument("key", nargs="?", default="")
    parser.add_argument("value", nargs="?", default="")
    options = parser.parse_args(arguments)
    reply = asyncio.run(
        query_leader(options.nodes, _request(options.what, options.key, options.value))
    )
    sys.stdout.write(f"{json.dumps(_as_data(reply))}\n")
    return EXIT_STATUS[reply.status]


async def query_leader(nodes: Mapping[str, Address], request: Request) -> Reply:
    """Return the leader's reply, or the last definite refusal if none is found in two seconds."""
    connections = {
        name: NodeConnection(name, address, CLUSTER, "ask") for name, address in nodes.items()
    }
    names = list(nodes)
    target = names[0]
    try:
        for _ in range(ROUNDS_MAX):
            reply = await connections[target].call(request, TIMEOUT_NS)
            if reply.status != "refused" or reply.code not in ("NotLeader", "Unavailable"):
                break
            target = reply.leader or names[(names.index(target) + 1) % len(names)]
            await asyncio.sleep(PAUSE_S)
    finally:
        for connection in connections.values():
            connection.close()
    return reply


def _request(operation: str, key: str, value: str) -> Request:
    if operation == "status":
        return Request("status", {})
    if operation == "get":
        return Request("get", {"key": key})
    session = {"client": f"ask-{secrets.token_hex(4)}", "sequence": 1}
    return Request(
        "kv",
        {**session, "op": operation, "key": key, "value": value if operation == "put" else None},
    )


def _as_data(reply: Reply) -> dict[str, object]:
    """Return the fields of the reply that are not empty."""
    details = {"code": reply.code, "message": reply.message, "leader": reply.leader}
    present = {name: detail for name, detail in details.items() if detail}
    return {"status": reply.status, "value": reply.value, **present}
