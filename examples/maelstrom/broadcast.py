"""A node for Maelstrom's workloads ``broadcast`` and ``g-set``: each node sends what it has to the
others.

    ./reprise run set --system maelstrom -o command="python3 ./examples/maelstrom/broadcast.py"

With the argument ``--once`` it sends each element only once. A partition then loses elements.
"""

import json
import sys
import time
from collections.abc import Callable
from threading import Lock, Thread
from typing import Any

AGAIN_S = 0.2

me = ""
others: list[str] = []
elements: set[Any] = set()
turn = Lock()


def send(destination: str, body: dict[str, Any]) -> None:
    """Write a message to standard output."""
    with turn:
        print(json.dumps({"src": me, "dest": destination, "body": body}), flush=True)


def gossip(new: list[Any]) -> None:
    """Send elements to all other nodes."""
    for other in others:
        send(other, {"type": "gossip", "elements": new})


def repeat() -> None:
    """Send everything again and again: a message may have been lost."""
    while True:
        time.sleep(AGAIN_S)
        gossip([*elements])


def add(element: Any) -> dict[str, Any]:
    """Add an element that a client has sent."""
    elements.add(element)
    gossip([element])
    return {}


def init(body: dict[str, Any]) -> dict[str, Any]:
    """Learn the names of the nodes."""
    global me  # noqa: PLW0603 - a program of one file
    me = body["node_id"]
    others.extend(node for node in body["node_ids"] if node != me)
    if "--once" not in sys.argv:
        Thread(target=repeat, daemon=True).start()
    return {}


ANSWERS: dict[str, Callable[[dict[str, Any]], dict[str, Any]]] = {
    "init": init,
    "topology": lambda _: {},
    "broadcast": lambda body: add(body["message"]),
    "add": lambda body: add(body["element"]),
    "read": lambda _: {"messages": [*elements], "value": [*elements]},
}

for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    if body["type"] == "gossip":
        elements.update(body["elements"])
        continue
    answer = ANSWERS[body["type"]](body)
    reply = {"type": f"{body['type']}_ok", "in_reply_to": body["msg_id"], **answer}
    send(message["src"], reply)
