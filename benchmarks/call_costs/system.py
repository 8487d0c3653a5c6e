"""Redis, after `calls.c` has made its calls on the same node."""

from __future__ import annotations

import shutil

from reprise import Node
from reprise.cluster.systems import redis


class AfterCalls(redis.Redis):
    """`program` is the built `calls.c`."""

    options = {**redis.Redis.options, "program": "", "kind": "append", "times": 0}  # noqa: RUF012 - never changed
    ready_timeout_s = 3600.0

    def command(self, node: Node) -> list[str]:
        """Return the command of Redis, behind that of the calls."""
        server, *words = super().command(node)
        calls = [str(self.options[name]) for name in ("program", "kind", "times")]
        return [*calls, node.address, shutil.which(server) or server, *words]
